//! Which CI jobs a login admits, and the claims that tell them from all others.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::setup::{BRANCH, PULL_REQUESTS, TAG};

use super::Answers;

const DEFAULT_BRANCH: &str = "main";
/// Leaves out `parent_pipeline`, because the child pipelines of a merge request and of its branch have the same claims.
const GITLAB_BRANCH_SOURCES: [&str; 8] =
    ["push", "schedule", "web", "api", "trigger", "pipeline", "chat", "webide"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Jobs<'a> {
    /// A name, or a pattern with `*`, which Git does not allow in a name.
    Branch(&'a str),
    Tag(&'a str),
    PullRequests,
}

/// Each claim with the values that it may have.
type Claims = Vec<(&'static str, Vec<String>)>;

impl Answers {
    pub(super) fn jobs(&self) -> Jobs<'_> {
        match (self.get(BRANCH.key), self.get(TAG.key)) {
            _ if self.is_given(PULL_REQUESTS.key) => Jobs::PullRequests,
            ("", "") => Jobs::Branch(DEFAULT_BRANCH),
            ("", tag) => Jobs::Tag(tag),
            (branch, _) => Jobs::Branch(branch),
        }
    }

    pub(super) fn check_jobs(&self) -> Result<(), AppError> {
        if [BRANCH, TAG, PULL_REQUESTS].iter().filter(|question| self.is_given(question.key)).count() > 1 {
            return Err(AppError::Invalid(
                "a login is for a branch, for a tag, or for pull requests and their previews; set up one for each"
                    .to_owned(),
            ));
        }
        Ok(())
    }
}

impl Jobs<'_> {
    pub(super) fn is_pattern(self) -> bool {
        matches!(self, Jobs::Branch(name) | Jobs::Tag(name) if name.contains('*'))
    }

    /// The ref alone is not enough: it is a branch for `pull_request_target`, which a fork can trigger, and for a pull
    /// request that was merged.
    pub(super) fn at_github(self, repository: &str) -> Claims {
        let (git_ref, events): (_, &[&str]) = match self {
            Jobs::Branch(name) => {
                (Some(format!("refs/heads/{name}")), &["push", "schedule", "workflow_dispatch"])
            }
            Jobs::Tag(name) => (Some(format!("refs/tags/{name}")), &["push", "release", "workflow_dispatch"]),
            Jobs::PullRequests => (None, &["pull_request"]),
        };
        let mut claims = vec![claim("repository", &[repository])];
        claims.extend(git_ref.map(|git_ref| claim("ref", &[&git_ref])));
        claims.push(claim("event_name", events));
        claims
    }

    /// The ref of a merge request is its source branch. The JWT method refuses it for a role with these four claims.
    /// A login for one branch binds no more, because earlier releases set it up to admit that branch's child pipelines.
    pub(super) fn at_gitlab(self, project: &str) -> Claims {
        let project = claim("project_path", &[project]);
        let (kind, name) = match self {
            Jobs::Branch(name) => ("branch", name),
            Jobs::Tag(name) => ("tag", name),
            Jobs::PullRequests => return vec![project, claim("pipeline_source", &["merge_request_event"])],
        };
        let mut claims = vec![project, claim("ref", &[name]), claim("ref_type", &[kind])];
        claims.push(claim("ref_protected", &["true"]));
        if matches!(self, Jobs::Branch(_)) && self.is_pattern() {
            claims.push(claim("pipeline_source", &GITLAB_BRANCH_SOURCES));
        }
        claims
    }
}

fn claim(name: &'static str, values: &[&str]) -> (&'static str, Vec<String>) {
    (name, values.iter().map(|value| (*value).to_owned()).collect())
}

/// Returns a branch or tag without `prefix`, or `None` if no ref of that kind could match it.
pub(super) fn short_ref<'a>(answer: &'a str, prefix: &str) -> Option<&'a str> {
    let name = answer.strip_prefix(prefix).unwrap_or(answer);
    let is_other_kind =
        ["refs/heads/", "refs/tags/", "refs/pull/"].iter().any(|other| name.starts_with(other));
    (!is_other_kind && !name.is_empty() && !name.contains(['?', '[', ' '])).then_some(name)
}
