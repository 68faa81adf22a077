//! A node's settings file. Quoted values are read back unchanged, and a file for a shell means the same to systemd.

use crate::settings_file::{Reader, edit, parse, parse_property, quote};

pub fn check(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let value = text.replace(char::is_control, "");
    assert_eq!(parse(&format!("A={}", quote(&value)), Reader::Shell).unwrap().get("A"), Some(&value));
    assert_eq!(parse_property(&quote(&format!("A={value}"))).get("A"), Some(&value));
    assert!(parse_property(&text).len() <= text.len());
    let for_systemd = parse(&text, Reader::Systemd);
    let Ok(mut settings) = parse(&text, Reader::Shell) else { return false };
    assert_eq!(for_systemd.unwrap(), settings);
    let edited = edit(&text, [("A", Some(value.as_str())), ("B", None)].into());
    settings.insert("A".to_owned(), value);
    settings.remove("B");
    assert_eq!(parse(&edited, Reader::Shell).unwrap(), settings);
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    vec!["# comment\nA=1=a:1\nB='a b'\nC=\"\\$a\"\n".into()]
}
