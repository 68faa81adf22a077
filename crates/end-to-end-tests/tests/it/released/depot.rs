//! The second project of the recording `team`: its layers, preview, temporary access and renames stay usable, and the
//! access record follows a linked login through the move of its auth method.

use std::collections::BTreeMap;

use reqwest::Method;
use serde_json::{Value, json};

use crate::engines::send;
use crate::vault::{ADMIN, Vault, expect};

/// The responses that a restore into another cluster changes, because it ends temporary access and adds a gap.
pub(super) const CHANGED_BY_RESTORE: [&str; 3] =
    ["/v1/admin/projects/depot/access", "/v1/admin/projects/depot/temporary-access", "/v1/admin/access/gaps"];

/// `login` is that of the preview's job. Alan's temporary access has ended if the vault `is_restored`.
pub(super) async fn assert_usable(
    vault: &Vault,
    tokens: &BTreeMap<String, String>,
    login: &Value,
    is_restored: bool,
) {
    let job = send(vault, ADMIN, "POST auth/github/login", login.clone(), 200).await;
    let job = job["auth"]["client_token"].as_str().unwrap();
    let [ada, alan, bob, reviewer, former] =
        ["ada", "alan", "bob", "reviewer", "former reviewer"].map(|name| tokens[name].as_str());
    let preview = json!({"environment": "preview", "name": "pr-12"});
    let end = json!({"kind": "person", "name": "userpass/alan", "access": {"main": "none"}});
    let withdrawal = json!({"environments": ["common"], "withdraw_from": ["depot"]});
    for (token, line, body, status) in [
        (job, "GET secret/data/depot/base", Value::Null, 200),
        (job, "POST admin/projects/depot/previews", preview.clone(), 200),
        (job, "GET secret/data/depot/preview/pr-12?version=2", Value::Null, 200),
        (job, "POST admin/projects/depot/delete-preview", preview, 200),
        (job, "GET secrets/depot/preview/pr-12", Value::Null, 404),
        (ADMIN, "POST admin/projects/depot/rename", json!({"environment": "live", "to": "main"}), 200),
        (bob, "GET secret/data/depot/main", Value::Null, 200),
        (alan, "GET secret/data/depot/main", Value::Null, if is_restored { 403 } else { 200 }),
        (ada, "POST admin/projects/depot/temporary-access", end, 200),
        (alan, "GET secret/data/depot/main", Value::Null, 403),
        (ADMIN, "POST admin/projects/platform/layers", withdrawal, 200),
        (bob, "GET secret/data/platform/common", Value::Null, 403),
        (reviewer, "GET admin/people", Value::Null, 200),
        (former, "GET admin/people", Value::Null, 401),
    ] {
        let (method, path) = line.split_once(' ').unwrap();
        let request = vault.request(method.parse().unwrap(), &format!("/v1/{path}")).bearer_auth(token);
        let request =
            if path.contains("?version=") { request.header("x-vault-layers", "stored") } else { request };
        expect(if body.is_null() { request } else { request.json(&body) }, status).await;
    }
}

/// Bob read these with his other login, before the renames and the move. An admin has confirmed the change of `KEY`.
/// If the records have no IDs of secrets, what else he saw is unknown.
pub(super) async fn assert_verdicts(vault: &Vault, has_secret_ids: bool, is_restored: bool) {
    let preview = json!({"name": "userpass/bob"});
    let report = vault.expect(Method::POST, "/v1/admin/people/confirm", preview, 200).await;
    let verdicts = report["exposure"]["verdicts"].as_array().unwrap().iter();
    let found = verdicts.map(|it| json!([it["id"], it["key"], it["verdict"], it["settled"]]));
    let mut expected = json!([
        ["/secret/depot/base", null, "unknown", false],
        ["/secret/depot/base", "HOST", "unchanged", false],
        ["/secret/depot/live", null, "unknown", false],
        ["/secret/depot/live", "KEY", "changed", true],
        ["/secret/platform/common", null, "unknown", false],
        ["/secret/platform/common", "REGION", "unchanged", false],
    ]);
    if has_secret_ids {
        // The replay repeats his read of this secret, so that his reads of it span the restore.
        let spans_restore = |verdict: &Value| is_restored && verdict[0] == "/secret/platform/common";
        expected.as_array_mut().unwrap().retain(|verdict| verdict[2] != "unknown" || spans_restore(verdict));
    }
    assert_eq!(Value::from_iter(found), expected, "{report}");
}
