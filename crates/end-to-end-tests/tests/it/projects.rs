//! The lifecycle of projects and their environments, through the native API.

mod changes;
mod resolved;
mod undelete;
mod upkeep;
mod writes;

use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use crate::backup::{backup, restore};
use crate::callers::{issue_token, token_with_permissions};
use crate::vault::{ADMIN, Vault, expect};

const STORED: (&str, &str) = ("x-vault-layers", "stored");
const INSIST: (&str, &str) = ("x-allow-broken", "true");

struct Caller<'a>(&'a Vault, String);

impl<'a> Caller<'a> {
    fn admin(vault: &'a Vault) -> Caller<'a> {
        Caller(vault, ADMIN.to_owned())
    }

    /// `line` is a method and a path below `/v1/`, in which `@` stands for the projects.
    fn request(&self, headers: &[(&str, &str)], line: &str, body: &Value) -> RequestBuilder {
        let (method, path) = line.split_once(' ').unwrap();
        let path = format!("/v1/{}", path.replace('@', "admin/projects"));
        let mut request = self.0.request(method.parse::<Method>().unwrap(), &path).bearer_auth(&self.1);
        if method == "PATCH" && !line.contains('@') {
            request = request.header("content-type", "application/merge-patch+json");
        }
        request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        if body.is_null() { request } else { request.json(body) }
    }

    async fn send(&self, line: &str, body: Value, status: u16) -> Value {
        self.send_with(&[], line, body, status).await
    }

    async fn send_with(&self, headers: &[(&str, &str)], line: &str, body: Value, status: u16) -> Value {
        expect(self.request(headers, line, &body), status).await
    }

    async fn stored(&self, map: &str) -> Value {
        let line = format!("GET secret/data/{map}");
        self.send_with(&[STORED], &line, Value::Null, 200).await["data"]["data"].take()
    }

    async fn get(&self, path: &str, status: u16) -> Value {
        self.send(&format!("GET {path}"), Value::Null, status).await
    }

    async fn value(&self, map: &str) -> Value {
        self.get(&format!("secret/data/{map}"), 200).await["data"]["data"]["KEY"].clone()
    }

    /// Each environment has its own name as the value of `KEY`.
    async fn create(&self, project: &str, names: &[&str], status: u16) -> Value {
        let new =
            names.iter().map(|name| json!({"name": name, "variables": json!({"KEY": name}).to_string()}));
        self.send(&format!("PUT @/{project}"), json!({"environments": Vec::from_iter(new)}), status).await
    }

    async fn holder(&self, role: &str) -> Caller<'a> {
        Caller(self.0, issue_token(self.0, json!({"name": role, "role": role})).await)
    }

    /// Returns Ada's session and entity ID.
    async fn ada(&self, policy: &str) -> (Caller<'a>, Value) {
        let password = "chosen-by-ada";
        self.send("PUT sys/policies/acl/ada", json!({"policy": policy}), 204).await;
        self.send("POST sys/auth/staff", json!({"type": "userpass"}), 204).await;
        self.send("POST auth/staff/users/ada", json!({"password": password, "policies": "ada"}), 204).await;
        let login = self.send("POST auth/staff/login/ada", json!({"password": password}), 200).await;
        let token = login["auth"]["client_token"].as_str().unwrap().to_owned();
        (Caller(self.0, token), login["auth"]["entity_id"].clone())
    }
}

const READS_PROD: &str = r#"path "secret/data/shop/prod" { capabilities = ["read"] }"#;

fn column(project: &Value, field: &str) -> Value {
    project["environments"].as_array().unwrap().iter().map(|row| row[field].clone()).collect()
}

#[track_caller]
fn assert_mentions(value: &Value, text: &str) {
    assert!(value.to_string().contains(text), "{value}");
}

#[tokio::test]
async fn creates_and_copies_everything_or_nothing() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let admin = Caller::admin(&vault);
    admin.send("POST secret/data/shop/qa", json!({"data": {"KEY": "other"}}), 200).await;
    assert_mentions(&admin.create("shop", &["dev", "qa"], 409).await, "other variables");
    let preview =
        admin.send("PUT @/shop", json!({"environments": [{"name": "dev"}], "dry_run": true}), 200).await;
    assert_mentions(&preview["steps"], "create role shop-dev-read");
    for path in ["@/shop", "roles/shop-dev", "secret/data/shop/dev"] {
        admin.get(path, 404).await;
    }

    let mut names = ["a", "b", "c", "d", "e"].map(|name| [name]).to_vec();
    names.push(["a"]);
    futures::future::join_all(names.iter().map(|names| admin.create("shop", names, 200))).await;
    assert_eq!(column(&admin.get("@/shop", 200).await, "name"), json!(["a", "b", "c", "d", "e", "qa"]));
    assert_eq!(admin.create("shop", &["a"], 200).await["steps"], json!([]));
    admin.create("shop", &["A"], 409).await;
    admin.create("shop", &["x/y"], 400).await;

    admin.send("PUT @/copy", json!({"from": "shop"}), 200).await;
    admin.send("PUT @/blank", json!({"from": "shop", "names_only": true}), 200).await;
    assert_eq!(admin.value("copy/b").await, "b");
    assert_eq!(admin.value("blank/b").await, "");
}

#[tokio::test]
async fn projects_share_no_folder_and_no_role() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let admin = Caller::admin(&vault);
    admin.create("shop", &["eu-prod"], 200).await;
    admin.create("team%2Fwiki", &[], 200).await;
    for name in ["shop%2Feu", "Shop", "team"] {
        assert_mentions(&admin.create(name, &[], 409).await, "overlaps");
        admin.send("POST @/shop/rename", json!({"to": name.replace("%2F", "/")}), 409).await;
    }
    let first = admin.holder("shop-eu-prod").await;
    let second = admin.create("shop-eu", &["prod"], 200).await;
    assert_eq!(column(&second["project"], "write_role"), json!(["shop-eu-prod-2"]));
    first.get("secret/data/shop-eu/prod", 403).await;
    first.get("@/shop-eu", 404).await;

    admin.send("POST @/shop/delete", json!({}), 200).await;
    admin.get("roles/shop-eu-prod-read", 404).await;
    admin.send("POST secrets/shop/eu-prod/undelete", json!({}), 200).await;
    admin.create("shop", &["eu-prod"], 200).await;
    first.get("secret/data/shop/eu-prod", 403).await;
}

/// Regression: whoever held another project's invitation for `cara` became the owner that an admin meant to add.
#[tokio::test]
async fn invited_people_are_named_in_full() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let admin = Caller::admin(&vault);
    let (ada, _) = admin.ada(READS_PROD).await;
    admin.send("POST sys/auth/userpass", json!({"type": "userpass"}), 204).await;
    admin.create("shop", &["dev"], 200).await;
    admin.create("bank", &[], 200).await;
    admin.send("PATCH @/shop", json!({"add_people": ["ada"], "owners_may_invite": true}), 200).await;
    admin.send("POST admin/people/invite", json!({"name": "first"}), 201).await;
    ada.send("POST @/shop/invitations", json!({"name": "cara", "access": {"dev": "read"}}), 201).await;
    assert_mentions(&admin.send("PATCH @/bank", json!({"add_people": ["cara"]}), 409).await, "userpass/cara");
    admin.send("PATCH @/bank", json!({"add_people": ["userpass/cara"]}), 200).await;
    admin.send("POST auth/staff/users/bo", json!({"password": "never-used-yet"}), 204).await;
    let added = admin.send("PATCH @/bank", json!({"add_people": ["bo"]}), 200).await;
    assert_eq!(added["project"]["owners"][0]["name"], "bo");

    let deleted = ada.send("POST @/shop/delete", json!({"environment": "dev"}), 200).await;
    assert_mentions(&deleted["warnings"], "person userpass/cara");
    admin.get("roles/shop-dev-read", 404).await;
}

#[tokio::test]
async fn adopts_maps_and_folders_but_no_wider_role() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let admin = Caller::admin(&vault);
    for name in ["dev", "prod", "qa/db"] {
        admin.send(&format!("POST secret/data/shop/{name}"), json!({"data": {"KEY": name}}), 200).await;
    }
    token_with_permissions(&vault, "shop-dev", &[("read", "shop/dev"), ("update", "shop/dev")]).await;
    token_with_permissions(&vault, "shop-prod", &[("*", "shop/prod"), ("read", "payroll/*")]).await;
    let before = admin.get("secrets", 200).await;
    let adopted = admin.send("PUT @/shop", json!({"adopt": true}), 200).await;
    assert_eq!(column(&adopted["project"], "write_role"), json!(["shop-dev", "shop-prod-2", "shop-qa"]));
    assert_mentions(&adopted["warnings"], "the holders of shop-prod keep their access");
    assert_eq!(admin.holder("shop-qa-read").await.value("shop/qa/db").await, "qa/db");
    admin.send("POST @/shop/delete", json!({"keep_secrets": true}), 200).await;
    assert_eq!(admin.get("secrets", 200).await, before);
}

#[tokio::test]
async fn holders_history_and_access_record_follow_a_rename() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let admin = Caller::admin(&vault);
    admin.create("shop", &["dev", "prod"], 200).await;
    admin.send("POST secret/data/shop/prod", json!({"data": {"KEY": "second"}}), 200).await;
    let holder = admin.holder("shop-prod-read").await;
    let (ada, _) = admin.ada(READS_PROD).await;
    assert_eq!(ada.value("shop/prod").await, "second");
    let shown = ada.get("@/shop", 200).await;
    assert_eq!([column(&shown, "name"), column(&shown, "can_write")], [json!(["prod"]), json!([false])]);

    admin.send("PUT @/shop", json!({"environments": [{"name": "demo", "from": "prod"}]}), 200).await;
    admin.send("POST @/shop/rename", json!({"environment": "prod", "to": "dev"}), 409).await;
    let renamed = admin.send("POST @/shop/rename", json!({"environment": "prod", "to": "live"}), 200).await;
    assert_mentions(&renamed["warnings"], "the policy ada can no longer read shop/live");
    admin.send("POST @/shop/rename", json!({"to": "store"}), 200).await;
    assert_eq!(holder.value("store/live").await, "second");
    assert_eq!(holder.value("store/live?version=1").await, "prod");
    admin.create("shop", &["prod"], 200).await;
    holder.get("secret/data/shop/prod", 403).await;

    let report = admin.send("POST admin/people/offboard", json!({"name": "ada"}), 200).await;
    for path in ["/secret/store/live", "/secret/store/demo"] {
        assert_mentions(&report["exposure"]["items"], path);
    }
}

#[tokio::test]
async fn owners_manage_only_their_environments_also_after_a_restore() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let admin = Caller::admin(&vault);
    let (ada, id) = admin.ada(r#"path "auth/token/create" { capabilities = ["update"] }"#).await;
    admin.send("POST sys/mounts/kv", json!({"type": "kv-v2"}), 204).await;
    let own = "%2Fkv%2Fwiki";
    admin.create(own, &["dev"], 200).await;
    admin.create("wiki", &["dev"], 200).await;
    let group = json!({"name": "leads", "member_entity_ids": [id]});
    admin.send("POST identity/group", group.clone(), 200).await;
    admin.send(&format!("PATCH @/{own}"), json!({"add_groups": ["leads"]}), 200).await;

    ada.create(own, &["qa"], 200).await;
    let child = ada.send("POST auth/token/create", json!({"policies": ["default"]}), 200).await;
    Caller(&vault, child["auth"]["client_token"].as_str().unwrap().to_owned())
        .create(own, &["qa"], 403)
        .await;
    ada.send(&format!("POST @/{own}/rename"), json!({"environment": "qa", "to": "uat"}), 200).await;
    ada.send(&format!("POST @/{own}/delete"), json!({"environment": "dev"}), 200).await;
    for other in ["wiki", "missing", "%2Fmissing%2Fwiki"] {
        ada.create(other, &["qa"], 403).await;
    }
    ada.send(&format!("PUT @/{own}"), json!({"from": "/secret/wiki"}), 403).await;
    ada.send(&format!("PATCH @/{own}"), json!({"owners_may_invite": true}), 403).await;
    ada.send(&format!("POST @/{own}/rename"), json!({"to": "payroll"}), 403).await;
    ada.send(&format!("POST @/{own}/delete"), json!({}), 403).await;

    let before = admin.get("@", 200).await;
    let saved = backup(&vault).await;
    admin.send("DELETE identity/group/name/leads", Value::Null, 204).await;
    admin.send("POST identity/group", group, 200).await;
    ada.create(own, &["ci"], 403).await;
    admin.send(&format!("PATCH @/{own}"), json!({"add_people": ["ada"]}), 200).await;
    ada.create(own, &["ci"], 200).await;
    assert!(restore(&vault, "", saved).await.status().is_success());
    assert_eq!(admin.get("@", 200).await, before);
}

/// Regression: the roles that an older CLI had created outlived their environments.
#[tokio::test]
async fn environments_of_an_older_cli_keep_their_roles_until_deleted() {
    let vault = Vault::start(&[]);
    let admin = Caller::admin(&vault);
    let older = async |map: &str| {
        admin.send(&format!("POST secret/data/{map}"), json!({"data": {"KEY": "old"}}), 200).await;
        let rules = [("read", map), ("update", map)];
        Caller(&vault, token_with_permissions(&vault, &map.replace('/', "-"), &rules).await)
    };
    let before = older("blog/dev").await;
    admin.send("POST secret/data/blog/dev/cert", json!({"data": {"KEY": "below"}}), 200).await;
    let created = admin.create("blog", &["qa"], 200).await;
    assert_eq!(column(&created["project"], "write_role"), json!(["blog-dev", "blog-qa"]));
    admin.holder("blog-dev-read").await.get("secret/data/blog/dev/cert", 403).await;

    let after = older("blog/prod").await;
    admin.send("POST @/blog/rename", json!({"environment": "prod", "to": "live"}), 409).await;
    admin.send("POST @/blog/delete", json!({}), 200).await;
    admin.create("blog", &["dev", "prod"], 200).await;
    before.get("secret/data/blog/dev", 403).await;
    after.get("secret/data/blog/prod", 403).await;
}
