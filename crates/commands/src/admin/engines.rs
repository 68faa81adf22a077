//! `hyperion-vault path-help`, and what other commands learn from the declarations of the engines in this binary.

use anyhow::{Context, ensure};
use clap::Args;
use hyperion_vault_core::mount::FixedMount;
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_engine::{Disclosure, Field, FieldKind, Prominence, Route, Verb};

use super::administer;
use super::details::aligned;
use crate::output::{line, printable};
use crate::remote::Remote;

/// Show the paths of a secrets engine, or the fields of one path.
///
/// Use them with `read`, `write`, `list` and `delete`. Without an argument, this lists the types of engines.
#[derive(Args)]
#[command(after_help = "Examples:
  hyperion-vault path-help totp
  hyperion-vault path-help /team/transit/keys/orders")]
pub struct PathHelpArgs {
    /// A mount or a path below it. If it starts with a type of engine instead of a slash, no server is needed
    path: Option<String>,
    #[command(flatten)]
    remote: Remote,
}

/// The type, summary and routes of each engine. A test compares them with those of the server.
pub const ENGINES: &[(&str, &str, &[Route])] = &[
    ("transit", hyperion_vault_transit::DESCRIPTION.1, hyperion_vault_transit::ROUTES),
    ("totp", hyperion_vault_totp::DESCRIPTION.1, hyperion_vault_totp::ROUTES),
    ("pki", hyperion_vault_pki::DESCRIPTION.1, hyperion_vault_pki::ROUTES),
    ("ssh", hyperion_vault_ssh::DESCRIPTION.1, hyperion_vault_ssh::ROUTES),
    ("database", hyperion_vault_database_schema::DESCRIPTION.1, hyperion_vault_database_schema::ROUTES),
    ("aws", hyperion_vault_aws_engine::DESCRIPTION.1, hyperion_vault_aws_engine::ROUTES),
    (
        FixedMount::IDENTITY_TOKENS.kind,
        hyperion_vault_identity_tokens::DESCRIPTION.1,
        hyperion_vault_identity_tokens::ROUTES,
    ),
];

/// Returns the path at which an engine is mounted unless its admin chooses another.
pub fn default_mount(kind: &str) -> &str {
    FixedMount::of_kind(kind).map_or(kind, |fixed| fixed.path)
}

/// Returns no routes for an unknown type.
pub(crate) fn routes_of(kind: &str) -> &'static [Route] {
    ENGINES.iter().find(|(known, ..)| *known == kind).map(|(.., routes)| *routes).unwrap_or_default()
}

/// Starts a sentence about what is lost with a mount, as in `Its keys`.
pub(super) fn contents(kind: &str) -> String {
    let routes = routes_of(kind);
    let listings = routes.iter().filter(|route| route.verb == Verb::List);
    let nouns: Vec<_> = listings.filter_map(|route| Some(route.resource?.plural)).collect();
    let nouns = match nouns.split_last() {
        None => return "Any leases are revoked. Its contents".to_owned(),
        Some((only, [])) => (*only).to_owned(),
        Some((last, others)) => format!("{} and {last}", others.join(", ")),
    };
    let has_leases = routes.iter().any(|route| route.disclosure == Some(Disclosure::Leased));
    let leases = match (has_leases, routes.iter().any(|route| route.expiry_advice.is_some())) {
        (true, true) => "Its leases are revoked, but temporary credentials work until they expire. ",
        (true, false) => "Its leases are revoked. ",
        (false, _) => "",
    };
    format!("{leases}Its {nouns}")
}

pub(super) fn help(args: &PathHelpArgs) -> anyhow::Result<()> {
    let Some(path) = &args.path else {
        let types = ENGINES.iter().map(|(kind, summary, _)| ((*kind).to_owned(), *summary));
        return line(&aligned(&Vec::from_iter(types)));
    };
    let (mount, routes) = find_mount(path, &args.remote)?;
    let rest = path.trim_matches('/').get(mount.len()..).unwrap_or_default().trim_start_matches('/');
    let mount = if path.starts_with(&mount) { default_mount(&mount) } else { &mount };
    let matching = routes.iter().filter(|route| route.parameters(rest).is_some());
    let sections: Vec<_> = matching.map(|route| describe(mount, route)).collect();
    if !sections.is_empty() {
        return line(&sections.join("\n\n"));
    }
    let below = routes.iter().filter(|route| route.pattern.starts_with(rest));
    let rows: Vec<_> = below.map(|route| (usage(mount, route), route.title)).collect();
    let command = ShellCommand::program("path-help").arg(mount);
    ensure!(!rows.is_empty(), printable(&format!("no such path; `{command}` lists the paths")));
    line(&format!("{}\n\nPass one of these paths to see its fields.", aligned(&rows)))
}

fn find_mount(path: &str, remote: &Remote) -> anyhow::Result<(String, &'static [Route])> {
    let first = path.split('/').next().unwrap_or_default();
    if let routes @ [_, ..] = routes_of(first) {
        return Ok((first.to_owned(), routes));
    }
    if let Some(fixed) = FixedMount::containing(path.trim_matches('/')) {
        return Ok((fixed.path.to_owned(), routes_of(fixed.kind)));
    }
    let mount = administer(remote, async |admin| Ok(admin.mount_containing(path.trim_matches('/')).await?))?;
    let found = mount.map(|mount| (mount.path.trim_matches('/').to_owned(), routes_of(&mount.kind)));
    found.filter(|(_, routes)| !routes.is_empty()).context(
        "the path is not in a mount of an engine that `path-help` lists; for KV, see `secret --help`",
    )
}

fn usage(mount: &str, route: &Route) -> String {
    let command = match route.verb {
        Verb::Read => "read",
        Verb::List => "list",
        Verb::Write => "write",
        Verb::Patch => "PATCH",
        Verb::Delete => "delete",
    };
    printable(&format!("{command} /{mount}/{}", route.path(|field| field.name.to_uppercase())))
}

fn describe(mount: &str, route: &Route) -> String {
    let in_path = route.path_fields().iter().filter(|field| **field != Field::NAME);
    let in_path = in_path.map(|field| (format!("  {}", field.name.to_uppercase()), explain(field)));
    let in_body = route.fields.iter().map(|field| {
        let sign = if field.kind == FieldKind::Json { ":=" } else { "=" };
        let value = if field.is_secret { "-".to_owned() } else { field.kind.as_str().to_uppercase() };
        (format!("  {}{sign}{value}", field.name), explain(field))
    });
    let fields = aligned(&Vec::from_iter(in_path.chain(in_body)));
    format!("{}\n  {}\n\n{fields}", usage(mount, route), route.help).trim_end().to_owned()
}

fn explain(field: &Field) -> String {
    let mut notes = Vec::from_iter((field.prominence == Prominence::Required).then(|| "required".to_owned()));
    if field.is_secret {
        notes.push(format!("secret {}, from standard input or @FILE", field.kind.as_str()));
    }
    if let FieldKind::Choice(values) = field.kind {
        notes.push(values.join(", "));
    }
    notes.extend(field.default.map(|default| format!("default: {default}")));
    if notes.is_empty() { field.help.to_owned() } else { format!("{}\n[{}]", field.help, notes.join("; ")) }
}
