//! Tests for input size limits.

use hyperion_vault_formats::limits::{
    ENTRIES_MAX, EXPORT_FIELDS_MAX, FILE_BYTES_MAX, KEY_BYTES_MAX, ROWS_MAX,
};
use hyperion_vault_formats::{InputFormat, Tool, import, read};

use crate::parse_error;

#[test]
fn limits_file_size_and_entry_count() {
    let line = |number: usize| format!("K{number}=x\n");
    let most: String = (0..ENTRIES_MAX).map(line).collect();
    assert!(read(most.as_bytes(), None).is_ok());
    let message = parse_error(&(most + "K=hunter2\n"), InputFormat::Env);
    assert_eq!(message, "line 10001: K: more than 10000 entries");
    assert_eq!(parse_error(&" ".repeat(FILE_BYTES_MAX + 1), InputFormat::Env), "file is larger than 16 MiB");
}

#[test]
fn rejects_long_key_without_echoing_it() {
    for format in [InputFormat::Env, InputFormat::Properties] {
        let longest = "k".repeat(KEY_BYTES_MAX);
        assert!(read(format!("{longest}=x").as_bytes(), Some(format)).is_ok());
        let message = parse_error(&format!("{longest}k=x"), format);
        assert_eq!(message, "line 1: key must be 1 to 500 bytes long and contain no control characters");
    }
}

#[test]
fn limits_nesting_depth() {
    for format in [InputFormat::Json, InputFormat::Yaml] {
        let nested = |levels: usize| format!("{{\"A\": {}{}}}", "[".repeat(levels), "]".repeat(levels));
        assert!(read(nested(30).as_bytes(), Some(format)).is_ok());
        for levels in [40, 100_000] {
            let message = parse_error(&nested(levels), format);
            assert!(
                message.contains("more than 32 levels") || message.contains("recursion limit"),
                "{message}"
            );
        }
    }
}

#[test]
fn limits_exports() {
    let urls = format!("a,,,\"{}\"\n", "u,".repeat(ENTRIES_MAX));
    for (rows, error) in [
        (",\n".repeat(ROWS_MAX + 1), "more than 100000 rows; split the file"),
        (urls.repeat(EXPORT_FIELDS_MAX / ENTRIES_MAX + 1), "export has more than 250000 fields; split it"),
        ("a".repeat(513), "an item's folder and name are longer than 512 bytes"),
    ] {
        let text = format!("name,login_username,login_password,login_uri\n{rows}");
        assert_eq!(import(Tool::Bitwarden, text.as_bytes()).unwrap_err().to_string(), error);
    }
}
