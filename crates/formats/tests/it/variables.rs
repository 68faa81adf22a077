//! Tests for environment variable naming.

use hyperion_vault_formats::{VariableError, Variables};

#[test]
fn derives_variable_from_last_path_segment() {
    let mut variables = Variables::default();
    for (name, variable) in [
        ("app/staging/db-password", "DB_PASSWORD"),
        ("http_proxy", "HTTP_PROXY"),
        ("x/API key (old)", "API_KEY__OLD_"),
    ] {
        assert_eq!(variables.for_secret(name).unwrap(), variable);
    }
}

#[test]
fn keeps_valid_keys_unchanged() {
    let mut variables = Variables::default();
    for (key, variable) in
        [("http_proxy", "http_proxy"), ("HTTP_PROXY", "HTTP_PROXY"), ("spring.url", "SPRING_URL")]
    {
        assert_eq!(variables.for_key(key).unwrap(), variable);
    }
}

#[test]
fn reports_collisions_and_invalid_names() {
    let mut variables = Variables::default();
    for name in ["2fa", "a/größe", "a/--", "a/"] {
        assert_eq!(variables.for_secret(name), Err(VariableError::InvalidName { name: name.to_owned() }));
    }
    variables.for_secret("a/db-password").unwrap();
    let clash = variables.for_secret("b/db.password").unwrap_err();
    assert_eq!(clash.to_string(), "b/db.password and a/db-password both map to the variable DB_PASSWORD");
}
