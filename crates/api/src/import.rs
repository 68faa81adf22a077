//! Wire types for importing a secret with its history.

use std::collections::BTreeMap;

use serde::ser::{Error, SerializeMap};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use crate::json::Object;
use crate::material::{JsonText, unique_string_map};
use crate::secrets::wiped_json;

/// Maximum size of an import request. Other requests carry one value, and have a lower limit.
pub const IMPORT_BYTES_MAX: usize = 32 * 1024 * 1024;
/// An upper bound on the serialized size of a version without its data.
const VERSION_FRAME_BYTES: usize = 128;

/// `POST /v1/secrets/{name}/import`: a map secret with its history. Times are in RFC 3339 format.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImportRequest {
    pub created_at: String,
    pub updated_at: String,
    /// Number of past versions to keep, 0 to 100.
    #[serde(default)]
    pub versions_max: Option<u64>,
    /// Whether later writes must specify the version that they replace.
    #[serde(default)]
    pub cas_required: bool,
    /// Time after which later versions are deleted.
    #[serde(default)]
    pub delete_after_secs: Option<u64>,
    /// Key-value metadata, stored unencrypted.
    #[serde(default, deserialize_with = "unique_string_map")]
    pub custom_metadata: Option<BTreeMap<String, String>>,
    /// At most 101, in ascending order. The last one becomes current.
    #[serde(deserialize_with = "objects")]
    pub versions: Vec<ImportVersion>,
    /// The secret to delete permanently. If absent, the name must be unused.
    #[serde(default, deserialize_with = "optional_object")]
    pub replaces: Option<Replaces>,
}

/// One version of an imported secret.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImportVersion {
    pub version: u64,
    pub created_at: String,
    /// When the version was or will be deleted.
    #[serde(default)]
    pub deleted_at: Option<String>,
    #[serde(default)]
    pub destroyed: bool,
    /// A JSON object. If absent and the version is not destroyed, it keeps its value from the replaced secret.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Object>))]
    pub data: Option<JsonText>,
}

/// The state in which the caller last saw the secret that an import replaces.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Replaces {
    /// The current version, or 0 if the secret has no versions.
    pub version: u64,
    pub updated_at: String,
}

fn objects<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<ImportVersion>, D::Error> {
    let objects = Vec::<Object<ImportVersion>>::deserialize(deserializer)?;
    Ok(objects.into_iter().map(|Object(version)| version).collect())
}

fn optional_object<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Replaces>, D::Error> {
    Ok(Option::<Object<Replaces>>::deserialize(deserializer)?.map(|Object(replaces)| replaces))
}

impl ImportRequest {
    /// Serializes into a buffer that is wiped on drop.
    ///
    /// # Errors
    /// Fails if a version's data is not valid JSON.
    pub fn to_json(&self) -> Result<Zeroizing<Vec<u8>>, serde_json::Error> {
        let plain = (&self.created_at, &self.updated_at, &self.custom_metadata, &self.replaces);
        let versions: usize = self.versions.iter().map(ImportVersion::json_bytes_max).sum();
        wiped_json(serde_json::to_vec(&plain)?.len() + 2 * VERSION_FRAME_BYTES + versions, self)
    }
}

impl ImportVersion {
    fn json_bytes_max(&self) -> usize {
        let times = self.created_at.len() + self.deleted_at.as_ref().map_or(0, String::len);
        VERSION_FRAME_BYTES + times + self.data.as_ref().map_or(0, |data| data.expose().len())
    }
}

/// Implemented manually, because types that hold plaintext must not derive traits that expose it.
impl Serialize for ImportRequest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("created_at", &self.created_at)?;
        map.serialize_entry("updated_at", &self.updated_at)?;
        map.serialize_entry("versions_max", &self.versions_max)?;
        map.serialize_entry("cas_required", &self.cas_required)?;
        map.serialize_entry("delete_after_secs", &self.delete_after_secs)?;
        map.serialize_entry("custom_metadata", &self.custom_metadata)?;
        map.serialize_entry("versions", &self.versions)?;
        map.serialize_entry("replaces", &self.replaces)?;
        map.end()
    }
}

impl Serialize for ImportVersion {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let data = self.data.as_ref().map(|data| serde_json::from_str::<&RawValue>(data.expose()));
        let data = data.transpose().map_err(|_| S::Error::custom("data is not valid JSON"))?;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("version", &self.version)?;
        map.serialize_entry("created_at", &self.created_at)?;
        map.serialize_entry("deleted_at", &self.deleted_at)?;
        map.serialize_entry("destroyed", &self.destroyed)?;
        map.serialize_entry("data", &data)?;
        map.end()
    }
}
