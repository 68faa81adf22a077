//! Tests for text encodings, line endings and format detection.

use hyperion_vault_formats::{InputFormat, read};

use crate::texts;

const FILES: [(InputFormat, &str); 4] = [
    (InputFormat::Env, "A=1\nB='two\nlines'\nC=Grüße\n"),
    (InputFormat::Json, "{\n\"A\": \"1\",\n\"B\": \"two\\nlines\",\n\"C\": \"Grüße\"\n}\n"),
    (InputFormat::Yaml, "A: '1'\nB: |-\n  two\n  lines\nC: Grüße\n"),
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
fn rejects_binary_or_unrecognized_input() {
    let message = |bytes: &[u8]| read(bytes, None).unwrap_err().to_string();
    assert_eq!(message(b"A=\xff"), "is not UTF-8 text (invalid byte at offset 2): save it as UTF-8");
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
