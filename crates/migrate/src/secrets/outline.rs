//! The metadata of a KV v2 secret. Versions are immutable, so it identifies the secret's state without any value.

use std::collections::BTreeMap;

use hyperion_vault_api::import::{ImportRequest, ImportVersion, Replaces};
use hyperion_vault_api::material::JsonText;
use hyperion_vault_api::time::{parse_rfc3339, rfc3339};
use hyperion_vault_core::history::CustomMetadata;
use hyperion_vault_core::limits::{PAST_VERSIONS_MAX, PERIOD_MAX};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};

use crate::fields::duration_secs;
use crate::report::{Category, Finding};

const VERSIONS_MAX: u64 = PAST_VERSIONS_MAX as u64 + 1;
/// The number of versions that KV v2 retains if neither the secret nor the mount sets a limit.
const VERSIONS_DEFAULT: u64 = 10;

/// The values of a secret by version number.
pub(super) type Values = BTreeMap<u64, JsonText>;

/// A time in the destination's format, which has milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Time(String);

/// The settings that exist for both a secret and a mount. Zero means unset.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Retention {
    pub(super) max_versions: u64,
    pub(super) cas_required: bool,
    #[serde(rename = "delete_version_after", deserialize_with = "duration")]
    pub(super) delete_after_secs: u64,
    /// Only in OpenBao.
    metadata_cas_required: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Outline {
    pub(super) current_version: u64,
    created_time: Time,
    updated_time: Time,
    #[serde(flatten)]
    retention: Retention,
    #[serde(default, deserialize_with = "null_as_empty")]
    custom_metadata: BTreeMap<String, String>,
    /// Further custom metadata, which only hyperion-vault reports.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    kept_metadata: BTreeMap<String, String>,
    #[serde(default, deserialize_with = "null_as_empty")]
    pub(super) versions: BTreeMap<u64, Version>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Version {
    pub(super) created_time: Time,
    /// May be in the future.
    #[serde(deserialize_with = "optional_time")]
    pub(super) deletion_time: Option<Time>,
    pub(super) destroyed: bool,
}

impl Time {
    fn parse<E: Error>(text: &str) -> Result<Time, E> {
        parse_rfc3339(text).map(|time| Time(rfc3339(time))).map_err(E::custom)
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Time, D::Error> {
        Time::parse(&String::deserialize(deserializer)?)
    }
}

fn optional_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Time>, D::Error> {
    let text = String::deserialize(deserializer)?;
    (!text.is_empty()).then(|| Time::parse(&text)).transpose()
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    duration_secs(&String::deserialize(deserializer)?).ok_or_else(|| D::Error::custom("invalid duration"))
}

fn null_as_empty<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

impl Retention {
    /// Lowers the settings to what the destination accepts, and reports each change.
    pub(super) fn within_limits(self, path: &str, mut report: impl FnMut(Finding)) -> Retention {
        let next_step = "Lower it at the source and run again.";
        if self.max_versions > VERSIONS_MAX {
            report(Category::Limit.at(
                path,
                format!("max_versions was lowered to {VERSIONS_MAX}."),
                next_step,
            ));
        }
        if self.delete_after_secs > PERIOD_MAX.get() {
            report(Category::Limit.at(path, "delete_version_after was lowered to ten years.", next_step));
        }
        if self.metadata_cas_required {
            let next_step = "Stop sending metadata_cas from their clients.";
            report(Category::Manual.at(path, "These were copied without metadata_cas_required.", next_step));
        }
        Retention {
            max_versions: self.max_versions.min(VERSIONS_MAX),
            cas_required: self.cas_required,
            delete_after_secs: self.delete_after_secs.min(PERIOD_MAX.get()),
            metadata_cas_required: false,
        }
    }
}

impl Outline {
    /// Removes what the destination can't store, and reports it.
    pub(super) fn within_limits(
        mut self,
        path: &str,
        mount_has_limit: bool,
        findings: &mut Vec<Finding>,
    ) -> Outline {
        self.retention = self.retention.within_limits(path, |finding| findings.push(finding));
        self.custom_metadata.append(&mut self.kept_metadata);
        self.custom_metadata.retain(|_, value| !value.is_empty());
        let entries = self.custom_metadata.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        if let Err(error) = CustomMetadata::parse(entries) {
            let problem = format!("These were copied without their custom metadata: {error}.");
            findings.push(Category::Limit.at(path, problem, "Change it at the source and run again."));
            self.custom_metadata.clear();
        }
        // After a limit is lowered, the source keeps the surplus until the next write.
        let has_limit = mount_has_limit || self.retention.max_versions > 0;
        let kept = if has_limit { VERSIONS_MAX } else { VERSIONS_DEFAULT };
        let oldest = self.current_version.saturating_sub(kept - 1);
        let surplus =
            self.versions.extract_if(..oldest, |_, _| true).filter(|(_, version)| !version.destroyed).count();
        if surplus > 0 {
            let next_step = match has_limit {
                true => {
                    "Save the older versions if you need them, destroy them at the source, and run again."
                }
                false => "Set max_versions at the source and run again.",
            };
            findings.push(Category::Limit.at(
                path,
                format!("Only the latest {kept} versions were copied."),
                next_step,
            ));
        }
        self
    }

    /// Returns the same version in this secret. A recreated secret reuses the numbers.
    pub(super) fn same_version(&self, number: u64, other: &Version) -> Option<&Version> {
        self.versions.get(&number).filter(|version| version.created_time == other.created_time)
    }

    pub(super) fn request(&self, mut values: Values, replaced: Option<&Outline>) -> ImportRequest {
        let version = |(number, version): (&u64, &Version)| ImportVersion {
            version: *number,
            created_at: version.created_time.0.clone(),
            deleted_at: version.deletion_time.clone().map(|time| time.0),
            destroyed: version.destroyed,
            data: values.remove(number),
        };
        ImportRequest {
            created_at: self.created_time.0.clone(),
            updated_at: self.updated_time.0.clone(),
            versions_max: self.retention.max_versions.checked_sub(1),
            cas_required: self.retention.cas_required,
            delete_after_secs: Some(self.retention.delete_after_secs).filter(|secs| *secs > 0),
            custom_metadata: Some(self.custom_metadata.clone()),
            versions: self.versions.iter().map(version).collect(),
            replaces: replaced.map(|found| Replaces {
                version: found.current_version,
                updated_at: found.updated_time.0.clone(),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn outline(max_versions: u64, numbers: std::ops::RangeInclusive<u64>) -> Outline {
        let time = "2026-01-02T04:04:05.678901+01:00";
        let version =
            json!({"created_time": time, "deletion_time": "", "destroyed": false, "created_by": {}});
        let versions: BTreeMap<_, _> = numbers.clone().map(|number| (number, &version)).collect();
        let metadata = json!({"current_version": numbers.end(), "created_time": time, "updated_time": time,
            "max_versions": max_versions, "delete_version_after": "0s", "custom_metadata": null, "versions": versions});
        serde_json::from_str(&metadata.to_string()).unwrap()
    }

    #[test]
    fn keeps_the_latest_versions_that_fit() {
        for (max_versions, mount_has_limit, first, kept, findings) in [
            (0, false, 991, 991, 0),
            (0, false, 981, 991, 1),
            (0, true, 981, 981, 0),
            (500, false, 501, 900, 2),
        ] {
            let mut found = Vec::new();
            let limited =
                outline(max_versions, first..=1_000).within_limits("a", mount_has_limit, &mut found);
            assert_eq!((limited, found.len()), (outline(max_versions.min(101), kept..=1_000), findings));
        }
        assert_eq!(outline(0, 1..=1).created_time.0, "2026-01-02T03:04:05.678Z");
    }
}
