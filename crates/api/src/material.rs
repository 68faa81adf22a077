//! The server's wire types for secrets. They extend those in [`secrets`](crate::secrets), which cannot gain fields
//! without breaking clients.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Error, MapAccess, Visitor};
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use crate::history::VersionEntry;
use crate::rotation::{GeneratorInfo, TargetInfo, nullable};
use crate::secrets::{Kind, MaterialText, SecretMetadata, SecretValue, wiped_json};
use crate::text::SecretText;

/// The media type of a JSON merge patch (RFC 7396).
pub const MERGE_PATCH_MEDIA_TYPE: &str = "application/merge-patch+json";

/// Raw JSON text, wiped on drop.
pub struct JsonText(Zeroizing<String>);

impl JsonText {
    /// Returns the plaintext, which must not be logged or retained.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl<'de> Deserialize<'de> for JsonText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<JsonText, D::Error> {
        let raw = Box::<RawValue>::deserialize(deserializer)?;
        Ok(JsonText(Zeroizing::new(Box::<str>::from(raw).into_string())))
    }
}

/// `POST /v1/secrets`. The format depends on whether `value`, `value_base64`, `data`, or `username` and `password` are
/// given. An automatic secret's value is generated if omitted.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = CreateSecretRequest))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CreateSecretBody {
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

/// `PUT /v1/secrets/{name}`. Omitted fields are unchanged. `null` removes `target` or `generator`, and resets
/// `versions_max` to the default.
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = UpdateSecretRequest))]
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ChangeSecretBody {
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
}

/// Deserializes a string map, rejecting duplicate keys.
pub(crate) fn unique_string_map<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<BTreeMap<String, String>>, D::Error> {
    struct StringMap(BTreeMap<String, String>);

    impl<'de> Deserialize<'de> for StringMap {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<StringMap, D::Error> {
            deserializer.deserialize_map(StringMapVisitor)
        }
    }

    struct StringMapVisitor;

    impl<'de> Visitor<'de> for StringMapVisitor {
        type Value = StringMap;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object of strings")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<StringMap, A::Error> {
            let mut entries = BTreeMap::new();
            while let Some((key, text)) = map.next_entry()? {
                if entries.insert(key, text).is_some() {
                    return Err(A::Error::custom("duplicate key, expected unique keys"));
                }
            }
            Ok(StringMap(entries))
        }
    }

    Ok(Option::<StringMap>::deserialize(deserializer)?.map(|StringMap(entries)| entries))
}

/// How a response's `value` is encoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueForm {
    Text,
    /// Binary data.
    Base64,
    /// A JSON object, also returned as `data`.
    Map,
}

/// A secret value response. It is a superset of [`SecretValue`], so older clients can parse it.
pub struct SecretAnswer {
    pub secret: SecretValue,
    pub form: ValueForm,
}

impl SecretAnswer {
    /// Serializes into a buffer that is wiped on drop.
    ///
    /// # Errors
    /// Fails if a map is not valid JSON.
    pub fn to_json(&self) -> Result<Zeroizing<Vec<u8>>, serde_json::Error> {
        wiped_json(self.json_bytes_max(), self)
    }

    /// Serializes a list into a buffer that is wiped on drop.
    ///
    /// # Errors
    /// Fails if a map is not valid JSON.
    pub fn list_to_json(responses: &[SecretAnswer]) -> Result<Zeroizing<Vec<u8>>, serde_json::Error> {
        wiped_json(responses.iter().map(SecretAnswer::json_bytes_max).sum(), responses)
    }

    /// An upper bound on the serialized size.
    #[must_use]
    pub fn json_bytes_max(&self) -> usize {
        self.secret.json_bytes_max() + self.map().map_or(0, |json| json.expose().len())
    }

    fn map(&self) -> Option<&SecretText> {
        match &self.secret.material {
            MaterialText::Opaque { value } if self.form == ValueForm::Map => Some(value),
            _ => None,
        }
    }
}

/// Implemented manually, because types that hold plaintext must not derive traits that expose it.
impl Serialize for SecretAnswer {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        self.secret.serialize_members(&mut map)?;
        if self.form == ValueForm::Base64 {
            map.serialize_entry("encoding", "base64")?;
        }
        if let Some(json) = self.map() {
            let raw: &RawValue = serde_json::from_str(json.expose())
                .map_err(|_| serde::ser::Error::custom("stored map is not valid JSON"))?;
            map.serialize_entry("data", raw)?;
        }
        map.end()
    }
}

/// A secret metadata response. Unset retention and custom metadata are omitted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MetadataAnswer {
    #[serde(flatten)]
    pub metadata: SecretMetadata,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub versions_max: Option<u8>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub custom_metadata: BTreeMap<String, String>,
}

/// An item of `GET /v1/versions/{name}?past=true`. `current` keeps it compatible with the default listing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct VersionAnswer {
    #[serde(flatten)]
    pub entry: VersionEntry,
    pub current: bool,
}
