//! Compares the settings that must be the same on every node.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::problem::{Code, Facts, Problem, Scope, Source, Subject};
use hyperion_vault_cluster::node_list;
use hyperion_vault_core::time::Timestamp;

const SHOWN_CHARS_MAX: usize = 160;

pub struct SharedSettings {
    pub node: u64,
    /// Normalized values by name, empty for a setting without a value. None may be secret.
    pub values: Facts,
}

#[async_trait]
impl Source for SharedSettings {
    fn name(&self) -> &'static str {
        "settings"
    }

    fn scope(&self) -> Scope {
        Scope::Node
    }

    async fn check(&self, _: Timestamp) -> Result<Vec<Problem>, AppError> {
        Ok(Vec::new())
    }

    fn facts(&self) -> Facts {
        self.values.clone()
    }

    /// A peer whose release lacks a setting is left out of its comparison.
    fn compare(&self, peers: &BTreeMap<u64, Facts>, now: Timestamp) -> Vec<Problem> {
        let differing = self.values.iter().filter_map(|(name, own)| {
            let mut nodes = BTreeMap::from([(own, BTreeSet::from([self.node]))]);
            for (node, value) in peers.iter().filter_map(|(node, values)| Some((*node, values.get(name)?))) {
                nodes.entry(value).or_default().insert(node);
            }
            (nodes.len() > 1).then(|| {
                let values: Vec<_> = nodes
                    .iter()
                    .map(|(value, nodes)| format!("{} on {}", shown(value), node_list(nodes)))
                    .collect();
                let cause = format!("it is {}", values.join(", but "));
                let fix = format!(
                    "Give {name} the same value on every node, and restart the nodes that you change."
                );
                Problem::new(Code::SettingsDiffer, Subject::Setting(name.clone()), now, cause, fix)
            })
        });
        differing.collect()
    }
}

fn shown(value: &str) -> String {
    match value.chars().count() {
        0 => "unset".to_owned(),
        1..=SHOWN_CHARS_MAX => format!("\"{value}\""),
        _ => format!("\"{value:.SHOWN_CHARS_MAX$}...\""),
    }
}
