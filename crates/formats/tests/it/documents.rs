//! Tests for JSON, YAML, Java properties and Kubernetes manifests.

use hyperion_vault_formats::{Entries, InputFormat, OutputFormat, Warning, read, write};

use crate::{entries, parse_error, texts, written};

fn document(text: &str, format: InputFormat) -> Entries {
    read(text.as_bytes(), Some(format)).unwrap()
}

#[test]
fn preserves_numbers_and_encodes_nested_values() {
    let json = r#"{
  "PORT": 5432, "PIN": 0.10, "BIG": 12345678901234567890123, "ON": true, "NONE": null,
  "db": {"user": "a\u00e9\n", "hosts": ["x", 1]}
}"#;
    let yaml = r#"PORT: 5432
PIN: 0.10
BIG: 12345678901234567890123
ON: true
NONE:
db:
  user: "a\u00e9\n"
  hosts: [x, 1]
"#;
    let expected = [
        ("PORT", "5432"),
        ("PIN", "0.10"),
        ("BIG", "12345678901234567890123"),
        ("ON", "true"),
        ("NONE", ""),
        ("db", r#"{"user":"aé\n","hosts":["x",1]}"#),
    ];
    let (json, yaml) = (document(json, InputFormat::Json), document(yaml, InputFormat::Yaml));
    assert_eq!(texts(&json), expected);
    assert_eq!(texts(&yaml), expected);
    assert_eq!(json.get("db").unwrap().line(), Some(3));
    assert_eq!(yaml.get("db").unwrap().line(), Some(6));
    let again = "{\n  \"PORT\": 5432,\n  \"PIN\": 0.10,\n";
    assert!(written(&json, OutputFormat::Json).starts_with(again));
    assert_eq!(written(&yaml, OutputFormat::Json), written(&json, OutputFormat::Json));
}

#[test]
fn yaml_keeps_ambiguous_scalars_as_strings() {
    let yaml = "A: yes
B: 0123
C: 1:30
D: 2026-01-01
E: 0x1F
F: !!str 5
G: 'no'
H: |
  two
  lines
I: 1_000
";
    let expected = [
        ("A", "yes"),
        ("B", "0123"),
        ("C", "1:30"),
        ("D", "2026-01-01"),
        ("E", "0x1F"),
        ("F", "5"),
        ("G", "no"),
        ("H", "two\nlines\n"),
        ("I", "1_000"),
    ];
    assert_eq!(texts(&document(yaml, InputFormat::Yaml)), expected);
}

#[test]
fn yaml_alias_expansion_is_bounded() {
    let yaml = "A: &a secret\nB: *a\nC: {x: *a}\n";
    assert_eq!(
        texts(&document(yaml, InputFormat::Yaml)),
        [("A", "secret"), ("B", "secret"), ("C", r#"{"x":"secret"}"#)]
    );
    let mut bomb = "a0: &a0 [lol, lol, lol, lol, lol, lol, lol, lol, lol]\n".to_owned();
    for level in 1..20 {
        let alias = format!("*a{}, ", level - 1).repeat(9);
        bomb.push_str(&format!("a{level}: &a{level} [{alias}]\n"));
    }
    let message = parse_error(&bomb, InputFormat::Yaml);
    assert!(message.ends_with("anchors and aliases expand to more than 16 MiB"), "{message}");
    assert!(parse_error("A: &a [*a]\n", InputFormat::Yaml).contains("recursive alias"));
}

#[test]
fn errors_report_line_and_omit_values() {
    use InputFormat::{Json, Yaml};
    for (text, format, error) in [
        ("{\"A\": \"hunter2\",\n\"A\": 1}", Json, "line 2: A: duplicate key, first defined on line 1"),
        ("{\"x\": {\n\"A\": 1,\n\"A\": 2}}", Json, "line 3: A: duplicate key, first defined on line 2"),
        ("\"hunter2\"", Json, "expected a map of keys to values"),
        ("[1]", Json, "expected a map of keys to values"),
        ("A: hunter2\nB: 1\nA: hunter2\n", Yaml, "line 3: A: duplicate key, first defined on line 1"),
        ("A: 1\nB: !vault hunter2\n", Yaml, "line 2: tags such as !vault or !!binary are not supported"),
        ("A:\n  <<: hunter2\n", Yaml, "line 2: a merge key (<<) requires a map or a list of maps"),
        ("A: 1\n---\nhunter2\n", Yaml, "line 3: expected a map of keys to values"),
        ("? [a]\n: 1\n", Yaml, "line 1: key must not be a list or map"),
        ("hunter2\n", Yaml, "expected a map of keys to values"),
    ] {
        assert_eq!(parse_error(text, format), error);
    }
}

#[test]
fn parses_java_properties_syntax() {
    let text =
        "# c\n! c\na=1\nb: 2\nc 3\n  d\\ e\\==\\=4\\u00e9\\ud83d\\ude00\nf=x \\\n    y\\\\\ng\nh=end \n";
    let read = document(text, InputFormat::Properties);
    let expected =
        [("a", "1"), ("b", "2"), ("c", "3"), ("d e=", "=4é😀"), ("f", "x y\\"), ("g", ""), ("h", "end ")];
    assert_eq!(texts(&read), expected);
    assert_eq!(read.get("g").unwrap().line(), Some(9));
    assert_eq!(read.get("h").unwrap().warnings(), [Warning::TrailingWhitespace]);
    for (text, error) in [
        ("a=1\nb=hunter2\\u00g1", "line 2: b: invalid Unicode escape sequence"),
        ("a=\\ud83dhunter2", "line 1: a: invalid Unicode escape sequence"),
    ] {
        assert_eq!(parse_error(text, InputFormat::Properties), error);
    }
}

#[test]
fn reads_kubernetes_secret_data() {
    let manifest = r#"apiVersion: v1
kind: Secret
metadata:
  name: x
data:
  A: c2Vj
    cmV0
  B: ""
stringData:
  C: plain
"#;
    let read = document(manifest, InputFormat::Yaml);
    assert_eq!(texts(&read), [("A", "secret"), ("B", ""), ("C", "plain")]);
    assert_eq!(read.get("A").unwrap().line(), Some(6));
    for (text, error) in [
        ("apiVersion: v1\nkind: ConfigMap\ndata: {}\n", "Kubernetes manifest must be of kind Secret"),
        ("apiVersion: v1\nkind: Secret\ndata:\n  A: hunter2!\n", "line 4: A: value is not valid base64"),
    ] {
        assert_eq!(parse_error(text, InputFormat::Yaml), error);
    }
}

#[test]
fn validates_kubernetes_name_keys_and_size() {
    let format = |name| OutputFormat::KubernetesSecret { name };
    let manifest = written(&entries([("DB_PASSWORD", "hunter2"), ("no", "")]), format("shop.staging"));
    let expected = r#"apiVersion: v1
kind: Secret
metadata:
  name: "shop.staging"
type: Opaque
data:
  DB_PASSWORD: "aHVudGVyMg=="
  "no": ""
"#;
    assert_eq!(manifest, expected);
    let too_long = "x".repeat(254);
    for name in ["", "Shop", "-a", "a-", "a..b", "a/b", too_long.as_str()] {
        assert!(write(&entries([("A", "")]), format(name)).is_err(), "{name}");
    }
    for key in ["a/b", "..a", ".", "ä", "a b"] {
        let message = write(&entries([(key, "")]), format("a")).err().unwrap().to_string();
        assert!(message.starts_with(key), "{message}");
    }
    let too_large = "x".repeat(1024 * 1024 + 1);
    assert!(write(&entries([("A", too_large.as_str())]), format("a")).is_err());
}
