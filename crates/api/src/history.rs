//! Wire types for version history, deleted secrets, shares, and values of every format.

use std::collections::BTreeMap;

use hyperion_vault_core::time::Timestamp;
use serde::{Deserialize, Serialize};
use zeroize::{Zeroize, Zeroizing};

use crate::secrets::{Kind, SecretMetadata, escaped_bytes};
use crate::text::SecretText;

/// The lifecycle state of a version.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum VersionState {
    /// Returned by default on reads.
    Current,
    /// Superseded, and accepted by `verify` until its grace period is over.
    Grace,
    /// Superseded. Readable by number, but rejected by `verify`.
    Past,
    /// Deleted but recoverable.
    Deleted,
    /// The value was permanently removed.
    Destroyed,
}

/// One version of `GET /v1/versions/{name}?past=true`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct VersionEntry {
    pub version: u64,
    pub state: VersionState,
    pub created_at: String,
    /// The token name or login identity that created the version, if known.
    pub created_by: Option<String>,
    /// When its grace period ends or ended.
    pub expires_at: Option<String>,
    pub deleted_at: Option<String>,
    /// With `keys=true`, for a caller who may read the map. Absent if this version or the one before it cannot be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<VersionKeys>,
}

/// How a version of a map differs from the one before it.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionKeys {
    pub added: Vec<String>,
    pub changed: Vec<String>,
    pub removed: Vec<String>,
}

impl VersionKeys {
    pub fn all(&self) -> impl Iterator<Item = &str> {
        self.added.iter().chain(&self.changed).chain(&self.removed).map(String::as_str)
    }
}

impl VersionEntry {
    #[must_use]
    pub fn new(version: u64, state: VersionState, created_at: String) -> VersionEntry {
        VersionEntry {
            version,
            state,
            created_at,
            created_by: None,
            expires_at: None,
            deleted_at: None,
            keys: None,
        }
    }
}

/// `POST /v1/secrets/{name}/rollback`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = RollbackRequest))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RollbackBody {
    /// The version whose value is copied to a new version.
    pub version: u64,
    /// Rolls back only this key of a map, which is removed if that version did not have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// A [`RollbackBody`] for the whole secret.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RollbackRequest {
    /// The version whose value is copied to a new version.
    pub version: u64,
}

/// `POST /v1/secrets/{name}/undelete`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UndeleteRequest {
    /// Selects among deleted secrets with this name. Defaults to the most recently deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
}

/// `POST /v1/secrets/{name}/move`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RelocateRequest {
    /// A name in the same mount, or a full path such as `/payroll/key`.
    pub to: String,
}

/// `POST /v1/secrets/{name}/copy`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct CopyRequest {
    /// A name in the same mount, or a full path such as `/payroll/key`.
    pub to: String,
    /// Whether to copy the past versions too. Whoever can read the copy can then read them.
    // Always sent, so that a server that would copy them anyway refuses the request.
    #[serde(default)]
    pub history: bool,
}

/// One secret of `GET /v1/deleted`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedSecret {
    pub name: String,
    pub id: String,
    pub version: u64,
    pub deleted_at: String,
    pub deleted_by: Option<String>,
    /// When the secret will be permanently removed.
    pub kept_until: String,
}

/// An item of `GET /v1/secrets`, including retention and custom metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DescribedSecret {
    #[serde(flatten)]
    pub metadata: SecretMetadata,
    /// Number of past versions to keep. Absent if the default for the kind applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub versions_max: Option<u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub custom_metadata: BTreeMap<String, String>,
    /// `false` if the current version is deleted or the secret has no versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readable: Option<bool>,
}

impl DescribedSecret {
    /// Describes a readable secret with default settings.
    #[must_use]
    pub fn new(metadata: SecretMetadata) -> DescribedSecret {
        DescribedSecret { metadata, versions_max: None, custom_metadata: BTreeMap::new(), readable: None }
    }

    /// Whether there is a value to read.
    #[must_use]
    pub fn is_readable(&self) -> bool {
        self.readable != Some(false)
    }
}

/// `POST /v1/shares`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShareRequest {
    pub value: SecretText,
    /// Defaults to one day.
    #[serde(default)]
    pub expires_in_secs: Option<u64>,
}

/// A one-time code that retrieves the shared value.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Serialize, Deserialize)]
pub struct ShareAnswer {
    pub code: String,
    pub expires_at: String,
}

impl ShareAnswer {
    /// Serializes into a buffer that is wiped on drop, and wipes the code. Neither field needs JSON escaping.
    #[must_use]
    pub fn into_json(mut self) -> Zeroizing<Vec<u8>> {
        let parts = [r#"{"code":""#, &self.code, r#"","expires_at":""#, &self.expires_at, r#""}"#];
        let mut json = Zeroizing::new(Vec::with_capacity(parts.iter().map(|part| part.len()).sum()));
        for part in parts {
            json.extend_from_slice(part.as_bytes());
        }
        self.code.zeroize();
        json
    }
}

/// `POST /v1/shares/open`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OpenShareRequest {
    pub code: SecretText,
}

/// A shared value, which is returned only once.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OpenedShare {
    pub value: SecretText,
}

impl OpenedShare {
    /// Serializes into a buffer that is wiped on drop.
    #[must_use]
    pub fn to_json(&self) -> Zeroizing<Vec<u8>> {
        let start = br#"{"value":"#;
        let end = b"}";
        // Preallocate, because reallocation would leave an unwiped copy of the value.
        let capacity = start.len() + escaped_bytes(&self.value) + 2 + end.len();
        let mut json = Zeroizing::new(Vec::with_capacity(capacity));
        json.extend_from_slice(start);
        // Serializing a string into a vector cannot fail.
        let Ok(()) = serde_json::to_writer(&mut *json, self.value.expose()).map_err(|_| ()) else {
            return json;
        };
        json.extend_from_slice(end);
        json
    }
}

/// A secret value of any format.
#[non_exhaustive]
pub enum Material {
    Text(SecretText),
    /// Binary data.
    Bytes(Zeroizing<Vec<u8>>),
    UserPass {
        username: SecretText,
        password: SecretText,
    },
    /// A JSON object, as text.
    Map(SecretText),
}

/// A secret and its value, as returned by [`Client::read_material`](crate::client::Client::read_material).
#[non_exhaustive]
pub struct SecretMaterial {
    pub name: String,
    pub kind: Kind,
    pub version: u64,
    pub material: Material,
    pub created_at: Timestamp,
    /// The `ETag` of the response that contained this version.
    pub etag: Option<String>,
}

impl SecretMaterial {
    #[must_use]
    pub fn new(
        name: String,
        kind: Kind,
        version: u64,
        material: Material,
        created_at: Timestamp,
    ) -> SecretMaterial {
        SecretMaterial { name, kind, version, material, created_at, etag: None }
    }
}

/// Optional settings for a write. Absent fields keep their current or default values.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct PutOptions {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Number of past versions to keep.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub versions_max: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub custom_metadata: Option<BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<Kind>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rotation_interval_secs: Option<u64>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    expires: BTreeMap<String, Option<String>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    merge_metadata: BTreeMap<String, Option<String>>,
}

impl PutOptions {
    /// Sets one entry of an existing secret's custom metadata, and keeps the others. `None` removes it.
    #[must_use]
    pub fn metadata_entry(mut self, key: &str, text: Option<&str>) -> PutOptions {
        self.merge_metadata.insert(key.to_owned(), text.map(str::to_owned));
        self
    }

    /// Sets the date (`YYYY-MM-DD`) on which a vendor expires one `key` of an existing secret, or all of it if `key` is
    /// empty. `None` removes the date.
    #[must_use]
    pub fn expires(mut self, key: &str, date: Option<&str>) -> PutOptions {
        self.expires.insert(key.to_owned(), date.map(str::to_owned));
        self
    }

    /// Turns the rotation of an existing secret on, or off for `None`.
    #[must_use]
    pub fn rotation(self, interval_secs: Option<u64>) -> PutOptions {
        let kind = if interval_secs.is_some() { Kind::Automatic } else { Kind::Manual };
        PutOptions { kind: Some(kind), rotation_interval_secs: interval_secs, ..self }
    }

    #[must_use]
    pub fn description(self, text: impl Into<String>) -> PutOptions {
        PutOptions { description: Some(text.into()), ..self }
    }

    #[must_use]
    pub fn versions_max(self, number: u64) -> PutOptions {
        PutOptions { versions_max: Some(number), ..self }
    }

    #[must_use]
    pub fn custom_metadata(self, texts: BTreeMap<String, String>) -> PutOptions {
        PutOptions { custom_metadata: Some(texts), ..self }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn serializes_shares_without_reallocating() {
        let expires_at = "2026-01-02T03:04:05.000Z".to_owned();
        let json = ShareAnswer { code: "0f".repeat(32), expires_at }.into_json();
        assert_eq!(json.capacity(), json.len());
        assert_eq!(serde_json::from_slice::<ShareAnswer>(&json).unwrap().code, "0f".repeat(32));
        let value = "line\n\"quoted\" \u{1} é";
        let json = OpenedShare { value: SecretText::new(Zeroizing::new(value.to_owned())) }.to_json();
        assert_eq!(*json, serde_json::to_vec(&serde_json::json!({"value": value})).unwrap());
        assert!(json.capacity() >= json.len() && json.capacity() <= 128, "{}", json.capacity());
    }
}
