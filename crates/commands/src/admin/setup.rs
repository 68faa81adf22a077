//! `hyperion-vault setup`: guided setup of a login. Its flags and prompts are generated from the server's questions.

mod method;
mod pki;
mod project;
mod ssh;

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::path::Path;

use anyhow::bail;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, Subcommand};
use hyperion_vault_api::access::{SetupReport, SetupRequest};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::server_ca::{FINGERPRINT_OPTION, FINGERPRINT_VARIABLE};
use hyperion_vault_core::setup::{Provider, Question, Style};
use hyperion_vault_core::shell::ShellCommand;
use hyperion_vault_trust::{names_private_ca, parse_certificates};
use zeroize::Zeroizing;

use self::project::{PreviewFlags, ProjectFlags};
use crate::failure::with_hint;
use crate::input::{read_pem, read_text};
use crate::output::{self, Format, printable, report_error};
use crate::project::Scope;
use crate::remote::{Remote, block_on};
use crate::value_input::{self, InputMode};

const PEM_BYTES_MAX: u64 = 256 * 1024;
/// A vault prints no fingerprint once it has another issuer. A new client of its own CA would fail when that is retired.
const FORMER_CA_NOTE: &str = " You still verify the vault with its former private CA. Don't give that to new clients: they \
    must trust the present issuer, at a name that it certifies.";

/// Set up a login or a certificate authority, and print the snippet to paste
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault setup github --repository org/shop --role shop")]
pub struct SetupArgs {
    #[command(subcommand)]
    subject: Subject,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Subcommand)]
enum Subject {
    #[command(flatten)]
    Login(Flags),
    Pki(pki::PkiSetupArgs),
    Ssh(ssh::SshSetupArgs),
}

/// The chosen provider and the values of its flags.
struct Flags {
    provider: Provider,
    given: BTreeMap<&'static str, String>,
    /// `None` for a provider that only an admin can set up.
    project: Option<ProjectFlags>,
    previews: PreviewFlags,
    format: Format,
}

/// Secrets and certificates come from files.
fn flag(question: &Question) -> String {
    let suffix = if matches!(question.style, Style::Pem | Style::Secret) { "-file" } else { "" };
    // `--ca-file` is the CA of the connection to the vault.
    let prefix = if question.style == Style::Pem { "server-" } else { "" };
    format!("{prefix}{}{suffix}", question.key.replace('_', "-"))
}

fn command(provider: Provider) -> Command {
    let arguments = provider.questions().iter().map(|question| {
        let default = question
            .default
            .filter(|default| !default.is_empty())
            .map(|default| format!(" [default: {default}]"));
        let value = if matches!(question.style, Style::Pem | Style::Secret) { "FILE" } else { "TEXT" };
        let help = question.hint.to_owned() + &default.unwrap_or_default();
        let argument = Arg::new(question.key).long(flag(question)).help(help);
        if question.style == Style::Switch {
            argument.action(ArgAction::SetTrue)
        } else {
            argument.value_name(value)
        }
    });
    let example = match provider {
        Provider::GitHub => "--repository org/shop",
        Provider::GitLab => "--project org/shop",
        Provider::Kubernetes => "--namespace prod --service-account shop",
        Provider::Ldap => "--url ldaps://dc1.example.com --sample-user ada --group ops",
        Provider::SingleSignOn => "--issuer https://issuer.example --client-id vault --group ops",
    };
    let example = ShellCommand::new("setup").arg(provider.name()).literal(example);
    let start = format!("\n  {example}");
    let command = Command::new(provider.name()).args(arguments);
    let command = match project::is_offered(provider) {
        true if provider.has_pull_requests() => PreviewFlags::augment_args(ProjectFlags::augment_args(command))
            .after_help(format!(
                "Examples:{start} --role shop{start} --in shop --read prod{start} --in shop --read prod --tag 'v*'\
                 {start} --in shop --previews preview"
            )),
        true => ProjectFlags::augment_args(command)
            .after_help(format!("Examples:{start} --role shop{start} --in shop --read prod")),
        false => command.after_help(format!("Example:{start} --role shop")),
    };
    Format::augment_args(command)
        .about(format!("Set up {}. On a terminal, it asks for missing answers", provider.title()))
        .long_about(None)
}

impl Subcommand for Flags {
    fn augment_subcommands(parent: Command) -> Command {
        parent.subcommands(Provider::ALL.map(command))
    }

    fn augment_subcommands_for_update(parent: Command) -> Command {
        Flags::augment_subcommands(parent)
    }

    fn has_subcommand(name: &str) -> bool {
        Provider::parse(name).is_ok()
    }
}

impl FromArgMatches for Flags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Flags, clap::Error> {
        let chosen =
            matches.subcommand().and_then(|(name, matches)| Some((Provider::parse(name).ok()?, matches)));
        let (provider, matches) =
            chosen.ok_or_else(|| clap::Error::new(clap::error::ErrorKind::MissingSubcommand))?;
        let value = |question: &Question| match question.style {
            Style::Switch => matches.get_flag(question.key).then(|| true.to_string()),
            _ => matches.get_one::<String>(question.key).cloned(),
        };
        let given = provider
            .questions()
            .iter()
            .filter_map(|question| Some((question.key, value(question)?)))
            .collect();
        let previews = match provider.has_pull_requests() {
            true => PreviewFlags::from_arg_matches(matches)?,
            false => PreviewFlags::default(),
        };
        let project =
            project::is_offered(provider).then(|| ProjectFlags::from_arg_matches(matches)).transpose()?;
        Ok(Flags { provider, given, project, previews, format: Format::from_arg_matches(matches)? })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Flags::from_arg_matches(matches).map(|flags| *self = flags)
    }
}

pub(super) fn run(SetupArgs { subject, remote }: &SetupArgs) -> anyhow::Result<()> {
    match subject {
        Subject::Login(flags) => set_up_login(flags, remote),
        Subject::Pki(args) => pki::run(args, remote),
        Subject::Ssh(args) => ssh::run(args, remote),
    }
}

fn add_login(flags: &Flags, remote: &Remote) -> anyhow::Result<SetupReport> {
    if let Some(ProjectFlags { scope: Scope { project: Some(name) }, levels }) = &flags.project {
        return project::add_login(name, levels, flags, remote);
    }
    let client = remote.client()?;
    let mut answers = BTreeMap::new();
    for question in flags.provider.questions() {
        answers.insert(question.key.to_owned(), answer(question, flags, remote)?);
    }
    let request = SetupRequest { answers };
    block_on(async { client.set_up_login(flags.provider.name(), &request).await.map_err(with_hint) })
}

fn set_up_login(flags: &Flags, remote: &Remote) -> anyhow::Result<()> {
    let mut report = add_login(flags, remote)?;
    // The server knows only a CA of its own, and not that of a certificate that it was given.
    let printed = [report.instructions.as_str(), &report.snippet].concat();
    if let Some(file) = remote.ca_file()
        && !printed.contains(FINGERPRINT_VARIABLE)
        && !printed.contains(FINGERPRINT_OPTION)
    {
        let is_former = read_pem(&file, PEM_BYTES_MAX).is_ok_and(|pem| is_vault_ca(&pem));
        let note = if is_former { FORMER_CA_NOTE } else { private_ca_note(flags.provider) };
        report.instructions.push_str(note);
    }
    if !flags.format.json {
        report.created.iter().for_each(|created| report_error(&printable(&format!("created {created}"))));
        report_error(&printable(&report.instructions));
    }
    output::print(&flags.format, &report, |report| {
        report.snippet.lines().map(printable).collect::<Vec<_>>().join("\n")
    })
}

/// Whether the file holds only CAs that `server init` created.
fn is_vault_ca(pem: &[u8]) -> bool {
    parse_certificates(pem).is_ok_and(|all| all.iter().all(names_private_ca))
}

fn private_ca_note(provider: Provider) -> &'static str {
    match provider {
        Provider::GitHub | Provider::GitLab | Provider::Kubernetes => {
            " You verify the vault with a CA file, so the workload needs it too: add that certificate to the repository or \
             image, and set VAULT_CACERT to its path beside VAULT_ADDR."
        }
        Provider::Ldap | Provider::SingleSignOn => {
            " You verify the vault with a CA file, so others need it too, for `login --ca-file`."
        }
    }
}

/// Without any flag, a terminal user is asked every question. Otherwise only those that have no default are asked.
fn answer(question: &Question, flags: &Flags, remote: &Remote) -> anyhow::Result<SecretText> {
    let own_address = remote.addresses().into_iter().next().unwrap_or_default();
    let default = if question.key == "vault_url" { Some(own_address.as_str()) } else { question.default };
    let text = |text: &str| SecretText::new(Zeroizing::new(text.to_owned()));
    let read_file = |path: &str| match question.style {
        Style::Word | Style::Line => Ok(text(path)),
        Style::Switch => match path.to_ascii_lowercase().as_str() {
            "y" | "yes" | "true" => Ok(text("true")),
            "" | "n" | "no" | "false" => Ok(text("")),
            _ => bail!("answer yes or no"),
        },
        _ if path.is_empty() => Ok(text("")),
        Style::Pem => read_text(Path::new(path), PEM_BYTES_MAX).map(SecretText::new),
        Style::Secret => value_input::read(question.label, Some(Path::new(path)), InputMode::Text, false, ""),
    };
    // Single sign-on needs a group or a claim, although each is optional.
    let audience = ["group", "claim"];
    let is_needed =
        audience.contains(&question.key) && !audience.iter().any(|key| flags.given.contains_key(key));
    match (flags.given.get(question.key), default, io::stdin().is_terminal()) {
        (Some(value), ..) => read_file(value),
        (None, None, true) if question.style == Style::Secret => {
            value_input::read(question.label, None, InputMode::Text, false, "")
        }
        (None, Some(default), true) if flags.given.is_empty() || is_needed => {
            read_file(&ask(question, default)?)
        }
        (None, Some(default), _) => Ok(text(default)),
        (None, None, true) => read_file(&ask(question, "")?),
        (None, None, false) => bail!("--{} is required: {}", flag(question), question.hint),
    }
}

fn ask(question: &Question, default: &str) -> anyhow::Result<String> {
    let file = if matches!(question.style, Style::Pem | Style::Secret) { " file" } else { "" };
    let shown = if question.style == Style::Switch {
        " [y/N]".to_owned()
    } else if question.default.is_some() || !default.is_empty() {
        format!(" [{default}]")
    } else {
        String::new()
    };
    let line = crate::prompt::line(&format!("{}.\n{}{file}{shown}: ", question.hint, question.label))?;
    Ok(Some(line.trim()).filter(|line| !line.is_empty()).unwrap_or(default).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn says_how_each_client_trusts_a_private_ca() {
        assert!(private_ca_note(Provider::GitHub).contains("VAULT_CACERT"));
        assert!(private_ca_note(Provider::Ldap).contains("--ca-file"));
    }
}
