//! Wire types for secrets.

use std::fmt;

use hyperion_vault_core::secret as domain;
use hyperion_vault_core::secret::{Secret, Version, VersionNumber};
use hyperion_vault_core::time::{Seconds, Timestamp};
use serde::de::{Error, Unexpected, Visitor};
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zeroize::Zeroizing;

use crate::rotation::{GeneratorInfo, RotationInfo, TargetInfo, nullable};
use crate::text::SecretText;
use crate::time::{parse_rfc3339, rfc3339};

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

/// `POST /v1/secrets`. The format depends on whether `value` or `username` and `password` are given. An automatic
/// secret's value is generated if omitted.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CreateSecretRequest {
    pub name: String,
    pub kind: Kind,
    #[serde(default)]
    pub value: Option<SecretText>,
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
    #[serde(default)]
    pub target: Option<TargetInfo>,
    #[serde(default)]
    pub generator: Option<GeneratorInfo>,
}

/// `PUT /v1/secrets/{name}`. Omitted fields are unchanged. `null` removes `target` or `generator`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateSecretRequest {
    #[serde(default)]
    pub value: Option<SecretText>,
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
    #[cfg_attr(feature = "openapi", schema(value_type = Option<TargetInfo>))]
    pub target: Option<Option<TargetInfo>>,
    #[serde(default, deserialize_with = "nullable")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<GeneratorInfo>))]
    pub generator: Option<Option<GeneratorInfo>>,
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

/// The value of one version.
pub enum MaterialText {
    Opaque { value: SecretText },
    UserPass { username: SecretText, password: SecretText },
}

/// A secret and its value. Serialize it with [`SecretValue::to_json`], which wipes its buffer.
pub struct SecretValue {
    pub name: String,
    pub kind: Kind,
    pub format: Format,
    pub version: u64,
    pub material: MaterialText,
    /// When this version was created.
    pub created_at: Timestamp,
}

/// Capacity for everything but the value: field names, punctuation, the name and a timestamp.
const VALUE_FRAME_BYTES: usize = 512;
impl SecretValue {
    /// Serializes into a buffer that is wiped on drop.
    ///
    /// # Errors
    /// Never fails in practice.
    pub fn to_json(&self) -> Result<Zeroizing<Vec<u8>>, serde_json::Error> {
        wiped_json(self.json_bytes_max(), self)
    }

    /// Serializes a list into a buffer that is wiped on drop.
    ///
    /// # Errors
    /// Never fails in practice.
    pub fn list_to_json(values: &[SecretValue]) -> Result<Zeroizing<Vec<u8>>, serde_json::Error> {
        wiped_json(values.iter().map(SecretValue::json_bytes_max).sum(), values)
    }

    /// An upper bound on the serialized size.
    #[must_use]
    pub fn json_bytes_max(&self) -> usize {
        let material = match &self.material {
            MaterialText::Opaque { value } => escaped_bytes(value),
            MaterialText::UserPass { username, password } => {
                escaped_bytes(username) + escaped_bytes(password)
            }
        };
        material + VALUE_FRAME_BYTES
    }
}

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

/// Implemented manually, because types that hold plaintext must not derive traits that expose it.
impl Serialize for SecretValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        self.serialize_members(&mut map)?;
        map.end()
    }
}

impl SecretValue {
    pub(crate) fn serialize_members<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        map.serialize_entry("name", &self.name)?;
        map.serialize_entry("kind", &self.kind)?;
        map.serialize_entry("format", &self.format)?;
        map.serialize_entry("version", &self.version)?;
        match &self.material {
            MaterialText::Opaque { value } => map.serialize_entry("value", value.expose())?,
            MaterialText::UserPass { username, password } => {
                map.serialize_entry("username", username.expose())?;
                map.serialize_entry("password", password.expose())?;
            }
        }
        map.serialize_entry("created_at", &rfc3339(self.created_at))
    }
}

impl<'de> Deserialize<'de> for SecretValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SecretValue, D::Error> {
        #[derive(Deserialize)]
        struct Fields {
            name: String,
            kind: Kind,
            format: Format,
            version: u64,
            value: Option<SecretText>,
            username: Option<SecretText>,
            password: Option<SecretText>,
            created_at: String,
        }
        let fields = Fields::deserialize(deserializer)?;
        let material = match (fields.format, fields.value, fields.username, fields.password) {
            (Format::Opaque, Some(value), None, None) => MaterialText::Opaque { value },
            (Format::UserPass, None, Some(username), Some(password)) => {
                MaterialText::UserPass { username, password }
            }
            _ => return Err(D::Error::custom("the value fields do not match the format")),
        };
        Ok(SecretValue {
            name: fields.name,
            kind: fields.kind,
            format: fields.format,
            version: fields.version,
            material,
            created_at: parse_rfc3339(&fields.created_at).map_err(D::Error::custom)?,
        })
    }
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
            // Report maps as opaque so that older clients can still parse listings.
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
        }
    }
}

impl VersionInfo {
    /// Extracts a version's metadata.
    #[must_use]
    pub fn of(number: VersionNumber, version: &Version, current: VersionNumber) -> VersionInfo {
        VersionInfo {
            version: number.get(),
            created_at: rfc3339(version.created_at),
            expires_at: version.expires_at.map(rfc3339),
            current: number == current,
        }
    }
}
