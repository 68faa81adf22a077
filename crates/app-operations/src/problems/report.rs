//! The message in which a node tells a peer what it has found.

use std::collections::BTreeMap;

use hyperion_vault_app::problem::{Code, Facts, Problem, Subject};
use hyperion_vault_core::time::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::LISTED_PER_CODE_MAX;

/// JSON, like the other requests between nodes. Older releases refuse it.
pub(super) const REQUEST: &[u8] = br#""Problems""#;
/// Keeps a response below the size limit for peer messages.
const BYTES_MAX: usize = 1024 * 1024;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Report {
    pub(super) problems: Vec<Problem>,
    /// By the name of the source.
    pub(super) facts: BTreeMap<String, Facts>,
}

#[derive(Serialize, Deserialize)]
struct Message<S> {
    problems: Vec<Entry<S>>,
    facts: BTreeMap<String, Facts>,
}

#[derive(Serialize, Deserialize)]
struct Entry<S> {
    code: String,
    subject: S,
    since_ms: u64,
    cause: String,
    fix: String,
    command: Option<String>,
}

impl Report {
    /// Sends the oldest problems of each code. Only the replicated state has more, and the peer reads that itself.
    #[must_use]
    pub(super) fn encode(mut self) -> Option<Vec<u8>> {
        self.problems.sort_by_key(|problem| (problem.code, problem.since));
        let by_code = self.problems.chunk_by(|one, next| one.code == next.code);
        let sent = by_code.flat_map(|same| same.iter().take(LISTED_PER_CODE_MAX)).cloned();
        let entries = sent.map(|Problem { code, subject, since, cause, fix, command, .. }| Entry {
            code: code.to_string(),
            subject,
            since_ms: since.as_unix_ms(),
            cause,
            fix,
            command,
        });
        let message = Message { problems: entries.collect(), facts: self.facts };
        serde_json::to_vec(&message).ok().filter(|bytes| bytes.len() <= BYTES_MAX)
    }

    /// A problem that only a newer release knows becomes `not_checked`, so that it is not lost.
    pub(super) fn decode(bytes: &[u8], sender: u64, now: Timestamp) -> Result<Report, String> {
        let message: Message<Value> =
            serde_json::from_slice(bytes).map_err(|_| "its response is malformed")?;
        let problems =
            message.problems.into_iter().map(|Entry { code, subject, since_ms, cause, fix, command }| {
                let since = Timestamp::from_unix_ms(since_ms).min(now);
                let problem = match (Code::parse(&code), serde_json::from_value(subject)) {
                    (Some(code), Ok(subject)) => Problem::new(code, subject, since, cause, fix),
                    _ => {
                        let cause = format!("node {sender} runs a newer release, and reports: {cause}");
                        Problem::new(Code::NotChecked, Subject::Check(code), since, cause, fix)
                    }
                };
                Problem { command, ..problem }
            });
        Ok(Report { problems: problems.collect(), facts: message.facts })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const MESSAGE: &str = r#"{"problems":[{"code":"disk_full","subject":{"node":2},"since_ms":0,"cause":"Full.","fix":"f","command":"c"}],"facts":{"s":{"k":"v"}}}"#;

    #[test]
    fn encoding_is_stable() {
        let report = Report::decode(MESSAGE.as_bytes(), 2, Timestamp::EPOCH).unwrap();
        assert_eq!(report.encode().unwrap(), MESSAGE.as_bytes());
    }

    #[test]
    fn keeps_the_problems_of_a_newer_release() {
        for known in ["disk_full", "node"] {
            let report =
                Report::decode(MESSAGE.replace(known, "new").as_bytes(), 2, Timestamp::EPOCH).unwrap();
            assert_eq!(report.problems[0].code, Code::NotChecked);
            assert_eq!(report.problems[0].cause, "Node 2 runs a newer release, and reports: Full.");
        }
    }
}
