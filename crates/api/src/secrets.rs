//! Wire types for secrets.

use std::collections::BTreeMap;
use std::fmt;

use hyperion_vault_core::secret as domain;
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::time::Seconds;
use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use zeroize::Zeroizing;

use crate::history::Material;
use crate::material::{JsonText, base64, unique_string_map};
use crate::rotation::{GeneratorInfo, RotationInfo, TargetInfo, nullable};
use crate::text::SecretText;
use crate::time::rfc3339;

/// Response header with the percent-encoded full path that a name in the built-in mount resembles: `/payroll/key` for
/// `payroll/key`, if there is a mount at `payroll`.
pub const LOOKALIKE_HEADER: &str = "x-vault-did-you-mean";

/// Whether a secret is updated manually or rotated automatically.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Manual,
    Automatic,
}

/// Implemented manually, because the derived version also accepts `{"manual": null}`.
impl<'de> Deserialize<'de> for Kind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Kind, D::Error> {
        deserializer.deserialize_str(KindVisitor)
    }
}

struct KindVisitor;

impl Visitor<'_> for KindVisitor {
    type Value = Kind;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("manual or automatic")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Kind, E> {
        match text {
            "manual" => Ok(Kind::Manual),
            "automatic" => Ok(Kind::Automatic),
            other => Err(E::invalid_value(Unexpected::Str(other), &self)),
        }
    }
}

/// The format of a secret's value.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    Opaque,
    UserPass,
}

/// `POST /v1/secrets`. The format depends on whether `value`, `value_base64`, `data`, or `username` and `password` are
/// given. An automatic secret's value is generated if omitted.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CreateSecretRequest {
    pub name: String,
    pub kind: Kind,
    #[serde(default)]
    pub value: Option<SecretText>,
    /// A base64-encoded binary value.
    #[serde(default)]
    pub value_base64: Option<SecretText>,
    /// A JSON object.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Object>))]
    pub data: Option<JsonText>,
    #[serde(default)]
    pub username: Option<SecretText>,
    #[serde(default)]
    pub password: Option<SecretText>,
    #[serde(default)]
    pub description: Option<String>,
    #[serde(default)]
    pub rotation_interval_secs: Option<u64>,
    #[serde(default)]
    pub grace_period_secs: Option<u64>,
    /// Number of past versions to keep, 0 to 100.
    #[serde(default)]
    pub versions_max: Option<u64>,
    /// Key-value metadata, stored unencrypted.
    #[serde(default, deserialize_with = "unique_string_map")]
    pub custom_metadata: Option<BTreeMap<String, String>>,
    #[serde(default)]
    pub target: Option<TargetInfo>,
    #[serde(default)]
    pub generator: Option<GeneratorInfo>,
}

impl CreateSecretRequest {
    /// Returns the request for a manual secret with this value and the default settings.
    #[must_use]
    pub fn new(name: &str, material: &Material) -> CreateSecretRequest {
        UpdateSecretRequest::default().with_value(material).into_create(name)
    }

    /// Whether the request leaves the value to the server.
    #[must_use]
    pub fn is_generated(&self) -> bool {
        self.value.is_none() && self.value_base64.is_none() && self.data.is_none() && self.password.is_none()
    }
}

/// `PUT /v1/secrets/{name}`. Omitted fields are unchanged. `null` removes `target` or `generator`, and resets
/// `versions_max` to the default.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateSecretRequest {
    /// `manual` turns rotation off and removes the target and generator. `automatic` turns it on.
    #[serde(default)]
    pub kind: Option<Kind>,
    #[serde(default)]
    pub value: Option<SecretText>,
    /// A base64-encoded binary value.
    #[serde(default)]
    pub value_base64: Option<SecretText>,
    /// A JSON object.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Object>))]
    pub data: Option<JsonText>,
    #[serde(default)]
    pub username: Option<SecretText>,
    #[serde(default)]
    pub password: Option<SecretText>,
    #[serde(default)]
    pub description: Option<String>,
    #[serde(default)]
    pub rotation_interval_secs: Option<u64>,
    #[serde(default)]
    pub grace_period_secs: Option<u64>,
    #[serde(default, deserialize_with = "nullable")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub versions_max: Option<Option<u64>>,
    /// Replaces all existing custom metadata.
    #[serde(default, deserialize_with = "unique_string_map")]
    pub custom_metadata: Option<BTreeMap<String, String>>,
    #[serde(default, deserialize_with = "nullable")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<TargetInfo>))]
    pub target: Option<Option<TargetInfo>>,
    #[serde(default, deserialize_with = "nullable")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<GeneratorInfo>))]
    pub generator: Option<Option<GeneratorInfo>>,
    /// Sets the dates (`YYYY-MM-DD`) on which a vendor expires keys of a map. The empty key stands for the whole secret.
    /// `null` removes a date. Other dates are kept, even if `custom_metadata` is replaced.
    #[serde(default)]
    pub expires: Option<BTreeMap<String, Option<String>>>,
    /// Sets entries of the custom metadata, and keeps the others. `null` removes an entry. Excludes `custom_metadata`.
    #[serde(default)]
    pub merge_metadata: Option<BTreeMap<String, Option<String>>>,
    /// Whether the rotation target already has the new password. The client sends this as `?apply=false`.
    #[serde(skip)]
    pub is_applied: bool,
    /// The secrets that the new value was taken from, so that offboarding follows it. The client sends them as `?source=`.
    #[serde(skip)]
    pub sources: Vec<String>,
}

impl UpdateSecretRequest {
    /// Adds a copy of the value, in the fields for its format.
    #[must_use]
    pub fn with_value(mut self, material: &Material) -> UpdateSecretRequest {
        let copy = |text: &SecretText| Zeroizing::new(text.expose().to_owned());
        match material {
            Material::Text(value) => self.value = Some(SecretText::new(copy(value))),
            Material::Bytes(bytes) => self.value_base64 = Some(SecretText::new(base64(bytes))),
            Material::UserPass { username, password } => {
                self.username = Some(SecretText::new(copy(username)));
                self.password = Some(SecretText::new(copy(password)));
            }
            Material::Map(json) => self.data = Some(JsonText(copy(json))),
        }
        self
    }

    /// Returns the request that creates the secret instead, as a manual one unless `kind` is set. It lacks what only an
    /// update has: `expires`, `merge_metadata`, `is_applied` and `sources`.
    #[must_use]
    pub fn into_create(self, name: &str) -> CreateSecretRequest {
        CreateSecretRequest {
            name: name.to_owned(),
            kind: self.kind.unwrap_or(Kind::Manual),
            value: self.value,
            value_base64: self.value_base64,
            data: self.data,
            username: self.username,
            password: self.password,
            description: self.description,
            rotation_interval_secs: self.rotation_interval_secs,
            grace_period_secs: self.grace_period_secs,
            versions_max: self.versions_max.flatten(),
            custom_metadata: self.custom_metadata,
            target: self.target.flatten(),
            generator: self.generator.flatten(),
        }
    }
}

/// `POST /v1/secrets/{name}/verify`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VerifyRequest {
    pub value: SecretText,
}

/// Whether the value matches the current version or one in its grace period, and which version matched.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifyAnswer {
    pub valid: bool,
    pub version: Option<u64>,
}

/// `POST /v1/batch/secrets`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BatchReadRequest {
    pub names: Vec<String>,
}

/// Capacity for everything but the value: field names, punctuation, the name and a timestamp.
pub(crate) const VALUE_FRAME_BYTES: usize = 512;
/// Preallocates the buffer, because reallocation would leave unwiped copies.
pub(crate) fn wiped_json<T: Serialize + ?Sized>(
    size: usize,
    value: &T,
) -> Result<Zeroizing<Vec<u8>>, serde_json::Error> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(size + VALUE_FRAME_BYTES));
    serde_json::to_writer(&mut *bytes, value)?;
    Ok(bytes)
}

/// An upper bound on the JSON-escaped length. A control character takes up to six bytes (`\u0000`).
pub(crate) fn escaped_bytes(text: &SecretText) -> usize {
    let escaped = |byte: u8| match byte {
        0..0x20 => 6,
        b'"' | b'\\' => 2,
        _ => 1,
    };
    text.expose().bytes().map(escaped).sum()
}

/// A secret's metadata, without its value.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretMetadata {
    pub name: String,
    pub kind: Kind,
    pub format: Format,
    pub description: Option<String>,
    pub version: u64,
    pub rotation_interval_secs: Option<u64>,
    pub grace_period_secs: u64,
    pub next_rotation_at: Option<String>,
    pub created_at: String,
    pub updated_at: String,
    pub target: Option<TargetInfo>,
    pub generator: Option<GeneratorInfo>,
    /// Rotation status. `null` for a manual secret.
    pub rotation: Option<RotationInfo>,
    /// Number of past versions to keep. Absent if the default for the kind applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u8>, nullable = false, maximum = 100))]
    pub versions_max: Option<u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub custom_metadata: BTreeMap<String, String>,
    /// `false` if the current version is deleted or the secret has no versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(nullable = false))]
    pub readable: Option<bool>,
}

impl SecretMetadata {
    /// Whether there is a value to read.
    #[must_use]
    pub fn is_readable(&self) -> bool {
        self.readable != Some(false)
    }
}

/// One version of `GET /v1/versions/{name}`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionInfo {
    pub version: u64,
    pub created_at: String,
    pub expires_at: Option<String>,
    pub current: bool,
}

impl From<Kind> for domain::SecretKind {
    fn from(kind: Kind) -> domain::SecretKind {
        match kind {
            Kind::Manual => domain::SecretKind::Manual,
            Kind::Automatic => domain::SecretKind::Automatic,
        }
    }
}

impl From<domain::SecretKind> for Kind {
    fn from(kind: domain::SecretKind) -> Kind {
        match kind {
            domain::SecretKind::Manual => Kind::Manual,
            domain::SecretKind::Automatic => Kind::Automatic,
        }
    }
}

impl From<domain::SecretFormat> for Format {
    fn from(format: domain::SecretFormat) -> Format {
        match format {
            // The documented formats have no map. A read tells it apart by `data`.
            domain::SecretFormat::Opaque | domain::SecretFormat::Map => Format::Opaque,
            domain::SecretFormat::UserPass => Format::UserPass,
        }
    }
}

impl From<&Secret> for SecretMetadata {
    fn from(secret: &Secret) -> SecretMetadata {
        SecretMetadata {
            name: secret.name.to_string(),
            kind: secret.kind.into(),
            format: secret.format.into(),
            description: secret.description.as_ref().map(|text| text.as_str().to_owned()),
            version: secret.current.get(),
            rotation_interval_secs: secret.rotation_interval.map(Seconds::get),
            grace_period_secs: secret.grace_period.get(),
            next_rotation_at: secret.next_rotation_at.map(rfc3339),
            created_at: rfc3339(secret.created_at),
            updated_at: rfc3339(secret.updated_at),
            target: secret.target.as_ref().map(TargetInfo::from),
            generator: secret.generator.as_ref().map(GeneratorInfo::from),
            rotation: RotationInfo::of(secret),
            versions_max: None,
            custom_metadata: BTreeMap::new(),
            readable: None,
        }
    }
}
