//! Accessors for a node's cluster status.

use std::collections::BTreeSet;

use reqwest::RequestBuilder;
use serde_json::Value;

/// The response to `GET /v1/admin/cluster`.
#[derive(Debug)]
pub(super) struct Status(Value);

impl Status {
    /// Returns `None` unless the node responds with 200.
    pub(super) async fn fetch(request: RequestBuilder) -> Option<Status> {
        let response = request.send().await.ok()?;
        if response.status() != 200 {
            return None;
        }
        Some(Status(serde_json::from_str(&response.text().await.ok()?).unwrap()))
    }

    pub(super) fn cluster_id(&self) -> Option<&str> {
        self.0["cluster_id"].as_str()
    }

    pub(super) fn leader(&self) -> Option<u64> {
        self.0["leader"].as_u64()
    }

    pub(super) fn term(&self) -> u64 {
        self.0["term"].as_u64().unwrap_or_default()
    }

    pub(super) fn quorum(&self) -> bool {
        self.0["quorum"] == true
    }

    pub(super) fn committing(&self) -> Option<bool> {
        self.0["committing"].as_bool()
    }

    pub(super) fn feature_level(&self) -> Option<u64> {
        self.0["feature_level"].as_u64()
    }

    fn nodes(&self) -> &[Value] {
        self.0["nodes"].as_array().map_or(&[], Vec::as_slice)
    }

    /// Returns the member's entry, or null if it is not a member.
    pub(super) fn node(&self, id: u64) -> &Value {
        self.nodes().iter().find(|node| node["id"] == id).unwrap_or(&Value::Null)
    }

    pub(super) fn members(&self) -> BTreeSet<u64> {
        self.nodes().iter().map(|node| node["id"].as_u64().unwrap()).collect()
    }

    pub(super) fn voters(&self) -> BTreeSet<u64> {
        let voters = self.nodes().iter().filter(|node| node["voter"] == true);
        voters.map(|node| node["id"].as_u64().unwrap()).collect()
    }

    pub(super) fn is_caught_up_voter(&self, id: u64) -> bool {
        self.node(id)["voter"] == true && self.is_caught_up(id)
    }

    /// Whether the node is reachable and lags by no more than a few in-flight entries.
    pub(super) fn is_caught_up(&self, id: u64) -> bool {
        const LAG_MAX: u64 = 10;
        let node = self.node(id);
        node["lag"].as_u64().is_some_and(|lag| lag <= LAG_MAX) && node["role"] != "unreachable"
    }
}
