//! Tests for policy syntax and parse errors.

#![allow(clippy::unwrap_used)]

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use proptest::prelude::*;

use super::*;

const PLAIN: &str = r#"path "secret/a" { capabilities = ["read"] }"#;

/// Fragments from which random inputs are built.
const WORDS: &[&str] = &[
    "path",
    "\"path\"",
    "\"secret/+/a*\"",
    "{",
    "}",
    "[",
    "]",
    "=",
    ":",
    ",",
    "capabilities",
    "\"capabilities\"",
    "\"read\"",
    "#",
    "/*",
    "*/",
    "\"",
    "\\u",
    "\n",
    " ",
    "ä",
];

/// Returns the capabilities on `secret/a`, or the parse error.
fn evaluate(text: &str) -> String {
    match Policy::parse(text) {
        Ok(policy) => Acl::compile(&[], &[&policy]).capabilities("secret/a").join(","),
        Err(error) => error.to_string(),
    }
}

/// OpenBao 2.7.2 accepts each of these policies and grants the same capabilities.
#[test]
fn accepts_openbao_syntax() {
    for (text, granted) in [
        (PLAIN, "read"),
        ("# nothing yet", "deny"),
        ("{}", "deny"),
        (r#"path "secret/a" { }"#, "deny"),
        (
            r#"path "secret/b" { capabilities = ["list"] } path "secret/a" { capabilities = ["read"] }"#,
            "read",
        ),
        (r#"path "secret/a" { capabilities = ["read"] }, path "secret/b" { capabilities = [] }"#, "read"),
        (r#""path" "secret/a" { "capabilities" = ["read", "list",], comment = "x" }"#, "list,read"),
        ("path \"secret/a\" {\r\n  capabilities = [\r\n\"read\"]\r\n}\r\n", "read"),
        ("// a\npath \"secret/a\" { /* b\n c */ capabilities = [\"read\"] # d\n}", "read"),
        (r#"path "secret\u002fa" { capabilities = ["read"] }"#, "read"),
        (r#"path "/secret/a" { capabilities = ["read"] }"#, "read"),
        (
            r#"path "secret/a" { capabilities = ["read"] } path "secret/a" { capabilities = ["list"] }"#,
            "list,read",
        ),
        (
            r#"path "secret/a" { capabilities = ["read"] } path "secret/a" { capabilities = ["deny"] }"#,
            "deny",
        ),
        (r#"path "secret/a" { policy = "read" }"#, "list,read"),
        (r#"path "secret/a" { policy = "write" }"#, "create,delete,list,read,update"),
        (r#"path "secret/a" { policy = "sudo" }"#, "create,delete,list,read,sudo,update"),
        (r#"path "secret/a" { policy = "deny" capabilities = ["read"] }"#, "deny"),
        (r#"name = "x" path "secret/a" { policy = "read" capabilities = ["update"] }"#, "list,read,update"),
        (r#"{"path":{"secret/a":{"capabilities":["read"]}}}"#, "read"),
        (
            r#"{"path":[{"secret/b":{"capabilities":["read"]}},{"secret/a":{"capabilities":["list"]}}]}"#,
            "list",
        ),
        (
            r#"{"path":{"secret/a":{"capabilities":["read"]},"secret/a":{"capabilities":["list"]}}}"#,
            "list,read",
        ),
    ] {
        assert_eq!(evaluate(text), granted, "{text}");
    }
}

#[test]
fn prefix_may_end_in_dot() {
    assert!(Policy::parse(r#"path "a/.*" { }"#).is_ok());
}

#[test]
fn decodes_base64_policies() {
    let encoded = STANDARD.encode(PLAIN);
    let (first, second) = encoded.split_at(20);
    for input in [encoded.clone(), format!("{first}\r\n{second}\n")] {
        assert_eq!(Policy::parse(&input).unwrap().text(), PLAIN);
    }
    assert_eq!(Policy::parse(&format!("{PLAIN}\n")).unwrap().text(), format!("{PLAIN}\n"));
}

#[test]
fn reports_unsupported_features_with_line() {
    let path = |inside: &str| format!("path \"secret/a\" {{\n  capabilities = [\"read\"]\n  {inside}\n}}");
    for (text, reason) in [
        (String::new(), "the policy is empty"),
        (" \n\t\n".to_owned(), "the policy is empty"),
        (path("allowed_parameters = { \"a\" = \"b\" }"), "line 3: expected `[`"),
        (
            path(&format!("denied_parameters = {{ a = {}", "[".repeat(9_999))),
            "line 3: expected a value with less",
        ),
        (path("mfa_methods = [\"a\"]"), "line 3: `mfa_methods` is not supported"),
        (path("expiration = \"2030-01-01T00:00:00Z\""), "line 3: `expiration` is not supported"),
        (path("control_group { }"), "line 3: `control_group` is not supported"),
        (path("colour = 1"), "line 3: unknown key: expected `capabilities`"),
        ("\nrule \"x\" { }".to_owned(), "line 2: unknown key: expected `path"),
        ("path \"a/*/b\" { capabilities = [\"read\", \"deny\"] }".to_owned(), "line 1: `*` is only allowed"),
        (
            "path \"a\" { capabilities = [\"READ\"] }".to_owned(),
            "line 1: unknown capability: expected create",
        ),
        ("path \"a\" { policy = \"all\" }".to_owned(), "line 1: unknown policy"),
        ("path \"a*b\" { }".to_owned(), "line 1: `*` is only allowed at the end of a path"),
        ("path \"a**\" { }".to_owned(), "line 1: `*` is only allowed at the end of a path"),
        ("path \"a/+*\" { }".to_owned(), "line 1: `+*` is ambiguous"),
        ("path \"\" { }".to_owned(), "line 1: a path must not be empty"),
        ("path \"/\" { }".to_owned(), "line 1: a path must not be empty"),
        ("path \"a/..\" { }".to_owned(), "line 1: a path with an empty segment"),
        ("path \"a//b\" { }".to_owned(), "line 1: a path with an empty segment"),
        ("path \"a/../b\" { }".to_owned(), "line 1: a path with an empty segment"),
        ("path \"a\\nb\" { }".to_owned(), "line 1: a path must not contain control characters"),
        ("path \"a/${var.team}\" { }".to_owned(), "line 1: unknown template"),
    ] {
        let message = evaluate(&text);
        assert!(message.starts_with(reason), "{text}\n{message}");
    }
}

#[test]
fn reports_syntax_errors_with_line() {
    for (text, reason) in [
        ("path secret { }", "line 1: expected a path in quotes"),
        ("path \"a\" \"b\" { }", "line 1: expected `{`"),
        ("path \"a\" = { }", "line 1: expected `{`"),
        ("path \"a\" {\n", "line 2: expected a key"),
        ("path \"a\" { capabilities [\"read\"] }", "line 1: expected `=`"),
        ("path \"a\" { capabilities = \"read\" }", "line 1: expected `[`"),
        ("path \"a\" { capabilities = [read] }", "line 1: expected a capability in quotes"),
        ("path \"a\" { capabilities = [\"read\"\n\"list\"] }", "line 2: expected `,` or `]`"),
        ("path \"a\" { capabilities = [\"read\"]; }", "line 1: unexpected character"),
        ("path \"a\n\" { }", "line 1: unterminated string"),
        ("path \"\\x\" { }", "line 1: invalid escape"),
        ("path \"\\ud800\" { }", "line 1: invalid escape"),
        ("\n/* path", "line 2: unterminated comment"),
        ("{\"path\":{\"a\":{\"capabilities\":[\"read\"]}}", "line 1: expected `,` or the end"),
        ("{\"path\":{\"a\":{}} \"name\":\"x\"}", "line 1: expected `,` or the end"),
        ("{} {}", "line 1: expected the end of the text"),
        ("{\"path\" = {}}", "line 1: expected `:`"),
    ] {
        let message = evaluate(text);
        assert!(message.starts_with(reason), "{text}\n{message}");
    }
}

#[test]
fn limits_size_paths_and_depth() {
    let paths = |count: usize| (0..count).map(|at| format!("path \"a/{at}\" {{}}\n")).collect::<String>();
    assert!(Policy::parse(&paths(POLICY_PATHS_MAX)).is_ok());
    let fault = PolicyFault::TooManyPaths { max: POLICY_PATHS_MAX };
    assert_eq!(Policy::parse(&paths(POLICY_PATHS_MAX + 1)), Err(PolicyError::At { line: 513, fault }));
    let comment = |bytes: usize| "#".repeat(bytes);
    assert!(Policy::parse(&comment(POLICY_BYTES_MAX)).is_ok());
    let too_long = Err(PolicyError::TooLong { max: POLICY_BYTES_MAX });
    assert_eq!(Policy::parse(&comment(POLICY_BYTES_MAX + 1)), too_long);
    assert_eq!(Policy::parse(&STANDARD.encode(comment(POLICY_BYTES_MAX + 1))), too_long);
    assert!(Policy::parse(&STANDARD.encode(comment(POLICY_BYTES_MAX))).is_ok());
    let path = |bytes: usize| format!("path \"{}\" {{}}", "a".repeat(bytes));
    assert!(Policy::parse(&path(POLICY_PATH_BYTES_MAX)).is_ok());
    assert!(Policy::parse(&path(POLICY_PATH_BYTES_MAX + 1)).is_err());
    for deep in ["[", "{", "{\"path\":", "path \"a\" {", "path \"a\" { capabilities = ["] {
        assert!(Policy::parse(&deep.repeat(POLICY_BYTES_MAX / deep.len())).is_err());
    }
}

#[test]
fn default_policy_grants_only_self_service() {
    let default = Policy::built_in_default();
    assert_eq!(Policy::parse(default.text()).unwrap(), default);
    let acl = Acl::compile(&[], &[&default]);
    assert_eq!(acl.capabilities("auth/token/lookup-self"), ["read"]);
    for path in
        ["auth/token/renew-self", "auth/token/revoke-self", "sys/capabilities-self", "sys/wrapping/unwrap"]
    {
        assert_eq!(acl.capabilities(path), ["update"], "{path}");
    }
    assert!(!acl.has_access_under("secret/"));
    assert_eq!(acl.capabilities("auth/token/lookup"), ["deny"]);
}

proptest! {
    #[test]
    fn arbitrary_input_never_panics(text in any::<String>()) {
        let _ = Policy::parse(&text);
    }

    #[test]
    fn random_token_sequences_never_panic(
        words in proptest::collection::vec(proptest::sample::select(WORDS), 0..40),
    ) {
        if let Ok(policy) = Policy::parse(&words.concat()) {
            prop_assert_eq!(Policy::parse(policy.text()), Ok(policy.clone()));
        }
    }
}
