//! Tests for input size limits.

use hyperion_vault_formats::limits::{ENTRIES_MAX, FILE_BYTES_MAX, KEY_BYTES_MAX};
use hyperion_vault_formats::{InputFormat, read};

use crate::refusal;

#[test]
fn a_file_and_the_number_of_its_entries_have_a_limit() {
    let line = |number: usize| format!("K{number}=x\n");
    let most: String = (0..ENTRIES_MAX).map(line).collect();
    assert!(read(most.as_bytes(), None).is_ok());
    let refused = refusal(&(most + "K=hunter2\n"), InputFormat::Env);
    assert_eq!(refused, "line 10001: K: more than 10000 entries");
    assert_eq!(refusal(&" ".repeat(FILE_BYTES_MAX + 1), InputFormat::Env), "is larger than 16 MiB");
}

#[test]
fn a_key_has_a_limit_and_is_not_repeated_beyond() {
    for format in [InputFormat::Env, InputFormat::Properties] {
        let longest = "k".repeat(KEY_BYTES_MAX);
        assert!(read(format!("{longest}=x").as_bytes(), Some(format)).is_ok());
        let refused = refusal(&format!("{longest}k=x"), format);
        assert_eq!(refused, "line 1: a key has 1 to 500 bytes, and no control characters");
    }
}

#[test]
fn nesting_has_a_limit() {
    for format in [InputFormat::Json, InputFormat::Yaml] {
        let nested = |levels: usize| format!("{{\"A\": {}{}}}", "[".repeat(levels), "]".repeat(levels));
        assert!(read(nested(30).as_bytes(), Some(format)).is_ok());
        for levels in [40, 100_000] {
            let refused = refusal(&nested(levels), format);
            assert!(
                refused.contains("more than 32 levels") || refused.contains("recursion limit"),
                "{refused}"
            );
        }
    }
}
