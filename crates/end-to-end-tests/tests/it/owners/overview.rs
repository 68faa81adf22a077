//! Owners, an admin and CI jobs run random commands. After each, `project show` must agree with what everyone can read.
//!
//! `cargo xtask soak owners` plays more. Set `VAULT_TEST_SEED` to the printed seed to repeat a run.

#![allow(clippy::print_stdout, reason = "the steps explain a failure")]

use std::collections::BTreeSet;

use fastrand::Rng;
use serde_json::Value;

use super::company::{AUDIENCE, Company, TEAMS};
use crate::terminal::command;
use crate::test_env;
use crate::vault::ADMIN;

const STEPS: usize = 6;
const SOAK_STEPS: usize = 100;
const ENVIRONMENTS: [&str; 5] = ["base", "dev", "prod", "qa", "preview"];

/// Each step is a caller and a command. These begin every run, and must succeed.
const OPENING: [&str; 13] = [
    "ada: env create base --in shop",
    "ada: env create preview --in shop",
    "ada: project layer shop -e prod,preview --add base --yes",
    "ada: token create {name} --in shop --read prod",
    "ada: setup github {job} --in shop --previews preview",
    "job: env create preview/{preview} --in shop",
    "ada: project grant shop alan --write prod",
    "bea: project share shop-eu -e dev --with shop --yes",
    "ada: project layer shop -e prod --add shop-eu/dev --yes",
    "admin: secret delete shop/prod --yes --allow-broken",
    "admin: secret undelete shop/prod",
    "admin: role edit shop-prod --allow read:shop/qa",
    "admin: secret mv shop/dev shop/qa --allow-broken",
];

/// These may be refused. `{one}` is an environment that exists, and `{two}` is any.
const RANDOM: [&str; 31] = [
    "{owner}: project grant {project} {person} --{level} {one}",
    "{owner}: project grant {project} {person} --none {one}",
    "{owner}: project grant {project} {person} --read {one} --for 4h --reason incident",
    "{owner}: project grant {project} --group {owner}-team --{level} {one}",
    "{owner}: token create {name} --in {project} --{level} {one}",
    "{owner}: setup github {job} --in {project} --{level} {one}",
    "{owner}: project layer {project} -e {one} --add {two} --yes",
    "{owner}: project layer {project} -e {one} --add base --yes",
    "{owner}: project layer {project} -e {one} --add {other}/dev --yes",
    "{owner}: project layer {project} -e {one} --remove base --yes",
    "{owner}: project share {project} -e dev --with {other} --yes",
    "{owner}: project share {project} -e dev --withdraw {other} --yes",
    "{owner}: env create {two} --in {project}",
    "{owner}: env create {two} --in {project} --from {one} --yes",
    "{owner}: env rename {one} {two} --in {project} --yes",
    "{owner}: env delete {one} --in {project} --yes",
    "job: env create preview/{preview} --in shop",
    "job: env delete preview/{preview} --in shop --yes",
    "ada: setup github {job} --in shop --previews preview",
    "admin: secret delete shop/preview/{preview} --yes",
    "admin: secret delete {project}/{one} --yes --allow-broken",
    "admin: secret delete {project}/{one} --forever --yes --allow-broken",
    "admin: secret undelete {project}/{two}",
    "admin: secret mv {project}/{one} {project}/{two} --allow-broken",
    "admin: secret import {file} --into {project}/{two} --merge --yes",
    "admin: role create {project}-{one}-read --allow read:{project}/{one}",
    "admin: role edit {project}-{one} --allow read:{project}/{two}",
    "admin: role set {project}-{one}-read --allow read:{other}/*",
    "admin: role delete {project}-{one}-read --yes",
    "admin: group edit {owner}-team --add-role {project}-{one}",
    "admin: project create {project} --yes",
];

/// A person, token or CI job.
struct Reader {
    name: String,
    token: String,
    /// The preview of a pull request's job.
    preview: Option<String>,
}

impl Reader {
    /// An owner's group stands for her, and a credential's full name has its project and a random part.
    fn is_shown_as(&self, shown: &str) -> bool {
        let name = &self.name;
        shown == format!("userpass/{name}")
            || shown == format!("{name}-team")
            || shown.contains(&format!(".{name}."))
    }
}

struct Game {
    company: Company,
    readers: Vec<Reader>,
    file: tempfile::NamedTempFile,
    rng: Rng,
}

#[tokio::test]
async fn project_show_agrees_with_what_everyone_can_read() {
    let first = test_env::seed();
    for round in 0..test_env::rounds(1) {
        let seed = first.wrapping_add(round);
        println!("VAULT_TEST_SEED={seed} VAULT_TEST_ROUNDS=1");
        let mut game = Box::pin(Game::start(seed)).await;
        for step in OPENING {
            assert!(game.play(step).await, "{step}");
        }
        for _ in 0..if test_env::long() { SOAK_STEPS } else { STEPS } {
            let step = game.pick(&RANDOM);
            game.play(step).await;
        }
    }
}

impl Game {
    async fn start(seed: u64) -> Game {
        let company = Company::start().await;
        let mut readers = Vec::new();
        for name in TEAMS.iter().flat_map(|team| &team[1..]) {
            let token = company.sign_in(name).await.token().to_owned();
            readers.push(Reader { name: (*name).to_owned(), token, preview: None });
        }
        let file = tempfile::Builder::new().suffix(".env").tempfile().unwrap();
        std::fs::write(&file, "IMPORTED=1\n").unwrap();
        Game { company, readers, file, rng: Rng::with_seed(seed) }
    }

    fn pick(&mut self, all: &[&'static str]) -> &'static str {
        all[self.rng.usize(..all.len())]
    }

    /// Runs a step with random arguments, checks both projects, and returns whether the step succeeded.
    async fn play(&mut self, template: &str) -> bool {
        let name = format!("n{}", self.readers.len());
        let step = self.fill(template, &name).await;
        let (caller, line) = step.split_once(": ").unwrap();
        let (is_done, text) = self.run(caller, line);
        println!("{step}: {}", if is_done { "done" } else { &text });
        if is_done {
            self.redeem(name, line, &text).await;
        }
        for [project, owner, _] in TEAMS {
            self.check(project, owner).await;
        }
        is_done
    }

    async fn fill(&mut self, template: &str, name: &str) -> String {
        let side = self.rng.usize(..2);
        let mut existing = Vec::new();
        for environment in ENVIRONMENTS {
            let status = self.company.read(ADMIN, &format!("{}/{environment}", TEAMS[side][0])).await;
            existing.extend((status == 200).then_some(environment));
        }
        let job = format!("--repository org/shop --vault-url {AUDIENCE} --login-role {name}");
        let preview = self.latest_job().and_then(|job| job.preview.clone()).unwrap_or_default();
        let file = self.file.path().display().to_string();
        let values = [
            ("project", TEAMS[side][0]),
            ("owner", TEAMS[side][1]),
            ("other", TEAMS[1 - side][0]),
            ("person", self.pick(&["ada", "alan", "bea", "bob"])),
            ("level", self.pick(&["read", "write"])),
            ("one", self.rng.choice(existing).unwrap_or("dev")),
            ("two", self.pick(&ENVIRONMENTS)),
            ("name", name),
            ("job", &job),
            ("preview", &preview),
            ("file", &file),
        ];
        values
            .iter()
            .fold(template.to_owned(), |step, (key, value)| step.replace(&format!("{{{key}}}"), value))
    }

    fn latest_job(&self) -> Option<&Reader> {
        self.readers.iter().rfind(|reader| reader.preview.is_some())
    }

    /// Returns the output of a command that succeeds, and otherwise its error.
    fn run(&self, caller: &str, line: &str) -> (bool, String) {
        let token = match caller {
            "admin" => ADMIN,
            "job" => &self.latest_job().unwrap().token,
            name => &self.readers.iter().find(|reader| reader.name == name).unwrap().token,
        };
        let mut command = command(&self.company.vault, &Vec::from_iter(line.split(' ')));
        let output = command.env("VAULT_TOKEN", token).output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(!error.contains("Usage:") && !error.contains("internal error"), "{line}: {error}");
        if output.status.success() {
            (true, String::from_utf8(output.stdout).unwrap())
        } else {
            (false, error)
        }
    }

    /// Adds the token or CI login that a command has printed to the readers.
    async fn redeem(&mut self, name: String, line: &str, text: &str) {
        let number = self.readers.len();
        let (token, preview) = if line.contains("--previews") {
            (self.company.run_pull_request_job(text, number).await, Some(format!("pr-{number}")))
        } else if line.starts_with("setup") {
            (self.company.run_job(text).await, None)
        } else if line.starts_with("token") {
            (text.split_whitespace().find(|word| word.starts_with("hvt_")).expect(text).to_owned(), None)
        } else {
            return;
        };
        self.readers.push(Reader { name, token, preview });
    }

    async fn check(&self, project: &str, owner: &str) {
        let (is_done, text) = self.run(owner, &format!("project show {project} --json"));
        assert!(is_done, "{text}");
        let shown: Value = serde_json::from_str(&text).unwrap();
        for environment in ENVIRONMENTS {
            let path = format!("{project}/{environment}");
            let listed = items(&shown["environments"]).find(|each| each["name"] == environment);
            if self.company.read(ADMIN, &path).await != 200 {
                assert!(listed.is_none_or(|listed| listed["is_folder"] == true), "{path} is gone: {text}");
                continue;
            }
            assert!(listed.is_some(), "{path} is not listed: {text}");
            assert_eq!(
                self.shown_readers(&shown, environment, None),
                self.real_readers(&path).await,
                "{path}: {text}"
            );
        }
        for preview in items(&shown["previews"]) {
            let path = preview["path"].as_str().unwrap();
            let environment = preview["environment"].as_str().unwrap();
            assert_eq!(self.company.read(ADMIN, path).await, 200, "{path}: {text}");
            // A rule that an admin has added may cover an environment's own map and not its previews.
            let allowed = self.shown_readers(&shown, environment, preview["name"].as_str());
            assert!(self.real_readers(path).await.is_subset(&allowed), "{path}: {text}");
        }
    }

    async fn real_readers(&self, path: &str) -> BTreeSet<&str> {
        let mut found = BTreeSet::new();
        for reader in &self.readers {
            let status = self.company.read(&reader.token, path).await;
            assert!([200, 403].contains(&status), "{} reads {path}: {status}", reader.name);
            found.extend((status == 200).then_some(reader.name.as_str()));
        }
        found
    }

    /// A job reads the map that the previews have in common, and no preview but its own.
    fn shown_readers(&self, shown: &Value, environment: &str, preview: Option<&str>) -> BTreeSet<&str> {
        let has = |reader: &Reader, list: &str, name: &str, levels: &[&str]| {
            items(&shown[list]).any(|row| {
                row["environment"] == environment
                    && levels.iter().any(|level| row["level"] == *level)
                    && reader.is_shown_as(row[name].as_str().unwrap())
            })
        };
        let reads = |reader: &&Reader| match (&reader.preview, preview) {
            (Some(own), Some(preview)) if own != preview => false,
            _ => {
                has(reader, "effective", "name", &["read", "write"])
                    || has(reader, "credentials", "full_name", &["previews"])
            }
        };
        self.readers.iter().filter(reads).map(|reader| reader.name.as_str()).collect()
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
