//! Records entities, aliases and groups, and policies with templates and parameter constraints.

use serde_json::{Value, json};

use super::access::PASSWORD;
use super::script::Script;

const STAFF_POLICY: &str = r#"path "team/kv/data/{{identity.entity.metadata.folder}}/*" { capabilities = ["read"] }
path "transit/hmac/hmac" {
  capabilities = ["update"]
  allowed_parameters = { "input" = ["eWVz"] }
}"#;
const LEGACY_POLICY: &str = r#"path "legacy/*" { capabilities = ["read"] }"#;

/// `jwt` must log in at `auth/jwt` with the group `ops`.
pub(super) async fn fill(script: &mut Script<'_>, jwt: &str) {
    script.send("POST sys/policies/acl/staff", json!({"policy": STAFF_POLICY})).await;
    script.send("POST sys/policies/acl/legacy", json!({"policy": LEGACY_POLICY})).await;
    script.send("POST sys/auth/staff/userpass", json!({"type": "userpass"})).await;
    let grace = add_person(script, "grace", "app").await;
    let alan = add_person(script, "alan", "other").await;
    let merged = add_person(script, "merged", "other").await;
    let target = script.send("POST identity/entity", json!({"name": "target", "policies": ["legacy"]})).await;
    script
        .send(
            "POST identity/entity/merge",
            json!({"from_entity_ids": [merged], "to_entity_id": target["id"]}),
        )
        .await;
    script.send("POST identity/entity/name/alan", json!({"disabled": true})).await;
    add_groups(script, &[grace, alan]).await;
    script.add_token("member", "POST auth/jwt/login", json!({"role": "app", "jwt": jwt})).await;
    add_probes(script);
}

/// Creates a user with an entity and a token of the same name, and returns the entity's ID.
async fn add_person(script: &mut Script<'_>, name: &str, folder: &str) -> Value {
    let mount = script.send("GET sys/auth/staff/userpass", Value::Null).await;
    let entity =
        script.send("POST identity/entity", json!({"name": name, "metadata": {"folder": folder}})).await;
    let alias = json!({"name": name, "mount_accessor": mount["accessor"], "canonical_id": entity["id"],
        "custom_metadata": {"desk": "7"}});
    script.send("POST identity/entity-alias", alias).await;
    let password = json!({"password": PASSWORD});
    script.send(&format!("POST auth/staff/userpass/users/{name}"), password.clone()).await;
    script.add_token(name, &format!("POST auth/staff/userpass/login/{name}"), password).await;
    script.probe(
        "POST identity/lookup/entity",
        json!({"alias_name": name, "alias_mount_accessor": mount["accessor"]}),
    );
    entity["id"].clone()
}

async fn add_groups(script: &Script<'_>, members: &[Value]) {
    let inner =
        script.send("POST identity/group", json!({"name": "payroll", "member_entity_ids": members})).await;
    let outer = json!({"name": "staff", "policies": ["staff"], "member_group_ids": [inner["id"]],
        "metadata": {"site": "Zürich"}});
    script.send("POST identity/group", outer).await;
    let external = json!({"name": "ops", "type": "external", "policies": ["legacy"]});
    let external = script.send("POST identity/group", external).await;
    let mount = script.send("GET sys/auth/jwt", Value::Null).await;
    let alias = json!({"name": "ops", "mount_accessor": mount["accessor"], "canonical_id": external["id"]});
    script.send("POST identity/group-alias", alias).await;
}

fn add_probes(script: &mut Script<'_>) {
    for path in ["entity/name?list=true", "group/name/payroll", "group/name/staff", "group/name/ops"] {
        script.probe(&format!("GET identity/{path}"), Value::Null);
    }
    for token in ["grace", "merged", "member"] {
        script.probe_as(token, "GET team/kv/data/app/config", Value::Null);
        script.probe_as(token, "GET legacy/app/config", Value::Null);
    }
    for (token, input) in [("grace", "eWVz"), ("grace", "bm8="), ("alan", "eWVz")] {
        script.probe_as(token, "POST transit/hmac/hmac", json!({"input": input}));
    }
    script.probe_once("admin", "POST auth/staff/userpass/login/grace", json!({"password": PASSWORD}));
    script.probe_once("admin", "POST identity/entity/name/alan", json!({"disabled": false}));
    script.probe_once("alan", "POST transit/hmac/hmac", json!({"input": "eWVz"}));
    script.probe_once("alan", "GET team/kv/data/app/config", Value::Null);
}
