//! An owner brings a deleted environment back.

use hyperion_vault_fixtures::wait::until;
use hyperion_vault_fixtures::webhook::Receiver;
use serde_json::{Value, json};

use super::{Caller, STORED, assert_mentions, column};
use crate::backup::{backup, restore};
use crate::jwt_issuer::JwtIssuer;
use crate::terminal::{command, expect_code, run, run_piped};
use crate::vault::Vault;

const PASSWORD: &str = "for-tests-only";

/// Ada owns `shop`, and is no admin.
struct Shop<'a> {
    admin: Caller<'a>,
    ada: Caller<'a>,
}

impl<'a> Shop<'a> {
    async fn new(vault: &'a Vault) -> Shop<'a> {
        let admin = Caller::admin(vault);
        let (ada, _) = admin.ada(r#"path "nothing" { capabilities = ["read"] }"#).await;
        admin.create("shop", &["base", "dev", "prod", "region"], 200).await;
        admin.send("PATCH @/shop", json!({"add_people": ["staff/ada"]}), 200).await;
        Shop { admin, ada }
    }

    async fn person(&self, name: &str) -> Caller<'a> {
        expect_code(&run_piped(self.admin.0, &["user", "create", name, "--path", "staff"], PASSWORD), 0, "");
        self.log_in(name).await
    }

    async fn log_in(&self, name: &str) -> Caller<'a> {
        let password = json!({"password": PASSWORD});
        let login = self.admin.send(&format!("POST auth/staff/login/{name}"), password, 200).await;
        Caller(self.admin.0, login["auth"]["client_token"].as_str().unwrap().to_owned())
    }

    async fn member(&self, name: &str, access: Value) -> Caller<'a> {
        let person = self.person(name).await;
        self.grant(name, access).await;
        person
    }

    async fn grant(&self, name: &str, access: Value) {
        let grant = json!({"kind": "person", "name": format!("staff/{name}"), "access": access});
        self.ada.send("POST @/shop/access", grant, 204).await;
    }

    async fn change(&self, action: &str, environment: &str, status: u16) -> Value {
        self.ada.send(&format!("POST @/shop/{action}"), json!({"environment": environment}), status).await
    }

    async fn insist_on_undelete(&self, environment: &str) -> Value {
        let request = json!({"environment": environment, "allow_broken": true});
        self.ada.send("POST @/shop/undelete", request, 200).await
    }

    async fn add_layers(&self, layers: &[&str]) {
        self.ada.send("POST @/shop/layers", json!({"environments": ["prod"], "add": layers}), 200).await;
    }

    async fn share_common(&self, field: &str) {
        self.admin
            .send("POST @/platform/layers", json!({"environments": ["common"], field: ["shop"]}), 200)
            .await;
    }

    async fn layers(&self) -> Value {
        let project = self.ada.get("@/shop", 200).await;
        project["layers"]["prod"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|layer| layer["path"].clone())
            .collect()
    }

    /// Returns the token of a job that has logged in with a CI login for prod.
    async fn job(&self) -> Caller<'a> {
        let issuer = JwtIssuer::generate();
        let url = "https://vault.example.com";
        self.admin.send("POST sys/auth/github", json!({"type": "jwt"}), 204).await;
        let config =
            json!({"jwt_validation_pubkeys": [issuer.public_key_pem()], "jwt_supported_algs": "EdDSA"});
        self.admin.send("POST auth/github/config", config, 204).await;
        let login = json!({"name": "deploy", "environment": "prod", "level": "read", "provider": "github",
            "answers": {"repository": "org/shop", "vault_url": url}});
        self.ada.send("POST @/shop/logins", login, 201).await;
        let role = self.admin.send("LIST auth/github/role", Value::Null, 200).await["data"]["keys"][0].take();
        let login = json!({"role": role, "jwt": issuer.github_token("https://issuer.example.com", url)});
        let login = self.admin.send("POST auth/github/login", login, 200).await;
        Caller(self.admin.0, login["auth"]["client_token"].as_str().unwrap().to_owned())
    }
}

fn start() -> Vault {
    Vault::start(&[("VAULT_READ_AUTH", "token")])
}

/// Regression test: the owner was told to create an empty environment, which then blocked an admin's undelete too.
#[tokio::test]
async fn history_layers_and_members_return_but_revoked_credentials_do_not() {
    let vault = start();
    let shop = Shop::new(&vault).await;
    let Shop { admin, ada } = &shop;
    admin.create("platform", &["common"], 200).await;
    shop.share_common("share_with").await;
    shop.add_layers(&["platform/common", "base"]).await;
    admin.send("PATCH secret/data/shop/prod", json!({"data": {"KEY": "second"}}), 200).await;
    ada.send("POST @/shop/request-rules", json!({"environment": "prod", "enabled": true}), 200).await;
    let bob = shop.member("bob", json!({"prod": "write"})).await;
    let service = admin.holder("shop-prod-read").await;
    let web = json!({"name": "web", "environment": "prod", "level": "read"});
    let issued = ada.send("POST @/shop/tokens", web.clone(), 201).await;
    let token = Caller(&vault, issued["token"].as_str().unwrap().to_owned());
    let job = shop.job().await;
    assert_eq!(job.value("shop/prod").await, "second");
    let before = ada.get("@/shop", 200).await;
    let rules = ada.get("@/shop/request-rules", 200).await;

    let advice = "hyperion-vault env undelete --in shop prod";
    for _ in 0..2 {
        assert_mentions(&shop.change("delete", "prod", 200).await["steps"], "an owner can bring back");
        for former in [&bob, &service] {
            former.get("secret/data/shop/base", 403).await;
        }
        bob.send("POST @/shop/undelete", json!({"environment": "prod"}), 403).await;
        ada.send("POST @/shop/undelete", json!({"environment": "prod", "dry_run": true}), 200).await;
        admin.get("secret/data/shop/prod", 404).await;
        let as_ada = |line: &str| {
            command(&vault, &Vec::from_iter(line.split(' '))).env("VAULT_TOKEN", &ada.1).output().unwrap()
        };
        for line in ["secret undelete shop/prod", "run --in shop -e prod -- true"] {
            expect_code(&as_ada(line), 4, advice);
        }
        expect_code(
            &as_ada("env undelete --in shop prod"),
            0,
            "restored the write access of person staff/bob",
        );

        assert_eq!(ada.get("@/shop", 200).await, before);
        assert_eq!(ada.get("@/shop/request-rules", 200).await, rules);
        for member in [&bob, &service] {
            assert_eq!(member.value("shop/prod").await, "second");
            assert_eq!(member.value("platform/common").await, "common");
        }
        let first = admin.send_with(&[STORED], "GET secret/data/shop/prod?version=1", Value::Null, 200).await;
        assert_eq!(first["data"]["data"]["KEY"], "prod");
        for revoked in [&token, &job] {
            revoked.get("secret/data/shop/prod", 403).await;
        }
    }
    bob.send("PATCH secret/data/shop/prod", json!({"data": {"KEY": "third"}}), 200).await;
    shop.change("undelete", "prod", 400).await;
    ada.send("POST @/shop/tokens", web, 201).await;
    shop.change("delete", "prod", 200).await;
    assert_mentions(
        &shop.change("undelete", "prod", 200).await["warnings"],
        "stay revoked, so create new ones: web",
    );
}

#[tokio::test]
async fn access_that_has_ended_since_does_not_return() {
    let vault = start();
    let shop = Shop::new(&vault).await;
    let admin = &shop.admin;
    admin.create("platform", &["common"], 200).await;
    shop.share_common("share_with").await;
    shop.add_layers(&["platform/common", "base"]).await;
    let stays = shop.member("stays", json!({"dev": "read", "prod": "read"})).await;
    let removed = shop.member("removed", json!({"dev": "read", "prod": "read"})).await;
    shop.member("offboarded", json!({"prod": "read"})).await;
    shop.member("replaced", json!({"prod": "read"})).await;
    let visitor = shop.person("visitor").await;
    let temporary = json!({"kind": "person", "name": "staff/visitor", "access": {"prod": "read"},
        "duration_secs": 3_600, "reason": "INC-7"});
    shop.ada.send("POST @/shop/temporary-access", temporary, 200).await;

    shop.change("delete", "prod", 200).await;
    shop.grant("removed", json!({"dev": "none"})).await;
    admin.send("POST admin/people/offboard", json!({"name": "staff/offboarded"}), 200).await;
    expect_code(&run(&vault, &["user", "delete", "replaced", "--path", "staff", "--yes"]), 0, "");
    let namesake = shop.person("replaced").await;
    shop.share_common("withdraw_from").await;
    admin.send("POST @/shop/rename", json!({"environment": "base", "to": "shared"}), 200).await;

    let refused = shop.change("undelete", "prod", 400).await;
    assert_mentions(&refused, "no longer shared: platform/common; first ask the owners of platform/common");
    let warnings = shop.insist_on_undelete("prod").await["warnings"].take();
    for text in ["staff/removed gets no access", "staff/offboarded gets no access", "platform/common"] {
        assert_mentions(&warnings, text);
    }
    assert_eq!(shop.layers().await, json!(["shop/shared"]));
    assert_eq!(stays.value("shop/shared").await, "base");
    stays.get("secret/data/platform/common", 403).await;
    for outsider in [&removed, &namesake, &visitor] {
        outsider.get("secret/data/shop/prod", 403).await;
    }
    assert!(!shop.ada.get("@/shop/access", 200).await.to_string().contains("offboarded"));
}

/// Regression test: a role in a second deleted environment hid that someone had left, and nobody was told who returned.
#[tokio::test]
async fn only_members_who_have_not_left_return_and_are_announced() {
    let vault = start();
    let shop = Shop::new(&vault).await;
    let left = shop.member("left", json!({"base": "read", "dev": "read", "prod": "read"})).await;
    let stays = shop.member("stays", json!({"dev": "read", "prod": "read"})).await;
    shop.change("delete", "prod", 200).await;
    shop.change("delete", "dev", 200).await;
    shop.grant("left", json!({"base": "none"})).await;
    let team = Receiver::start();
    expect_code(&run_piped(&vault, &["notify", "add", "team", "--access", "all"], team.url()), 0, "added");

    assert_mentions(&shop.change("undelete", "prod", 200).await["warnings"], "staff/left gets no access");
    left.get("secret/data/shop/prod", 403).await;
    assert_eq!(stays.value("shop/prod").await, "prod");
    let message = until("the return is announced", async || {
        team.requests()
            .into_iter()
            .map(|request| request.body)
            .find(|body| body.contains("access.given_lasting"))
    })
    .await;
    assert!(message.contains("staff/stays") && message.contains("prod"), "{message}");
}

#[tokio::test]
async fn layers_keep_their_precedence_in_whatever_order_they_return() {
    let vault = start();
    let shop = Shop::new(&vault).await;
    shop.add_layers(&["base", "region"]).await;
    let bob = shop.member("bob", json!({"prod": "read"})).await;
    shop.admin.create("outlet", &["prod"], 200).await;
    shop.ada
        .send("POST @/shop/layers", json!({"environments": ["base"], "share_with": ["outlet"]}), 200)
        .await;
    shop.admin
        .send("POST @/outlet/layers", json!({"environments": ["prod"], "add": ["shop/base"]}), 200)
        .await;
    let outlet = shop.admin.holder("outlet-prod-read").await;

    for (deleted, undeleted) in [
        (["base", "region", "prod"], ["base", "region", "prod"]),
        (["base", "region", "prod"], ["prod", "base", "region"]),
        (["prod", "region", "base"], ["prod", "region", "base"]),
        (["region", "prod", "base"], ["base", "prod", "region"]),
    ] {
        for name in deleted {
            shop.ada
                .send("POST @/shop/delete", json!({"environment": name, "allow_broken": true}), 200)
                .await;
        }
        outlet.get("secret/data/shop/base", 403).await;
        for name in undeleted {
            shop.insist_on_undelete(name).await;
        }
        assert_eq!(shop.layers().await, json!(["shop/base", "shop/region"]), "{deleted:?} {undeleted:?}");
        assert_eq!(bob.value("shop/region").await, "region");
        assert_eq!(outlet.value("shop/base").await, "base");
    }
}

/// Regression test: it came back with a warning, and its programs started without the layer's variables.
#[tokio::test]
async fn an_environment_does_not_return_without_its_layers() {
    let vault = start();
    let shop = Shop::new(&vault).await;
    shop.add_layers(&["base", "region"]).await;
    shop.change("delete", "prod", 200).await;
    shop.change("delete", "base", 200).await;
    let refused = shop.change("undelete", "prod", 400).await;
    assert_mentions(&refused, "first run `hyperion-vault env undelete --in shop base`");
    shop.change("undelete", "base", 200).await;

    expect_code(&run(&vault, &["secret", "delete", "shop/region", "--yes", "--allow-broken"]), 0, "");
    expect_code(&run(&vault, &["env", "undelete", "prod", "--in", "shop"]), 1, "shop/region");
    shop.admin.get("secret/data/shop/prod", 404).await;
    expect_code(&run(&vault, &["env", "undelete", "prod", "--in", "shop", "--allow-broken"]), 0, "undeleted");
    assert_eq!(shop.layers().await, json!(["shop/base", "shop/region"]));
}

#[tokio::test]
async fn a_new_environment_of_the_same_name_stays_apart() {
    let vault = start();
    let shop = Shop::new(&vault).await;
    let bob = shop.member("bob", json!({"prod": "read"})).await;
    let original = shop.ada.get("@/shop", 200).await["environment_ids"]["prod"].take();
    let create = json!({"environments": [{"name": "prod", "variables": r#"{"KEY": "new"}"#}]});
    shop.change("delete", "prod", 200).await;
    assert_mentions(&shop.ada.send("PUT @/shop", create.clone(), 200).await["warnings"], "not the deleted");
    let cleo = shop.member("cleo", json!({"prod": "read"})).await;
    assert_mentions(&shop.change("undelete", "prod", 409).await, "env rename --in shop prod prod-new");
    shop.ada.send("POST @/shop/rename", json!({"environment": "prod", "to": "prod-new"}), 200).await;
    shop.change("undelete", "prod", 200).await;
    assert_eq!(bob.value("shop/prod").await, "prod");
    assert_eq!(cleo.value("shop/prod-new").await, "new");
    bob.get("secret/data/shop/prod-new", 403).await;
    cleo.get("secret/data/shop/prod", 403).await;

    shop.change("delete", "prod", 200).await;
    shop.ada.send("PUT @/shop", create, 200).await;
    shop.change("delete", "prod", 200).await;
    let original = original.as_str().unwrap();
    assert_mentions(&shop.change("undelete", "prod", 409).await, original);
    shop.change("undelete", original, 200).await;
    assert_eq!(bob.value("shop/prod").await, "prod");
}

#[tokio::test]
async fn a_folder_returns_after_an_admins_undelete_a_rename_and_a_restore() {
    let vault = start();
    let shop = Shop::new(&vault).await;
    let admin = &shop.admin;
    for name in ["a", "b", "earlier"] {
        admin.send(&format!("POST secret/data/shop/files/{name}"), json!({"data": {"KEY": name}}), 200).await;
    }
    admin.send("PUT @/shop", json!({"adopt": true}), 200).await;
    shop.member("bob", json!({"files": "read"})).await;
    admin.send("DELETE secrets/shop/files/earlier?recoverable=true", Value::Null, 204).await;
    shop.change("delete", "files", 200).await;
    let undelete = run(&vault, &["secret", "undelete", "shop/files/a"]);
    expect_code(&undelete, 0, "`env undelete files` brings back its members");
    admin.send("POST @/shop/rename", json!({"to": "store"}), 200).await;
    assert_eq!(restore(&vault, "", backup(&vault).await).await.status(), 204);

    admin.send("POST @/store/undelete", json!({"environment": "files"}), 200).await;
    let bob = shop.log_in("bob").await;
    assert_eq!(bob.value("store/files/a").await, "a");
    assert_eq!(bob.value("store/files/b").await, "b");
    bob.get("secret/data/store/files/earlier", 404).await;
}

#[tokio::test]
async fn the_owners_of_a_later_project_get_nothing_of_a_deleted_one() {
    let vault = start();
    let shop = Shop::new(&vault).await;
    let admin = &shop.admin;
    shop.change("delete", "prod", 200).await;
    admin.send("POST @/shop/delete", json!({}), 200).await;
    let refused = admin.send("POST @/shop/undelete", json!({"environment": "prod"}), 404).await;
    assert_mentions(&refused, "secret undelete PROJECT/");

    admin.create("shop", &["qa"], 200).await;
    admin.send("PATCH @/shop", json!({"add_people": ["staff/ada"]}), 200).await;
    assert_mentions(
        &shop.change("undelete", "prod", 400).await,
        "an admin can bring back the deleted map prod",
    );
    assert_eq!(column(&shop.ada.get("@/shop", 200).await, "name"), json!(["qa"]));
}
