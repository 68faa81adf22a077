//! Accepts the command line of Vault's development server, whose options start with one dash.

use std::ffi::OsString;

/// Includes `-config`, so that its refusal names the whole option.
const PREFIXES: [&str; 3] = ["-dev", "-log-", "-config"];
/// Options without a value, which Vault also accepts with `=true` or `=false`.
const FLAGS: [&str; 3] = ["-dev", "-dev-kv-v1", "-dev-no-store-token"];

/// Translates `PROGRAM [vault] server -dev …`. Any other command is unchanged.
pub(crate) fn translate(mut arguments: Vec<OsString>) -> Vec<OsString> {
    if matches!(arguments.as_slice(), [_, program, command, ..] if program == "vault" && command == "server")
    {
        arguments.remove(1);
    }
    if arguments.get(1).is_none_or(|command| command != "server") {
        return arguments;
    }
    arguments = arguments.into_iter().filter_map(plain_flag).collect();
    // In Vault, this option implies `-dev`.
    let has = |option: &str| arguments.iter().any(|argument| argument == option);
    if has("-dev-kv-v1") && !["-dev", "--dev"].into_iter().any(has) {
        arguments.insert(2, OsString::from("-dev"));
    }
    let chooses_storage = arguments
        .iter()
        .any(|argument| argument == "--ephemeral" || argument.to_string_lossy().starts_with("--data-dir"));
    let mut translated = Vec::new();
    for argument in arguments {
        match argument.to_str() {
            Some("-dev") => {
                translated.push(OsString::from("--dev"));
                // Vault's development server always starts empty.
                translated.extend((!chooses_storage).then(|| OsString::from("--ephemeral")));
            }
            Some(text) if PREFIXES.iter().any(|prefix| text.starts_with(prefix)) => {
                translated.push(OsString::from(format!("-{text}")));
            }
            _ => translated.push(argument),
        }
    }
    translated
}

/// Removes `=true` from a flag, and returns `None` for one that is turned off.
fn plain_flag(argument: OsString) -> Option<OsString> {
    match argument.to_str().and_then(|text| text.split_once('=')) {
        Some((flag, "true" | "1")) if FLAGS.contains(&flag) => Some(OsString::from(flag)),
        Some((flag, "false" | "0")) if FLAGS.contains(&flag) => None,
        _ => Some(argument),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translates_only_the_server_command() {
        let words = |line: &str| Vec::from_iter(line.split(' ').map(OsString::from));
        for (given, expected) in [
            (
                "hv vault server -dev -dev-root-token-id=a",
                "hv server --dev --ephemeral --dev-root-token-id=a",
            ),
            ("hv server -dev --data-dir=a -h", "hv server --dev --data-dir=a -h"),
            ("hv server --dev", "hv server --dev"),
            ("hv run -- vault server -dev", "hv run -- vault server -dev"),
            (
                "hv server -dev-kv-v1=true -dev-no-store-token=false -log-format=json",
                "hv server --dev --ephemeral --dev-kv-v1 --log-format=json",
            ),
            ("hv", "hv"),
        ] {
            assert_eq!(translate(words(given)), words(expected));
        }
    }
}
