//! Creates, renames, deletes, undeletes, layers and shares environments, and uses a login as a layer. No fault may separate
//! an environment's record, map and roles.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::POLL_INTERVAL;
use super::client::{Client, Request};

const PROJECT: &str = "/v1/admin/projects/shop";
/// The project with which environments are shared.
const OTHER: &str = "/v1/admin/projects/outlet";
/// Inside `shop`, and outside its environments.
const LOGIN: &str = "shop/login";

pub(super) async fn step(client: &Client) {
    let random = &client.cluster.world.random;
    let name = || format!("e{}", random.number(0..3));
    let layers = |project: &str, environment: &str, field: &str, value: &str| {
        (format!("POST {project}/layers"), json!({"environments": [environment], field: [value]}))
    };
    let login = |field: &str| (format!("POST {PROJECT}/layers"), json!({"login": LOGIN, field: ["outlet"]}));
    let requests = match random.number(0..12) {
        0 => vec![(format!("POST {PROJECT}/delete"), json!({"environment": name()}))],
        1 => vec![(format!("POST {PROJECT}/rename"), json!({"environment": name(), "to": name()}))],
        2 => vec![layers(PROJECT, "dev", "remove", &name())],
        3 => vec![layers(PROJECT, &name(), "withdraw_from", "outlet")],
        4 | 5 => {
            let layer = name();
            vec![
                create(PROJECT, &layer),
                (
                    format!("POST {PROJECT}/destinations"),
                    json!({"name": "sim", "environment": "dev", "is_chosen": true}),
                ),
                layers(PROJECT, "dev", "add", &layer),
                create(OTHER, "prod"),
                layers(PROJECT, &layer, "share_with", "outlet"),
                layers(OTHER, "prod", "add", &format!("shop/{layer}")),
            ]
        }
        6 => vec![(format!("POST {PROJECT}/undelete"), json!({"environment": name(), "allow_broken": true}))],
        7 => {
            let secret = json!({"name": LOGIN, "kind": "manual", "username": "web", "password": "first"});
            let add = |environment: &str| json!({"environments": [environment], "add": [LOGIN], "prefixes": {LOGIN: "PG"}});
            let own = name();
            vec![
                ("POST /v1/secrets".to_owned(), secret),
                create(PROJECT, &own),
                (format!("POST {PROJECT}/layers"), add(&own)),
                create(OTHER, "prod"),
                (format!("POST {OTHER}/layers"), add("prod")),
            ]
        }
        8 => vec![login("withdraw_from")],
        9 => vec![layers(PROJECT, &name(), "remove", LOGIN), login("share_with")],
        _ => vec![create(PROJECT, &name())],
    };
    for (line, body) in requests {
        let request = Request::new("project change", line, &[200, 201, 204, 400, 404, 409]).json(body);
        let (_, response) = client.send(&request).await;
        // Sharing and its withdrawal may precede the creation of the other project.
        if let Some(refusal) = response.filter(|response| response.status == 400)
            && let error = refusal.field("/error")
            && error != "there is no project outlet"
            && error != "there is no project shop"
            && !error.to_string().contains("there is no login")
            && !error.to_string().contains("shop has no deleted environment")
        {
            client.cluster.world.trace.violation(format!("unexpected refusal of a project change: {error}"));
        }
    }
}

fn create(project: &str, environment: &str) -> (String, Value) {
    (format!("PUT {project}"), json!({"environments": [{"name": environment}, {"name": "dev"}]}))
}

pub(super) async fn verify(client: &Client) -> Result<(), String> {
    for project in [PROJECT, OTHER] {
        let project = read(client, project, "").await;
        for environment in items(project.get("environments")) {
            let layers = project.pointer(&format!("/layers/{}", text(environment, "name")));
            let in_force = items(layers).filter(|layer| layer.get("is_lost") == Some(&Value::Bool(false)));
            let paths = in_force.chain([environment]).map(|place| text(place, "path")).collect();
            verify_environment(client, environment, &paths).await?;
        }
    }
    Ok(())
}

/// Each of `paths` must exist, and both roles must have rules for exactly those.
async fn verify_environment(
    client: &Client,
    environment: &Value,
    paths: &BTreeSet<&str>,
) -> Result<(), String> {
    for path in paths {
        if read(client, &format!("/v1/secrets/{path}"), "/name").await != *path {
            return Err(format!("the environment {environment} lacks the map {path}"));
        }
    }
    for role in ["read_role", "write_role"] {
        let rules = read(client, &format!("/v1/roles/{}", text(environment, role)), "/permissions").await;
        if BTreeSet::from_iter(items(Some(&rules)).map(|rule| text(rule, "path"))) != *paths {
            return Err(format!(
                "the environment {environment} reaches {paths:?}, but its {role} has {rules}"
            ));
        }
    }
    Ok(())
}

fn items(list: Option<&Value>) -> impl Iterator<Item = &Value> {
    list.and_then(Value::as_array).into_iter().flatten()
}

fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object.get(field).and_then(Value::as_str).unwrap_or("missing")
}

async fn read(client: &Client, path: &str, pointer: &str) -> Value {
    let request = Request::new("project check", format!("GET {path}?consistency=linearizable"), &[200, 404]);
    loop {
        match client.send(&request).await {
            (_, Some(response)) if response.is_success() => return response.field(pointer),
            (_, Some(_)) => return Value::Null,
            (_, None) => sleep(POLL_INTERVAL).await,
        }
    }
}
