//! The forms for roles, policies, users, groups, auth methods and mounts.

use serde_json::json;

use super::tab::Tab;
use crate::audit_log::records;
use crate::callers::create_role;
use crate::jwt_issuer::JwtIssuer;
use crate::vault::Vault;

#[tokio::test]
async fn an_older_tab_undoes_no_change() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    create_role(&vault, "shop", &[("read", "pay/*"), ("read", "shop/*")]).await;
    let (mut older, mut newer) = (Tab::admin(&vault).await, Tab::admin(&vault).await);

    older.open("/ui/roles/shop").await;
    newer.open("/ui/roles/shop").await.press("remove=0", &[]).await.press("save", &[]).await;
    older.press("add", &[]).await.press("save", &[("path", "docs/*")]).await;
    older.expect(400, "It now allows read on shop/*.");
    assert!(!older.api.json("GET /v1/roles/shop").await.to_string().contains("pay/*"));
    older.press("remove=0", &[]).await.press("save", &[]).await.shows("docs/*");

    let [first, second] = ["a", "b"].map(|path| format!(r#"path "{path}" {{ capabilities = ["read"] }}"#));
    older.open("/ui/new-policy").await.press("save", &[("name", "ops"), ("policy", &first)]).await;
    newer.open("/ui/new-policy").await.press("save", &[("name", "ops")]).await.expect(400, "already exists");
    newer.open("/ui/policies/ops").await.press("save", &[("policy", &second)]).await;
    older.press("save", &[]).await.expect(400, "The stored policy");
    assert_eq!(older.api.json("GET /v1/sys/policies/acl/ops").await["data"]["policy"], second);

    let (user, path) = ("/ui/auth-entry?method=userpass", "/v1/auth/userpass/users/ada");
    older
        .open(user)
        .await
        .press("save", &[("name", "ada"), ("password", "first one")])
        .await
        .shows("userpass/ada");
    newer
        .open(user)
        .await
        .press("save", &[("name", "Ada"), ("password", "other one")])
        .await
        .expect(400, "already exists");
    older.api.json(&format!(r#"POST {path} {{"token_roles":"shop","token_num_uses":9}}"#)).await;
    older.open(&format!("{user}&name=ada")).await;
    newer.api.json(&format!(r#"POST {path} {{"token_roles":[],"token_ttl":60}}"#)).await;
    older.press("save", &[("ttl", "900")]).await.expect(400, "Someone else has changed this");
    older.press("save", &[]).await.shows("userpass/ada");
    let ada = older.api.json(&format!("GET {path}")).await["data"].take();
    assert_eq!(
        [&ada["token_ttl"], &ada["token_num_uses"], &ada["token_roles"]],
        [&json!(900), &json!(9), &json!(null)]
    );
    older.api.json(r#"POST /v1/auth/userpass/login/ada {"password":"first one"}"#).await;
}

#[tokio::test]
async fn manages_groups_auth_methods_and_mounts() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;

    tab.open("/ui/auth-method").await.press("save", &[("type", "oidc")]).await;
    let issuer = JwtIssuer::generate().serve();
    tab.press("configure", &[("keys", &issuer), ("client_id", "vault"), ("client_secret", "hidden")]).await;
    tab.lacks("hidden<").press("configure", &[("default_role", "people")]).await.shows("people");
    // The stored secret must not reach another issuer.
    tab.press("configure", &[("keys", &JwtIssuer::generate().serve())])
        .await
        .expect(400, "must be entered again");
    tab.open("/ui/group")
        .await
        .press("save", &[("name", "ops"), ("method", "oidc"), ("alias", "Ops Team")])
        .await;
    tab.shows("members of Ops Team");
    tab.open("/ui/group")
        .await
        .press("save", &[("name", "twin"), ("method", "oidc"), ("alias", "Ops Team")])
        .await;
    tab.expect(400, "already in use").open("/ui/access?show=groups").await.lacks("twin");
    tab.open("/ui/group?name=ops").await.press("delete", &[]).await.shows("There are no groups");
    tab.open("/ui/auth-method?path=oidc").await.press("disable", &[]).await.lacks("oidc/");

    tab.open("/ui/auth-method").await.press("save", &[("type", "approle")]).await;
    tab.open("/ui/auth-entry?method=approle").await.press("save", &[("name", "ci")]).await;
    tab.open("/ui/auth-entry?method=approle&name=ci")
        .await
        .press("issue", &[])
        .await
        .shows("cannot be shown again");
    let accessor =
        tab.api.json("GET /v1/auth/approle/role/ci/secret-id?list=true").await["data"]["keys"][0].take();
    tab.open("/ui/auth-entry?method=approle&name=ci").await;
    tab.press(&format!("revoke={}", accessor.as_str().unwrap()), &[]).await.shows("no valid secret ID");

    tab.open("/ui/kv-mount").await.press("save", &[("path", "old"), ("version", "1")]).await;
    tab.api.json(r#"POST /v1/old/a {"key":"1"}"#).await;
    tab.open("/ui/mounts/old/-/secrets/a").await.lacks("without a token");
    tab.open("/ui/kv-mount?path=old").await.press("save", &[("version", "2")]).await;
    tab.open("/ui/kv-mount?path=old").await.press("move", &[("path", "team/kv")]).await;
    tab.open("/ui/kv-mount?path=team/kv").await.press("disable", &[]).await;
    let id = tab.html.split_once("?deleted=").unwrap().1[..32].to_owned();
    tab.open(&format!("/ui/kv-mount?deleted={id}")).await.press("restore", &[]).await;
    assert_eq!(tab.api.json("GET /v1/team/kv/data/a").await["data"]["data"], json!({"key": "1"}));
}

#[tokio::test]
async fn rejected_forms_and_comparisons_hide_nothing() {
    let vault = Vault::start(&[]);
    let mut tab = Tab::admin(&vault).await;
    let fields = [("name", "ada"), ("password", "first one"), ("addresses", "invalid")];
    tab.open("/ui/auth-entry?method=userpass")
        .await
        .press("save", &fields)
        .await
        .expect(400, "Enter it again");

    tab.api.json(r#"POST /v1/sys/auth/jwt {"type":"jwt"}"#).await;
    tab.api
        .json(
            r#"POST /v1/auth/jwt/role/ci {"role_type":"jwt","user_claim":"sub","bound_claims":{"a=b":"c"}}"#,
        )
        .await;
    tab.open("/ui/auth-entry?method=jwt&name=ci").await.shows("Edit them with the CLI");

    for value in ["old", "new"] {
        tab.api.json(&format!(r#"POST /v1/secret/data/a {{"data":{{"key":"{value}"}}}}"#)).await;
    }
    tab.open("/ui/secrets/a?compare=1").await;
    let read = records(&vault).into_iter().rfind(|record| record["name"] == "a").unwrap();
    let uid = read["uid"].as_str().unwrap();
    assert_eq!(
        read["secrets"],
        json!([1, 2].map(|version| json!({"name": "a", "version": version, "uid": uid})))
    );
}
