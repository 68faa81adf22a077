//! Random policies around the secret `app/db`, and what `sys/capabilities` reports for them.

use serde_json::{Map, Value, json};

use super::caller::Caller;
use super::fixture::Fixture;

/// The name of the policy under test.
pub(super) const NAME: &str = "tested";
pub(super) const ALL: &str = "create read update patch delete list";
const SECTIONS: [&str; 6] = ["data", "metadata", "delete", "undelete", "destroy", "rotate"];

/// Paths with their space-separated capabilities.
#[derive(Debug, Clone)]
pub(super) struct Rules(pub(super) Vec<(String, String)>);

impl Rules {
    pub(super) fn of(rules: &[(&str, &str)]) -> Rules {
        Rules(rules.iter().map(|(path, granted)| ((*path).to_owned(), (*granted).to_owned())).collect())
    }

    pub(super) fn random(rng: &mut fastrand::Rng) -> Rules {
        let sections = [&SECTIONS[..], &["data", "data", "metadata", "metadata", "+"]].concat();
        let names = [
            "*", "*", "app/*", "app/*", "app/db", "app/d*", "+/db", "app/+", "app", "app/", "App/*", "lab/*",
        ];
        let rules = (0..rng.usize(1..8)).map(|_| {
            let path = match rng.u8(..6) {
                0 => "secret/*".to_owned(),
                _ => format!("secret/{}/{}", rng.choice(&sections).unwrap(), rng.choice(names).unwrap()),
            };
            let granted = match rng.u8(..6) {
                0 => "deny".to_owned(),
                1 => ALL.to_owned(),
                _ => ALL.split(' ').filter(|_| rng.bool()).collect::<Vec<_>>().join(" "),
            };
            (path, granted)
        });
        Rules(rules.collect())
    }

    /// The policy as JSON. The last rule for a path replaces earlier ones.
    pub(super) fn text(&self) -> String {
        let rule = |granted: &str| json!({"capabilities": granted.split_whitespace().collect::<Vec<_>>()});
        let paths: Map<_, _> = self.0.iter().map(|(path, granted)| (path.clone(), rule(granted))).collect();
        json!({"path": paths}).to_string()
    }
}

pub(super) struct Capabilities {
    granted: Value,
    /// With a catch-all rule added. Vault reports `deny` for a path without a rule too; here only a matching rule can cause it.
    with_fallback: Value,
}

impl Capabilities {
    pub(super) async fn query(fixture: &Fixture, caller: &Caller) -> Capabilities {
        let mut paths = SECTIONS.map(|section| format!("secret/{section}/app/db")).to_vec();
        paths.extend(["secret/metadata/app/", "secret/data/lab/db"].map(str::to_owned));
        fixture.write_policy("fallback", &Rules::of(&[("*", "sudo")])).await;
        let token = fixture.token(json!({"policies": [NAME, "fallback"]})).await;
        let (own, other) = (json!({"paths": paths}), json!({"paths": paths, "token": token}));
        Capabilities {
            granted: caller.json(&format!("POST /v1/sys/capabilities-self {own}")).await,
            with_fallback: fixture.admin.json(&format!("POST /v1/sys/capabilities {other}")).await,
        }
    }

    pub(super) fn at(&self, path: &str, capability: &str) -> bool {
        self.granted[path].as_array().unwrap().contains(&json!(capability))
    }

    /// Whether `secret/<section>/app/db` has the capability.
    pub(super) fn has(&self, section: &str, capability: &str) -> bool {
        self.at(&format!("secret/{section}/app/db"), capability)
    }

    /// Whether any rule matches `secret/<section>/app/db`.
    pub(super) fn has_rule(&self, section: &str) -> bool {
        self.with_fallback[format!("secret/{section}/app/db")] != json!(["sudo"])
    }

    /// Whether a rule denies `secret/<section>/app/db`.
    pub(super) fn denies(&self, section: &str) -> bool {
        self.with_fallback[format!("secret/{section}/app/db")] == json!(["deny"])
    }
}
