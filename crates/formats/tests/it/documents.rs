//! Tests for JSON, YAML, Java properties and Kubernetes manifests.

use hyperion_vault_formats::{Entries, InputFormat, OutputFormat, Remark, read, write};

use crate::{entries, refusal, texts, written};

fn document(text: &str, format: InputFormat) -> Entries {
    read(text.as_bytes(), Some(format)).unwrap()
}

#[test]
fn a_number_stays_as_it_was_written_and_a_nested_value_is_one_entry() {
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
fn yaml_makes_nothing_else_of_a_text() {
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
fn aliases_repeat_a_value_but_not_without_end() {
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
    let refused = refusal(&bomb, InputFormat::Yaml);
    assert!(refused.ends_with("anchors and aliases repeat more than 16 MiB"), "{refused}");
    assert!(refusal("A: &a [*a]\n", InputFormat::Yaml).contains("an alias stands within what it repeats"));
}

#[test]
fn a_fault_in_a_document_is_named_by_its_line_and_never_by_a_value() {
    use InputFormat::{Json, Yaml};
    for (text, format, error) in [
        ("{\"A\": \"hunter2\",\n\"A\": 1}", Json, "line 2: A: is there already, on line 1"),
        ("{\"x\": {\n\"A\": 1,\n\"A\": 2}}", Json, "line 3: A: is there already, on line 2"),
        ("{\"A\": \"hunter2\"\n\"B\": 1}", Json, "line 2: isn't JSON: expected `,` or `}`"),
        ("{\n\"A\": \"hunter2\\ud800\"}", Json, "line 2: isn't JSON: unexpected end of hex escape"),
        ("\"hunter2\"", Json, "must be keys with values"),
        ("[1]", Json, "must be keys with values"),
        ("A: hunter2\nB: 1\nA: hunter2\n", Yaml, "line 3: A: is there already, on line 1"),
        ("A: 1\nB: @hunter2\n", Yaml, "line 2: isn't YAML: a value that begins so must be in quotes"),
        ("A: 1\nB: !vault hunter2\n", Yaml, "line 2: a tag such as !vault or !!binary isn't taken"),
        ("A: &x {a: 1}\nB:\n  <<: *x\n", Yaml, "line 3: << isn't taken: write out what it merges"),
        ("A: 1\n---\nB: 2\n", Yaml, "line 3: more than one document"),
        ("? [a]\n: 1\n", Yaml, "line 1: a key must be a text"),
        ("hunter2\n", Yaml, "must be keys with values"),
    ] {
        assert_eq!(refusal(text, format), error);
    }
}

#[test]
fn properties_are_read_as_java_does() {
    let text =
        "# c\n! c\na=1\nb: 2\nc 3\n  d\\ e\\==\\=4\\u00e9\\ud83d\\ude00\nf=x \\\n    y\\\\\ng\nh=end \n";
    let read = document(text, InputFormat::Properties);
    let expected =
        [("a", "1"), ("b", "2"), ("c", "3"), ("d e=", "=4é😀"), ("f", "x y\\"), ("g", ""), ("h", "end ")];
    assert_eq!(texts(&read), expected);
    assert_eq!(read.get("g").unwrap().line(), Some(9));
    assert_eq!(read.get("h").unwrap().remarks(), [Remark::LastBlank]);
    for (text, error) in [
        ("a=1\nb=hunter2\\u00g1", "line 2: b: \\u needs the four hexadecimal digits of a character"),
        ("a=\\ud83dhunter2", "line 1: a: \\u needs the four hexadecimal digits of a character"),
        ("a=1\na:hunter2", "line 2: a: is there already, on line 1"),
    ] {
        assert_eq!(refusal(text, InputFormat::Properties), error);
    }
}

#[test]
fn a_secret_of_kubernetes_is_read_as_what_it_holds() {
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
        ("apiVersion: v1\nkind: ConfigMap\ndata: {}\n", "is a manifest of Kubernetes, but not one Secret"),
        ("apiVersion: v1\nkind: Secret\ndata:\n  A: hunter2!\n", "line 4: A: isn't text in base64"),
        ("apiVersion: v1\nkind: Secret\ndata:\n  A: //8=\n", "line 4: A: isn't text in base64"),
    ] {
        assert_eq!(refusal(text, InputFormat::Yaml), error);
    }
}

#[test]
fn a_secret_of_kubernetes_has_a_name_keys_and_a_size_that_it_can_have() {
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
        let refused = write(&entries([(key, "")]), format("a")).err().unwrap().to_string();
        assert!(refused.starts_with(key), "{refused}");
    }
    let too_large = "x".repeat(1024 * 1024 + 1);
    assert!(write(&entries([("A", too_large.as_str())]), format("a")).is_err());
}
