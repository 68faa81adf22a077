//! An environment keeps its identity through renames, and a new one of the same name is another.

use std::fs;

use reqwest::Method;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{Cli, start, token, user};
use crate::backup::restore;
use crate::terminal::{shell_in_pty, shell_line};
use crate::vault::{ADMIN, Vault, expect};

const PERSONAL: &str = "config/hyperion-vault/personal";
const SWAP: [[&str; 2]; 3] = [["dev", "tmp"], ["prod", "dev"], ["tmp", "prod"]];

/// Creates `shop/dev` and `shop/prod`, whose `WHO` is their first name.
fn shop(vault: &Vault) -> Cli<'_> {
    let admin = Cli::admin(vault);
    admin.ok("project create shop -e dev,prod");
    for name in ["dev", "prod"] {
        admin.piped(&format!("env set WHO --in shop -e {name}"), name, 0, "");
    }
    admin
}

/// Renames as a colleague does, on another machine.
async fn rename(vault: &Vault, pairs: &[[&str; 2]]) {
    for [from, to] in pairs {
        let body = json!({"environment": from, "to": to});
        vault.expect(Method::POST, "/v1/admin/projects/shop/rename", body, 200).await;
    }
}

async fn ids(vault: &Vault, project: &str) -> Value {
    let path = format!("/v1/admin/projects/{project}");
    vault.expect(Method::GET, &path, Value::Null, 200).await["environment_ids"].clone()
}

#[track_caller]
fn who(cli: &Cli<'_>, environment: &str) -> String {
    cli.ok(&format!("run --in shop -e {environment} -- printenv WHO")).trim().to_owned()
}

/// Saves an override as releases without IDs did.
fn save_by_name(vault: &Vault, map: &str, value: &str) {
    let folder = vault.home().join(PERSONAL);
    fs::create_dir_all(&folder).unwrap();
    let name = hex::encode(Sha256::digest(json!([null, null, map]).to_string()));
    fs::write(folder.join(format!("{name}.json")), json!({"WHO": value}).to_string()).unwrap();
}

#[tokio::test]
async fn an_id_survives_every_change_and_is_never_reused() {
    let vault = start();
    let admin = shop(&vault);
    let first = ids(&vault, "shop").await;
    assert!(first["dev"].is_string() && first["dev"] != first["prod"], "{first}");
    rename(&vault, &SWAP).await;
    admin.ok("env create qa --in shop");
    let web = token(&admin, "web --in shop --read dev");
    admin.ok("project rename shop store --yes");
    web.expect("run --in shop -e dev -- true", 4, "shop was renamed to store");
    let swapped = ids(&vault, "store").await;
    assert_eq!([&swapped["dev"], &swapped["prod"]], [&first["prod"], &first["dev"]]);
    admin.ok("project rename store shop --yes");

    // A widened role is replaced.
    admin.ok("role edit shop-dev --allow read:other");
    admin.expect("project create shop", 0, "created role");
    let last = ids(&vault, "shop").await;
    assert_eq!(last["prod"], first["dev"]);

    let new = start();
    let restorer = Cli::admin(&new);
    restorer.save("all.jsonl", admin.ok("backup -"));
    restorer.ok("restore all.jsonl --yes");
    assert_eq!(who(&restorer, "prod"), "dev");
    assert_eq!(ids(&new, "shop").await, last);

    admin.ok("env delete qa --in shop --yes");

    let mut seen = vec![swapped["qa"].clone()];
    for _ in 0..2 {
        admin.ok("env create qa --in shop");
        let id = ids(&vault, "shop").await["qa"].clone();
        assert!(id.is_string() && !seen.contains(&id), "{id}");
        seen.push(id);
        admin.ok("env delete qa --in shop --yes");
    }
}

#[tokio::test]
async fn an_owner_records_settings_that_other_changes_keep() {
    let vault = start();
    let admin = shop(&vault);
    let ada = user(&admin, "ada");
    let set = async |body: Value, status| {
        let request = vault.request(Method::POST, "/v1/admin/projects/shop/settings");
        expect(request.bearer_auth(&ada.token).json(&body), status).await
    };
    admin.ok("project grant shop ada --write dev");
    set(json!({"expand": true}), 403).await;
    admin.ok("project edit shop --add-owner ada");
    set(json!({"expand": true, "mask": true}), 200).await;
    set(json!({"expand": false, "mask": false}), 200).await;

    set(json!({"expand": true}), 200).await;
    rename(&vault, &[["dev", "local"]]).await;
    admin.ok("project layer shop -e prod --add local --yes");
    admin.ok("project create mall --from shop --yes");
    for project in ["shop", "mall"] {
        let request = vault.request(Method::GET, &format!("/v1/secrets/{project}/local")).bearer_auth(ADMIN);
        let response = request.header("x-vault-layers", "2").send().await.unwrap();
        let record: Value =
            serde_json::from_slice(response.headers()["x-vault-environment"].as_bytes()).unwrap();
        assert_eq!([&record["expand"], &record["mask"]], [true, false], "{project}");
        assert_eq!(record["id"], ids(&vault, project).await["local"]);
    }
}

/// Regression test: renames were replayed by name, so an override for dev could land in prod.
#[tokio::test]
async fn an_override_stays_with_its_environment() {
    let vault = start();
    let admin = shop(&vault);
    let bob = user(&admin, "bob");
    admin.ok("project grant shop bob --write dev");
    bob.piped("env set WHO --personal --in shop -e dev", "mine", 0, "");
    rename(&vault, &SWAP).await;
    admin.ok("project grant shop bob --read dev");
    bob.expect("run --in shop -e dev -- true", 0, "no longer the environment");
    assert_eq!([who(&bob, "dev"), who(&bob, "prod")], ["prod", "mine"]);

    admin.ok("env delete prod --in shop --yes");
    admin.ok("env create prod --from dev --in shop --yes");
    assert_eq!(who(&admin, "prod"), "prod");
}

#[tokio::test]
async fn overrides_by_name_go_to_the_environment_for_which_they_were_written() {
    let vault = start();
    let admin = shop(&vault);
    admin.ok("env create qa --from dev --in shop --yes");
    save_by_name(&vault, "shop/qa", "deleted");
    admin.ok("env delete qa --in shop --yes");
    rename(&vault, &SWAP).await;
    rename(&vault, &[["dev", "qa"]]).await;
    admin.ok("env create dev --from qa --in shop --yes");
    save_by_name(&vault, "shop/dev", "newer");
    assert_eq!(["dev", "prod", "qa"].map(|name| who(&admin, name)), ["newer", "dev", "prod"]);

    save_by_name(&vault, "shop/prod", "mine");
    admin.ok("project show shop");
    rename(&vault, &SWAP).await;
    for _ in 0..2 {
        assert_eq!(["dev", "prod", "qa"].map(|name| who(&admin, name)), ["mine", "newer", "prod"]);
    }
}

#[test]
fn overrides_apply_before_they_can_move_to_their_id() {
    let vault = start();
    let admin = shop(&vault);
    let run = "run --in shop -e dev --cache 1h --cache-dir cache -- printenv WHO";
    assert_eq!(admin.ok(run), "dev\n");
    vault.signal("STOP");
    admin.piped("env set WHO --personal --in shop -e dev", "mine", 0, "");
    assert_eq!(admin.expect(run, 0, "cached"), "mine\n");

    vault.signal("CONT");
    // Unlike a read-only directory, these stop root too.
    let blockers = ["projects", "environments"].map(|name| vault.home().join(PERSONAL).join(name));
    blockers.iter().for_each(|path| fs::write(path, "").unwrap());
    assert_eq!(who(&admin, "dev"), "mine");
    blockers.iter().for_each(|path| fs::remove_file(path).unwrap());
    assert_eq!(admin.expect(run, 0, "earlier releases"), "mine\n");
}

#[test]
fn a_prefix_restore_deletes_no_layer_of_what_it_restores() {
    let vault = start();
    let admin = shop(&vault);
    admin.ok("backup first.backup");
    admin.ok("env create base --in shop");
    admin.ok("project layer shop -e prod --add base --yes");
    admin.piped("env set WHO --in shop -e prod", "wrong", 0, "");

    let restore = "restore first.backup --prefix shop/ --yes";
    admin.expect(restore, 1, "it would break shop/prod: it needs shop/base as a layer");
    assert_eq!(who(&admin, "prod"), "wrong");
    admin.ok("restore first.backup --prefix shop/prod --yes");
    assert_eq!(who(&admin, "prod"), "prod");
    admin.ok("env delete base --in shop --yes");
    admin.ok(restore);
    assert_eq!(who(&admin, "prod"), "prod");
}

#[tokio::test]
async fn nothing_is_renamed_during_a_prefix_restore() {
    let vault = Vault::start(&[("HYPERION_VAULT_PAUSE_RESTORE_AT", "staged")]);
    let admin = shop(&vault);
    tokio::select! {
        _ = vault.wait_for_log("restore paused") => {}
        response = restore(&vault, "?prefix=shop/", admin.ok("backup -")) => panic!("{response:?}"),
    }
    admin.expect("env rename dev local --in shop --yes", 1, "a restore is running");
}

/// Regression test: production's values were restored under a name that the readers of dev had taken over.
#[tokio::test]
async fn a_prefix_restore_gives_no_values_to_another_environment() {
    let vault = start();
    let admin = shop(&vault);
    admin.ok("backup adopted.jsonl");
    let restore = "restore adopted.jsonl --prefix shop/ --yes";
    rename(&vault, &SWAP).await;
    admin.expect(restore, 1, "the backup's shop/dev is now shop/prod");
    admin.expect("restore adopted.jsonl --prefix shop/prod --dry-run", 1, "shop/prod is now shop/dev");
    assert_eq!([who(&admin, "dev"), who(&admin, "prod")], ["prod", "dev"]);

    rename(&vault, &SWAP).await;
    // Regression: the renamed environment was deleted for good, and its values returned without its roles and layers.
    rename(&vault, &[["prod", "live"]]).await;
    admin.expect(restore, 1, "would delete shop/live, which was shop/prod");
    admin.ok("restore adopted.jsonl --prefix shop/dev --yes");
    assert_eq!(who(&admin, "live"), "prod");
    rename(&vault, &[["live", "prod"]]).await;
    admin.piped("env set WHO --in shop -e prod", "damaged", 0, "");
    admin.ok(restore);
    assert_eq!([who(&admin, "dev"), who(&admin, "prod")], ["dev", "prod"]);

    admin.ok("env delete prod --in shop --yes");
    admin.ok("env create prod --in shop");
    admin.expect(restore, 1, "today's is a new environment");
    admin.ok("restore adopted.jsonl --prefix shop/dev --yes");

    admin.ok("project delete shop --keep-secrets --yes");
    admin.ok("backup plain.jsonl");
    admin.ok("project create shop");
    rename(&vault, &[["dev", "local"]]).await;
    admin.expect("restore plain.jsonl --prefix shop/ --yes", 1, "would delete shop/local");
    rename(&vault, &[["local", "dev"]]).await;
    admin.ok("restore plain.jsonl --prefix shop/ --yes");
    rename(&vault, &SWAP).await;
    admin.expect("restore plain.jsonl --prefix shop/ --yes", 1, "today's shop/dev was shop/prod");
}

#[test]
fn commands_on_secrets_name_what_stays_behind() {
    let vault = start();
    let admin = shop(&vault);
    admin.ok("project layer shop -e prod --add dev --yes");
    admin.ok("secret mv shop/prod aside --allow-broken");
    admin.expect("secret mv aside shop/prod", 0, "the holders of shop-prod and shop-prod-read can read it");
    admin.expect("delete secret/metadata/shop/dev --yes", 1, "it needs shop/dev as a layer");
    admin.ok("env delete prod --in shop --yes");
    admin.expect("secret undelete shop/prod", 0, "`env undelete prod` brings back its members and layers");
}

#[tokio::test]
async fn a_confirmation_is_bound_to_its_plan() {
    let vault = start();
    let admin = shop(&vault);
    let delete = |plan: Option<&str>| {
        let request = vault.request(Method::POST, "/v1/admin/projects/shop/delete").bearer_auth(ADMIN);
        let request = request.json(&json!({"environment": "dev", "dry_run": plan.is_none()}));
        plan.into_iter().fold(request, |request, plan| request.header("x-vault-plan", plan))
    };
    let plan =
        async || delete(None).send().await.unwrap().headers()["x-vault-plan"].to_str().unwrap().to_owned();
    let shown = plan().await;
    admin.ok("env delete dev --in shop --yes");
    admin.ok("env create dev --in shop");
    expect(delete(Some(&shown)), 409).await;
    let shown = plan().await;
    admin.ok("project create wiki -e dev");
    expect(delete(Some(&shown)), 200).await;

    admin.ok("env create dev --from prod --in shop --yes");
    admin.piped("env set WHO --in shop -e dev", "dev", 0, "");
    let shown = swap_at_prompt(&vault, "env delete dev --in shop", "will", "dev");
    assert!(shown.contains("the plan has changed"), "{shown}");
    assert_eq!(who(&admin, "dev"), "prod");

    admin.save("new.env", "WHO=imported\n");
    let shown = swap_at_prompt(&vault, "env import new.env --in shop -e dev", "VARIABLE", "yes");
    assert_eq!([who(&admin, "dev"), who(&admin, "prod")], ["dev", "prod"], "{shown}");

    admin.save("qa.env", "KEY=value\n");
    let shown = swap_at_prompt(&vault, "init --name shop --file qa=qa.env", "qa.env", "yes");
    assert!(shown.contains("the plan has changed"), "{shown}");
}

/// A colleague swaps the names once `command` has printed `preview`. Then it gets its `answer`.
fn swap_at_prompt(vault: &Vault, command: &str, preview: &str, answer: &str) -> String {
    let renames = SWAP.map(|[from, to]| shell_line(&["env", "rename", from, to, "--in", "shop", "--yes"]));
    let line = format!(
        "rm -f screen; (for _ in $(seq 400); do grep -qs '{preview}' screen && break; sleep 0.05; done; {}; echo swapped) \
         </dev/null & {} >screen 2>&1; cat screen",
        renames.join("; "),
        shell_line(&Vec::from_iter(command.split(' ')))
    );
    shell_in_pty(vault, &line, &[("swapped", answer)]).1
}
