//! The job of a pull request reaches only its own preview, which expires and leaves nothing behind.

use std::time::Duration;

use hyperion_vault_core::project_preview::PROJECT_PREVIEWS_MAX;
use reqwest::Method;
use serde_json::{Value, json};

use super::team::{SHOP, Team, at_github, at_gitlab, login_request};
use crate::agreement::caller::Caller;
use crate::callers::issue_token;
use crate::terminal::{command, expect_code, run};
use crate::vault::{ADMIN, Vault, expect};

const GRANT: [&str; 3] = ["jobs", "preview", "previews"];

fn pull_request(number: usize) -> Value {
    at_github("pull_request", &format!("refs/pull/{number}/merge"), &format!("fix-{number}"))
}

fn create(name: &str) -> String {
    format!("POST {SHOP}/previews {}", json!({"environment": "preview", "name": name}))
}

fn delete(name: &str) -> String {
    create(name).replace("/previews", "/delete-preview")
}

fn layers(change: &str, layer: &str, environment: &str) -> String {
    format!("POST {SHOP}/layers {}", json!({"environments": [environment], change: [layer]}))
}

fn write(name: &str) -> String {
    format!("stored POST /v1/secret/data/{name} {}", json!({"data": {"KEY": "kept"}}))
}

async fn listed(caller: &Caller, project: &str) -> Vec<String> {
    let previews = caller.json(&format!("GET {project}/previews")).await;
    previews.as_array().unwrap().iter().map(|preview| preview["name"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn a_preview_has_its_own_changes_and_keeps_what_it_refers_to() {
    let team = Team::start().await;
    let login = team.add_login(SHOP, "github", GRANT, json!({})).await;
    team.admin.json(&layers("add", "base", "preview")).await;
    team.admin.json(&format!("POST {SHOP}/settings {}", json!({"expand": true}))).await;
    let change = |edit: Value| format!("POST /v1/batch/changes {}", json!({"edits": [edit]}));
    let set = |map, name, value| change(json!({"map": map, "op": "set", "name": name, "value": value}));
    team.admin.json(&set("shop/base", "DB_HOST", "db")).await;
    team.job(&login, pull_request(13)).await.json(&create("pr-13")).await;
    let job = team.job(&login, pull_request(12)).await;
    job.json(&create("pr-12")).await;
    let own = job.json(&set("shop/preview/pr-12", "URL", "pg://${DB_HOST}")).await;
    let history = job.json("GET /v1/batch/changes?project=shop").await;
    assert_eq!(history["changes"][0]["id"], own["id"]);
    assert!(!history.to_string().contains("pr-13"), "{history}");

    let removal = change(json!({"map": "shop/base", "op": "remove", "name": "DB_HOST"}));
    let refusal = team.admin.expect(&removal, 400).await;
    assert!(refusal.contains("it would break shop/preview/pr-12"), "{refusal}");
    job.json(&format!("POST /v1/batch/changes/undo {}", json!({"map": "shop/preview/pr-12"}))).await;
    team.admin.json(&removal).await;
}

#[tokio::test]
async fn job_reaches_only_its_own_preview() {
    let team = Team::start().await;
    let login = team.add_login(SHOP, "github", GRANT, json!({})).await;
    let roles = team.admin.json("GET /v1/roles").await;
    let job = team.job(&login, pull_request(12)).await;
    team.job(&login, pull_request(13)).await.json(&create("pr-13")).await;
    job.json(&create("pr-12").replace('{', r#"{"dry_run":true,"#)).await;
    job.expect("GET /v1/secrets/shop/preview/pr-12", 404).await;
    job.expect(&write("shop/preview/pr-12"), 403).await;
    job.json(&create("pr-12")).await;
    job.json(&write("shop/preview/pr-12")).await;
    expect_code(&run(&team.vault, &["env", "create", "preview", "--in", "shop"]), 0, "");
    assert!(job.expect(&create("pr-12"), 200).await.contains("extended preview"));
    assert_eq!(job.json("GET /v1/secrets/shop/preview/pr-12").await["data"], json!({"KEY": "kept"}));
    for (name, status) in [("preview", 200), ("preview/pr-13", 403), ("base", 403), ("prod", 403)] {
        job.expect(&format!("GET /v1/secrets/shop/{name}"), status).await;
        job.expect(&format!("GET /v1/secret/data/shop/{name}"), status).await;
        job.expect(&write(&format!("shop/{name}")), 403).await;
    }
    let elsewhere = create("pr-12").replace("\"preview\"", "\"prod\"");
    let environment = format!("POST {SHOP}/delete {}", json!({"environment": "prod"}));
    for request in [create("pr-13"), delete("pr-13"), create("pr-14"), elsewhere, environment] {
        job.expect(&request, 403).await;
    }
    assert_eq!(listed(&job, SHOP).await, ["pr-12"]);
    assert_eq!(listed(&team.owner, SHOP).await, ["pr-12", "pr-13"]);

    for steps in [1, 0] {
        assert_eq!(job.json(&delete("pr-12")).await["steps"].as_array().unwrap().len(), steps);
    }
    let reopened = create("pr-12");
    tokio::join!(job.json(&reopened), job.json(&reopened));
    assert_eq!(job.json("GET /v1/secrets/shop/preview/pr-12").await["data"], json!({}));
    let merged = team.job(&login, at_github("pull_request", "refs/heads/main", "fix-12")).await;
    merged.expect(&delete("pr-13"), 403).await;
    merged.json(&delete("pr-12")).await;
    merged.expect(&create("pr-12"), 403).await;
    assert_eq!(listed(&team.owner, SHOP).await, ["pr-13"]);
    assert_eq!(team.admin.json("GET /v1/roles").await, roles);

    assert_eq!(
        team.log_in(&login, at_github("pull_request_target", "refs/heads/main", "fix-13")).await,
        None
    );
    let plain =
        team.add_login(SHOP, "github", ["plain", "preview", "write"], json!({"pull_requests": "true"})).await;
    team.job(&plain, pull_request(12)).await.expect(&create("pr-12"), 403).await;
}

#[tokio::test]
async fn job_reads_its_preview_resolved() {
    let team = Team::start().await;
    let login = team.add_login(SHOP, "github", GRANT, json!({})).await;
    let put = |name: &str, data: Value| {
        format!("stored POST /v1/secret/data/shop/{name} {}", json!({"data": data}))
    };
    team.admin.json(&put("base", json!({"HOST": "shared", "PORT": 80}))).await;
    team.owner.json(&layers("add", "base", "preview")).await;
    team.owner.json(&format!("POST {SHOP}/settings {}", json!({"expand": true}))).await;
    team.admin.json(&put("preview", json!({"URL": "https://${HOST}"}))).await;
    let job = team.job(&login, pull_request(12)).await;
    job.json(&create("pr-12")).await;
    job.json(&put("preview/pr-12", json!({"HOST": "own"}))).await;
    let read = job.json("GET /v1/secret/data/shop/preview/pr-12").await;
    assert_eq!(read["data"]["data"], json!({"HOST": "own", "PORT": 80, "URL": "https://own"}));
    assert_eq!(
        job.json("stored GET /v1/secrets/shop/preview").await["data"],
        json!({"URL": "https://${HOST}"})
    );
    job.expect("GET /v1/batch/resolved/shop/preview/pr-13", 403).await;

    // A service that runs in the environment itself keeps its layers.
    let service = issue_token(&team.vault, json!({"name": "service", "role": "shop-preview-read"})).await;
    let read = team.vault.request(Method::GET, "/v1/secret/data/shop/preview").bearer_auth(service);
    let whole = json!({"HOST": "shared", "PORT": 80, "URL": "https://shared"});
    assert_eq!(expect(read, 200).await["data"]["data"], whole);
}

#[tokio::test]
async fn job_reads_a_login_only_while_it_is_shared() {
    let team = Team::start().await;
    let login = team.add_login(SHOP, "github", GRANT, json!({})).await;
    let secret = json!({"name": "db/web", "kind": "manual", "username": "web", "password": "first"});
    team.admin.json(&format!("POST /v1/secrets {secret}")).await;
    let add = json!({"environments": ["preview"], "add": ["db/web"], "prefixes": {"db/web": "PG"}});
    team.admin.json(&format!("POST {SHOP}/layers {add}")).await;
    let job = team.job(&login, pull_request(12)).await;
    job.json(&create("pr-12")).await;
    let read = "GET /v1/secret/data/shop/preview/pr-12";
    assert_eq!(job.json(read).await["data"]["data"]["PG_PASSWORD"], "first");

    let withdrawal = json!({"login": "db/web", "withdraw_from": ["shop"]});
    team.admin.json(&format!("POST {SHOP}/layers {withdrawal}")).await;
    job.expect("GET /v1/secrets/db/web", 403).await;
    assert!(job.expect(read, 400).await.contains("db/web"));
}

#[tokio::test]
async fn rights_follow_the_project_and_show_in_reviews() {
    let team = Team::start().await;
    let login = team.add_login(SHOP, "github", GRANT, json!({})).await;
    let job = team.job(&login, pull_request(12)).await;
    job.json(&create("pr-12")).await;
    for (change, status) in [("add", 200), ("remove", 403), ("add", 200)] {
        team.owner.json(&layers(change, "base", "preview")).await;
        job.expect("GET /v1/secrets/shop/base", status).await;
    }
    assert!(team.owner.send(&layers("add", "preview", "prod")).await.0 >= 400);
    team.owner.expect(&login_request(SHOP, "github", ["other", "base", "previews"], json!({})), 409).await;
    for (name, is_reader) in [("base", true), ("preview/pr-12", true), ("prod", false)] {
        let review = team.admin.expect(&format!("GET /v1/admin/access?name=shop/{name}"), 200).await;
        assert_eq!(
            [login.role.as_str(), "its own preview"].map(|text| review.contains(text)),
            [is_reader; 2],
            "{review}"
        );
    }

    team.owner
        .json(&format!("PUT {SHOP} {}", json!({"environments": [{"name": "qa", "from": "preview"}]})))
        .await;
    team.admin.expect("GET /v1/secrets/shop/qa/pr-12", 404).await;

    team.job(&login, pull_request(13)).await.json(&create("pr-13")).await;
    team.admin.json("DELETE /v1/secrets/shop/preview/pr-13?recoverable=true").await;
    let widened = json!({"permissions": [{"action": "read", "path": "*"}]});
    team.admin.json(&format!("PUT /v1/roles/shop-preview-read/permissions {widened}")).await;
    job.expect("GET /v1/secrets/shop/prod", 403).await;
    team.owner.json(&format!("PUT {SHOP} {}", json!({"adopt": true}))).await;
    team.owner
        .json(&format!("POST {SHOP}/rename {}", json!({"environment": "preview", "to": "review"})))
        .await;
    team.admin.json(&format!("POST {SHOP}/rename {}", json!({"to": "store"}))).await;
    job.json(&write("store/review/pr-12")).await;
    let export = run(&team.vault, &["env", "export", "--in", "store", "-e", "review"]);
    expect_code(&export, 0, "");
    assert!(!String::from_utf8_lossy(&export.stderr).contains("selects the folder"));
    job.json("GET /v1/secrets/store/base").await;
    expect_code(&run(&team.vault, &["secret", "undelete", "store/review/pr-13"]), 0, "");
    assert_eq!(listed(&team.owner, "/v1/admin/projects/store").await, ["pr-12", "pr-13"]);

    let report = team.admin.expect(r#"POST /v1/admin/people/offboard {"name": "ada"}"#, 200).await;
    assert!(report.contains(&login.role), "{report}");
    team.admin.json(r#"POST /v1/admin/projects/store/delete {"environment": "review"}"#).await;
    job.expect("GET /v1/secret/data/store/base", 403).await;
    team.admin.expect("GET /v1/secrets/store/review/pr-12", 404).await;
}

#[tokio::test]
async fn job_keeps_its_preview_when_the_auth_method_moves() {
    let team = Team::start().await;
    let mut login = team.add_login(SHOP, "github", GRANT, json!({})).await;
    team.job(&login, pull_request(12)).await.json(&create("pr-12")).await;
    expect_code(&run(&team.vault, &["auth", "move", "github", "ci", "--yes"]), 0, "must log in at auth/ci/");
    expect_code(&run(&team.vault, &["auth", "move", "github", "ci", "--yes"]), 3, "does not exist");
    login.provider = "ci";
    team.job(&login, pull_request(12)).await.json(&write("shop/preview/pr-12")).await;
    team.admin.json(&format!("POST {SHOP}/delete {}", json!({"environment": "preview"}))).await;
    team.admin.expect(&format!("GET /v1/auth/ci/role/{}", login.role), 404).await;
}

#[tokio::test]
async fn branches_with_one_slug_stay_apart_in_another_mount() {
    let team = Team::start().await;
    let project = "/v1/admin/projects/%2Fkv%2Fshop";
    team.admin.json(r#"POST /v1/sys/mounts/kv {"type": "kv-v2"}"#).await;
    team.create_project(project).await;
    let login = team.add_login(project, "gitlab", GRANT, json!({})).await;
    for (branch, created, read) in [("Fix/cart", 200, 200), ("fix-cart", 409, 403)] {
        let job = team.job(&login, at_gitlab("merge_request_event", "branch", branch, false)).await;
        job.expect(&create("fix-cart").replace(SHOP, project), created).await;
        job.expect("GET /v1/kv/data/shop/preview/fix-cart", read).await;
        job.expect(&create("fix-cart"), 403).await;
        job.expect("GET /v1/secrets/shop/preview", 403).await;
    }
}

#[tokio::test]
async fn only_abandoned_previews_expire() {
    let mut team = Team::start().await;
    let long = team.add_login(SHOP, "github", GRANT, json!({})).await;
    let short =
        team.add_login(SHOP, "github", ["short", "preview", "previews"], json!({"preview_ttl": "1s"})).await;
    // A person's secret takes the name of the first preview, and a later job extends the second.
    let replaced = team.job(&short, pull_request(1)).await;
    replaced.json(&create("pr-1")).await;
    team.admin.json("DELETE /v1/secret/metadata/shop/preview/pr-1").await;
    team.admin.json(&write("shop/preview/pr-1")).await;
    replaced.expect(&create("pr-1"), 409).await;
    replaced.expect(&delete("pr-1"), 409).await;
    replaced.expect("GET /v1/secrets/shop/preview/pr-1", 403).await;
    for (login, number) in [(&short, 2), (&long, 2), (&short, 3)] {
        team.job(login, pull_request(number)).await.json(&create(&format!("pr-{number}"))).await;
    }
    team.vault.kill();
    team.vault.resume();
    let admin = Caller::sign_in(&team.vault, ADMIN).await;
    let expiry = async {
        while listed(&admin, SHOP).await != ["pr-2"] {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), expiry).await.unwrap();
    for (name, status) in
        [("preview", 200), ("preview/pr-1", 200), ("preview/pr-2", 200), ("preview/pr-3", 404)]
    {
        admin.expect(&format!("GET /v1/secrets/shop/{name}"), status).await;
    }
    assert!(admin.expect(&format!("GET {SHOP}/audit"), 200).await.contains("expired preview"));
}

#[tokio::test]
async fn migrate_leaves_previews_behind() {
    let old = Team::start().await;
    let login = old.add_login(SHOP, "github", GRANT, json!({})).await;
    old.job(&login, pull_request(12)).await.json(&create("pr-12")).await;
    let new = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let from = format!("http://{}", old.vault.address());
    let mut migrate = command(&new, &["migrate", "--json", "--without-logins", "--from", &from]);
    let output = migrate.env("VAULT_SOURCE_TOKEN", ADMIN).output().unwrap();
    expect_code(&output, 0, "secret/shop/preview/pr-12");
    assert!(!String::from_utf8_lossy(&output.stdout).contains("other roles"));
    for (name, status) in [("preview", 200), ("preview/pr-12", 404)] {
        expect(new.admin(Method::GET, &format!("/v1/secrets/shop/{name}")), status).await;
    }
}

#[tokio::test]
async fn deleted_previews_make_room_at_the_limit() {
    let team = Team::start().await;
    let login = team.add_login(SHOP, "github", GRANT, json!({})).await;
    let run = async |number: usize, status: u16| {
        let token = team.log_in(&login, pull_request(number)).await.unwrap();
        let request = team.vault.request(Method::POST, &format!("{SHOP}/previews")).bearer_auth(token);
        expect(request.json(&json!({"environment": "preview", "name": format!("pr-{number}")})), status).await
    };
    for number in 1..=PROJECT_PREVIEWS_MAX {
        run(number, 200).await;
    }
    assert!(run(1_000, 409).await.to_string().contains("at most 100 previews"));
    run(1, 200).await;
    team.admin.json("DELETE /v1/secrets/shop/preview/pr-1").await;
    run(1_000, 200).await;
    team.owner
        .json(&format!("POST {SHOP}/rename {}", json!({"environment": "preview", "to": "review"})))
        .await;
    assert_eq!(listed(&team.owner, SHOP).await.len(), PROJECT_PREVIEWS_MAX);
}

#[tokio::test]
async fn job_with_a_former_name_learns_where_its_previews_are() {
    let team = Team::start().await;
    let login = team.add_login(SHOP, "github", GRANT, json!({})).await;
    let token = team.log_in(&login, pull_request(12)).await.unwrap();
    for (rename, project) in
        [(json!({"environment": "preview", "to": "review"}), "shop"), (json!({"to": "store"}), "store")]
    {
        team.admin.json(&format!("POST {SHOP}/rename {rename}")).await;
        let mut job = command(&team.vault, &["env", "create", "preview/pr-12", "--in", "shop"]);
        let advice = format!("{project}, this job's previews are in the environment review");
        expect_code(&job.env("VAULT_TOKEN", &token).output().unwrap(), 4, &advice);
    }
}

#[tokio::test]
async fn owner_sets_up_and_deletes_previews_in_the_web_ui() {
    let team = Team::start().await;
    let page = "/ui/project?path=shop";
    let form = format!("{page}&do=login&provider=github");
    let shown = team.owner.expect(&format!("GET {form}"), 200).await;
    for field in ["value=\"previews\"", "name=\"tag\"", "name=\"pull_requests\"", "name=\"preview_ttl\""] {
        assert!(shown.contains(field), "{field}: {shown}");
    }
    let typed =
        "name=web&environment=preview&level=previews&repository=org/shop&vault_url=https://vault.example.com";
    assert!(team.owner.expect(&format!("POST {form} {typed}"), 200).await.contains("env create"));
    let login = team.add_login(SHOP, "github", GRANT, json!({})).await;
    team.job(&login, pull_request(12)).await.json(&create("pr-12")).await;
    assert!(team.owner.expect(&format!("GET {page}&show=machines"), 200).await.contains("preview/pr-12"));
    team.owner.expect(&format!("POST {page}&do=revoke preview=preview/pr-12"), 303).await;
    team.admin.expect("GET /v1/secrets/shop/preview/pr-12", 404).await;
}
