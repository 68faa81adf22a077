//! The options of `status` that accept a risk, or silence a problem for a time.

use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_api::problems::{ProblemsInfo, SilenceInfo, SilenceRequest, UnsilenceRequest};

use crate::duration::parse_secs;
use crate::failure::with_upgrade_hint;
use crate::output::{self, Format, or_dash, printable, report_error, table, whole_secs};
use crate::remote::block_on;

#[derive(Args)]
pub(super) struct SilenceArgs {
    /// Accept the risk with this code permanently
    #[arg(long, value_name = "CODE", group = "decision")]
    accept: Option<String>,
    /// Silence the problems with this code for a time
    #[arg(long, value_name = "CODE", group = "decision", requires = "duration")]
    silence: Option<String>,
    /// Undo --accept or --silence
    #[arg(long, value_name = "CODE", group = "decision")]
    unsilence: Option<String>,
    /// How long the silence lasts, such as 2h or 7d
    #[arg(long = "for", value_name = "DURATION", value_parser = parse_secs)]
    #[arg(requires = "decision", conflicts_with_all = ["unsilence", "check"])]
    duration: Option<u64>,
    /// Only for this subject, as the list names it
    #[arg(long, value_name = "NAME", requires = "decision", conflicts_with = "check")]
    subject: Option<String>,
    /// A note for the other admins
    #[arg(long, value_name = "TEXT", requires = "decision", conflicts_with_all = ["unsilence", "check"])]
    reason: Option<String>,
}

pub(super) enum Decision {
    Silence(SilenceRequest),
    Unsilence(UnsilenceRequest),
}

impl SilenceArgs {
    pub(super) fn decision(&self) -> Option<Decision> {
        let subject = self.subject.clone();
        if let Some(code) = self.unsilence.clone() {
            return Some(Decision::Unsilence(UnsilenceRequest { code, subject }));
        }
        let code = self.accept.as_ref().or(self.silence.as_ref())?.clone();
        let reason = self.reason.clone();
        Some(Decision::Silence(SilenceRequest { code, subject, duration_secs: self.duration, reason }))
    }
}

impl Decision {
    pub(super) fn send(&self, client: &Client, format: &Format) -> anyhow::Result<()> {
        block_on(async {
            let result = match self {
                Decision::Silence(request) => client.silence_problem(request).await.map(Some),
                Decision::Unsilence(request) => client.unsilence_problem(request).await.map(|()| None),
            };
            let silence = result.map_err(with_upgrade_hint)?;
            let list = client.problems().await;
            output::print(format, &silence, |silence| {
                silence.as_ref().map_or("ended the silence".to_owned(), describe)
            })?;
            // This is right before planned work, but it may also be a mistyped subject.
            if silence.zip(list.ok()).is_some_and(|(silence, list)| covered(&list, &silence) == 0) {
                report_error("note: it matches no current problem");
            }
            Ok(())
        })
    }
}

fn describe(silence: &SilenceInfo) -> String {
    let code = &silence.code;
    let subject = silence.subject.as_ref().map(|subject| format!(" for {subject}")).unwrap_or_default();
    printable(&match &silence.until {
        Some(until) => format!("silenced {code}{subject} until {}", whole_secs(until)),
        None => format!("accepted {code}{subject}"),
    })
}

/// Counts the current problems that a silence hides.
fn covered(list: &ProblemsInfo, silence: &SilenceInfo) -> usize {
    let alike = list.silenced.iter().filter(|problem| problem.code == silence.code);
    // The server names only one of the silences that cover a problem.
    let is_named = |subject: &str| silence.subject.as_deref().is_none_or(|own| own == subject);
    alike.filter(|problem| problem.silence.as_ref() == Some(silence) || is_named(&problem.subject)).count()
}

/// Returns a table of the silences in force, if there are any.
pub(super) fn overview(list: &ProblemsInfo) -> Option<String> {
    let rows = list.silences.iter().map(|silence| {
        [
            silence.code.clone(),
            silence.subject.as_deref().unwrap_or("all").to_owned(),
            covered(list, silence).to_string(),
            silence.until.as_deref().map_or("accepted".to_owned(), whole_secs),
            silence.created_by.clone(),
            or_dash(silence.reason.as_ref()),
        ]
    });
    (!list.silences.is_empty())
        .then(|| table(["SILENCED", "SUBJECT", "HIDES", "UNTIL", "BY", "REASON"], rows))
}
