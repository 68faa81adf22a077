//! One group with access to every environment of many projects. `cargo xtask soak owners` uses 200 projects.

#![allow(clippy::print_stdout, reason = "the soak test reports its times")]

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::company::{Company, PROJECTS};
use crate::agreement::caller::Caller;
use crate::test_env;

const ENVIRONMENTS: [&str; 5] = ["dev", "test", "qa", "staging", "prod"];
const TIMED_READS: usize = 201;

fn grant(project: &str, group: &str, level: &str) -> String {
    let access = Value::from_iter(ENVIRONMENTS.map(|name| (name, level)));
    format!("POST {PROJECTS}/{project}/access {}", json!({"kind": "group", "name": group, "access": access}))
}

#[tokio::test]
async fn a_group_reads_many_projects_and_loses_each_at_once() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    let bea = company.sign_in("bea").await;
    let count = if test_env::long() { 200 } else { 8 };
    let projects = Vec::from_iter((0..count).map(|number| format!("service-{number}")));
    let environments = json!({"environments": ENVIRONMENTS.map(|name| json!({"name": name}))});
    for project in &projects {
        company.admin.json(&format!("PUT {PROJECTS}/{project} {environments}")).await;
        company.admin.json(&format!("PATCH {PROJECTS}/{project} {}", json!({"add_people": ["ada"]}))).await;
        ada.expect(&grant(project, "bea-team", "read"), 204).await;
    }
    for project in &projects {
        for environment in ENVIRONMENTS {
            bea.expect(&format!("GET /v1/secrets/{project}/{environment}"), 200).await;
        }
    }
    if test_env::long() {
        ada.expect(&grant("service-0", "ada-team", "read"), 204).await;
        expect_equally_fast(&company, [&ada, &bea]).await;
    }

    // Terraform writes back what it has read.
    let group = company.admin.json("GET /v1/identity/group/name/bea-team").await;
    company.post("identity/group/name/bea-team", json!({"roles": group["data"]["roles"]})).await;
    for (level, status) in [("none", 403), ("read", 200)] {
        ada.expect(&grant("service-1", "bea-team", level), 204).await;
        bea.expect("GET /v1/secrets/service-1/prod", status).await;
        bea.expect("GET /v1/secrets/service-2/prod", 200).await;
    }
    company.admin.json(r#"PUT /v1/roles/service-2-prod-read/permissions {"permissions":[]}"#).await;
    bea.expect("GET /v1/secrets/service-2/prod", 403).await;

    let too_many = json!({"roles": Vec::from_iter((0..=2_000).map(|number| format!("r{number}")))});
    let refusal = company.admin.expect(&format!("POST /v1/identity/group/name/all {too_many}"), 400).await;
    assert!(refusal.contains("at most 2000 roles"), "{refusal}");
}

/// Each read follows a write, after which the server must confirm the reader's cached permissions.
async fn expect_equally_fast(company: &Company, readers: [&Caller; 2]) {
    let mut times = [Vec::new(), Vec::new()];
    for round in 0..TIMED_READS {
        for (reader, times) in readers.iter().zip(&mut times) {
            company.post("secret/data/counter", json!({"data": {"N": round}})).await;
            let start = Instant::now();
            reader.expect("GET /v1/secrets/service-0/prod", 200).await;
            times.push(start.elapsed());
        }
    }
    let [few, many] = times.map(quartiles);
    println!("quartiles of a read with one project: {few:?}; with all: {many:?}");
    assert!(many[1] < few[1].mul_f64(1.5));
}

fn quartiles(mut times: Vec<Duration>) -> [Duration; 3] {
    times.sort_unstable();
    [1, 2, 3].map(|quarter| times[times.len() * quarter / 4])
}
