//! What was, on the wire: versions and who made them, deleted secrets, and values that are handed over once. Material of every
//! kind that a secret can have, beside the texts of [`secrets`](crate::secrets).

use std::collections::BTreeMap;

use hyperion_vault_core::time::Timestamp;
use serde::{Deserialize, Serialize};
use zeroize::{Zeroize, Zeroizing};

use crate::secrets::{Kind, SecretMetadata, escaped_bytes};
use crate::text::SecretText;

/// What became of a version.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum VersionState {
    /// What a read answers with.
    Current,
    /// Superseded, and accepted by `verify` until its grace period is over.
    Grace,
    /// Superseded and kept: readable by its number, accepted by nobody.
    Past,
    /// Can be brought back.
    Deleted,
    /// The material is gone.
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
    /// The token that made it, or whoever a login showed the caller to be; absent where nobody is known.
    pub created_by: Option<String>,
    /// When its grace period ends or ended.
    pub expires_at: Option<String>,
    pub deleted_at: Option<String>,
}

impl VersionEntry {
    #[must_use]
    pub fn new(version: u64, state: VersionState, created_at: String) -> VersionEntry {
        VersionEntry { version, state, created_at, created_by: None, expires_at: None, deleted_at: None }
    }
}

/// `POST /v1/secrets/{name}/rollback`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RollbackRequest {
    /// Its value becomes the next version.
    pub version: u64,
}

/// `POST /v1/secrets/{name}/undelete`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UndeleteRequest {
    /// Of several deleted secrets of the name; absent: the one that was deleted last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
}

/// `POST /v1/secrets/{name}/move` and `/copy`.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RelocateRequest {
    pub to: String,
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
    /// When it is removed for good.
    pub kept_until: String,
}

/// A secret without its material, and what its owner says of it: one of `GET /v1/secrets`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DescribedSecret {
    #[serde(flatten)]
    pub metadata: SecretMetadata,
    /// Past versions that are kept; absent: as many as for each secret of the kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub versions_max: Option<u64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub custom_metadata: BTreeMap<String, String>,
    /// `false` where there is no value to read: the current version was deleted, or there never was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub readable: Option<bool>,
}

impl DescribedSecret {
    /// One of which its owner says nothing, and that can be read.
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
    /// A day where nothing is said.
    #[serde(default)]
    pub expires_in_secs: Option<u64>,
}

/// What is handed to the receiver: whoever shows the code first gets the value.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Serialize, Deserialize)]
pub struct ShareAnswer {
    pub code: String,
    pub expires_at: String,
}

impl ShareAnswer {
    /// The answer's bytes, wiped when dropped, as the code is now. Neither code nor time has a character that JSON escapes.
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

/// What was shared, shown this once. It goes to bytes by [`OpenedShare::to_json`] alone, which wipes them.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct OpenedShare {
    pub value: SecretText,
}

impl OpenedShare {
    /// The answer's bytes, wiped when dropped.
    #[must_use]
    pub fn to_json(&self) -> Zeroizing<Vec<u8>> {
        let (start, end) = (br#"{"value":"#, b"}");
        // Room for all of it at once: bytes that grew would leave a copy of the value behind, unwiped.
        let room = start.len() + escaped_bytes(&self.value) + 2 + end.len();
        let mut json = Zeroizing::new(Vec::with_capacity(room));
        json.extend_from_slice(start);
        // Writing text into a vector has no way to fail.
        let Ok(()) = serde_json::to_writer(&mut *json, self.value.expose()).map_err(|_| ()) else {
            return json;
        };
        json.extend_from_slice(end);
        json
    }
}

/// Material of any kind.
#[non_exhaustive]
pub enum Material {
    Text(SecretText),
    /// Bytes that are no text.
    Bytes(Zeroizing<Vec<u8>>),
    UserPass {
        username: SecretText,
        password: SecretText,
    },
    /// A JSON object, as text.
    Map(SecretText),
}

/// A secret with material of any kind, as [`Client::read_material`](crate::client::Client::read_material) answers.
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

/// What beside its material is said of a secret that is put. Absent fields stay as they are, or as they are by default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct PutOptions {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Past versions that are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub versions_max: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub custom_metadata: Option<BTreeMap<String, String>>,
}

impl PutOptions {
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
    fn answers_that_hold_a_secret_are_written_without_growing() {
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
