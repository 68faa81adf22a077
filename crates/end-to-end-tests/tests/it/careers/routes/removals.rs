//! Takes a right away in every way, and straight afterwards tries every credential that had it.

use serde_json::{Value, json};

use super::office::{Office, PASSWORD, PROD, USER, text};
use crate::agreement::caller::Caller;
use crate::ldap::slapd::Slapd;

/// Gives them [`PROD`] or takes it away. A request without a body is a change in the directory, and a login.
type Change = (String, Value);

struct Removal {
    /// The index of their login that gets the right.
    login: usize,
    give: Change,
    take: Change,
}

const USERPASS: usize = 0;
const DIRECTORY: usize = 1;
const ADA: &str = "POST auth/userpass/users/ada";
const LEAVE_GROUP: &str = "leave the group";

fn removals(office: &Office<'_>) -> Vec<Removal> {
    let role = PROD.role();
    let change = |line: &str, body: Value| (line.to_owned(), body);
    let on_user = |give: Value, take: Change| Removal { login: USERPASS, give: change(ADA, give), take };
    let with_role = || json!({"token_roles": role});
    let mut all = vec![
        on_user(with_role(), change(ADA, json!({"token_roles": []}))),
        on_user(with_role(), (PROD.post("access"), office.removal(USER))),
        on_user(with_role(), change(ADA, json!({"token_policies": "freeze"}))),
        on_user(json!({"token_policies": "wide"}), change(ADA, json!({"token_policies": []}))),
        on_user(json!({"token_policies": "wide"}), change(ADA, json!({"token_policies": "wide,freeze"}))),
        on_user(json!({"token_roles": "admin"}), change(ADA, json!({"token_roles": []}))),
    ];
    let group = "POST identity/group/name/admins";
    all.push(Removal {
        login: USERPASS,
        give: change(group, json!({"roles": "admin", "member_entity_ids": [office.entity]})),
        take: change(group, json!({"member_entity_ids": []})),
    });
    let users = format!("auth/ldap/users/{}", office.account);
    let groups = format!("auth/ldap/groups/{}", office.account);
    let in_directory =
        |path: &str, take| Removal { login: DIRECTORY, give: (format!("POST {path}"), with_role()), take };
    for path in [&users, &groups] {
        all.push(in_directory(path, (format!("POST {path}"), json!({"token_roles": []}))));
        all.push(in_directory(path, (format!("DELETE {path}"), json!({}))));
    }
    all.push(in_directory(&groups, (format!("POST {users}"), json!({"policies": "freeze"}))));
    all.push(in_directory(&groups, change(LEAVE_GROUP, Value::Null)));
    all.push(in_directory("auth/ldap/config", change("POST auth/ldap/config", json!({"token_roles": []}))));
    let reset = json!({"password": PASSWORD, "end_logins": true});
    all.push(on_user(with_role(), (format!("{ADA}/password"), reset)));
    all.push(on_user(with_role(), change("DELETE auth/userpass/users/ada", json!({}))));
    all
}

#[tokio::test]
async fn no_credential_keeps_what_was_taken_away() {
    let slapd = Slapd::start().await;
    let mut office = Office::open(&slapd, 0, PROD).await;
    for (name, path, capability) in [
        ("default", "auth/token/create*", "update"),
        ("wide", "secret/data/*", "read"),
        ("freeze", "secret/data/shop/*", "deny"),
    ] {
        let policy = format!("path {path:?} {{ capabilities = [{capability:?}] }}");
        office.admin(&format!("PUT sys/policies/acl/{name}"), json!({"policy": policy})).await;
    }
    office.admin("POST auth/token/roles/job", json!({"renewable": true})).await;
    for Removal { login, give, take } in removals(&office) {
        println!("{give:?}, then {take:?}");
        office.reset_rights().await;
        office.admin(&give.0, give.1.clone()).await;
        let login = office.logins()[login].clone();
        let token = office.log_in(&login).await.unwrap();
        let tokens = office.descendants(token.clone(), give.1.to_string().contains("admin")).await;
        let session = Caller::sign_in(&office.vault, &token).await;
        assert_eq!(office.working(&tokens, &session).await.len(), tokens.len() + 1);

        if take.0 == LEAVE_GROUP {
            office.set_directory_membership(false);
            office.new_token().await;
        } else {
            office.admin(&take.0, take.1).await;
        }
        assert_eq!(office.working(&tokens, &session).await, [""; 0]);
        for (kind, token) in &tokens {
            let named = office.call(token, "POST tokens", json!({"name": "mine", "role": "admin"})).await;
            assert!(named.is_err(), "the {kind} issues an admin token");
            for line in ["POST auth/token/create", "POST auth/token/create-orphan"] {
                let Ok(created) = office.call(token, line, json!({})).await else { continue };
                assert!(!office.reads(&text(&created["auth"]["client_token"])).await, "{line} by the {kind}");
            }
        }
    }
}

impl Office<'_> {
    async fn reset_rights(&self) {
        self.set_directory_membership(true);
        self.admin(ADA, json!({"token_roles": [], "token_policies": []})).await;
        for kind in ["users", "groups"] {
            self.admin(&format!("DELETE auth/ldap/{kind}/{}", self.account), Value::Null).await;
        }
    }

    /// Returns a login with one of each kind of token that it can create. An admin chooses their rights.
    async fn descendants(&self, login: String, is_admin: bool) -> Vec<(&'static str, String)> {
        let create = async |parent: &str, route: &str, mut body: Value, role: &str| {
            if is_admin {
                body["roles"] = json!(role);
            }
            let created = self.call(parent, &format!("POST auth/token/{route}"), body).await;
            text(&created.unwrap()["auth"]["client_token"])
        };
        let role = PROD.role();
        let child = create(&login, "create", json!({}), "admin").await;
        vec![
            ("grandchild", create(&child, "create", json!({}), &role).await),
            ("child", child),
            ("batch token", create(&login, "create", json!({"type": "batch"}), &role).await),
            ("token of a token role", create(&login, "create/job", json!({}), &role).await),
            ("login", login),
        ]
    }

    /// Names the credentials that get the secret through any frontend.
    async fn working(&self, tokens: &[(&'static str, String)], session: &Caller) -> Vec<&'static str> {
        let mut found = Vec::new();
        for (kind, token) in tokens {
            let through_vault_api = self.call(token, &format!("GET secret/data/{PROD}"), Value::Null).await;
            if through_vault_api.is_ok() || self.reads(token).await {
                found.push(*kind);
            }
        }
        let (_, page) = session.send(&format!("POST /ui/secrets/{PROD} reveal=KEY")).await;
        found.extend(page.contains(&PROD.value()).then_some("session"));
        found
    }
}
