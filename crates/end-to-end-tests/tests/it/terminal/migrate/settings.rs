//! What logins and Terraform state depend on, beyond the fields of roles.

use hyperion_vault_fixtures::openbao::OpenBao;
use reqwest::Method;
use serde_json::json;

use super::source::Source;
use super::{Servers, paths, total};
use crate::vault::expect;

/// Regression: logins fell back to one hour, aliases got new IDs, and a version was added to the mount's options.
#[tokio::test]
async fn inherited_ttls_alias_ids_and_quotas_are_kept() {
    let servers = Servers::start(Source::start(OpenBao::program())).await;
    let post = |path: &str, body| servers.source.server.post(path, &body);
    post("sys/auth/machines", json!({"type": "approle", "config": {"max_lease_ttl": "24h"}}));
    post(
        "auth/machines/role/a",
        json!({"role_id": "a-role-id", "bind_secret_id": false, "token_bound_cidrs": "127.0.0.0/8"}),
    );
    post("sys/auth/gitlab", json!({"type": "jwt"}));
    let claims =
        json!({"project_path": "org/shop", "ref": "main", "ref_protected": "true", "ref_type": "branch"});
    post("auth/gitlab/role/main", json!({"role_type": "jwt", "user_claim": "sub", "bound_claims": claims}));
    post("sys/mounts/plain", json!({"type": "kv"}));
    post("sys/quotas/rate-limit/slow", json!({"path": "plain/", "rate": 100.5}));
    let credential = json!({"role_id": "a-role-id"});
    let before = post("auth/machines/login", credential.clone())["auth"].take();
    let entity = format!("identity/entity/id/{}", before["entity_id"].as_str().unwrap());
    let alias = servers.source.server.request(&entity, None).unwrap()["data"]["aliases"][0].take();

    servers.migrate(&["--rename-mount=plain=moved"], 0);
    let after =
        expect(servers.vault.request(Method::POST, "/v1/auth/machines/login").json(&credential), 200).await;
    assert_eq!(after["auth"]["lease_duration"], 86_400);
    let copy = servers.read(&format!("identity/entity-alias/id/{}", alias["id"].as_str().unwrap())).await;
    assert_eq!(copy["canonical_id"], before["entity_id"]);
    assert!(servers.read("sys/mounts/moved").await["options"].is_null());
    assert_eq!(servers.read("sys/quotas/rate-limit/slow").await["path"], "moved/");
    let again = servers.migrate(&["--rename-mount=plain=moved"], 0);
    assert_eq!(total(&again, "created") + total(&again, "updated"), 0);
    assert!(again["findings"].to_string().contains("refuse_merge_requests=false"), "{again}");

    let twin = json!({"name": "twin", "mount_accessor": copy["mount_accessor"], "import_id": alias["id"]});
    assert!(servers.post("identity/entity-alias", twin, 400).await.to_string().contains("another alias"));
    let issued =
        servers.post("auth/machines/role/a/secret-id", json!({"ttl": "48h"}), 200).await["data"].take();
    let found = servers
        .post("auth/machines/role/a/secret-id/lookup", json!({"secret_id": issued["secret_id"]}), 200)
        .await;
    assert_eq!([&issued["secret_id_ttl"], &found["data"]["secret_id_ttl"]], [86_400, 172_800]);
}

/// Terraform would replace the mount for another type or flag, and never settle on other options.
#[tokio::test]
async fn the_built_in_mount_reads_back_as_at_the_source() {
    let source = Source::start(OpenBao::program());
    source.delete("sys/mounts/secret").await;
    source.post("sys/mounts/secret", json!({"type": "generic", "seal_wrap": true})).await;
    let servers = Servers::start(source).await;
    servers.migrate(&[], 0);
    let mount = servers.read("sys/mounts/secret").await;
    assert_eq!(json!([mount["type"], mount["seal_wrap"], mount["options"]]), json!(["generic", true, null]));
    assert_eq!(total(&servers.migrate(&[], 0), "updated"), 0);
}

/// Regression test: `role/admin`, which grants nothing at the source, became the admin role without a finding.
#[tokio::test]
async fn a_policy_name_never_becomes_a_role() {
    let servers = Servers::start(Source::start(OpenBao::program())).await;
    let post = |path: &str, body| servers.source.server.post(path, &body);
    post("sys/auth/machines", json!({"type": "approle"}));
    let job = "auth/machines/role/job";
    let names = ["app", "role/admin", "role/typo"];
    post(
        job,
        json!({"role_id": "a-role-id", "bind_secret_id": false, "token_bound_cidrs": "127.0.0.0/8",
            "token_policies": names}),
    );
    post("identity/group/name/ops", json!({"policies": names}));
    post("auth/token/roles/ci", json!({"allowed_policies": ["role/admin"]}));

    for arguments in [&["--dry-run"][..], &[]] {
        let report = servers.migrate(arguments, 1);
        assert_eq!(paths(&report, "rights"), ["auth/token/roles/ci"], "{report}");
        assert!(paths(&report, "manual").contains(&job), "{report}");
        assert!(report.to_string().contains("copied without role/admin"), "{report}");
    }
    assert_eq!(servers.read("identity/group/name/ops").await["policies"], json!(["app"]));
    assert_eq!(total(&servers.migrate(&[], 1), "updated"), 0);
    let login = servers.vault.request(Method::POST, "/v1/auth/machines/login");
    let login = expect(login.json(&json!({"role_id": "a-role-id"})), 200).await;
    assert_eq!(login["auth"]["policies"], json!(["app", "default"]));
}
