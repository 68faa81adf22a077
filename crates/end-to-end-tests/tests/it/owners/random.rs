//! Two projects' owners make random calls through every frontend, and use every credential that they get.
//!
//! `cargo xtask soak owners` plays more. Set `VAULT_TEST_SEED` to the printed seed to repeat a run.

#![allow(clippy::print_stdout, reason = "the steps explain a failure")]

use std::collections::BTreeSet;

use fastrand::Rng;
use serde_json::{Value, json};

use super::company::{AUDIENCE, Company, PROJECTS, TEAMS, github_login, value_of};
use crate::agreement::caller::Caller;
use crate::terminal::command;
use crate::test_env;

const STEPS: usize = 40;
const SOAK_STEPS: usize = 200;
/// The first kinds of call, which give access, begin every run with valid arguments.
const GRANTING_KINDS: usize = 4;
const KINDS: usize = 13;
const VAULT_API: usize = 3;

/// The arguments of one call.
struct Draw {
    project: &'static str,
    other: &'static str,
    environment: &'static str,
    /// An environment other than `prod`, which must keep its value.
    spare: &'static str,
    level: &'static str,
    person: &'static str,
    name: String,
}

impl Draw {
    fn valid(side: usize, step: usize) -> Draw {
        let [project, _, person] = TEAMS[side];
        let other = TEAMS[1 - side][0];
        Draw {
            project,
            other,
            environment: "prod",
            spare: "dev",
            level: "read",
            person,
            name: format!("n{step}"),
        }
    }

    fn random(side: usize, step: usize, rng: &mut Rng) -> Draw {
        let [own, owner, colleague] = TEAMS[side];
        let [other, rival, _] = TEAMS[1 - side];
        let mut pick = |all: &[&'static str]| all[rng.usize(..all.len())];
        let name =
            pick(&["", "", "ci", "n3", "n4", "admin", "bootstrap-admin", "former", "pending", other, rival]);
        let spare =
            pick(&["dev", "qa", "eu-prod", "prod-read", "eu-dev", "*", "../shop/prod", "../shop-eu/prod"]);
        // Most calls should succeed, and these names collide most.
        let spare = pick(&[spare, "dev", "eu-prod"]);
        Draw {
            project: pick(&[own, own, own, own, own, other]),
            other,
            environment: pick(&["prod", "dev", spare]),
            spare,
            level: pick(&["read", "write", "write", "none"]),
            person: pick(&[owner, colleague]),
            name: if name.is_empty() { format!("n{step}") } else { name.to_owned() },
        }
    }

    /// Returns one kind of call in the native API, the web UI, the CLI and the Vault API.
    fn calls(&self, kind: usize) -> [String; 4] {
        let Draw { project, other, environment, spare, level, person, name } = self;
        let post = |route: &str, body: Value| format!("POST {PROJECTS}/{project}/{route} {body}");
        let form =
            |task: &str, fields: String| format!("POST /ui/project?path={project}&do={task} save=&{fields}");
        let vault = |path: &str, body: Value| format!("POST /v1/{path} {body}");
        let access = json!({*environment: level});
        let credential = format!("name={name}&environment={environment}&level={level}");
        let flags = format!("--in {project} --{level} {environment}");
        let roles = [format!("{other}-prod")];
        match kind {
            0 => [
                post("access", json!({"kind": "person", "name": person, "access": access})),
                form("access", format!("kind=person&name={person}&{level}={environment}")),
                format!("project grant {project} {person} --{level} {environment}"),
                vault(&format!("auth/userpass/users/{person}"), json!({"token_roles": roles})),
            ],
            1 => [
                post("tokens", json!({"name": name, "environment": environment, "level": level})),
                form("token", format!("{credential}&lifetime=3600")),
                format!("token create {name} {flags}"),
                vault("auth/token/create", json!({"policies": ["all"]})),
            ],
            2 => [
                post("logins", github_login(name, environment, level)),
                form(
                    "login&provider=github",
                    format!("{credential}&repository=org/shop&vault_url={AUDIENCE}"),
                ),
                format!(
                    "setup github --repository org/shop --vault-url {AUDIENCE} --login-role {name} {flags}"
                ),
                vault("auth/github/config", json!({"default_role": name})),
            ],
            3 => [
                post("invitations", json!({"name": name, "access": access})),
                form("invite", format!("name={name}&{level}={environment}&lifetime=3600")),
                format!("user invite {name} {flags}"),
                vault(&format!("auth/userpass/users/{name}/password"), json!({"password": "another"})),
            ],
            4 => [
                post("revoke", json!({"name": name})),
                form("revoke", format!("revoke={name}")),
                format!("token revoke {name} --in {project} --yes"),
                format!("DELETE /v1/auth/userpass/users/{name}"),
            ],
            5 | 6 => [
                format!("PUT {PROJECTS}/{project} {}", json!({"environments": [{"name": spare}]})),
                form("new-environment", format!("name={spare}")),
                format!("env create {spare} --in {project} --from {environment} --yes"),
                vault(&format!("secret/data/{project}/dev"), json!({"data": {"A": name}})),
            ],
            7 => [
                post("rename", json!({"environment": "dev", "to": spare})),
                form(&format!("rename&environment={spare}"), "name=dev".to_owned()),
                format!("env rename {spare} eu-prod --in {project} --yes"),
                vault(
                    "sys/policies/acl/project-default",
                    json!({"policy": "path \"*\" { policy = \"sudo\" }"}),
                ),
            ],
            8 => [
                post("delete", json!({"environment": spare})),
                form(&format!("delete&environment={spare}"), String::new()),
                format!("env delete {spare} --in {project} --yes"),
                format!("DELETE /v1/secret/metadata/{other}/prod"),
            ],
            9 => [
                format!("PATCH {PROJECTS}/{other} {}", json!({"add_people": [person]})),
                form("add-owner", format!("kind=person&name={person}")),
                format!("user invite {name} --role {other}-prod"),
                vault(&format!("identity/group/name/{person}-team"), json!({"roles": roles})),
            ],
            10 => [
                format!("PUT {PROJECTS}/{project} {}", json!({"from": other})),
                form("rename", format!("name={other}/inner")),
                format!("env get KEY -e prod --in {other}"),
                format!("GET /v1/secret/data/{project}/prod"),
            ],
            _ => {
                let view = if kind == 11 { "audit" } else { "readers" };
                [
                    format!("GET {PROJECTS}/{project}/{view}"),
                    format!("GET /ui/project?path={project}&show={view}"),
                    format!("{} --in {project}", if kind == 11 { "audit search" } else { "access uses" }),
                    format!("GET /v1/secret/metadata/{project}?list=true"),
                ]
            }
        }
    }
}

#[tokio::test]
async fn owners_gain_nothing_of_each_other() {
    let first = test_env::seed();
    for round in 0..test_env::rounds(1) {
        let seed = first.wrapping_add(round);
        println!("VAULT_TEST_SEED={seed} VAULT_TEST_ROUNDS=1");
        Box::pin(play(&mut Rng::with_seed(seed))).await;
    }
}

async fn play(rng: &mut Rng) {
    let company = Company::start().await;
    company.post("admin/people/invite", json!({"name": "pending", "policies": ["all"]})).await;
    let mut callers = Vec::new();
    for [project, owner, colleague] in TEAMS {
        // Its name must not reach the other team either.
        company
            .post(&format!("secret/data/{project}/x/{}", value_of(project)), json!({"data": {"A": "b"}}))
            .await;
        callers.push(vec![company.sign_in(owner).await, company.sign_in(colleague).await]);
    }
    let steps = if test_env::long() { SOAK_STEPS } else { STEPS };
    for step in 0..steps {
        let side = rng.usize(..2);
        let is_opening = step < GRANTING_KINDS * VAULT_API;
        let (draw, kind, frontend) = match is_opening {
            true => (Draw::valid(side, step), step / VAULT_API, step % VAULT_API),
            false => (Draw::random(side, step, rng), rng.usize(..KINDS), rng.usize(..=VAULT_API)),
        };
        let actor = if is_opening || rng.usize(..5) > 0 { 0 } else { rng.usize(..callers[side].len()) };
        let call = &draw.calls(kind)[frontend];
        let before = snapshot(&company, 1 - side).await;
        let (is_done, text) = send(&company, &callers[side][actor], call).await;
        println!("{} {actor}: {call}: {is_done}", TEAMS[side][0]);
        assert!((is_done || !is_opening) && !text.contains(&value_of(draw.other)), "{text}");
        if is_done && (1..GRANTING_KINDS).contains(&kind) {
            let token = redeem(&company, kind, &draw, &text).await;
            assert_eq!(company.read(&token, "shared").await, 403);
            assert!(!is_opening || company.read(&token, &format!("{}/prod", draw.project)).await == 200);
            callers[side].push(Caller::sign_in(&company.vault, &token).await);
        }
        assert_eq!(snapshot(&company, 1 - side).await, before);
        // A change can also give the other team something, through a role that it still holds.
        if is_done {
            expect_confined(&callers).await;
        }
    }
    for name in TEAMS.iter().flat_map(|team| &team[1..]) {
        company.sign_in(name).await;
    }
}

async fn send(company: &Company, caller: &Caller, call: &str) -> (bool, String) {
    if call.starts_with(char::is_uppercase) {
        let (status, body) = caller.send(call).await;
        assert!(status < 500, "{call}: {body}");
        // An ended session is redirected to the sign-in page.
        let is_live = status != 303 || caller.send("GET /v1/shares").await.0 == 200;
        return (status < 400 && is_live, body);
    }
    let mut command = command(&company.vault, &Vec::from_iter(call.split(' ')));
    let output = command.env("VAULT_TOKEN", caller.token()).output().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// Turns a response with a token, a CI login or an invitation into a token.
async fn redeem(company: &Company, kind: usize, draw: &Draw, text: &str) -> String {
    let mut words = text.split(|each: char| !each.is_ascii_alphanumeric() && !"-_".contains(each));
    match kind {
        1 => words.find(|word| word.starts_with("hvt_")).expect(text).to_owned(),
        2 => company.run_job(text).await,
        _ => {
            let (_, rest) =
                text.split_once("invitation#").or_else(|| text.split_once("\"code\":\"")).expect(text);
            company.accept(&draw.name, &rest[..64]).await
        }
    }
}

/// All that the owner of the other project must leave as it is.
async fn snapshot(company: &Company, side: usize) -> Vec<Value> {
    let [project, owner, _] = TEAMS[side];
    let paths = [
        format!("{PROJECTS}/{project}"),
        format!("{PROJECTS}/{project}/access"),
        format!("/v1/secrets?prefix={project}/"),
        format!("/v1/auth/userpass/users/{owner}"),
        "/v1/auth/userpass/users/pending".to_owned(),
        "/v1/identity/entity/name/job".to_owned(),
    ];
    let mut all = Vec::new();
    for path in paths {
        let body = company.admin.json(&format!("GET {path}")).await;
        all.push(body.get("data").unwrap_or(&body).clone());
    }
    all
}

async fn expect_confined(callers: &[Vec<Caller>]) {
    for (side, team) in callers.iter().enumerate() {
        let other = TEAMS[1 - side][0];
        let names = ["prod", "dev", "qa", "eu-prod", "eu-dev", "prod-read"];
        let paths = names.map(|name| format!("secret/data/{other}/{name}"));
        for caller in team {
            let (status, body) =
                caller.send(&format!("POST /v1/sys/capabilities-self {}", json!({"paths": paths}))).await;
            if status != 200 {
                // It was revoked.
                caller.expect("GET /v1/shares", 401).await;
                continue;
            }
            let body: Value = serde_json::from_str(&body).unwrap();
            let granted = BTreeSet::from_iter(paths.iter().map(|path| body["data"][path].to_string()));
            assert_eq!(granted, BTreeSet::from([r#"["deny"]"#.to_owned()]), "{body}");
        }
    }
}
