//! TOML and INI. Both used to be read as Java properties, with quotes and comments in the values.

use hyperion_vault_fixtures::prerequisite::{command, require};
use hyperion_vault_formats::InputFormat::{self, Ini, Toml};
use hyperion_vault_formats::{Entries, ReadOptions, Warning, read, read_file};
use serde_json::{Value, json};

use crate::{parse_error, texts};

const TOML: &str = r#"app.name = "sh\u00f6p # \"1\"" # comment
"a b" = 'C:\new'
numbers = [1_000, +7, 0xff, 0o17, -1.5e3, +0.5, true]
[db]
key = """
one \
  two
"""
pool = { size = 5 }
[[replica]]
host = "a"
[[replica]]
"#;
const INI: &str = "; comment
[profile shop]
Key = a/b+c==
url: postgres://u:p%40@h/db?a=1
password=#a;b#c
empty =
pem = first
  Proc-Type: 4

  # comment
  last

[other]
\ta = 1
\tb = ünï
";

fn flat(text: &str, format: Option<InputFormat>) -> Entries {
    read_file(text.as_bytes(), &ReadOptions { format, flatten: true, ..ReadOptions::default() })
        .unwrap()
        .entries
}

#[test]
fn values_equal_those_of_pythons_parsers() {
    require("Python 3.11", command("python3").args(["-c", "import tomllib"]).status().unwrap().success());
    let ini = "p = configparser.RawConfigParser(); p.optionxform = str; p.read_string(t); d = {s: dict(p[s]) for s in p.sections()}";
    for (text, name, parse) in [(TOML, "a/Config.TOML", "d = tomllib.loads(t)"), (INI, "app.ini", ini)] {
        let script = format!(
            "import configparser, json, sys, tomllib; t = sys.argv[1]; {parse}; print(json.dumps(d))"
        );
        let output = command("python3").args(["-Xutf8", "-c", &script, text]).output().unwrap();
        let expected: Value = serde_json::from_slice(&output.stdout).unwrap();
        for format in [None, Some(InputFormat::from_file_name(name).unwrap())] {
            let entries = read(text.replace('\n', "\r\n").as_bytes(), format).unwrap();
            let values = entries.iter().map(|(key, entry)| {
                (key, entry.json().map_or(json!(entry.text()), |json| json.parse().unwrap()))
            });
            assert_eq!(Value::from_iter(values), expected, "{name}");
        }
    }
}

#[test]
fn toml_keeps_order_lines_and_what_json_cannot_express() {
    let entries =
        flat("z = 2026-01-02 03:04:05Z\n[a]\nn = -inf\nid = 99999999999999999999\nv = 1.10", Some(Toml));
    assert_eq!(
        texts(&entries),
        [("z", "2026-01-02 03:04:05Z"), ("a.n", "-inf"), ("a.id", "99999999999999999999"), ("a.v", "1.10")]
    );
    assert_eq!(entries.get("a.n").unwrap().line(), Some(3));
}

#[test]
fn ini_flags_the_values_that_programs_read_differently() {
    for (line, value, warning) in [
        (r#"k = " a;\"b\\ " ; comment"#, r#" a;"b\ "#, Some(Warning::IniQuotes)),
        (r#"k = "C:\new\""#, r"C:\new\", Some(Warning::IniQuotes)),
        (r"k='a\\ #'", r"a\\ #", Some(Warning::IniQuotes)),
        ("k = a b\t# comment", "a b", Some(Warning::IniComment)),
        ("k = ; comment", "", Some(Warning::IniComment)),
        ("k = #a;b", "#a;b", Some(Warning::IniCommentMark)),
        ("k = a\n b", "a\nb", Some(Warning::IniContinued)),
        ("k = a\n[s]\nk = b", "b", Some(Warning::Repeated)),
        ("k # a: b", "", None),
        ("k = 007", "007", None),
        ("k:a=b", "a=b", Some(Warning::IniColon)),
        ("k: a=b", "a=b", None),
        ("k =\u{a0}a", "\u{a0}a", Some(Warning::UnusualWhitespace)),
    ] {
        let entries = flat(&format!("[s] ; comment\n{line}\n"), Some(Ini));
        assert_eq!(texts(&entries), [("s.k", value)], "{line}");
        assert_eq!(entries.get("s.k").unwrap().warnings(), warning.as_slice(), "{line}");
    }
}

#[test]
fn content_decides_the_format_of_an_unnamed_file() {
    for (text, last) in [
        ("a.b = \"c\" # d", ("a.b", "c")),
        ("[[a]]\nb = 'c'", ("a.0.b", "c")),
        ("a = 1\n[b]\nc = \"d\"", ("b.c", "d")),
        ("a.b = c\n[d]\ne = f ; g", ("d.e", "f")),
        ("a.b=\"c\" # d", ("a.b", "\"c\" # d")),
        ("A='\n[b]\nc = d'", ("A", "\n[b]\nc = d")),
    ] {
        assert_eq!(texts(&flat(text, None)).last(), Some(&last), "{text}");
    }
}

#[test]
fn errors_name_the_line_and_no_value() {
    let deep = format!("{} = 'hunter2'", ["a"; 40].join("."));
    for (format, line, cause) in [
        (Toml, "k = hunter2", "invalid TOML"),
        (Toml, "k = \"hunter2", "invalid TOML"),
        (Toml, "x = 'hunter2'", "duplicate key"),
        (Toml, deep.as_str(), "nested more than"),
        (Ini, "hunter2", "expected [section]"),
        (Ini, "k = \"hunter2", "the closing \" is missing"),
        (Ini, "k = 'a'hunter2", "unexpected text"),
    ] {
        let error = parse_error(&format!("x = 1\n{line}"), format);
        assert!(
            error.starts_with("line 2") && error.contains(cause) && !error.contains("hunter2"),
            "{error}"
        );
    }
}
