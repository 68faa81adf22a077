//! Colleagues edit URLs whose passwords the person has read. An admin confirms a key only once its service refuses every
//! password that the person knows, so each one that still works must have an open verdict.

#![allow(clippy::print_stdout, reason = "the steps explain a failure")]

use std::collections::BTreeSet;

use fastrand::Rng;
use serde_json::{Map, Value, json};

use super::company::Company;

/// The name of each key starts with that of its service.
const SERVICES: [&str; 3] = ["DB", "MAIL", "QUEUE"];
const STEPS: usize = 16;
const FOLDER: &str = "/secret/urls/";
const CONFIRM: &str = "POST admin/people/confirm";

struct Model {
    name: String,
    /// The password that each service accepts.
    accepted: [String; SERVICES.len()],
    known: BTreeSet<String>,
}

fn password_in(url: &Value) -> String {
    url.as_str().unwrap().split_once('@').unwrap().0.to_owned()
}

pub(super) async fn play(company: &Company<'_>, token: &str, rng: &mut Rng) {
    let accepted = SERVICES.map(|service| format!("{service}-first"));
    let data: Value =
        SERVICES.iter().zip(&accepted).map(|(key, password)| (*key, format!("{password}@host"))).collect();
    let mut model = Model { name: "urls/first".to_owned(), accepted, known: BTreeSet::new() };
    company.admin("POST secret/data/urls/first", json!({"data": data})).await;
    model.read(company, token).await;
    for step in 0..STEPS {
        match rng.usize(..8) {
            0 => model.read(company, token).await,
            1 => {
                let from = std::mem::replace(&mut model.name, format!("urls/{step}"));
                company.admin(&format!("POST secrets/{from}/move"), json!({"to": model.name})).await;
            }
            _ => model.edit(company, step, rng).await,
        }
        model.review(company).await;
    }
}

impl Model {
    async fn read(&mut self, company: &Company<'_>, token: &str) {
        let read = company.call(token, &format!("GET secret/data/{}", self.name), Value::Null).await.unwrap();
        println!("they read {}", read["data"]["data"]);
        self.known.extend(read["data"]["data"].as_object().unwrap().values().map(password_in));
    }

    async fn edit(&mut self, company: &Company<'_>, step: usize, rng: &mut Rng) {
        let read = company.admin(&format!("GET secret/data/{}", self.name), Value::Null).await;
        let mut data: Map<_, _> = read["data"]["data"].as_object().unwrap().clone();
        let index = rng.usize(..SERVICES.len());
        let service = SERVICES[index];
        let key = data.keys().find(|key| key.starts_with(service)).cloned().unwrap_or(service.to_owned());
        match (data.remove(&key), rng.usize(..5)) {
            (Some(_), 0) if !data.is_empty() => {}
            (Some(url), 1) => data.extend([(format!("{service}_{step}"), url)]),
            (_, choice) => {
                if choice == 2 {
                    self.accepted[index] = format!("{service}-{step}");
                }
                data.insert(key, json!(format!("{}@host-{step}", self.accepted[index])));
            }
        }
        let body = json!({"data": data});
        println!("a colleague writes {} {body}", self.name);
        company.admin(&format!("POST secret/data/{}", self.name), body).await;
    }

    async fn review(&self, company: &Company<'_>) {
        let report = company.about_them(CONFIRM, json!({})).await;
        let mut checked = Vec::new();
        for (service, password) in SERVICES.iter().zip(&self.accepted) {
            let open = open_keys(&report["exposure"]["verdicts"]);
            if self.known.contains(password) {
                // Once the version that they saw is gone, a verdict without a key stands for it.
                let is_listed = open.iter().any(|key| key.is_none_or(|key| key.starts_with(service)));
                assert!(is_listed, "{password} still works, but is not open in {report:#}");
            } else {
                checked.extend(
                    open_keys(&report["selected"])
                        .into_iter()
                        .flatten()
                        .filter(|key| key.starts_with(service)),
                );
            }
        }
        if !checked.is_empty() {
            let mut request = json!({"items": [FOLDER], "keys": checked});
            request["confirm"] = company.about_them(CONFIRM, request.clone()).await["plan"].take();
            let done = company.about_them(CONFIRM, request).await;
            let open = open_keys(&done["exposure"]["verdicts"]);
            assert!(
                checked.iter().all(|key| !open.contains(&Some(key))),
                "{checked:?} stay open in {done:#}"
            );
        }
    }
}

fn open_keys(verdicts: &Value) -> Vec<Option<&str>> {
    let is_open = |one: &&Value| one["settled"] == false && one["id"].as_str().unwrap().starts_with(FOLDER);
    verdicts.as_array().unwrap().iter().filter(is_open).map(|one| one["key"].as_str()).collect()
}
