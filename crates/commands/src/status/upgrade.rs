//! `status --upgrade`: asks a vault of the previous release which clients and environments this release would break.
//!
//! Each release replaces these checks with those for its own breaking changes.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use anyhow::{Context, ensure};
use hyperion_vault_api::access::SubjectInfo;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_api::history::Material;
use hyperion_vault_api::layers::{LayerInfo, ProjectDetails};
use hyperion_vault_api::projects::{EnvironmentInfo, ProjectInfo};
use hyperion_vault_api::tokens::TokenDetails;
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
const NOT_COVERED: &str = "This cannot see old CLIs, readers of past versions, writers that the audit log no longer has, the \
    keys of other maps than an environment's, or what scripts will do. See docs/reference/upgrade-steps.md.";

#[derive(Serialize)]
struct Finding {
    /// Whether a plain read will fail. Otherwise the vault cannot tell, and someone has to look.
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
            let client = client.clone().in_mount(&project.mount);
            let project = client.read_project(&project.name).await?;
            self.check_settings(&client, &project).await?;
            projects.push(project);
        }
        let logins = client.list_token_details("service").await?;
        let mut environments = BTreeMap::new();
        for project in &projects {
            let mount = project.project.mount.as_str();
            for info in &project.project.environments {
                // Both releases send the stored map to a client that asks for the layers.
                let client = client.clone().in_mount(mount).on_environment(drop);
                environments.insert((mount, info.path.as_str()), Environment { client, project, info });
            }
        }
        for (&(mount, path), environment) in &environments {
            let layers = environment.layers().iter();
            for layer in layers.filter_map(|layer| environments.get(&(mount, layer.path.as_str()))) {
                self.check_layer(environment, layer);
            }
            let checked = self.check_map(environment, &logins).await;
            checked.with_context(|| format!("failed to check /{mount}/{path}"))?;
        }
        Ok(())
    }

    async fn check_settings(&mut self, client: &Client, details: &ProjectDetails) -> anyhow::Result<()> {
        let ProjectInfo { mount, name, .. } = &details.project;
        let mut add = |problem: &str| {
            let object = format!("/{mount}/{name}");
            self.findings.push(Finding {
                must_fix: false,
                object,
                client: None,
                problem: problem.to_owned(),
            });
        };
        if details.mask {
            add(
                "`run` will exit with 1 if it masks output that goes to a pipe, as under Docker. Add --mask or --no-mask to \
                 such commands.",
            );
        }
        if !client.list_previews(name).await?.is_empty() {
            add(
                "A preview inherits its environment, so its readers will need access to that, and a job that writes its whole \
                 map must ask for the stored form.",
            );
        }
        Ok(())
    }

    fn check_layer(&mut self, environment: &Environment<'_>, layer: &Environment<'_>) {
        let name = &layer.info.path;
        for LayerInfo { path, .. } in layer.layers() {
            if *path != environment.info.path && !environment.layers().iter().any(|own| own.path == *path) {
                let problem = format!(
                    "It will not start, because it lacks {path}, a layer of its layer {name}. Share that with this project and \
                     add it below {name}, or remove it from {name}."
                );
                self.findings.push(environment.finding(true, None, problem));
            }
        }
        if layer.project.expand && !environment.project.expand {
            let problem = format!(
                "References in its layer {name} will be expanded. Check that this environment defines what they refer \
                 to, and upgrade the CLI of its readers, or their reads will fail."
            );
            self.findings.push(environment.finding(false, None, problem));
        }
    }

    /// Clients read and write a folder one secret at a time, which this release does not change.
    async fn check_map(
        &mut self,
        environment: &Environment<'_>,
        logins: &[TokenDetails],
    ) -> anyhow::Result<()> {
        let Environment { client, project, info } = environment;
        if info.is_folder {
            return Ok(());
        }
        self.check_keys(environment).await?;
        if environment.layers().is_empty() && !project.expand {
            return Ok(());
        }
        match client.read_resolved(&info.path).await {
            Ok(_) => {}
            Err(error) if error.has_code(ErrorCode::Unresolved) => {
                let problem = format!("Plain reads will fail, because it cannot be resolved: {error}");
                self.findings.push(environment.finding(true, None, problem));
            }
            Err(error) => return Err(error.into()),
        }
        self.check_readers(environment, logins).await?;
        for writer in writers(client, &info.path).await? {
            let problem = "It has written the whole map, which will be refused if there are layers or references. Send \
                `X-Vault-Layers: stored`, or pass --stored.";
            self.findings.push(environment.finding(false, Some(writer), problem.to_owned()));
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

    async fn check_readers(
        &mut self,
        environment: &Environment<'_>,
        logins: &[TokenDetails],
    ) -> anyhow::Result<()> {
        let client = &environment.client;
        let layers = Vec::from_iter(environment.layers().iter().filter(|layer| !layer.is_lost));
        if layers.is_empty() {
            return Ok(());
        }
        let subjects = allowed(client, None, &environment.info.path).await?;
        // A running login lacks the policies that its login role has got since. Equal ones need only one question.
        let policies = BTreeSet::from_iter(subjects.iter().flat_map(|subject| &subject.policies));
        let logins =
            logins.iter().filter(|login| login.policies.iter().any(|policy| policies.contains(policy)));
        let logins = BTreeMap::from_iter(
            logins.map(|login| ((&login.identity, &login.policies, &login.roles), login)),
        );
        let logins = Vec::from_iter(logins.into_values());
        let own = readers(client, subjects, &logins, &environment.info.path).await?;
        for layer in layers {
            let mut secrets = vec![layer.path.clone()];
            if layer.is_folder {
                let listed = client.list_secrets(&format!("{}/", layer.path), "").await?;
                secrets = Vec::from_iter(listed.into_iter().map(|secret| secret.name));
            }
            let mut denied = BTreeSet::new();
            for secret in secrets {
                let subjects = allowed(client, None, &secret).await?;
                denied.extend(&own - &readers(client, subjects, &logins, &secret).await?);
            }
            for (kind, name) in denied {
                let problem = format!(
                    "It cannot read the layer {}, so it will get 403. Add the layer to a policy that it already has.",
                    layer.path
                );
                // The members of a group are listed themselves, and may have the layer in another way.
                self.findings.push(environment.finding(
                    kind != "group",
                    Some(format!("{kind} {name}")),
                    problem,
                ));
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
            } else if must_fix && self.findings.is_empty() {
                paragraphs.push(format!(
                    "Found no client or environment that the upgrade to {VERSION} would break."
                ));
            }
        }
        paragraphs.push(NOT_COVERED.to_owned());
        paragraphs.join("\n\n")
    }
}

/// Returns everyone who can read the secret, or only `who` if they can.
async fn allowed(client: &Client, who: Option<&str>, name: &str) -> anyhow::Result<Vec<SubjectInfo>> {
    let report = match client.check_access(who, "read", name).await {
        // The login has ended meanwhile.
        Err(error) if who.is_some() && error.status() == Some(NOT_FOUND) => return Ok(Vec::new()),
        report => report?,
    };
    ensure!(!report.partial, "the vault has too many tokens or people to list who can read {name}");
    let findings = report.findings.into_iter().filter(|found| found.allowed && !found.subject.disabled);
    Ok(findings.map(|found| found.subject).collect())
}

/// Returns the kind and name of the clients among the secret's `subjects`, and of those of `logins` that can read it.
async fn readers(
    client: &Client,
    subjects: Vec<SubjectInfo>,
    logins: &[&TokenDetails],
    name: &str,
) -> anyhow::Result<BTreeSet<(String, String)>> {
    let clients = subjects.into_iter().filter(|subject| subject.kind != "role" && subject.kind != "policy");
    let mut readers = BTreeSet::from_iter(clients.map(|subject| (subject.kind, subject.name)));
    for TokenDetails { name: accessor, identity, .. } in logins {
        if !allowed(client, Some(accessor), name).await?.is_empty() {
            readers.insert((
                "login".to_owned(),
                format!("{accessor} of {}", identity.as_deref().unwrap_or("a token")),
            ));
        }
    }
    Ok(readers)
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
