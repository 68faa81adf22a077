//! A login role with which people stay in for long after their provider has disabled them.

use hyperion_vault_app::problem::Code;
use serde_json::{Value, json};

use super::stage::Stage;

pub(super) async fn old_login_role() -> Stage {
    let mut stage = Stage::prepare(1);
    stage.start().await;
    stage.call("POST sys/auth/oidc", json!({"type": "oidc"})).await;
    let machine = json!({"role_type": "jwt", "user_claim": "sub", "bound_subject": "job"});
    stage.call("POST auth/oidc/role/ci", machine).await;
    let people = json!({"user_claim": "email", "allowed_redirect_uris": "https://vault.example/ui/signed-in", "token_ttl": "48h"});
    stage.call("POST auth/oidc/role/people", people).await;
    let mut expected = stage.call("GET auth/oidc/role/people", Value::Null).await["data"].take();
    stage.begins(&[(Code::LoginRoleLongLived, "auth/oidc/role/people")]).await;
    stage.outlasts(&[Code::LoginRoleLongLived]).await;

    stage.run_fix(Code::LoginRoleLongLived, "");
    expected["token_explicit_max_ttl"] = json!(36_000);
    assert_eq!(stage.call("GET auth/oidc/role/people", Value::Null).await["data"], expected);
    stage.call("POST auth/oidc/role/people", expected).await;
    stage.ends(&[Code::LoginRoleLongLived]).await;
    stage
}
