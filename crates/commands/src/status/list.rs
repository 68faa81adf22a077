//! Prints the server's list of problems, or the part of it that concerns another status command.

use hyperion_vault_api::client::{Client, ClientError};
use hyperion_vault_api::problems::{ProblemInfo, ProblemsInfo};
use hyperion_vault_core::shell::ShellCommand;

use crate::output::{Format, printable, report_error, whole_secs};

const KEY_JOBS: [&str; 6] =
    ["rewrap", "key upkeep", "key conversion", "key move", "branch key loader", "recovery backfill"];

#[derive(Clone, Copy)]
pub(crate) enum Topic {
    All,
    Cluster,
    Keys,
    Leases,
    Audit,
}

impl Topic {
    fn includes(self, problem: &ProblemInfo) -> bool {
        match (self, problem.code.as_str(), problem.subject_kind.as_str()) {
            (Topic::All, ..)
            | (_, "not_checked", _)
            | (Topic::Cluster, "commits_failing" | "time_ahead" | "settings_differ" | "two_voters", _)
            | (Topic::Cluster, _, "node")
            | (Topic::Keys, "kms_unusable" | "kms_throttled" | "key_unreadable" | "master_key_expiring", _)
            | (Topic::Keys, "compaction_failing" | "recovery_incomplete" | "rewrap_unknown", _)
            | (
                Topic::Leases,
                "revocation_overdue" | "engines_paused" | "connection_failing" | "issuing_refused",
                _,
            )
            | (Topic::Leases, "credential_rejected" | "credential_unverified" | "passwords_logged", _)
            | (Topic::Leases, "rotation_overdue" | "rotation_failing", "engine_item") => true,
            (Topic::Keys, "job_failing", _) => KEY_JOBS.contains(&problem.subject.as_str()),
            (Topic::Leases, "job_failing", kind) => kind == "engine_item" || problem.subject == "engines",
            (Topic::Audit, "job_failing", _) => problem.subject.starts_with("audit "),
            (Topic::Audit, code, _) => code.starts_with("audit_"),
            _ => false,
        }
    }
}

/// Returns a paragraph for each problem that needs attention.
pub(crate) fn paragraphs(list: &ProblemsInfo, topic: Topic) -> Vec<String> {
    let shown = Vec::from_iter(list.problems.iter().filter(|problem| topic.includes(problem)));
    let omitted = list.omitted.iter().filter(|(code, _)| shown.iter().any(|problem| problem.code == **code));
    let omitted = omitted.map(|(code, count)| printable(&format!("and {count} more with the code {code}")));
    shown.iter().copied().map(paragraph).chain(omitted).collect()
}

/// Writes to standard error, so that scripts can still parse the command's own output.
pub(crate) async fn report(client: &Client, format: &Format, topic: Topic) {
    if format.json {
        return;
    }
    match client.problems().await {
        Ok(list) => paragraphs(&list, topic).iter().for_each(|paragraph| report_error(paragraph)),
        Err(error) => report_failure(&error),
    }
}

/// The other status commands also work without the permission to read the list.
pub(crate) fn report_failure(error: &ClientError) {
    if error.status() != Some(403) {
        report_error(&format!("could not check for problems: {error}"));
    }
}

pub(super) fn paragraph(problem: &ProblemInfo) -> String {
    let ProblemInfo { severity, title, subject, code, cause, fix, .. } = problem;
    let is_general = problem.subject_kind == "cluster";
    let mut lines = vec![
        if is_general { format!("{severity}: {title}") } else { format!("{severity}: {title}: {subject}") },
        format!("  code    {code}"),
        format!("  since   {}", whole_secs(&problem.since)),
        format!("  cause   {cause}"),
        format!("  fix     {fix}"),
    ];
    lines.extend(problem.command.iter().map(|command| format!("  run     {command}")));
    if problem.acceptable {
        let command = ShellCommand::new("status")
            .option("--accept", code)
            .options("--subject", (!is_general).then_some(subject));
        lines.push(format!("  accept  {command}"));
    }
    Vec::from_iter(lines.iter().map(|line| printable(line))).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subject_controls_neither_the_terminal_nor_the_shell() {
        let text = paragraph(&ProblemInfo {
            code: "token_expiring".to_owned(),
            severity: "warning".to_owned(),
            title: "A token expires soon".to_owned(),
            subject_kind: "token".to_owned(),
            subject: "-a'; $(b)\n\x1b".to_owned(),
            since: String::new(),
            cause: String::new(),
            fix: String::new(),
            command: None,
            acceptable: true,
            silence: None,
        });
        assert!(text.ends_with(r"--subject='-a'\''; $(b)\u{a}\u{1b}'"), "{text}");
        assert_eq!(text.lines().count(), 6);
    }
}
