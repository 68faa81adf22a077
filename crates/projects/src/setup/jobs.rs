//! Decides which CI jobs a login admits, such as those of one branch, and builds the bound claims that admit these jobs
//! and no others.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::setup::{BRANCH, GITHUB_ENVIRONMENT, PULL_REQUESTS, TAG, WORKFLOW_RUN};

use super::Answers;
use super::answers::is_word;

pub(super) const WORKFLOWS_FOLDER: &str = ".github/workflows/";
const DEFAULT_BRANCH: &str = "main";
/// The pipeline sources that a login for a pattern of branches admits. `parent_pipeline` is left out, because the child
/// pipelines of a merge request and of its branch have the same claims.
const GITLAB_BRANCH_SOURCES: [&str; 8] =
    ["push", "schedule", "web", "api", "trigger", "pipeline", "chat", "webide"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Jobs<'a> {
    /// A branch's name, or a pattern with `*`. The two cannot be confused, because Git does not allow `*` in a name.
    Branch(&'a str),
    Tag(&'a str),
    PullRequests,
    /// One GitHub workflow of the default branch, which the end of another workflow may start.
    WorkflowRun {
        branch: &'a str,
        file: &'a str,
    },
}

/// Each claim with the values that it may have.
type Claims = Vec<(&'static str, Vec<String>)>;

impl Answers {
    pub(super) fn jobs(&self) -> Jobs<'_> {
        let branch = if self.is_given(BRANCH.key) { self.get(BRANCH.key) } else { DEFAULT_BRANCH };
        match (self.get(TAG.key), self.get(WORKFLOW_RUN.key)) {
            _ if self.is_given(PULL_REQUESTS.key) => Jobs::PullRequests,
            ("", "") => Jobs::Branch(branch),
            ("", file) => Jobs::WorkflowRun { branch, file },
            (tag, _) => Jobs::Tag(tag),
        }
    }

    pub(super) fn github_environment(&self) -> Option<&str> {
        Some(self.get(GITHUB_ENVIRONMENT.key)).filter(|name| !name.is_empty())
    }

    pub(super) fn check_jobs(&self) -> Result<(), AppError> {
        if [BRANCH, TAG, PULL_REQUESTS].iter().filter(|question| self.is_given(question.key)).count() > 1 {
            return Err(AppError::Invalid(
                "a login is for a branch, for a tag, or for pull requests and their previews; set up one for each"
                    .to_owned(),
            ));
        }
        if self.is_given(WORKFLOW_RUN.key)
            && !matches!(self.jobs(), Jobs::WorkflowRun { branch, .. } if is_word(branch))
        {
            return Err(AppError::Invalid(
                "GitHub runs workflow_run only on the default branch; name that branch, and no pattern, tag or pull requests"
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

    /// Returns the bound claims for GitHub. They include the event, because the ref is also a branch for
    /// `pull_request_target`, which a fork can trigger, and for a pull request that was merged.
    ///
    /// The claims of `workflow_run` do not say whose run came before it, and repositories use that event to handle the
    /// results of forks. So only one workflow may log in, and its printed job checks the earlier run.
    pub(super) fn at_github(self, repository: &str, environment: Option<&str>) -> Claims {
        let (git_ref, events): (_, &[&str]) = match self {
            Jobs::Branch(name) => {
                (Some(format!("refs/heads/{name}")), &["push", "schedule", "workflow_dispatch"])
            }
            Jobs::Tag(name) => (Some(format!("refs/tags/{name}")), &["push", "release", "workflow_dispatch"]),
            Jobs::PullRequests => (None, &["pull_request"]),
            Jobs::WorkflowRun { branch, .. } => (
                Some(format!("refs/heads/{branch}")),
                &["push", "schedule", "workflow_dispatch", "workflow_run"],
            ),
        };
        let mut claims = vec![claim("repository", &[repository])];
        claims.extend(git_ref.map(|git_ref| claim("ref", &[&git_ref])));
        claims.push(claim("event_name", events));
        claims.extend(environment.map(|name| claim("environment", &[name])));
        if let Jobs::WorkflowRun { branch, file } = self {
            let workflow = format!("{repository}/{WORKFLOWS_FOLDER}{file}@refs/heads/{branch}");
            claims.push(claim("workflow_ref", &[&workflow]));
        }
        claims
    }

    /// Returns the bound claims for GitLab.
    ///
    /// A merge request's job has its source branch as its ref. By default, the JWT auth method refuses such a job if
    /// the role binds exactly `project_path`, `ref`, `ref_type` and `ref_protected`. A login for a single branch does
    /// not also bind `pipeline_source`, because earlier releases set it up to admit that branch's child pipelines.
    pub(super) fn at_gitlab(self, project: &str) -> Claims {
        let project = claim("project_path", &[project]);
        let (kind, name) = match self {
            Jobs::Branch(name) | Jobs::WorkflowRun { branch: name, .. } => ("branch", name),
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
