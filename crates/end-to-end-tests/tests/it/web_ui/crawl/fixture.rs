//! A vault with secrets in many states, and the users who crawl it.

use std::net::TcpListener;

use serde_json::json;

use crate::agreement::caller::Caller;
use crate::callers::token_with_permissions;
use crate::vault::{ADMIN, Vault};

/// May change values and delete current versions, but has no access to metadata besides listing.
const EDITOR_POLICY: &str = r#"
path "secret/data/staging/*" { capabilities = ["create", "read", "update", "delete"] }
path "secret/data/prod/*" { capabilities = ["read"] }
path "secret/metadata/*" { capabilities = ["list"] }
path "secret/metadata/staging/*" { capabilities = ["list", "read"] }
path "old/*" { capabilities = ["create", "read", "update", "delete", "list"] }
"#;

const SETUP: &[&str] = &[
    r#"POST /v1/sys/mounts/team/kv {"type":"kv-v2"}"#,
    r#"POST /v1/sys/mounts/old {"type":"kv"}"#,
    r#"POST /v1/team/kv/data/app/db {"data":{"key":"1"}}"#,
    r#"POST /v1/old/app/db {"key":"1"}"#,
    r#"POST /v1/secret/data/staging/env {"data":{"port":5432,"my-key":"1"}}"#,
    r#"POST /v1/secret/data/staging/env {"data":{"port":5433,"é":{"a":null}}}"#,
    r#"POST /v1/secret/data/prod/env {"data":{"port":5432}}"#,
    r#"POST /v1/secret/data/staging/deleted {"data":{"key":"1"}}"#,
    r#"POST /v1/secret/data/staging/deleted {"data":{"key":"2"}}"#,
    "DELETE /v1/secret/data/staging/deleted",
    r#"POST /v1/secret/metadata/staging/no-versions {"max_versions":3}"#,
    r#"POST /v1/secrets {"name":"staging/a\\b ?#%","kind":"manual","value":"1"}"#,
    r#"PUT /v1/secrets/staging/a%5Cb%20%3F%23%25 {"value":"2"}"#,
    r#"POST /v1/secrets {"name":"prod/binary","kind":"manual","value_base64":"AJ+SlgcA/w=="}"#,
    r#"POST /v1/secrets {"name":"prod/gone","kind":"manual","value":"1"}"#,
    "DELETE /v1/secrets/prod/gone?recoverable=true",
    r#"PUT /v1/admin/projects/shop {"environments":[{"name":"dev"},{"name":"prod"}]}"#,
    r#"POST /v1/sys/auth/userpass {"type":"userpass"}"#,
    r#"POST /v1/auth/userpass/users/ada {"password":"a long password","token_policies":"editor"}"#,
];

pub(super) struct Fixture {
    pub(super) vault: Vault,
    /// The address of a listener that closes every connection. Forms get it wherever they ask for a host.
    pub(super) listener: String,
    /// The admin is last, because it may remove the others.
    pub(super) users: Vec<User>,
}

pub(super) struct User {
    pub(super) name: &'static str,
    pub(super) token: String,
    pub(super) width: u32,
    pub(super) clicks: u64,
}

impl Fixture {
    pub(super) async fn start() -> Fixture {
        let socket = TcpListener::bind("127.0.0.1:0").unwrap();
        let listener = socket.local_addr().unwrap().to_string();
        #[expect(clippy::disallowed_methods, reason = "the crawl blocks the test's runtime")]
        std::thread::spawn(move || socket.incoming().for_each(drop));
        let vault = Vault::start(&[]);
        let admin = Caller::sign_in(&vault, ADMIN).await;
        admin.json(&format!("PUT /v1/sys/policies/acl/editor {}", json!({"policy": EDITOR_POLICY}))).await;
        for request in SETUP {
            admin.json(request).await;
        }
        let rotating = json!({"name": "staging/db", "kind": "automatic", "username": "app", "password": "1",
            "rotation_interval_secs": 86_400, "target": {"type": "postgres", "hosts": [listener]}});
        admin.json(&format!("POST /v1/secrets {rotating}")).await;
        let login = admin.json(r#"POST /v1/auth/userpass/login/ada {"password":"a long password"}"#).await;
        admin.json(r#"PATCH /v1/admin/projects/shop {"add_people":["ada"],"owners_may_invite":true}"#).await;
        let editor = login["auth"]["client_token"].as_str().unwrap().to_owned();
        let reader =
            token_with_permissions(&vault, "reader", &[("read", "staging/*"), ("rotate", "prod/*")]).await;
        let users = vec![
            User { name: "reader", token: reader, width: 360, clicks: 20 },
            User { name: "editor", token: editor, width: 1280, clicks: 30 },
            User { name: "admin", token: ADMIN.to_owned(), width: 360, clicks: 80 },
        ];
        Fixture { vault, listener, users }
    }
}
