//! The settings file, which systemd reads as an `EnvironmentFile` and the printed start command as a shell script.

use std::collections::BTreeMap;
use std::io;

use hyperion_vault_core::text_file::MARK;

/// What needs a backslash between double quotes, for both readers.
const ESCAPED: &str = "\"\\$`";
const HEADING: &str = "# Added by `hyperion-vault server init`. See docs/reference/settings.md.\n";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reader {
    Systemd,
    Shell,
}

/// Refuses a line whose meaning for `reader` is not plain. The error omits its text, which may be secret.
pub(crate) fn parse(text: &str, reader: Reader) -> io::Result<BTreeMap<String, String>> {
    let mut settings = BTreeMap::new();
    for (line, number) in text.split('\n').zip(1_u64..) {
        let line = if reader == Reader::Systemd { line.trim_ascii() } else { line.trim_matches([' ', '\t']) };
        if line.is_empty() || line.starts_with('#') || (reader == Reader::Systemd && line.starts_with(';')) {
            continue;
        }
        let setting = line.split_once('=').and_then(|(name, value)| {
            let (name, value) = match reader {
                Reader::Systemd => (name.trim_ascii(), value.trim_ascii()),
                Reader::Shell => (name, value),
            };
            is_name(name).then_some((name.to_owned(), unquote(value, reader)?))
        });
        settings.extend([setting.ok_or_else(|| io::Error::other(format!("line {number} {}", fault(line))))?]);
    }
    Ok(settings)
}

fn fault(line: &str) -> &'static str {
    if line.starts_with(MARK) {
        "starts with a byte-order mark, which systemd and shells take for text: save the file as UTF-8 without one"
    } else if line.ends_with('\r') {
        "ends in CRLF, and a shell would keep the CR: save the file with LF line endings"
    } else {
        "must have the form NAME=value or NAME='value'"
    }
}

/// Gives each setting its value, or removes it. A new value takes the place of the setting's first line.
pub(crate) fn edit(text: &str, mut values: BTreeMap<&str, Option<&str>>) -> String {
    let line_of = |name: &str, value: &str| format!("{name}={}\n", quote(value));
    let mut edited = String::with_capacity(2 * text.len());
    for line in text.split_inclusive('\n') {
        let name = line.split('=').next().unwrap_or_default().trim_ascii();
        match values.get_mut(name) {
            Some(value) => edited.extend(value.take().map(|value| line_of(name, value))),
            None => edited.push_str(line),
        }
    }
    for line in values.into_iter().filter_map(|(name, value)| Some(line_of(name, value?))) {
        edited.extend((!edited.is_empty() && !edited.ends_with('\n')).then_some('\n'));
        edited.extend((!edited.contains(HEADING)).then_some(HEADING));
        edited.push_str(&line);
    }
    edited
}

/// Parses a unit's `Environment` as `systemctl show` prints it: assignments that are quoted where necessary.
pub(crate) fn parse_property(text: &str) -> BTreeMap<String, String> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut is_quoted = false;
    let mut characters = text.chars().chain([' ']);
    while let Some(next) = characters.next() {
        match next {
            '"' => is_quoted = !is_quoted,
            '\\' => word.extend(characters.next().map(|escaped| if escaped == 'n' { '\n' } else { escaped })),
            ' ' if !is_quoted => words.push(std::mem::take(&mut word)),
            _ => word.push(next),
        }
    }
    words
        .iter()
        .filter_map(|word| word.split_once('='))
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}

pub(crate) fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| !first.is_ascii_digit())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Quotes text without control characters for both readers.
pub(crate) fn quote(value: &str) -> String {
    if value.chars().all(is_plain) {
        return value.to_owned();
    }
    let escaped =
        value.chars().flat_map(|next| ESCAPED.contains(next).then_some('\\').into_iter().chain([next]));
    format!("\"{}\"", String::from_iter(escaped))
}

fn is_plain(character: char) -> bool {
    character.is_ascii_alphanumeric() || "_-+=/.,:@%".contains(character)
}

fn unquote(text: &str, reader: Reader) -> Option<String> {
    if let Some(rest) = text.strip_prefix('\'') {
        return rest.strip_suffix('\'').filter(|inner| !inner.contains('\'')).map(str::to_owned);
    }
    let Some(rest) = text.strip_prefix('"') else {
        let is_literal =
            |next| is_plain(next) || "*[]".contains(next) || (reader == Reader::Systemd && next != '\\');
        return text.chars().all(is_literal).then(|| text.to_owned());
    };
    let mut characters = rest.strip_suffix('"')?.chars();
    let mut value = String::new();
    while let Some(next) = characters.next() {
        value.push(match next {
            '\\' => characters.next().filter(|escaped| ESCAPED.contains(*escaped))?,
            '"' => return None,
            '$' | '`' if reader == Reader::Shell => return None,
            _ => next,
        });
    }
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_touches_only_its_settings() {
        let values = [("A", Some("a b")), ("B", None), ("D", Some("4"))];
        let edited = edit("#A=0\n A=1\nB=2\nA=3\nC='kept'", values.into());
        assert_eq!(edited, format!("#A=0\nA=\"a b\"\nC='kept'\n{HEADING}D=4\n"));
        assert_eq!(edit(&edited, values.into()), edited);
    }

    #[test]
    fn reads_a_units_environment() {
        let settings = parse_property(r#"A=1=2 "B=a \"b\" \$c" C="#);
        assert_eq!(Vec::from_iter(settings.values()), ["1=2", "a \"b\" $c", ""]);
    }

    #[test]
    fn shell_reads_what_was_written() {
        for value in ["", "a=b,c:1", " a  b ", "it's \"$HOME\" `id` \\ \\n", "~/ä#;*&", "[::1]:1"] {
            let line = format!("A={}\n", quote(value));
            let script = format!("{line}printf %s \"$A\"");
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(output.stdout, value.as_bytes());
            for reader in [Reader::Systemd, Reader::Shell] {
                assert_eq!(parse(&line, reader).unwrap()["A"], value);
            }
        }
    }

    #[test]
    fn names_what_a_windows_editor_added() {
        for (text, cause) in [("\u{feff}# Settings\n", "byte-order mark"), ("A=a\r\n", "CRLF")] {
            assert!(parse(text, Reader::Shell).unwrap_err().to_string().contains(cause), "{cause}");
        }
    }

    #[test]
    fn refuses_lines_that_a_shell_would_interpret() {
        for line in ["A=a, b", "A = a", "A=$B", "A=\"$B\"", "A=~", "A=a\r", "; comment"] {
            assert!(parse(line, Reader::Systemd).is_ok() && parse(line, Reader::Shell).is_err(), "{line}");
        }
        for line in ["export A=a", "A=a\\", "A='a", "A=\"a\\\"", "=a"] {
            assert!(parse(line, Reader::Systemd).is_err(), "{line}");
        }
    }
}
