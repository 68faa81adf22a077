//! Tests for text encodings, line endings and format detection.

use hyperion_vault_formats::{InputFormat, read};

use crate::{parse_error, texts};

const FILES: [(InputFormat, &str); 5] = [
    (InputFormat::Env, "A=1\nB='two\nlines'\nC=Grüße\n"),
    (InputFormat::Json, "{\n\"A\": \"1\",\n\"B\": \"two\\nlines\",\n\"C\": \"Grüße\"\n}\n"),
    (InputFormat::Yaml, "A: '1'\nB: |-\n  two\n  lines\nC: Grüße\n"),
    (InputFormat::Toml, "A = '1'\nB = '''\ntwo\nlines'''\nC = 'Grüße'\n"),
    (InputFormat::Properties, "A=1\nB=two\\n\\\n  lines\nC=Grüße\n"),
];

#[test]
fn accepts_common_encodings_and_line_endings() {
    for (format, text) in FILES {
        let utf_16 = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            format!("\u{feff}{text}").encode_utf16().flat_map(bytes).collect()
        };
        let saved = [
            text.as_bytes().to_vec(),
            text.trim_end().as_bytes().to_vec(),
            format!("\n\n{text}\n \n").into_bytes(),
            format!("\u{feff}{text}").into_bytes(),
            text.replace('\n', "\r\n").into_bytes(),
            text.replace('\n', "\r").into_bytes(),
            utf_16(u16::to_le_bytes),
            utf_16(u16::to_be_bytes),
        ];
        for bytes in saved {
            let read = read(&bytes, Some(format)).unwrap();
            assert_eq!(
                texts(&read),
                [("A", "1"), ("B", "two\nlines"), ("C", "Grüße")],
                "{format:?} {bytes:?}"
            );
        }
    }
}

#[test]
fn refuses_other_encodings() {
    for (format, text) in FILES {
        let windows_1252 = text.chars().map(|letter| u8::try_from(letter).unwrap()).collect();
        let unmarked: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let appended = [text.as_bytes(), &unmarked].concat();
        for (bytes, cause) in [(windows_1252, "is not UTF-8"), (unmarked, "NUL"), (appended, "NUL")] {
            let message = read(&bytes, Some(format)).unwrap_err().to_string();
            assert!(
                message.contains(cause) && message.ends_with("save it as UTF-8"),
                "{format:?}: {message}"
            );
        }
    }
}

#[test]
fn names_the_place_and_cause_of_everyday_mistakes() {
    use InputFormat::{Env, Ini, Json, Properties, Toml, Yaml};
    for (format, text, place, cause) in [
        (Json, "{\"ä\": \"hunter2\",}", "line 1, column 17:", "trailing comma"),
        (Json, "{\"A\": [\"hunter2\",\r\n]}", "line 2, column 1:", "trailing comma"),
        (Json, "{\n  // hunter2\n}", "line 2, column 3:", "comments are not allowed"),
        (Json, "{\"A\": 1 /* hunter2 */}", "line 1, column 9:", "comments are not allowed"),
        (Json, "{\"A\": “hunter2”}", "line 1, column 7:", "curly quotes"),
        (Json, "{\"A\": \"hunter2”,\n\"B\": 1}", "line 1,", "curly quotes"),
        (Json, "{'A': 'hunter2'}", "line 1, column 2:", "single quotes"),
        (Json, "{\n\u{a0}\"A\": \"hunter2\"}", "line 2", "no-break space"),
        (Json, "{A: \"hunter2\"}", "line 1, column 2:", "key must be in double quotes"),
        (Json, "{\"A\": hunter2}", "line 1, column 7:", "put text in double quotes"),
        (Json, "{\"A\": \"C:\\Users\\hunter2\"}", "line 1, column 11:", "Windows path"),
        (Json, "{\"A\": \"hunter2\tx\"}", "line 1,", "line break or tab"),
        (Json, "{\"A\": \"hunter2\"\n\"B\": 1}", "line 2, column 1:", "comma or closing bracket is missing"),
        (Json, "{\n\"A\": \"hunter2\\ud800\"}", "line 2, column 20:", "surrogate pair"),
        (Json, "{\"A\": \"hunter2\"", "line 1,", "ends too early"),
        (Json, "```json\n{\"A\": \"hunter2\"}\n```", "line 1:", "Markdown"),
        (Json, "", "line 1,", "empty"),
        (Yaml, "A:\n\tB: hunter2\n", "line 2, column", "tab"),
        (Yaml, "A:\n  B: 1\n\tC: hunter2\n", "line 3, column", "tab"),
        (Yaml, "// note\nA: hunter2\n", "line 1:", "comment must start with #"),
        (Yaml, "A: \"hunter2\",\nB: 1\n", "line 1, column 13:", "comma"),
        (Yaml, "A: \"C:\\Users\\hunter2\"\n", "line 1, column", "Windows path"),
        (Yaml, "A: “hunter2: x”\n", "line 1, column", "curly quotes"),
        (Yaml, "A: hunter2: x\n", "line 1, column 11:", "quote a value that contains"),
        (Yaml, "A: 1\nB:hunter2\nC: 1\n", "line 2, column", "space after the colon"),
        (Yaml, "A: 1\nB: @hunter2\n", "line 2, column 4:", "quote the value"),
        (Yaml, "A: *hunter2\n", "line 1, column 4:", "quote a value that starts with *"),
        (Yaml, "A: \"hunter2\nB: 1\n", "column", "closing quote is missing"),
        (Yaml, "A:\n    B: 1\n  C: hunter2\n", "line 3, column", "indentation"),
        (Yaml, "A:\n\u{a0}\u{a0}B: hunter2\n", "line 2:", "no-break space"),
        (Yaml, "A:\n  \u{a0}B: hunter2\n", "line 2:", "no-break space"),
        (Yaml, "A:\u{a0}hunter2\nB: 1\n", "line 1:", "no-break space"),
        (Yaml, "A: 1\n\u{feff}B: hunter2\n", "line 2:", "byte-order mark"),
        (Toml, "A = “hunter2”\n", "line 1, column 5:", "curly quotes"),
        (Toml, "A = 1\n\u{feff}B = 'hunter2'\n", "line 2:", "byte-order mark"),
        (Env, "A=1\n\u{feff}B=hunter2\n", "line 2:", "byte-order mark"),
        (Ini, "[a]\nA=1\n\u{feff}B=hunter2\n", "line 3:", "byte-order mark"),
        (Properties, "A=1\n\u{feff}B=hunter2\n", "line 2:", "byte-order mark"),
    ] {
        let message = parse_error(text, format);
        assert!(message.contains(place) && message.contains(cause), "{text:?}: {message}");
        assert!(!message.contains("hunter2"), "{message}");
    }
}

#[test]
fn rejects_binary_or_unrecognized_input() {
    let message = |bytes: &[u8]| read(bytes, None).unwrap_err().to_string();
    assert_eq!(message(b"A=\xff"), "is not UTF-8 text (invalid byte on line 1): save it as UTF-8");
    assert_eq!(message(b"hunter2"), "cannot detect the file format; specify it explicitly");
}

#[test]
fn detects_format_from_file_name() {
    for (name, format) in [
        (".env", Some(InputFormat::Env)),
        ("deploy/.env.staging", Some(InputFormat::Env)),
        ("SHOP.ENV", Some(InputFormat::Env)),
        ("a.b.json", Some(InputFormat::Json)),
        (r"C:\x\secrets.yml", Some(InputFormat::Yaml)),
        ("application.properties", Some(InputFormat::Properties)),
        ("notes.txt", None),
        ("-", None),
    ] {
        assert_eq!(InputFormat::from_file_name(name), format, "{name}");
    }
}

#[test]
fn detects_format_from_content() {
    for (text, expected) in [
        ("# c\nA=1: 2\n", vec![("A", "1: 2")]),
        ("\n{\"A\": 1}", vec![("A", "1")]),
        ("# c\nA: 1=2\n", vec![("A", "1=2")]),
        ("A:\n  x: 1\n", vec![("A", "{\"x\":1}")]),
        ("---\nA: 1\n", vec![("A", "1")]),
        ("spring.datasource.password='x'\n", vec![("spring.datasource.password", "'x'")]),
        ("", vec![]),
        ("# nothing yet\n", vec![]),
    ] {
        assert_eq!(texts(&read(text.as_bytes(), None).unwrap()), expected, "{text}");
    }
}
