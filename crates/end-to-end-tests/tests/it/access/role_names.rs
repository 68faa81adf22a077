//! Login roles can be named in any case, and policies apply to the stored name.

use serde_json::{Value, json};

use super::{get, post, post_as, start};
use crate::engines::{audit_records, send, token_with};
use crate::vault::ADMIN;

/// Regression test: deleting `WebShop` returned 204, and `webshop` still logged in.
#[tokio::test]
async fn another_spelling_addresses_and_authorizes_the_stored_role() {
    let vault = start();
    post(&vault, "sys/auth/approle", json!({"type": "approle"})).await;
    for name in ["webshop", "WebShop2", "Guarded"] {
        post(&vault, &format!("auth/approle/role/{name}"), json!({"role_id": name})).await;
    }
    let narrow = token_with(&vault, "narrow", &[("auth/approle/role/webshop/secret-id", "update")]).await;
    let rules =
        [("auth/approle/role/*", "create read update delete"), ("auth/approle/role/Guarded*", "deny")];
    let wide = token_with(&vault, "wide", &rules).await;
    for line in ["GET @", "POST @", "DELETE @", "GET @/role-id", "POST @/secret-id"] {
        send(&vault, &wide, &line.replace('@', "auth/approle/role/gUARDED"), Value::Null, 403).await;
    }
    let review = get(&vault, "admin/access?who=policy:wide&name=/auth/approle/role/gUARDED").await;
    assert_eq!(review["findings"][0]["allowed"], false);

    let issued = post_as(&vault, &narrow, "auth/approle/role/WebShop/secret-id", json!({}), 200).await;
    assert_eq!(
        audit_records(&vault, "secret_id.write").await.pop().unwrap()["name"],
        "approle/role/webshop/secret-id"
    );
    post_as(&vault, &wide, "auth/approle/role/WEBSHOP", json!({"token_ttl": 77}), 204).await;
    let login = json!({"role_id": "webshop", "secret_id": issued["data"]["secret_id"]});
    assert_eq!(
        post_as(&vault, "", "auth/approle/login", login.clone(), 200).await["auth"]["lease_duration"],
        77
    );
    send(&vault, &wide, "DELETE auth/approle/role/WebShop", Value::Null, 204).await;
    post_as(&vault, "", "auth/approle/login", login, 400).await;
    let listed = send(&vault, ADMIN, "LIST auth/approle/role", Value::Null, 200).await;
    assert_eq!(listed["data"]["keys"], json!(["Guarded", "WebShop2"]));
}
