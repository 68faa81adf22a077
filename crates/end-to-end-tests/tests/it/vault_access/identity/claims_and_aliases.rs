//! Slashes in an issuer's claims, and tokens that take an entity through `entity_alias`.

use super::*;

/// The web UI does not reveal that the secret exists.
const DENIED: [u16; 3] = [403, 403, 404];
const SLASHES: &str = "allow_slashes_in_identity_templates";

fn reading(placeholder: &str) -> String {
    format!("path \"secret/data/{{{{identity.entity.{placeholder}}}}}*\" {{ capabilities = [\"read\"] }}\n")
}

#[tokio::test]
async fn policy_can_allow_slashes_in_an_issuers_claims() {
    let team = Team::start().await;
    let text =
        ["aliases.jwt.metadata.job", "aliases.approle.metadata.job", "metadata.job"].map(reading).concat();
    team.policy("own", &text).await;
    team.api.set("auth/jwt/role/a", json!({"token_policies": "own"})).await;
    let job = team.try_log_in(json!({"sub": "a", "groups": [], "job": "ada/db"}), 200).await;
    for (setting, status) in
        [(json!(null), 403), (json!(true), 200), (json!(false), 403), (json!(true), 200), (json!(null), 200)]
    {
        team.api.set("sys/policies/acl/own", json!({"policy": text, SLASHES: setting})).await;
        assert_eq!(team.statuses(token(&job)).await, if status == 200 { [200; 3] } else { DENIED });
    }
    assert_eq!(restore(&team.api.0, "", backup(&team.api.0).await).await.status(), 204);
    assert_eq!(team.get(ADMIN, "sys/policies/acl/own", 200).await[SLASHES], true);

    for claim in ["ada/", "+/db", "ada/*", "/ada", "ada/./db", "x/../ada", "ada//db"] {
        let job = team.try_log_in(json!({"sub": "b", "groups": [], "job": claim}), 200).await;
        team.get(token(&job), "secret/data/ada/db", 403).await;
    }
    team.api.set("auth/approle/role/shop", json!({"role_id": "shop", "token_policies": "own"})).await;
    for (value, status) in [("ada/db", 403), ("ada", 200)] {
        let metadata = json!({"job": value});
        let login = team.api.secret_id(json!({"metadata": metadata.to_string()})).await;
        let app = team.api.auth("auth/approle/login", login).await;
        team.api.set("identity/entity", json!({"id": app["entity_id"], "metadata": metadata})).await;
        team.get(token(&app), "secret/data/ada/db", status).await;
    }
}

#[tokio::test]
async fn token_role_lets_a_token_take_an_allowed_entity() {
    let team = Team::start().await;
    let (api, path) = (&team.api, "auth/token/create/jobs");
    let creator = api.limited(&[("auth/token/create*", "update")]).await;
    api.set("auth/token/roles/jobs", json!({"allowed_entity_aliases": "Job-*", "orphan": true})).await;
    let created = join_all(
        ["job-1", "JOB-1", "job-2"].map(|name| api.post(&creator, path, json!({"entity_alias": name}), 200)),
    )
    .await;
    let [first, same, other] = [0, 1, 2].map(|index| &created[index]["auth"]);
    assert_eq!(first["entity_id"], same["entity_id"]);
    api.set("identity/entity", json!({"id": first["entity_id"], "policies": "reader", "roles": "admin"}))
        .await;
    assert_eq!((team.statuses(token(first)).await, team.statuses(token(other)).await), ([200; 3], DENIED));
    team.get(token(first), "sys/auth", 403).await;

    api.post(&creator, path, json!({"entity_alias": "web"}), 400).await;
    let ignored = api.post(&creator, "auth/token/create", json!({"entity_alias": "job-1"}), 200).await;
    assert!(ignored["auth"]["entity_id"] == "" && ignored["warnings"].to_string().contains("entity_alias"));
    api.set("identity/entity", json!({"id": first["entity_id"], "disabled": true})).await;
    api.post(&creator, path, json!({"entity_alias": "job-1"}), 400).await;
    team.get(token(first), "secret/data/ada/db", 403).await;
}
