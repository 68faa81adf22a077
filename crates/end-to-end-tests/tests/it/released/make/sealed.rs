//! Records the remaining kinds of encrypted settings, and replaces the keys that encrypt all of them.

use serde_json::{Value, json};

use super::script::Script;
use crate::at_rest::settled;

const PASSWORD_POLICY: &str = "length = 20\nrule \"charset\" { charset = \"abcdef0123456789\" }";

/// Must run last, so that the replacement moves every record.
pub(super) async fn fill(script: &mut Script<'_>) {
    for method in ["ldap", "aws"] {
        script.send(&format!("POST sys/auth/{method}"), json!({"type": method})).await;
    }
    for (path, body) in settings() {
        script.send(&format!("POST {path}"), body).await;
        script.probe(&format!("GET {path}"), Value::Null);
    }
    let batch = json!({"type": "batch", "policies": ["app"], "ttl": "24h"});
    script.add_token("batch", "POST auth/token/create-orphan", batch).await;
    script.probe_as("batch", "GET secret/data/app/moved", Value::Null);
    for request in [json!({"integrity_key": true}), json!({"mount": "pki"})] {
        settled(script.vault).await;
        script.send("POST admin/kms/keys/replace", request).await;
    }
    settled(script.vault).await;
}

fn settings() -> [(&'static str, Value); 5] {
    [
        ("sys/policies/password/hex", json!({"policy": PASSWORD_POLICY})),
        ("sys/quotas/rate-limit/guarded", json!({"path": "auth/guarded/", "rate": 1000})),
        (
            "auth/ldap/config",
            json!({"url": "ldaps://127.0.0.1:1", "binddn": "cn=vault,dc=example", "bindpass": "for tests only",
                "userdn": "ou=people,dc=example", "groupdn": "ou=groups,dc=example"}),
        ),
        ("auth/ldap/groups/ops", json!({"policies": ["ops"]})),
        (
            "auth/aws/role/app",
            json!({"auth_type": "iam", "bound_iam_principal_arn": ["arn:aws:iam::123456789012:role/app"],
                "resolve_aws_unique_ids": false, "token_policies": ["app"]}),
        ),
    ]
}
