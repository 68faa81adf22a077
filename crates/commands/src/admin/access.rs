//! `hyperion-vault access`: who has access, and why.

mod evidence;
mod gaps;
pub(crate) mod remaining_access;
mod requests;
mod seen;
mod uses;

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use hyperion_vault_api::access::{AccessFinding, SubjectInfo, SubjectList};
use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_core::policy::ACTIONS;

use super::warn;
use crate::failure::{DENIED, with_hint};
use crate::output::{self, Format, or_dash, printable, report_error, table};
use crate::remote::{MountRemote, block_on};

const PARTIAL: &str = "the vault has too many entities or tokens to examine all of them";
const NOT_LISTED: &str =
    "Disabled people, shares and wrapped responses are not listed. `access check` names those of one person.";

/// Ask for access, decide on requests, and review who has access
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault access request shop --read prod --reason INC-7
  hyperion-vault access check ada read shop/db")]
pub struct AccessArgs {
    #[command(subcommand)]
    command: AccessCommand,
    #[command(flatten)]
    remote: MountRemote,
}

#[derive(Subcommand)]
enum AccessCommand {
    #[command(flatten)]
    Requests(requests::RequestCommand),
    Evidence(evidence::Evidence),
    Check(Check),
    WhoCan(WhoCan),
    Holders(Holders),
    People(People),
    Uses(uses::Uses),
    Kept(remaining_access::RemainingAccess),
    Seen(seen::Seen),
    Gaps(gaps::Gaps),
}

/// Explain whether someone may do something with a secret or any other path.
///
/// Exits with 0 if they may, also under a condition, and with 4 if not. A person may do what any of their linked accounts may. If several subjects have the name, all must be allowed.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault access check ada read shop/db
  hyperion-vault access check ada read /database/creds/app
  hyperion-vault access check login-role:github/shop update shop/db")]
struct Check {
    /// Person, machine, login role, group, token, accessor, role or policy. KIND:NAME selects one kind
    who: String,
    #[command(flatten)]
    question: Question,
}

/// List everyone who may do something with a secret or any other path.
///
/// It leaves out disabled people, shares and wrapped responses. `access check` names those of one person. Exits with 1 if the vault has too many entities or tokens to examine all of them.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault access who-can read shop/db")]
struct WhoCan {
    #[command(flatten)]
    question: Question,
}

#[derive(Args)]
struct Question {
    /// The operation
    #[arg(value_parser = PossibleValuesParser::new(ACTIONS.map(|(name, _)| name)))]
    action: String,
    /// Secret name, or a full path such as /payroll/key or /sys/mounts. It need not exist
    name: String,
    #[command(flatten)]
    format: Format,
}

/// List those who would lose access if a role or policy were deleted.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault access holders --role shop")]
struct Holders {
    /// Role name
    #[arg(long, required_unless_present = "policy", conflicts_with = "policy")]
    role: Option<String>,
    /// Policy name
    #[arg(long)]
    policy: Option<String>,
    #[command(flatten)]
    format: Format,
}

/// List users, and everyone who has used single sign-on.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault access people")]
struct People {
    #[command(flatten)]
    format: Format,
}

pub(super) fn run(args: &AccessArgs) -> anyhow::Result<ExitCode> {
    let client = args.remote.client()?;
    block_on(async {
        let (format, listed) = match &args.command {
            AccessCommand::Check(Check { who, question }) => {
                return review(&client, Some(who), question).await;
            }
            AccessCommand::WhoCan(WhoCan { question }) => return review(&client, None, question).await,
            AccessCommand::Holders(Holders { role: Some(role), format, .. }) => {
                (format, client.holders("role", role).await)
            }
            AccessCommand::Holders(Holders { policy, format, .. }) => {
                (format, client.holders("policy", policy.as_deref().unwrap_or_default()).await)
            }
            AccessCommand::Requests(command) => return command.run(&client).await,
            AccessCommand::Evidence(evidence) => return evidence.run(&client).await,
            AccessCommand::Gaps(gaps) => return gaps.run(&client).await.map(|()| ExitCode::SUCCESS),
            AccessCommand::Uses(uses) => return uses.run(&client).await.map(|()| ExitCode::SUCCESS),
            AccessCommand::Seen(seen) => return seen.run(&client).await.map(|()| ExitCode::SUCCESS),
            AccessCommand::Kept(kept) => return kept.run(&client).await.map(|()| ExitCode::SUCCESS),
            AccessCommand::People(People { format }) => (format, client.people().await),
        };
        let listed = listed.map_err(with_hint)?;
        output::print(format, &listed, subjects_table)?;
        anyhow::ensure!(!listed.partial, "the list is incomplete: {PARTIAL}");
        Ok(ExitCode::SUCCESS)
    })
}

async fn review(client: &Client, who: Option<&str>, question: &Question) -> anyhow::Result<ExitCode> {
    let report = client.check_access(who, &question.action, &question.name).await.map_err(with_hint)?;
    report.warnings.iter().for_each(|warning| warn(warning));
    output::print(&question.format, &report, |_| match who {
        Some(_) => report
            .findings
            .iter()
            .map(|found| explanation(found, &report.known_as))
            .collect::<Vec<_>>()
            .join("\n"),
        None => table(
            ["NAME", "KIND", "REASON"],
            by_person(&report.findings, |found| &found.subject, &report.linked)
                .iter()
                .filter_map(|logins| row(logins, &report.known_as)),
        ),
    })?;
    if who.is_none() && !question.format.json {
        report_error(NOT_LISTED);
    }
    if report.partial {
        anyhow::ensure!(who.is_some(), "the list is incomplete: {PARTIAL}");
        warn(PARTIAL);
    }
    let is_allowed = report.findings.iter().all(|finding| finding.allowed);
    Ok(if is_allowed { ExitCode::SUCCESS } else { ExitCode::from(DENIED) })
}

fn label<'a>(subject: &'a SubjectInfo, known_as: &'a BTreeMap<String, String>) -> &'a str {
    known_as.get(&subject.name).unwrap_or(&subject.name)
}

fn explanation(finding: &AccessFinding, known_as: &BTreeMap<String, String>) -> String {
    let AccessFinding { subject, allowed, reasons } = finding;
    let answer = match (allowed, finding.is_conditional()) {
        (true, true) => "depends",
        (true, false) => "yes",
        (false, _) => "no",
    };
    let head = format!("{answer}: {} {}", subject.kind, label(subject, known_as));
    let none = reasons.is_empty().then(|| "  no role or policy has a matching rule".to_owned());
    let lines =
        [head].into_iter().chain(reasons.iter().map(|reason| format!("  {}", reason.text))).chain(none);
    lines.map(|line| printable(&line)).collect::<Vec<_>>().join("\n")
}

/// Puts the linked logins of each person together. Any other subject is alone.
fn by_person<'a, T>(
    all: &'a [T],
    subject: impl Fn(&T) -> &SubjectInfo,
    linked: &BTreeMap<String, String>,
) -> Vec<Vec<&'a T>> {
    let mut people = Vec::<Vec<&T>>::new();
    let mut positions = BTreeMap::new();
    for each in all {
        let first = linked.get(&subject(each).name).filter(|_| subject(each).kind == "person");
        let position = first.map_or(people.len(), |first| *positions.entry(first).or_insert(people.len()));
        match people.get_mut(position) {
            Some(logins) => logins.push(each),
            None => people.push(vec![each]),
        }
    }
    people
}

fn row(logins: &[&AccessFinding], known_as: &BTreeMap<String, String>) -> Option<[String; 3]> {
    let names = Vec::from_iter(logins.iter().map(|finding| label(&finding.subject, known_as)));
    let finding = logins.first()?;
    let reasons: Vec<_> = finding.reasons.iter().map(|reason| reason.text.as_str()).collect();
    Some([names.join(", "), finding.subject.kind.clone(), reasons.join("; ")])
}

fn subjects_table(listed: &SubjectList) -> String {
    let people = by_person(&listed.subjects, |subject| subject, &listed.linked);
    let rows = people.iter().filter_map(|logins| {
        let subject = logins.first()?;
        let owned = logins.iter().filter_map(|login| listed.owned_projects.get(&login.name)).flatten();
        let owned = Vec::from_iter(BTreeSet::from_iter(owned).into_iter().cloned());
        let mut state = state(subject).to_owned();
        if !owned.is_empty() {
            state = format!("{state}, owns {}", owned.join(" "));
        }
        let grants = |kind: &str| {
            let all = BTreeSet::from_iter(logins.iter().flat_map(|login| marked_grants(listed, login, kind)));
            or_dash((!all.is_empty()).then(|| Vec::from_iter(all).join(" ")))
        };
        let names = Vec::from_iter(logins.iter().map(|login| label(login, &listed.known_as)));
        Some([names.join(", "), subject.kind.clone(), state, grants("role"), grants("policy")])
    });
    table(["NAME", "KIND", "STATE", "ROLES", "POLICIES"], rows)
}

fn state(subject: &SubjectInfo) -> &'static str {
    match subject {
        SubjectInfo { disabled: true, .. } => "disabled",
        SubjectInfo { invited: true, .. } => "invited",
        SubjectInfo { not_enrolled: true, .. } => "active, not enrolled",
        _ => "active",
    }
}

/// Returns a subject's roles or policies, and marks those that it has only for a time.
fn marked_grants(listed: &SubjectList, subject: &SubjectInfo, kind: &str) -> Vec<String> {
    let old = listed.old_tokens.get(&subject.name).map(Vec::as_slice).unwrap_or_default();
    let temporary = listed.temporary.get(&subject.name).filter(|_| kind == "role");
    let names = if kind == "role" { &subject.roles } else { &subject.policies };
    let marked = names.iter().map(|name| match old.contains(&format!("{kind}:{name}")) {
        true => format!("{name} (old token)"),
        false => match temporary.and_then(|roles| roles.get(name)) {
            Some(terms) => format!("{name} ({terms})"),
            None => name.clone(),
        },
    });
    marked.collect()
}

/// Prints who loses access by a deletion to standard error. A failure to find out doesn't prevent the deletion.
pub(crate) fn show_holders(holders: Result<SubjectList, ClientError>) {
    match holders {
        Ok(holders) if holders.subjects.is_empty() && !holders.partial => report_error("nobody loses access"),
        Ok(holders) => {
            report_error(&format!("these lose access:\n{}", subjects_table(&holders)));
            if holders.partial {
                warn(PARTIAL);
            }
        }
        Err(error) => warn(&format!("cannot show who loses access: {error}")),
    }
}
