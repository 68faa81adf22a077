//! Every setting of the previous release must still exist, accept the same values and have the same default.

use std::collections::BTreeMap;
use std::fs;

use hyperion_vault_fixtures::release::{Break, assert_listed, previous};
use hyperion_vault_server::config::settings_table::{Default, Setting, TABLE, Values};
use serde::{Deserialize, Serialize};

/// The properties of a setting that must stay compatible.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SettingSpec {
    values: AcceptedValues,
    /// `None` if the setting is unset by default.
    default: Option<String>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AcceptedValues {
    Number { min: u64, max: u64 },
    Words(Vec<String>),
    Path,
    Text,
    List,
    Secret,
}

pub(super) type Settings = BTreeMap<String, SettingSpec>;

/// Returns the settings of the current build.
pub(super) fn load_current() -> Settings {
    TABLE.iter().map(|setting| (setting.name.to_owned(), SettingSpec::from(*setting))).collect()
}

impl From<&Setting> for SettingSpec {
    fn from(setting: &Setting) -> SettingSpec {
        let values = match setting.values {
            Values::Number { min, max } => AcceptedValues::Number { min, max },
            Values::Words(words) => {
                AcceptedValues::Words(words.iter().map(|word| (*word).to_owned()).collect())
            }
            Values::Path => AcceptedValues::Path,
            Values::Text(_) => AcceptedValues::Text,
            Values::List(_) => AcceptedValues::List,
            Values::Secret => AcceptedValues::Secret,
        };
        let default = match setting.default {
            Default::Is(value) => Some(value.to_owned()),
            Default::Unset(_) => None,
        };
        SettingSpec { values, default }
    }
}

impl AcceptedValues {
    /// Returns whether `now` accepts every value that `self` does.
    fn is_within(&self, now: &AcceptedValues) -> bool {
        match (self, now) {
            (AcceptedValues::Number { min, max }, AcceptedValues::Number { min: min_now, max: max_now }) => {
                min_now <= min && max <= max_now
            }
            (AcceptedValues::Words(words), AcceptedValues::Words(now)) => {
                words.iter().all(|word| now.contains(word))
            }
            // A list may be empty, but text may not.
            (
                AcceptedValues::Words(_) | AcceptedValues::Text,
                AcceptedValues::Text | AcceptedValues::List,
            ) => true,
            _ => self == now,
        }
    }
}

fn broken(before: &Settings, now: &Settings) -> Vec<Break> {
    let mut found = Vec::new();
    for (name, known) in before {
        let Some(now) = now.get(name) else {
            found.push(Break::removal(name));
            continue;
        };
        if !known.values.is_within(&now.values) {
            found.push(Break::new(name, "has new limits", "it accepts fewer values"));
        }
        if known.default != now.default {
            let detail = format!("it was {} by default", known.default.as_deref().unwrap_or("unset"));
            found.push(Break::new(name, "has a new default", detail));
        }
    }
    found
}

#[test]
fn settings_are_backward_compatible() {
    let known = fs::read_to_string(previous().join("settings.json")).unwrap();
    assert_listed(broken(&serde_json::from_str(&known).unwrap(), &load_current()));
}

#[test]
fn detects_breaking_setting_changes() {
    let of = |name: &str| {
        load_current().get_key_value(name).map(|(name, known)| (name.clone(), known.clone())).unwrap()
    };
    let with = |name: &str, values, default: Option<&str>| {
        let known = SettingSpec { values, default: default.map(str::to_owned) };
        Settings::from([(name.to_owned(), known)])
    };
    let port = Settings::from([of("VAULT_API_PORT")]);
    assert!(broken(&port, &load_current()).is_empty());
    for (now, expected) in [
        (Settings::new(), "was removed"),
        (
            with("VAULT_API_PORT", AcceptedValues::Number { min: 1, max: 65_535 }, Some("8200")),
            "accepts fewer",
        ),
        (
            with("VAULT_API_PORT", AcceptedValues::Number { min: 0, max: 65_535 }, Some("8201")),
            "8200 by default",
        ),
    ] {
        let broken = broken(&port, &now);
        assert!(broken.len() == 1 && broken[0].detail.contains(expected), "{broken:?}");
    }
}
