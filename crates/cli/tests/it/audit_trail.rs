//! Every request produces exactly one audit record, in response order.

use std::collections::{HashMap, HashSet};

use hyperion_vault_audit::verify;
use hyperion_vault_core::service_token::Accessor;
use hyperion_vault_native::endpoints::ROUTES;
use reqwest::Method;
use serde_json::{Value, json};

use crate::callers::{behind_proxy, token_granted};
use crate::connection::{Answer, Connection};
use crate::trail::{of_requests, record_of, records, unchained};
use crate::vault::{ADMIN, Vault};

const JSON: (&str, &str) = ("content-type", "application/json");
const MERGE_PATCH: (&str, &str) = ("content-type", "application/merge-patch+json");

/// The credentials and source address of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Who {
    Admin,
    /// The admin token, from an allowlisted address.
    Inside,
    /// A token without permissions on the secrets under test.
    Ops,
    /// No token, from an allowlisted address.
    Reader,
    /// No token, from outside the allowlist.
    Stranger,
    /// An unknown token, which eventually triggers a lockout.
    Guesser,
    /// A proxy whose header can't be read.
    Garbled,
}

impl Who {
    fn forwarded_for(self) -> &'static str {
        match self {
            Who::Admin | Who::Ops => "192.0.2.1",
            Who::Reader => "10.0.0.1",
            Who::Inside => "10.0.0.2",
            Who::Stranger => "198.51.100.1",
            Who::Guesser => "2001:db8::6",
            Who::Garbled => "nonsense",
        }
    }

    fn client(self) -> &'static str {
        if self == Who::Garbled { "127.0.0.1" } else { self.forwarded_for() }
    }

    fn actor(self) -> &'static str {
        match self {
            Who::Admin | Who::Inside => "bootstrap-admin",
            Who::Ops => "ops",
            _ => "anonymous",
        }
    }
}

/// Caller, request line and body, then the expected status, audit action, name and version. An empty name or version 0
/// means that the field is null.
type Step = (Who, &'static str, &'static str, u16, &'static str, &'static str, u64);

/// Placeholder for the random accessor that identifies a share in the audit log.
const AN_ACCESSOR: &str = "an accessor";

/// An authorized request for every route, plus setup and cleanup. A few cannot succeed here: membership changes need
/// more nodes, a restore needs a backup, and share codes are random.
#[rustfmt::skip]
const SUCCESSES: [Step; 49] = [
    (Who::Admin, "POST /v1/secrets", r#"{"name": "db/a", "kind": "automatic", "rotation_interval_secs": 86400}"#, 201, "secret.create", "db/a", 1),
    (Who::Admin, "GET /v1/secrets", "", 200, "secret.list", "", 0),
    (Who::Reader, "GET /v1/secrets/db/a", "", 200, "secret.read", "db/a", 1),
    (Who::Reader, "POST /v1/secrets/db/a/verify", r#"{"value": "guess"}"#, 200, "secret.verify", "db/a", 0),
    (Who::Admin, "PUT /v1/secrets/db%2Fa", r#"{"value": "two"}"#, 200, "secret.update", "db/a", 2),
    (Who::Reader, "POST /v1/secrets/db/a/verify", r#"{"value": "two"}"#, 200, "secret.verify", "db/a", 2),
    (Who::Admin, "POST /v1/secrets/db/a/rotate", "", 200, "secret.rotate", "db/a", 3),
    (Who::Reader, "POST /v1/batch/secrets", r#"{"names": ["db/a"]}"#, 200, "secret.batch_read", "", 0),
    (Who::Admin, "GET /v1/versions/db/a", "", 200, "secret.versions", "db/a", 0),
    (Who::Admin, "POST /v1/secrets", r#"{"name": "db/m", "kind": "manual", "data": {"a": 1}}"#, 201, "secret.create", "db/m", 1),
    (Who::Admin, "PATCH /v1/secrets/db/m", r#"{"a": 2}"#, 200, "secret.patch", "db/m", 2),
    (Who::Admin, "POST /v1/secrets/db/m/rollback", r#"{"version": 1}"#, 200, "secret.roll_back", "db/m", 3),
    (Who::Inside, "POST /v1/secrets/db/a/copy", r#"{"to": "db/b"}"#, 200, "secret.copy", "db/a", 3),
    (Who::Inside, "POST /v1/secrets/db/b/move", r#"{"to": "db/c"}"#, 200, "secret.move", "db/b", 3),
    (Who::Admin, "DELETE /v1/secrets/db/c?recoverable=true", "", 204, "secret.delete", "db/c", 3),
    (Who::Admin, "GET /v1/deleted", "", 200, "secret.list_deleted", "", 0),
    (Who::Admin, "POST /v1/secrets/db/c/undelete", "{}", 200, "secret.undelete", "db/c", 3),
    (Who::Admin, "DELETE /v1/secrets/db/c", "", 204, "secret.delete", "db/c", 3),
    (Who::Admin, "DELETE /v1/secrets/db/a", "", 204, "secret.delete", "db/a", 3),
    (Who::Admin, "POST /v1/shares", r#"{"value": "v"}"#, 201, "share.create", AN_ACCESSOR, 0),
    (Who::Stranger, "POST /v1/shares/open", r#"{"code": "0000000000000000000000000000000000000000000000000000000000000000"}"#, 404, "share.open", "", 0),
    (Who::Admin, "POST /v1/roles", r#"{"name": "r"}"#, 201, "role.create", "r", 0),
    (Who::Admin, "GET /v1/roles", "", 200, "role.list", "", 0),
    (Who::Admin, "GET /v1/roles/r", "", 200, "role.read", "r", 0),
    (Who::Admin, "PUT /v1/roles/r/permissions", r#"{"permissions": []}"#, 200, "role.set_permissions", "r", 0),
    (Who::Admin, "POST /v1/tokens", r#"{"name": "t", "role": "r"}"#, 201, "token.issue", "t", 0),
    (Who::Admin, "GET /v1/tokens", "", 200, "token.list", "", 0),
    (Who::Admin, "DELETE /v1/tokens/t", "", 204, "token.revoke", "t", 0),
    (Who::Admin, "DELETE /v1/roles/r", "", 204, "role.delete", "r", 0),
    (Who::Admin, "GET /v1/backup", "", 200, "backup.take", "", 0),
    (Who::Admin, "POST /v1/restore", "{}", 415, "backup.restore", "", 0),
    (Who::Admin, "GET /v1/admin/audit", "", 200, "audit.read", "", 0),
    (Who::Admin, "GET /v1/admin/audit/heads", "", 200, "audit.heads", "", 0),
    (Who::Guesser, "GET /v1/tokens", "", 401, "token.list", "", 0),
    (Who::Guesser, "GET /v1/tokens", "", 401, "token.list", "", 0),
    (Who::Guesser, "GET /v1/tokens", "", 401, "token.list", "", 0),
    (Who::Admin, "GET /v1/admin/lockouts", "", 200, "lockout.list", "", 0),
    (Who::Admin, "DELETE /v1/admin/lockouts/2001:db8::%2F64", "", 204, "lockout.lift", "2001:db8::/64", 0),
    (Who::Admin, "GET /v1/admin/cluster", "", 200, "cluster.read", "", 0),
    (Who::Admin, "POST /v1/admin/cluster/nodes", r#"{"id": 1, "address": "127.0.0.1:8300"}"#, 409, "cluster.add_node", "1", 0),
    (Who::Admin, "POST /v1/admin/cluster/nodes/1/promote", "", 200, "cluster.promote_node", "1", 0),
    (Who::Admin, "DELETE /v1/admin/cluster/nodes/9", "", 404, "cluster.remove_node", "9", 0),
    (Who::Admin, "POST /v1/admin/cluster/step-down", "", 409, "cluster.step_down", "", 0),
    (Who::Admin, "POST /v1/admin/kms/rewrap", "", 200, "kms.rewrap", "", 0),
    (Who::Admin, "GET /v1/admin/kms/rewrap/status", "", 200, "kms.rewrap_status", "", 0),
    (Who::Stranger, "GET /v1/openapi.json", "", 200, "api.read", "", 0),
    (Who::Stranger, "GET /docs", "", 200, "api.view", "", 0),
    (Who::Stranger, "GET /docs/index.css", "", 200, "api.file", "index.css", 0),
    (Who::Reader, "GET /metrics", "", 200, "metrics.read", "", 0),
];

/// Rejected requests, except those that need special headers.
#[rustfmt::skip]
const REFUSALS: [Step; 23] = [
    (Who::Admin, "POST /v1/secrets", "{", 400, "secret.create", "", 0),
    (Who::Admin, "POST /v1/secrets", r#"{"name": "a*", "kind": "manual", "value": "v"}"#, 400, "secret.create", "a*", 0),
    (Who::Admin, "GET /v1/secrets?limit=x", "", 400, "secret.list", "", 0),
    (Who::Reader, "GET /v1/secrets/kept/", "", 400, "secret.read", "kept/", 0),
    (Who::Admin, "POST /v1/secrets/kept/rotate", "", 400, "secret.rotate", "kept", 0),
    (Who::Admin, "POST /v1/tokens", r#"{"name": "t", "role": "none"}"#, 400, "token.issue", "t", 0),
    (Who::Reader, "PUT /v1/secrets/kept", r#"{"value": "v"}"#, 401, "secret.update", "kept", 0),
    (Who::Stranger, "DELETE /v1/roles/admin", "", 401, "role.delete", "admin", 0),
    (Who::Stranger, "GET /v1/secrets/kept", "", 403, "secret.read", "kept", 0),
    (Who::Ops, "DELETE /v1/secrets/kept", "", 403, "secret.delete", "kept", 0),
    (Who::Ops, "GET /v1/versions/kept", "", 403, "secret.versions", "kept", 0),
    (Who::Garbled, "GET /v1/secrets/kept", "", 403, "secret.read", "kept", 0),
    (Who::Reader, "GET /v1/secrets/none", "", 404, "secret.read", "none", 0),
    (Who::Admin, "DELETE /v1/tokens/none", "", 404, "token.revoke", "none", 0),
    (Who::Reader, "GET /v1/nowhere", "", 404, "unknown", "", 0),
    (Who::Reader, "PATCH /v1/secrets", "", 405, "unknown", "", 0),
    (Who::Admin, "POST /v1/secrets", r#"{"name": "kept", "kind": "manual", "value": "v"}"#, 409, "secret.create", "kept", 0),
    (Who::Admin, "DELETE /v1/roles/admin", "", 409, "role.delete", "admin", 0),
    (Who::Guesser, "GET /v1/secrets/kept", "", 403, "secret.read", "kept", 0),
    (Who::Guesser, "DELETE /v1/secrets/kept", "", 401, "secret.delete", "kept", 0),
    (Who::Guesser, "DELETE /v1/secrets/kept", "", 401, "secret.delete", "kept", 0),
    (Who::Guesser, "GET /v1/secrets/kept", "", 429, "secret.read", "kept", 0),
    (Who::Guesser, "GET /v1/nowhere", "", 429, "unknown", "", 0),
];

fn outcome(status: u16) -> &'static str {
    match status {
        200..=299 => "ok",
        401 => "unauthenticated",
        403 => "denied",
        404 => "not_found",
        409 | 412 => "conflict",
        413 => "too_large",
        429 => "locked_out",
        _ => "invalid",
    }
}

/// Returns the audit fields expected for `step`.
fn said(step: &Step, request_id: &str) -> Value {
    let (who, _, _, status, action, name, version) = *step;
    json!({
        "request_id": request_id, "client": who.client(), "actor": who.actor(), "action": action,
        "name": (!name.is_empty()).then_some(name), "version": (version > 0).then_some(version),
        "status": status, "outcome": outcome(status),
    })
}

/// The same of a record.
fn says(record: &Value) -> Value {
    let members = ["request_id", "client", "actor", "action", "name", "version", "status", "outcome"];
    let mut says: Value =
        members.iter().map(|member| ((*member).to_owned(), record[*member].clone())).collect();
    if says["name"].as_str().is_some_and(|name| Accessor::parse(name).is_some()) {
        says["name"] = json!(AN_ACCESSOR);
    }
    says
}

/// A vault with a secret `kept`, the token `ops` and a lockout after three failures; and its tokens.
async fn vault_with_callers() -> (Vault, HashMap<&'static str, String>) {
    let vault = Vault::start(&behind_proxy(&[("VAULT_AUTH_MAX_FAILURES", "3")]));
    let body = json!({"name": "kept", "kind": "manual", "value": "v"});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    let ops = token_granted(&vault, "ops", &[("*", "other/*")]).await;
    let bearers =
        HashMap::from([("bootstrap-admin", format!("Bearer {ADMIN}")), ("ops", format!("Bearer {ops}"))]);
    (vault, bearers)
}

async fn ask(
    connection: &mut Connection,
    bearers: &HashMap<&'static str, String>,
    step: &Step,
    headers: &[(&str, &str)],
) -> Answer {
    let (who, request, body, ..) = *step;
    let (method, path) = request.split_once(' ').unwrap();
    let mut all = vec![("x-forwarded-for", who.forwarded_for())];
    let guess = (who == Who::Guesser).then_some("Bearer hvt_a-guess");
    let bearer = bearers.get(who.actor()).map(String::as_str).or(guess);
    all.extend(bearer.map(|bearer| ("authorization", bearer)));
    all.extend(headers);
    connection.exchange(method, path, &all, body).await
}

#[tokio::test]
async fn every_success_and_every_refusal_leaves_one_record_in_the_order_of_the_answers() {
    let (vault, bearers) = vault_with_callers().await;
    let before = of_requests(records(&vault)).len();
    let mut connection = Connection::open(vault.address()).await;
    let mut expected = Vec::new();
    for step in SUCCESSES.iter().chain(&REFUSALS) {
        let media_type = if step.1.starts_with("PATCH /v1/secrets/") { MERGE_PATCH } else { JSON };
        let answer = ask(&mut connection, &bearers, step, &[media_type]).await;
        assert_eq!(answer.status, step.3, "{step:?}: {answer:?}");
        expected.push(said(step, answer.request_id()));
        // Health probes are not audited.
        for probe in ["/healthz", "/readyz"] {
            assert_eq!(connection.exchange("GET", probe, &[], "").await.status, 200);
        }
    }
    let found: Vec<_> = of_requests(records(&vault)).iter().skip(before).map(says).collect();
    for (found, expected) in found.iter().zip(&expected) {
        assert_eq!(found, expected);
    }
    assert_eq!(found.len(), expected.len());
}

#[test]
fn the_successes_are_those_of_every_route() {
    let actions: HashSet<_> = SUCCESSES.iter().map(|step| step.4).collect();
    assert_eq!(actions.len(), ROUTES.iter().filter(|route| !route.is_probe()).count());
}

#[tokio::test]
async fn refusals_for_the_form_of_a_request_are_recorded_too() {
    let (vault, bearers) = vault_with_callers().await;
    let mut connection = Connection::open(vault.address()).await;
    let body = r#"{"value": "two"}"#;
    for (headers, status) in
        [(&[JSON, ("if-match", "\"9\"")][..], 412), (&[("content-type", "text/plain")], 415)]
    {
        let step = (Who::Admin, "PUT /v1/secrets/kept", body, status, "secret.update", "kept", 0);
        let answer = ask(&mut connection, &bearers, &step, headers).await;
        assert_eq!(answer.status, status, "{answer:?}");
        assert_eq!(says(&record_of(&vault, answer.request_id())), said(&step, answer.request_id()));
    }
    let step = (Who::Admin, "PUT /v1/secrets/kept", "", 413, "secret.update", "kept", 0);
    let too_long = ("content-length", "2097153");
    let answer = ask(&mut connection, &bearers, &step, &[JSON, too_long]).await;
    assert_eq!(answer.status, 413, "{answer:?}");
    assert_eq!(says(&record_of(&vault, answer.request_id())), said(&step, answer.request_id()));
}

/// Takes ten seconds, the idle timeout for request bodies.
#[tokio::test]
async fn a_body_that_stops_coming_is_cut_and_recorded() {
    let (vault, bearers) = vault_with_callers().await;
    let mut connection = Connection::open(vault.address()).await;
    let headers = [
        ("authorization", bearers["bootstrap-admin"].as_str()),
        ("x-forwarded-for", Who::Admin.forwarded_for()),
        JSON,
        ("content-length", "100"),
    ];
    connection.send("PUT", "/v1/secrets/kept", &headers, "{\"value\"").await;
    let answer = connection.answer().await;
    assert_eq!(answer.status, 408, "{answer:?}");
    let step = (Who::Admin, "", "", 408, "secret.update", "kept", 0);
    assert_eq!(says(&record_of(&vault, answer.request_id())), said(&step, answer.request_id()));
}

#[tokio::test]
async fn a_batch_is_recorded_with_every_name_and_found_by_each() {
    let vault = Vault::start(&[]);
    let names: Vec<_> = (0..256).map(|number| format!("{}/{number}", "n".repeat(250))).collect();
    let answer = vault.request(Method::POST, "/v1/batch/secrets").json(&json!({"names": names}));
    let answer = answer.send().await.unwrap();
    assert_eq!(answer.status(), 200);
    let request_id = answer.headers()["x-request-id"].to_str().unwrap().to_owned();
    let record = record_of(&vault, &request_id);
    let missing: Vec<_> = names.iter().map(|name| json!({"name": name, "version": null})).collect();
    assert_eq!(record["secrets"], json!(missing));
    for name in [&names[0], &names[255]] {
        let path = format!("/v1/admin/audit?name={name}");
        let page = vault.expect(Method::GET, &path, Value::Null, 200).await;
        assert_eq!(page["records"], json!([unchained(&record)]), "{name}");
    }
    let page = vault.expect(Method::GET, "/v1/admin/audit?name=n", Value::Null, 200).await;
    assert_eq!(page["records"], json!([]));
}

/// Sends a batch read and returns the `secrets` field of its audit record.
async fn recorded_batch(vault: &Vault, token: &str, names: &[&str], status: u16) -> Value {
    let batch = vault.request(Method::POST, "/v1/batch/secrets").bearer_auth(token);
    let answer = batch.json(&json!({"names": names})).send().await.unwrap();
    assert_eq!(answer.status(), status);
    record_of(vault, answer.headers()["x-request-id"].to_str().unwrap())["secrets"].clone()
}

#[tokio::test]
async fn the_record_of_a_batch_says_which_version_of_which_secret_left() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    for name in ["mine/once", "mine/twice", "other"] {
        let body = json!({"name": name, "kind": "manual", "value": "v"});
        vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    }
    vault.expect(Method::PUT, "/v1/secrets/mine/twice", json!({"value": "w"}), 200).await;
    let token = token_granted(&vault, "reader", &[("read", "mine/*")]).await;

    let asked = ["mine/twice", "mine/missing", "mine/once", "mine/twice"];
    let left = json!([
        {"name": "mine/twice", "version": 2},
        {"name": "mine/missing", "version": null},
        {"name": "mine/once", "version": 1},
        {"name": "mine/twice", "version": 2},
    ]);
    assert_eq!(recorded_batch(&vault, &token, &asked, 200).await, left);

    let nothing = json!([{"name": "mine/once", "version": null}, {"name": "other", "version": null}]);
    assert_eq!(recorded_batch(&vault, &token, &["mine/once", "other"], 403).await, nothing);
}

/// Each byte escapes to six in JSON, so 128 values of 64 KiB make a 48 MiB response. The server only finds that this
/// exceeds the limit after decrypting them.
#[tokio::test]
async fn a_batch_that_is_refused_after_it_was_opened_is_recorded_as_revealing_nothing() {
    let vault = Vault::start(&[]);
    let body = json!({"name": "large", "kind": "manual", "value": "\u{1}".repeat(65_536)});
    vault.expect(Method::POST, "/v1/secrets", body, 201).await;
    let nothing = json!(vec![json!({"name": "large", "version": null}); 128]);
    assert_eq!(recorded_batch(&vault, ADMIN, &["large"; 128], 400).await, nothing);
}

/// Repeats a fixed request sequence on one connection and returns the request IDs.
async fn ask_in_turn(address: String, connection_number: usize) -> Vec<String> {
    let bearer = format!("Bearer {ADMIN}");
    let mut connection = Connection::open(&address).await;
    let mut ids = Vec::new();
    for number in 0..12 {
        let create =
            format!(r#"{{"name": "s/{connection_number}/{number}", "kind": "manual", "value": "v"}}"#);
        let path = format!("/v1/secrets/s/{connection_number}/{number}");
        for (method, path, token, body, status) in [
            ("POST", "/v1/secrets", bearer.as_str(), create.as_str(), 201),
            ("GET", &path, "", "", 200),
            ("POST", "/v1/secrets", &bearer, &create, 409),
            ("GET", "/v1/roles", "Bearer hvt_wrong", "", 401),
            ("DELETE", &path, &bearer, "", 204),
            ("GET", &path, "", "", 404),
        ] {
            let mut headers = vec![JSON];
            headers.extend((!token.is_empty()).then_some(("authorization", token)));
            let answer = connection.exchange(method, path, &headers, body).await;
            assert_eq!(answer.status, status, "{method} {path}: {answer:?}");
            ids.push(answer.request_id().to_owned());
        }
    }
    ids
}

#[tokio::test]
async fn many_connections_at_once_each_find_their_answers_in_order_and_the_chain_is_whole() {
    let mut vault = Vault::start(&[]);
    let before = of_requests(records(&vault)).len();
    let connections = (0..8).map(|number| tokio::spawn(ask_in_turn(vault.address().to_owned(), number)));
    let mut seen = Vec::new();
    for connection in connections.collect::<Vec<_>>() {
        seen.push(connection.await.unwrap());
    }
    let trail = of_requests(records(&vault));
    let places: HashMap<_, _> = trail
        .iter()
        .enumerate()
        .map(|(place, record)| (record["request_id"].as_str().unwrap(), place))
        .collect();
    assert_eq!(places.len(), trail.len(), "a request left two records");
    assert_eq!(trail.len() - before, 8 * 12 * 6);
    for ids in &seen {
        let order: Vec<_> = ids.iter().map(|id| places[id.as_str()]).collect();
        assert!(order.is_sorted(), "{order:?}");
    }
    vault.terminate();
    let summary = verify(&vault.audit_path(), None).unwrap();
    assert_eq!(summary.last_seq, records(&vault).len() as u64);
}

#[tokio::test]
async fn with_every_record_synced_before_its_answer_a_kill_loses_none() {
    let mut vault = Vault::start(&[("VAULT_AUDIT_SYNC", "always")]);
    let mut ids = Vec::new();
    for round in 0..2 {
        ids.extend(ask_in_turn(vault.address().to_owned(), round).await);
        vault.kill();
        let kept: HashSet<_> =
            records(&vault).iter().map(|record| record["request_id"].as_str().unwrap().to_owned()).collect();
        assert!(ids.iter().all(|id| kept.contains(id)));
        verify(&vault.audit_path(), None).unwrap();
        vault.resume();
    }
}
