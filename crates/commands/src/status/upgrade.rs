//! `status --upgrade`: asks a vault of the previous release which clients and environments this release would break.
//!
//! Each release replaces these checks with those for its own breaking changes.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use anyhow::{Context, ensure};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::Material;
use hyperion_vault_api::layers::{LayerInfo, ProjectDetails};
use hyperion_vault_api::projects::EnvironmentInfo;
use hyperion_vault_core::state::{FEATURE_FLOOR, FEATURE_LEVEL};
use hyperion_vault_formats::{read_map, variable_for_key};
use serde::{Deserialize, Serialize};

use crate::http_status::NOT_FOUND;
use crate::output::{self, Format, printable};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// How many of an environment's latest writes are searched for its writers.
const WRITES_MAX: usize = 1_000;
/// A node raises a problem before it deletes younger audit records.
const AUDIT_DAYS_MIN: u64 = 90;
const NOT_COVERED: &str = "This cannot see old CLIs, readers of past versions, writers that the audit log no longer has, or \
    what scripts will do. See docs/reference/upgrade-steps.md.";

#[derive(Serialize)]
struct Finding {
    /// Whether it is certain to fail. Otherwise the vault cannot tell, and someone has to look.
    must_fix: bool,
    /// The full path of an environment or project, or a node.
    object: String,
    client: Option<String>,
    problem: String,
}

#[derive(Serialize)]
struct Report {
    feature_level: u32,
    findings: Vec<Finding>,
}

pub(super) async fn run(client: &Client, format: &Format) -> anyhow::Result<ExitCode> {
    let (cluster, _) = client.cluster().await?;
    ensure!(
        cluster.feature_level >= FEATURE_FLOOR,
        "this checks only the previous release, and the vault has the older feature level {}; upgrade one release at a time",
        cluster.feature_level
    );
    let mut report = Report { feature_level: cluster.feature_level, findings: Vec::new() };
    if report.feature_level < FEATURE_LEVEL {
        report.check_projects(client).await?;
        report.check_audit_logs(client).await?;
    }
    output::print(format, &report, Report::describe)?;
    let must_fix = report.findings.iter().any(|finding| finding.must_fix);
    Ok(if must_fix { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// An environment, with a client for its mount.
struct Environment<'a> {
    client: Client,
    project: &'a ProjectDetails,
    info: &'a EnvironmentInfo,
}

impl<'a> Environment<'a> {
    fn layers(&self) -> &'a [LayerInfo] {
        self.project.layers.get(&self.info.name).map_or(&[], Vec::as_slice)
    }

    fn finding(&self, must_fix: bool, client: Option<String>, problem: String) -> Finding {
        let object = format!("/{}/{}", self.project.project.mount, self.info.path);
        Finding { must_fix, object, client, problem }
    }
}

impl Report {
    async fn check_projects(&mut self, client: &Client) -> anyhow::Result<()> {
        let mut projects = Vec::new();
        for project in client.list_projects().await? {
            projects.push(client.clone().in_mount(&project.mount).read_project(&project.name).await?);
        }
        let mut environments = BTreeMap::new();
        for project in &projects {
            let mount = project.project.mount.as_str();
            for info in &project.project.environments {
                let client = client.clone().in_mount(mount).reading_stored(true);
                environments.insert((mount, info.path.as_str()), Environment { client, project, info });
            }
            if project.mask {
                let object = format!("/{mount}/{}", project.project.name);
                let problem = "`run` will exit with 1 if it masks output that goes to a pipe, as under Docker. Add --mask or \
                    --no-mask to such commands.";
                self.findings.push(Finding {
                    must_fix: false,
                    object,
                    client: None,
                    problem: problem.to_owned(),
                });
            }
        }
        for (&(mount, path), environment) in &environments {
            let layers = environment.layers().iter();
            for layer in layers.filter_map(|layer| environments.get(&(mount, layer.path.as_str()))) {
                self.check_layer(environment, layer);
            }
            self.check_map(environment).await.with_context(|| format!("failed to check /{mount}/{path}"))?;
        }
        Ok(())
    }

    fn check_layer(&mut self, environment: &Environment<'_>, layer: &Environment<'_>) {
        let name = &layer.info.path;
        for LayerInfo { path, .. } in layer.layers() {
            if *path != environment.info.path && !environment.layers().iter().any(|own| own.path == *path) {
                let problem = format!(
                    "It will not start, because it lacks {path}, a layer of its layer {name}. Add that below {name} with \
                     `project layer`."
                );
                self.findings.push(environment.finding(true, None, problem));
            }
        }
        if layer.project.expand && !environment.project.expand {
            let problem = format!(
                "Its layer {name} has references, which only the new CLI can read. Upgrade its clients first."
            );
            self.findings.push(environment.finding(false, None, problem));
        }
    }

    /// Clients read and write a folder one secret at a time, which this release does not change.
    async fn check_map(&mut self, environment: &Environment<'_>) -> anyhow::Result<()> {
        if environment.info.is_folder {
            return Ok(());
        }
        self.check_keys(environment).await?;
        if !environment.layers().is_empty() {
            self.check_readers(environment).await?;
        }
        if !environment.layers().is_empty() || environment.project.expand {
            for writer in writers(&environment.client, &environment.info.path).await? {
                let problem = "It has written the whole map, which will be refused if there are layers or references. Send \
                    `X-Vault-Layers: stored`, or pass --stored.";
                self.findings.push(environment.finding(false, Some(writer), problem.to_owned()));
            }
        }
        Ok(())
    }

    async fn check_keys(&mut self, environment: &Environment<'_>) -> anyhow::Result<()> {
        let json =
            match environment.client.read_keys(&environment.info.path).await.map(|secret| secret.material) {
                Ok(Material::Map(json)) => json,
                Err(error) if error.status() != Some(NOT_FOUND) => return Err(error.into()),
                _ => return Ok(()),
            };
        for (key, _) in read_map(json.expose())?.iter().filter(|(key, _)| key.contains(':')) {
            if let Some(variable) =
                variable_for_key(key).filter(|variable| *variable == key.replace(':', "__"))
            {
                let problem = format!(
                    "The key {key} will set {variable}. If a program reads the present variable, rename the key to that with \
                     `env mv`."
                );
                self.findings.push(environment.finding(false, None, problem));
            }
        }
        Ok(())
    }

    async fn check_readers(&mut self, environment: &Environment<'_>) -> anyhow::Result<()> {
        let client = &environment.client;
        let own = readers(client, &environment.info.path).await?;
        for layer in environment.layers().iter().filter(|layer| !layer.is_lost) {
            let secrets = match layer.is_folder {
                true => {
                    let listed = client.list_secrets(&format!("{}/", layer.path), "").await?;
                    Vec::from_iter(listed.into_iter().map(|secret| secret.name))
                }
                false => vec![layer.path.clone()],
            };
            let mut denied = BTreeSet::new();
            for secret in secrets {
                denied.extend(&own - &readers(client, &secret).await?);
            }
            for reader in denied {
                let problem = format!(
                    "It cannot read the layer {}, so it will get 403. Add the layer to its policy.",
                    layer.path
                );
                self.findings.push(environment.finding(true, Some(reader), problem));
            }
        }
        Ok(())
    }

    async fn check_audit_logs(&mut self, client: &Client) -> anyhow::Result<()> {
        let status = client.audit_status().await?;
        ensure!(
            status.unknown.is_empty(),
            "the nodes {:?} did not answer; repair them first",
            status.unknown
        );
        for node in
            status.nodes.iter().filter(|node| node.archives.is_empty() && node.retention_days.is_none())
        {
            if let Some(days) = node.expected_days.filter(|days| *days < AUDIT_DAYS_MIN) {
                let problem = format!(
                    "Its audit log holds {days} days, which will fail `status --check`. Set VAULT_AUDIT_ARCHIVE=true, or \
                     VAULT_AUDIT_RETENTION_DAYS=0 if you keep the log elsewhere."
                );
                let object = format!("node {}", node.node_id);
                self.findings.push(Finding { must_fix: false, object, client: None, problem });
            }
        }
        Ok(())
    }

    fn describe(&self) -> String {
        if self.feature_level >= FEATURE_LEVEL {
            return format!("every node runs {VERSION} or later, so there is nothing to check");
        }
        let mut paragraphs = Vec::new();
        for (must_fix, title) in [(true, "Fix before the upgrade to"), (false, "Check before the upgrade to")]
        {
            let lines = self.findings.iter().filter(|finding| finding.must_fix == must_fix).map(|finding| {
                let client = finding.client.as_ref().map(|client| format!(", {client}")).unwrap_or_default();
                format!(
                    "\n  {}\n    {}",
                    printable(&format!("{}{client}", finding.object)),
                    printable(&finding.problem)
                )
            });
            let lines = String::from_iter(lines);
            if !lines.is_empty() {
                paragraphs.push(format!("{title} {VERSION}:{lines}"));
            } else if must_fix {
                paragraphs.push(format!("Found nothing that must be fixed before the upgrade to {VERSION}."));
            }
        }
        paragraphs.push(NOT_COVERED.to_owned());
        paragraphs.join("\n\n")
    }
}

/// Returns the kind and name of everyone who can read the secret.
async fn readers(client: &Client, name: &str) -> anyhow::Result<BTreeSet<String>> {
    let report = client.check_access(None, "read", name).await?;
    ensure!(!report.partial, "the vault has too many tokens or people to list who can read {name}");
    let subjects = report.findings.into_iter().filter(|found| found.allowed).map(|found| found.subject);
    let clients =
        subjects.filter(|subject| !subject.disabled && !["role", "policy"].contains(&subject.kind.as_str()));
    Ok(clients.map(|subject| format!("{} {}", subject.kind, subject.name)).collect())
}

/// Returns the account or token, and the address, of everyone who has replaced the map.
async fn writers(client: &Client, name: &str) -> anyhow::Result<BTreeSet<String>> {
    #[derive(Deserialize)]
    struct Write {
        actor: String,
        entity: Option<Entity>,
        client: Option<String>,
    }
    #[derive(Deserialize)]
    struct Entity {
        login: Option<String>,
    }

    let limit = WRITES_MAX.to_string();
    let filter = [
        ("action", "secret.update"),
        ("outcome", "ok"),
        ("name", name),
        ("mount", client.mount()),
        ("limit", &limit),
    ];
    let mut writes = Vec::<Write>::new();
    let mut cursor = None::<String>;
    loop {
        let query =
            Vec::from_iter(filter.into_iter().chain(cursor.as_deref().map(|cursor| ("cursor", cursor))));
        let page = client.search_audit(&query).await?;
        ensure!(
            page.unreachable.is_empty(),
            "the nodes {:?} did not answer; repair them first",
            page.unreachable
        );
        for record in page.records {
            writes.push(serde_json::from_str(record.get()).context("invalid audit record")?);
        }
        cursor = page.next;
        if cursor.is_none() || writes.len() >= WRITES_MAX {
            break;
        }
    }
    let describe = |write: Write| {
        let name = write.entity.and_then(|entity| entity.login).unwrap_or(write.actor);
        format!("{name} at {}", write.client.as_deref().unwrap_or("the vault"))
    };
    Ok(writes.into_iter().map(describe).collect())
}
