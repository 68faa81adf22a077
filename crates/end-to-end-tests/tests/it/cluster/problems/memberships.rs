//! A group that an issuer reported for one login, and that a linked login is about to lose.

use hyperion_vault_app::problem::Code;
use serde_json::json;

use super::stage::Stage;
use crate::jwt_issuer::JwtIssuer;

pub(super) async fn unconfirmed_group() -> Stage {
    let mut stage = Stage::prepare(1);
    stage.start().await;
    let issuer = JwtIssuer::generate();
    stage.call("POST sys/auth/jwt", json!({"type": "jwt"})).await;
    stage.call("POST sys/auth/userpass", json!({"type": "userpass"})).await;
    stage.call("POST auth/jwt/config", json!({"jwt_validation_pubkeys": [issuer.public_key_pem()]})).await;
    let role = json!({"user_claim": "sub", "bound_subject": "bob", "groups_claim": "groups"});
    stage.call("POST auth/jwt/role/staff", role).await;
    let methods = stage.call("GET sys/auth", json!(null)).await["data"].take();
    let group = stage.call("POST identity/group", json!({"name": "ops", "type": "external"})).await;
    let alias = json!({"name": "ops", "mount_accessor": methods["jwt/"]["accessor"], "canonical_id": group["data"]["id"]});
    stage.call("POST identity/group-alias", alias).await;
    let credential = json!({"role": "staff", "jwt": issuer.sign(json!({"sub": "bob", "groups": ["ops"]}))});
    let entity = stage.call("POST auth/jwt/login", credential.clone()).await["auth"]["entity_id"].take();
    let alias =
        json!({"name": "bob", "mount_accessor": methods["userpass/"]["accessor"], "canonical_id": entity});
    stage.call("POST identity/entity-alias", alias).await;

    stage.set_clock(1, "+6d");
    stage.restart(1).await;
    stage.begins(&[(Code::MembershipsEnding, "jwt")]).await;
    stage.outlasts(&[Code::MembershipsEnding]).await;
    stage.advises(Code::MembershipsEnding, "to log in at jwt");
    stage.run_fix(Code::MembershipsEnding, "");
    stage.call("POST auth/jwt/login", credential).await;
    stage.ends(&[Code::MembershipsEnding]).await;
    stage
}
