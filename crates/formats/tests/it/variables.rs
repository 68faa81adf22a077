//! Tests for environment variable naming.

use hyperion_vault_formats::{VariableError, Variables};

#[test]
fn a_secret_is_called_by_the_last_part_of_its_name() {
    let mut variables = Variables::default();
    for (name, variable) in [
        ("app/staging/db-password", "DB_PASSWORD"),
        ("http_proxy", "HTTP_PROXY"),
        ("x/API key (old)", "API_KEY__OLD_"),
    ] {
        assert_eq!(variables.of_secret(name).unwrap(), variable);
    }
}

#[test]
fn a_key_stays_as_it_is_where_it_can() {
    let mut variables = Variables::default();
    for (key, variable) in
        [("http_proxy", "http_proxy"), ("HTTP_PROXY", "HTTP_PROXY"), ("spring.url", "SPRING_URL")]
    {
        assert_eq!(variables.of_key(key).unwrap(), variable);
    }
}

#[test]
fn clashes_and_impossible_names_are_reported_by_name() {
    let mut variables = Variables::default();
    for name in ["2fa", "a/größe", "a/--", "a/"] {
        assert_eq!(variables.of_secret(name), Err(VariableError::Impossible { name: name.to_owned() }));
    }
    variables.of_secret("a/db-password").unwrap();
    let clash = variables.of_secret("b/db.password").unwrap_err();
    assert_eq!(clash.to_string(), "b/db.password and a/db-password are both DB_PASSWORD");
}
