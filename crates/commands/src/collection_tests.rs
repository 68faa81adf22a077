//! Tests the conversion of folders and maps to variables and file entries.

use hyperion_vault_api::secrets::Kind;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_formats::{OutputFormat, write};

use super::*;

fn text(text: &str) -> SecretText {
    SecretText::new(Zeroizing::new(text.to_owned()))
}

fn secret(name: &str, material: Material) -> SecretMaterial {
    SecretMaterial::new(name.to_owned(), Kind::Manual, 1, material, Timestamp::from_unix_ms(0))
}

fn folder(name: &str, secrets: Vec<SecretMaterial>) -> Collection {
    Collection { folder: Some(name.to_owned()), secrets, ..Collection::default() }
}

fn map(json: &str) -> Collection {
    Collection {
        folder: None,
        secrets: vec![secret("app/staging", Material::Map(text(json)))],
        ..Collection::default()
    }
}

fn variables(collections: &[Collection], overrides: &[&str]) -> anyhow::Result<Vec<(String, String)>> {
    let mut environment =
        Environment::with_overrides(overrides.iter().map(|name| (*name).to_owned()).collect());
    collections.iter().for_each(|collection| environment.add(collection).unwrap());
    Ok(environment.finish()?.into_iter().map(|(name, text)| (name, text.to_string())).collect())
}

fn pairs(items: &[(&str, &str)]) -> Vec<(String, String)> {
    items.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect()
}

#[test]
fn derives_variable_names() {
    let (username, password) = (text("app"), text("of the app"));
    let folder_source = folder(
        "app/staging/",
        vec![
            secret("app/staging/api-key", Material::Text(text("key"))),
            secret("app/staging/db", Material::UserPass { username, password }),
            secret("app/staging/eu/proxy", Material::Map(text(r#"{"http_proxy": "p"}"#))),
        ],
    );
    let expected =
        [("API_KEY", "key"), ("DB_USERNAME", "app"), ("DB_PASSWORD", "of the app"), ("http_proxy", "p")];
    assert_eq!(variables(&[folder_source], &[]).unwrap(), pairs(&expected));
    let map_source = map(r#"{"PORT": 5432, "EMPTY": "", "spring.url": "u"}"#);
    let expected = [("PORT", "5432"), ("EMPTY", ""), ("SPRING_URL", "u")];
    assert_eq!(variables(&[map_source], &[]).unwrap(), pairs(&expected));
}

#[test]
fn reports_all_conflicts_and_invalid_names() {
    let folder_source = folder(
        "a/",
        vec![
            secret("a/b/port", Material::Text(text("1"))),
            secret("a/c/port", Material::Text(text("2"))),
            secret("a/größe", Material::Text(text("3"))),
            secret("a/zero", Material::Text(text("\0"))),
        ],
    );
    let notice = variables(&[folder_source], &[]).unwrap_err().to_string();
    for expected in [
        "a/b/port and a/c/port both map to PORT",
        "a/größe does not map to a valid variable name",
        "a/zero contains a NUL byte",
    ] {
        assert!(notice.contains(expected), "{notice}");
    }
    let notice = variables(&[map(r#"{"PORT": "1"}"#), map(r#"{"PORT": "2"}"#)], &[]).unwrap_err().to_string();
    assert!(notice.contains("app/staging#PORT and app/staging#PORT both map to PORT"), "{notice}");
    // Each conflicting variable is reported on a single line.
    let several = ["a/b/port", "a/c/port", "a/d/port"].map(|name| secret(name, Material::Text(text("1"))));
    let notice = variables(&[folder("a/", several.into())], &[]).unwrap_err().to_string();
    assert_eq!(notice, "a/b/port, a/c/port, a/d/port all map to PORT");
}

/// Regression test: one binary value prevented exporting a folder as a Kubernetes Secret.
#[test]
fn only_manifests_accept_binary_values() {
    let folder_source = || {
        let (store, key) = (Material::Bytes(vec![0, 0xff].into()), Material::Text(text("k")));
        folder("a/", vec![secret("a/key", key), secret("a/store", store)])
    };
    let entries = folder_source().entries().unwrap();
    let manifest = write(&entries, OutputFormat::KubernetesSecret { name: "a" }).ok().unwrap().text;
    assert!(manifest.ends_with("  key: \"aw==\"\n  store: \"AP8=\"\n"), "{}", *manifest);
    let rejection = write(&entries, OutputFormat::Json).err().unwrap();
    assert_eq!(rejection.to_string(), "store contains binary data, which this format does not support");
    let notice = variables(&[folder_source()], &[]).unwrap_err().to_string();
    assert_eq!(notice, "a/store contains binary data");
}

#[test]
fn overrides_do_not_conflict() {
    let both = || [map(r#"{"PORT": "1", "HOST": "h"}"#), map(r#"{"PORT": "2"}"#)];
    assert_eq!(variables(&both(), &["PORT"]).unwrap(), pairs(&[("HOST", "h")]));
}

#[test]
fn manifest_like_map_is_plain_data() {
    let entries = map(r#"{"apiVersion": "v1", "kind": "Secret", "data": 1}"#).entries().unwrap();
    assert_eq!(entries.get("kind").unwrap().text(), "Secret");
}
