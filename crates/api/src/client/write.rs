//! Requests as the bytes of their bodies. Those that hold secrets are written into room that is made at once, and wiped.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::{ClientError, Credentials, SignOn, path};
use crate::history::{Material, PutOptions, SecretMaterial};
use crate::secrets::{CreateSecretRequest, Format, Kind, UpdateSecretRequest, VerifyRequest, escaped_bytes};
use crate::text::SecretText;
use crate::time::rfc3339;

/// Bytes for all of a body but its secrets.
const OPEN_BYTES: usize = 4_096;
/// What [`PutOptions`] can say.
const PUT_OPTIONS: [&str; 3] = ["description", "versions_max", "custom_metadata"];

/// The members of a body.
#[derive(Default)]
struct Members<'a>(Vec<(&'static str, Member<'a>)>);

enum Member<'a> {
    Secret(&'a SecretText),
    /// JSON already.
    SecretJson(&'a RawValue),
    Open(Value),
}

impl<'a> Members<'a> {
    fn open(mut self, name: &'static str, value: Option<impl Into<Value>>) -> Members<'a> {
        self.0.extend(value.map(|value| (name, Member::Open(value.into()))));
        self
    }

    fn secret(mut self, name: &'static str, value: Option<&'a SecretText>) -> Members<'a> {
        self.0.extend(value.map(|value| (name, Member::Secret(value))));
        self
    }

    fn secret_json(mut self, name: &'static str, value: &'a RawValue) -> Members<'a> {
        self.0.push((name, Member::SecretJson(value)));
        self
    }

    /// The members of an object without secrets.
    fn all_open(mut self, object: Value) -> Members<'a> {
        if let Value::Object(members) = object {
            self.0.extend(members.into_iter().filter_map(|(name, value)| {
                let name = PUT_OPTIONS.iter().find(|known| **known == name)?;
                Some((*name, Member::Open(value)))
            }));
        }
        self
    }

    /// Material of any kind.
    fn material(self, material: &'a Material, base64: &'a SecretText) -> Result<Members<'a>, ClientError> {
        Ok(match material {
            Material::Text(value) => self.secret("value", Some(value)),
            Material::Bytes(_) => self.secret("value_base64", Some(base64)),
            Material::UserPass { username, password } => {
                self.secret("username", Some(username)).secret("password", Some(password))
            }
            Material::Map(json) => {
                let object = serde_json::from_str::<&RawValue>(json.expose()).ok();
                let object = object.filter(|object| object.get().starts_with('{'));
                self.secret_json(
                    "data",
                    object.ok_or_else(|| path::invalid("data", "must be a JSON object"))?,
                )
            }
        })
    }

    fn into_bytes(self) -> Zeroizing<Vec<u8>> {
        let secrets = self.0.iter().map(|(_, member)| match member {
            Member::Secret(text) => escaped_bytes(text),
            Member::SecretJson(json) => json.get().len(),
            Member::Open(value) => value.to_string().len(),
        });
        let mut bytes = Zeroizing::new(Vec::with_capacity(secrets.sum::<usize>() + OPEN_BYTES));
        // A map of strings and of values that are JSON already has no way to fail.
        let Ok(()) = serde_json::to_writer(&mut *bytes, &self).map_err(|_| ()) else { return bytes };
        bytes
    }
}

/// Written by hand: what holds plaintext derives nothing that could show it.
impl Serialize for Members<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.0.len()))?;
        for (name, member) in &self.0 {
            match member {
                Member::Secret(text) => map.serialize_entry(name, text.expose())?,
                Member::SecretJson(json) => map.serialize_entry(name, json)?,
                Member::Open(value) => map.serialize_entry(name, value)?,
            }
        }
        map.end()
    }
}

fn json<T: Serialize>(value: Option<&T>) -> Option<Value> {
    serde_json::to_value(value?).ok()
}

/// `null` takes away.
fn setting<T: Serialize>(value: Option<&Option<T>>) -> Option<Value> {
    serde_json::to_value(value?).ok()
}

pub(super) fn create_secret(request: &CreateSecretRequest) -> Zeroizing<Vec<u8>> {
    Members::default()
        .open("name", Some(request.name.as_str()))
        .open("kind", json(Some(&request.kind)))
        .secret("value", request.value.as_ref())
        .secret("username", request.username.as_ref())
        .secret("password", request.password.as_ref())
        .open("description", request.description.as_deref())
        .open("rotation_interval_secs", request.rotation_interval_secs)
        .open("grace_period_secs", request.grace_period_secs)
        .open("target", json(request.target.as_ref()))
        .open("generator", json(request.generator.as_ref()))
        .into_bytes()
}

pub(super) fn update_secret(request: &UpdateSecretRequest) -> Zeroizing<Vec<u8>> {
    Members::default()
        .secret("value", request.value.as_ref())
        .secret("username", request.username.as_ref())
        .secret("password", request.password.as_ref())
        .open("description", request.description.as_deref())
        .open("rotation_interval_secs", request.rotation_interval_secs)
        .open("grace_period_secs", request.grace_period_secs)
        .open("target", setting(request.target.as_ref()))
        .open("generator", setting(request.generator.as_ref()))
        .into_bytes()
}

pub(super) fn verify(request: &VerifyRequest) -> Zeroizing<Vec<u8>> {
    Members::default().secret("value", Some(&request.value)).into_bytes()
}

pub(super) fn create_material(
    name: &str,
    material: &Material,
    options: &PutOptions,
) -> Result<Zeroizing<Vec<u8>>, ClientError> {
    let base64 = base64(material);
    let members = Members::default().open("name", Some(name)).open("kind", json(Some(&Kind::Manual)));
    Ok(members.material(material, &base64)?.all_open(json!(options)).into_bytes())
}

pub(super) fn update_material(
    material: Option<&Material>,
    options: &PutOptions,
) -> Result<Zeroizing<Vec<u8>>, ClientError> {
    let base64 = material.map(base64);
    let members = match material.zip(base64.as_ref()) {
        Some((material, base64)) => Members::default().material(material, base64)?,
        None => Members::default(),
    };
    Ok(members.all_open(json!(options)).into_bytes())
}

/// Material as the API answers with it: a map also as the text in `value`, bytes as base64.
pub(super) fn material_answer(secret: &SecretMaterial) -> Zeroizing<Vec<u8>> {
    let base64 = base64(&secret.material);
    let format = match &secret.material {
        Material::UserPass { .. } => Format::UserPass,
        _ => Format::Opaque,
    };
    let members = Members::default()
        .open("name", Some(secret.name.as_str()))
        .open("kind", json(Some(&secret.kind)))
        .open("format", json(Some(&format)))
        .open("version", Some(secret.version));
    let members = match &secret.material {
        Material::Text(value) => members.secret("value", Some(value)),
        Material::Bytes(_) => members.secret("value", Some(&base64)).open("encoding", Some("base64")),
        Material::UserPass { username, password } => {
            members.secret("username", Some(username)).secret("password", Some(password))
        }
        Material::Map(map) => {
            let members = members.secret("value", Some(map));
            match serde_json::from_str(map.expose()) {
                Ok(data) => members.secret_json("data", data),
                Err(_) => members,
            }
        }
    };
    members.open("created_at", Some(rfc3339(secret.created_at))).into_bytes()
}

/// Bytes as base64; nothing for what is text.
fn base64(material: &Material) -> SecretText {
    SecretText::new(Zeroizing::new(match material {
        Material::Bytes(bytes) => STANDARD.encode(bytes),
        _ => String::new(),
    }))
}

pub(super) fn login(credentials: &Credentials) -> Zeroizing<Vec<u8>> {
    let members = Members::default();
    let members = match credentials {
        Credentials::AppRole { role_id, secret_id } => {
            members.open("role_id", Some(role_id.as_str())).secret("secret_id", secret_id.as_ref())
        }
        Credentials::Jwt { role, token } => members.open("role", role.as_deref()).secret("jwt", Some(token)),
        Credentials::Kubernetes { role, token } => {
            members.open("role", Some(role.as_str())).secret("jwt", Some(token))
        }
        Credentials::Certificate { role } => members.open("name", role.as_deref()),
        Credentials::Password { password, .. } => members.secret("password", Some(password)),
    };
    members.into_bytes()
}

pub(super) fn sign_on(asked: &SignOn<'_>) -> Zeroizing<Vec<u8>> {
    let SignOn { mount: _, role, redirect_uri, client_nonce } = asked;
    let members = Members::default().open("role", *role).open("redirect_uri", Some(*redirect_uri));
    members.open("client_nonce", Some(*client_nonce)).into_bytes()
}

pub(super) fn share(value: &SecretText, expires_in_secs: Option<u64>) -> Zeroizing<Vec<u8>> {
    Members::default().secret("value", Some(value)).open("expires_in_secs", expires_in_secs).into_bytes()
}

pub(super) fn open_share(code: &SecretText) -> Zeroizing<Vec<u8>> {
    Members::default().secret("code", Some(code)).into_bytes()
}

/// A body without secrets.
pub(super) fn open(value: &Value) -> Zeroizing<Vec<u8>> {
    Zeroizing::new(value.to_string().into_bytes())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::json;
    use crate::secrets::Kind;

    fn secret(text: &str) -> Option<SecretText> {
        Some(SecretText::new(Zeroizing::new(text.to_owned())))
    }

    /// What the server reads is what was meant, and no growing buffer left a copy behind.
    #[test]
    fn what_is_written_is_read_as_what_it_was_written_from() {
        let value = "line\n\"quoted\" \u{1} é";
        let written = create_secret(&CreateSecretRequest {
            name: "shop/db".to_owned(),
            kind: Kind::Automatic,
            value: None,
            username: secret("app"),
            password: secret(value),
            description: Some("d".to_owned()),
            rotation_interval_secs: Some(60),
            grace_period_secs: None,
            target: None,
            generator: None,
        });
        let read: CreateSecretRequest = json::parse(&written).unwrap();
        assert_eq!((read.name.as_str(), read.kind), ("shop/db", Kind::Automatic));
        assert_eq!(read.password.unwrap().expose(), value);
        assert_eq!((read.rotation_interval_secs, read.grace_period_secs), (Some(60), None));
        let request = UpdateSecretRequest {
            value: secret("v"),
            username: None,
            password: None,
            description: None,
            rotation_interval_secs: None,
            grace_period_secs: Some(0),
            target: Some(None),
            generator: None,
        };
        assert_eq!(*update_secret(&request), br#"{"value":"v","grace_period_secs":0,"target":null}"#);
    }

    /// A map was printed without `data`, and bytes without a word that they were in base64.
    #[test]
    fn an_answer_is_written_as_it_was_read() {
        let written = |material| {
            let created_at = hyperion_vault_core::time::Timestamp::from_unix_ms(0);
            let name = "a".to_owned();
            let secret = SecretMaterial::new(name, Kind::Manual, 1, material, created_at);
            serde_json::from_slice::<Value>(&material_answer(&secret)).unwrap()
        };
        let map = written(Material::Map(secret(r#"{"PORT": 5432}"#).unwrap()));
        assert_eq!((&map["data"]["PORT"], &map["value"]), (&json!(5432), &json!(r#"{"PORT": 5432}"#)));
        assert_eq!((&map["format"], &map["kind"]), (&json!("opaque"), &json!("manual")));
        let bytes = written(Material::Bytes(Zeroizing::new(vec![0xff])));
        assert_eq!((&bytes["value"], &bytes["encoding"]), (&json!("/w=="), &json!("base64")));
    }
}
