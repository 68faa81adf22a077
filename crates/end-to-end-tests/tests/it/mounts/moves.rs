//! Moving and copying between mounts, and the warning about names that resemble full paths.

use serde_json::json;

use super::{limited, start};

const SOURCE: (&str, &str) = ("team/kv/*", "read update delete");

#[tokio::test]
async fn moves_between_mounts_with_permission_in_both() {
    let (vault, admin) = start(&[("VAULT_READ_AUTH", "token")]).await;
    admin.json(r#"POST /v1/team/kv/data/app/db {"data":{"key":"second"}}"#).await;
    admin.json(r#"POST /v1/sys/mounts/transit {"type":"transit"}"#).await;
    let native = |to: &str| format!("POST /v1/secrets/app/db/move?mount=team/kv {}", json!({"to": to}));
    for rules in [
        [SOURCE, ("team/kv/data/new", "create")],
        [SOURCE, ("secret/data/new", "read update")],
        [("team/kv/*", "read"), ("secret/*", "create read update delete")],
    ] {
        let caller = limited(&vault, &admin, &rules).await;
        for to in ["/secret/new", "/old/new", "/missing/new", "/transit/new"] {
            caller.expect(&native(to), 403).await;
            caller.expect(&format!("POST /ui/mounts/team/kv/-/move/app/db to={to}"), 403).await;
        }
    }
    for (to, status, reason) in [
        ("/old/app/db", 409, "exists"),
        ("/missing/new", 400, "no mount contains"),
        ("/transit/new", 400, "not a KV mount"),
        ("/old/../secret/new", 400, "'..'"),
        ("/old", 400, "must not be empty"),
    ] {
        let body = admin.expect(&native(to), status).await;
        assert!(body.contains(reason), "{to}: {body}");
    }

    let mover = limited(&vault, &admin, &[SOURCE, ("secret/data/new", "create")]).await;
    for _attempt in 0..2 {
        let request = mover.build(&native("/secret/new")).header("idempotency-key", "0123456789abcdef");
        assert_eq!(request.send().await.unwrap().status(), 200);
    }
    admin.expect("GET /v1/team/kv/data/app/db", 404).await;
    assert_eq!(admin.json("GET /v1/secret/data/new?version=1").await["data"]["data"]["key"], "in-team");

    admin.expect("POST /ui/copy/new to=/old/", 303).await;
    assert_eq!(admin.json("GET /v1/old/new").await["data"]["key"], "second");
    admin.json(r#"POST /v1/old/new {"key":"third"}"#).await;
    assert_eq!(admin.json("GET /v1/secrets/new").await["data"]["key"], "second");
    for filter in ["name=/old/new", "name=/secret/new", "name=new&mount=old", "mount=old"] {
        let found = admin.json(&format!("GET /v1/admin/audit?action=secret.copy&{filter}")).await;
        assert_eq!(found["records"][0]["secrets"][1]["name"], "/old/new", "{filter}: {found}");
    }
}

#[tokio::test]
async fn lookalike_warning_names_only_visible_mounts() {
    let (vault, admin) = start(&[]).await;
    let outsider = limited(&vault, &admin, &[("secret/*", "create")]).await;
    let new =
        |name: &str| format!("POST /v1/secrets {}", json!({"name": name, "kind": "manual", "value": "v"}));
    admin.expect(&new("plain"), 201).await;
    let relocations =
        ["move", "copy"].map(|verb| format!(r#"POST /v1/secrets/plain/{verb} {{"to":"team/kv/a"}}"#));
    for request in relocations.into_iter().chain([new("team/kv/a")]) {
        assert!(admin.expect(&request, 400).await.contains("write /team/kv/"), "{request}");
    }
    // Once the folder exists in the built-in mount, the name is taken as meant.
    for (caller, name, query, expected) in [
        (&admin, "team/kv/b", "?mount=secret", None),
        (&admin, "team/kv/ä", "", Some("/team/kv/%C3%A4")),
        (&admin, "team/kv2/c", "", None),
        (&outsider, "team/kv/d", "", None),
    ] {
        let body = json!({"name": name, "kind": "manual", "value": "v"});
        let response = caller.build(&format!("POST /v1/secrets{query} {body}")).send().await.unwrap();
        let warning = response.headers().get("x-vault-did-you-mean").map(|path| path.to_str().unwrap());
        assert_eq!((response.status().as_u16(), warning), (201, expected), "{name}");
    }
}
