//! Suggests a command's own form of an option that other commands or other tools have.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Options that people mix up, an option with which a command may do the same, and the advice. The first match applies.
const ALTERNATIVES: [(&[&str], &str, &str); 6] = [
    (&["--env"], "environment", "to choose an environment, pass -e NAME"),
    (&["-e", "--env", "--environment"], "read", "name the environment with --read NAME or --write NAME"),
    (&["--project"], "in", "to choose a project, pass --in PROJECT"),
    (
        &["--in", "-e", "--env", "--environment"],
        "into",
        "for an environment, use `hyperion-vault env import`",
    ),
    (&["--format"], "json", "for JSON, pass --json"),
    (&["--plan", "--preview", "--check"], "dry-run", "to change nothing, pass --dry-run"),
];

const EXPORT: &str = "`hyperion-vault env export` prints all variables, as a .env file or with --format";
const ENV: &str = "`hyperion-vault env` lists and changes the variables of a project";

/// The options and subcommands of Doppler, Heroku and dotenvx that `env` lacks, and the advice.
const OTHER_TOOLS: [(&[&str], &str); 12] = [
    (&["-c", "--config", "-f", "--env-file"], "to choose an environment, pass -e NAME"),
    (&["-a", "--app", "-p"], "to choose a project, pass --in PROJECT"),
    (&["--plain"], "leave it out: `env get` prints only the value, and the vault encrypts every value"),
    (&["--no-file"], "leave it out: `env export` prints to standard output"),
    (&["--only-names"], "`hyperion-vault env list` shows the names without values"),
    (&["--raw"], "`hyperion-vault env export --stored` keeps references as they are stored"),
    (&["-j"], "for JSON, pass --json"),
    (&["-y"], "to skip a prompt, pass --yes"),
    (&["-s", "--shell", "download", "pull"], EXPORT),
    (&["upload", "push"], "`hyperion-vault env import FILE --merge` adds the variables of a file"),
    (&["add", "put"], "`hyperion-vault env set NAME` adds or replaces a variable"),
    (&["log", "logs", "releases", "activity"], "`hyperion-vault env history` lists the changes"),
];

pub(crate) fn suggest(mut error: clap::Error, root: &Command, arguments: &[OsString]) -> clap::Error {
    let command =
        arguments.iter().skip(1).fold(root, |command, word| command.find_subcommand(word).unwrap_or(command));
    let words = Vec::from_iter(command.get_bin_name().unwrap_or_default().split(' ').skip(1));
    let unknown = match error.kind() {
        ErrorKind::UnknownArgument | ErrorKind::MissingRequiredArgument => error.get(ContextKind::InvalidArg),
        ErrorKind::InvalidSubcommand => error.get(ContextKind::InvalidSubcommand),
        _ => None,
    };
    let advice = unknown.and_then(|unknown| advice(command, &words, &unknown.to_string()));
    if words.first() == Some(&"env") {
        hide_values(&mut error);
    }
    if let Some(advice) = advice {
        error.remove(ContextKind::SuggestedArg);
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
    }
    error
}

/// Other tools take values as arguments, so any word that `env` rejects may be one, unless it looks like an option or a
/// subcommand.
fn hide_values(error: &mut clap::Error) {
    let (kind, may_be_shown): (_, fn(&str) -> bool) = match error.kind() {
        ErrorKind::UnknownArgument => {
            (ContextKind::InvalidArg, |word| word.starts_with('-') && is_plain(word))
        }
        ErrorKind::InvalidSubcommand => (ContextKind::InvalidSubcommand, is_plain),
        ErrorKind::ValueValidation | ErrorKind::TooManyValues => (ContextKind::InvalidValue, |_| false),
        _ => return,
    };
    if error.get(kind).is_some_and(|word| !may_be_shown(&word.to_string())) {
        error.insert(kind, ContextValue::String("(not shown)".to_owned()));
        error.remove(ContextKind::Suggested);
    }
}

fn is_plain(word: &str) -> bool {
    word.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-')
}

fn advice(command: &Command, words: &[&str], unknown: &str) -> Option<&'static str> {
    let has = |long| command.get_arguments().any(|argument| argument.get_long() == Some(long));
    if let Some((.., advice)) =
        ALTERNATIVES.iter().find(|(given, own, _)| given.contains(&unknown) && has(*own))
    {
        return Some(advice);
    }
    match (words, unknown) {
        ([], "secrets" | "config") => Some(ENV),
        ([], _) if unknown.starts_with("config:") => Some(ENV),
        (["env", "delete"], _) if !unknown.starts_with(['-', '<']) => {
            Some("this deletes one environment; `hyperion-vault env unset NAME...` removes variables")
        }
        (["env", "edit"], _) if !unknown.starts_with('-') => {
            Some("this edits all variables; `hyperion-vault env set NAME` changes one")
        }
        (["env", "set"], _) if unknown.starts_with('-') && !is_plain(unknown) => {
            Some("pass only the name: `env set NAME` asks for the value, or reads it from a pipe")
        }
        (["env", "get"], "<NAME>...") => Some(EXPORT),
        (["env", ..], _) => {
            OTHER_TOOLS.iter().find(|(given, _)| given.contains(&unknown)).map(|(_, advice)| *advice)
        }
        (["project", name], "--in" | "--project") if *name != "list" => {
            Some("name the project as the first argument")
        }
        (["token" | "user" | "role" | "group", "list"], "--in") => {
            Some("`hyperion-vault project show PROJECT` lists those of a project")
        }
        (["secret", _], "--reason") => Some(
            "to record a reason, change an environment with `hyperion-vault env`, as in `env set NAME --reason TEXT`",
        ),
        (["secret", _], "--in" | "-e" | "--env" | "--environment") => {
            Some("name the secret PROJECT/ENVIRONMENT, or use `hyperion-vault env`")
        }
        _ => None,
    }
}

#[cfg(test)]
#[path = "flags_tests.rs"]
mod tests;
