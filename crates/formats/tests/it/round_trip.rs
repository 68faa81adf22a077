//! Property tests for write-then-read round trips.

use hyperion_vault_formats::{InputFormat, OutputFormat, read, write};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;

use crate::{entries, texts, written};

/// Generates arbitrary strings, and strings of characters that are special in some format.
pub(crate) fn value() -> impl Strategy<Value = String> {
    let special_chars =
        "'\"`\\$#!=:;~&*@%|<>{}[]()-+?,. \t\r\nabfnrtuvx0179\u{7f}\u{85}\u{a0}\u{2028}\u{feff}é😀";
    let special_chars: Vec<char> = special_chars.chars().collect();
    prop_oneof![
        any::<String>().prop_map(|text| text.replace('\0', "")),
        vec(select(special_chars), 0..14).prop_map(String::from_iter)
    ]
}

fn check(values: &[(&str, &str)], output: OutputFormat<'_>, input: InputFormat) {
    let text = written(&entries(values.iter().copied()), output);
    let parsed = read(text.as_bytes(), Some(input)).map_err(|error| format!("{error}: {text:?}")).unwrap();
    assert_eq!(texts(&parsed), values, "{text:?}");
}

proptest! {
    #[test]
    fn variables_round_trip(values in btree_map("[A-Za-z_][A-Za-z0-9_]{0,8}", value(), 0..5)) {
        let values: Vec<_> = values.iter().map(|(key, text)| (key.as_str(), text.as_str())).collect();
        check(&values, OutputFormat::Env, InputFormat::Env);
        check(&values, OutputFormat::KubernetesSecret { name: "a" }, InputFormat::Yaml);

        let lines = written(&entries(values.iter().copied()), OutputFormat::ComposeProvider);
        for (line, (key, text)) in lines.lines().zip(&values) {
            let message: serde_json::Value = serde_json::from_str(line).unwrap();
            prop_assert_eq!(&message["type"], "rawsetenv");
            prop_assert_eq!(message["message"].as_str().unwrap().split_once('=').unwrap(), (*key, *text));
        }
        prop_assert_eq!(lines.lines().count(), values.len());
    }

    #[test]
    fn docker_env_values_are_written_verbatim(text in value()) {
        // A value is either written verbatim or rejected for containing a line break.
        if let Ok(written) = write(&entries([("KEY", text.as_str())]), OutputFormat::DockerEnv) {
            prop_assert_eq!(written.text.as_str(), format!("KEY={text}\n"));
            prop_assert!(!text.contains('\n') && !text.ends_with('\r'));
        } else {
            prop_assert!(text.contains('\n') || text.ends_with('\r'));
        }
    }

    #[test]
    fn documents_round_trip(values in btree_map("\\PC{1,9}", value(), 0..5)) {
        let values: Vec<_> = values.iter().map(|(key, text)| (key.as_str(), text.as_str())).collect();
        check(&values, OutputFormat::Json, InputFormat::Json);
        check(&values, OutputFormat::Yaml, InputFormat::Yaml);
        check(&values, OutputFormat::Yaml, InputFormat::Yaml);
        check(&values, OutputFormat::Properties, InputFormat::Properties);
    }

    #[test]
    fn parsing_never_panics(text in value()) {
        for format in [InputFormat::Env, InputFormat::Json, InputFormat::Yaml, InputFormat::Properties] {
            let _ = read(text.as_bytes(), Some(format));
            let _ = read(format!("A: {text}\nB={text}").as_bytes(), Some(format));
        }
    }
}
