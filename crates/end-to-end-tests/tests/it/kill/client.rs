//! A client that writes sequentially and tracks the expected state of its secrets.

use fastrand::Rng;
use reqwest::Method;
use serde_json::Value;

use super::model::{Change, Model};
use crate::vault::{ADMIN, Vault, expect};

/// Number of secrets per client.
const SECRETS: usize = 5;
/// A secret is deleted once it has this many versions.
const VERSIONS_MAX: usize = 12;

/// An applied change, which must have an audit record.
#[derive(Debug)]
pub(super) struct AppliedChange {
    /// `None` if no response arrived.
    pub(super) request_id: Option<String>,
    name: String,
    action: &'static str,
    /// The resulting version, or `None` after a deletion.
    version: Option<u64>,
}

impl AppliedChange {
    pub(super) fn matches_record(&self, record: &Value) -> bool {
        record["name"] == self.name.as_str()
            && record["action"] == self.action
            && record["outcome"] == "ok"
            && self.version.is_none_or(|version| record["version"] == version)
    }
}

pub(super) struct Client {
    number: usize,
    rng: Rng,
    /// Counter that makes every written value unique.
    changes: u64,
    secrets: Vec<Option<Model>>,
    /// The unacknowledged change and the index of its secret.
    pending: Option<(usize, Change)>,
    applied: Vec<AppliedChange>,
}

impl Client {
    pub(super) fn new(number: usize, seed: u64) -> Client {
        let (rng, secrets) = (Rng::with_seed(seed), vec![None; SECRETS]);
        Client { number, rng, changes: 0, secrets, pending: None, applied: Vec::new() }
    }

    pub(super) fn number(&self) -> usize {
        self.number
    }

    fn name(&self, index: usize) -> String {
        format!("client-{}/secret-{index}", self.number)
    }

    /// Sends random changes until the connection fails.
    pub(super) async fn write_until_disconnected(mut self, url: String, http: reqwest::Client) -> Client {
        loop {
            let index = self.rng.usize(..SECRETS);
            let change = self.next_change(index);
            let name = self.name(index);
            let method = change.method().parse::<Method>().unwrap();
            let mut request = http.request(method, url.clone() + &change.path(&name)).bearer_auth(ADMIN);
            if let Some(body) = change.body(&name) {
                request = request.json(&body);
            }
            match try_send(request, &change).await {
                Some((request_id, generated)) => self.acknowledge(index, &change, request_id, generated),
                None => {
                    self.pending = Some((index, change));
                    return self;
                }
            }
        }
    }

    fn next_change(&mut self, index: usize) -> Change {
        self.changes += 1;
        let text = format!("{}-{}", self.number, self.changes);
        let Some(model) = &self.secrets[index] else {
            return Change::Create { automatic: self.rng.bool(), text };
        };
        match self.rng.u8(..10) {
            _ if model.values.len() >= VERSIONS_MAX => Change::Delete,
            0 => Change::Delete,
            1 | 2 => Change::Describe { text },
            _ if model.automatic => Change::Rotate,
            _ => Change::Update { text },
        }
    }

    fn acknowledge(&mut self, index: usize, change: &Change, id: String, generated: Option<String>) {
        let after = change.apply(self.secrets[index].as_ref(), generated);
        self.record_change(index, change, Some(id), after);
    }

    fn record_change(
        &mut self,
        index: usize,
        change: &Change,
        request_id: Option<String>,
        after: Option<Model>,
    ) {
        let version = after.as_ref().map(Model::version);
        self.applied.push(AppliedChange {
            request_id,
            name: self.name(index),
            action: change.action(),
            version,
        });
        self.secrets[index] = after;
    }

    /// Compares every secret with the model, and determines whether the unacknowledged change was applied.
    pub(super) async fn reconcile(&mut self, vault: &Vault, round: u64) -> Vec<AppliedChange> {
        let pending = self.pending.take();
        for index in 0..SECRETS {
            let name = self.name(index);
            let observed = read_state(vault, &name).await;
            let before = self.secrets[index].take();
            let change = pending.as_ref().filter(|(apply, _)| *apply == index).map(|(_, change)| change);
            let after = change.map(|change| change.apply(before.as_ref(), None));
            if matches(before.as_ref(), observed.as_ref()) {
                self.secrets[index] = observed;
            } else if after.is_some_and(|after| matches(after.as_ref(), observed.as_ref())) {
                self.record_change(index, change.unwrap(), None, observed);
            } else {
                panic!(
                    "round {round}: {name}: previous state {before:?}, pending {change:?}, actual {observed:?}"
                );
            }
        }
        std::mem::take(&mut self.applied)
    }
}

fn matches(model: Option<&Model>, observed: Option<&Model>) -> bool {
    match (model, observed) {
        (None, None) => true,
        (Some(model), Some(observed)) => model.matches(observed),
        _ => false,
    }
}

/// Returns the request ID and the value in the response, or `None` if the connection failed.
async fn try_send(request: reqwest::RequestBuilder, change: &Change) -> Option<(String, Option<String>)> {
    let response = request.send().await.ok()?;
    let status = response.status().as_u16();
    let id = response.headers()["x-request-id"].to_str().unwrap().to_owned();
    let body = response.text().await.ok()?;
    assert_eq!(status, change.success(), "{change:?}: {body}");
    let body: Value = serde_json::from_str(&body).unwrap_or(Value::Null);
    Some((id, body["value"].as_str().map(str::to_owned)))
}

/// Reads a secret's metadata, versions and values, and asserts that they are consistent.
async fn read_state(vault: &Vault, name: &str) -> Option<Model> {
    let list = vault.admin(Method::GET, &format!("/v1/secrets?limit=1&prefix={name}"));
    let metadata = expect(list, 200).await[0].clone();
    let path = format!("/v1/secrets/{name}");
    if metadata.is_null() {
        expect(vault.request(Method::GET, &path), 404).await;
        expect(vault.admin(Method::GET, &format!("/v1/versions/{name}")), 404).await;
        return None;
    }
    let current = expect(vault.request(Method::GET, &path), 200).await;
    let versions = expect(vault.admin(Method::GET, &format!("/v1/versions/{name}")), 200).await;
    let versions = versions.as_array().unwrap();
    let mut values = Vec::new();
    for (listed, number) in versions.iter().zip(1..) {
        assert_eq!(
            (&listed["version"], &listed["current"]),
            (&number.into(), &(number == versions.len()).into())
        );
        let read = vault.request(Method::GET, &format!("{path}?version={number}"));
        values.push(expect(read, 200).await["value"].as_str().map(str::to_owned));
    }
    assert_eq!(metadata["version"], versions.len(), "{name}");
    assert_eq!(current["version"], versions.len(), "{name}");
    assert_eq!(current["value"].as_str(), values.last().unwrap().as_deref(), "{name}");
    let description = metadata["description"].as_str().unwrap().to_owned();
    Some(Model { automatic: metadata["kind"] == "automatic", description, values })
}
