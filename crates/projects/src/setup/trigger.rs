//! Writes the conditions of a printed CI job, so that it runs only for the events that its login admits, and only after
//! the project's tests.

use super::jobs::{Jobs, WORKFLOWS_FOLDER};
use super::{Answers, Provider};

/// The job of a fork gets no ID token, and would fail.
const GITHUB_UNLESS_FORK: &str = "github.event.pull_request.head.repo.full_name == github.repository";
const GITHUB_NEEDS: &str =
    " If that workflow has tests, add `needs:` with their jobs, so that this one waits for them.";

const GITLAB_IF_MERGE_REQUEST: &str = "$CI_PIPELINE_SOURCE == \"merge_request_event\" && \
    $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_MERGE_REQUEST_PROJECT_ID";
const GITLAB_IF_PROTECTED: &str = "$CI_COMMIT_REF_PROTECTED == \"true\"";
/// Without `workflow:rules`, jobs that have no rules stay out of merge request pipelines, which alone decide whether a
/// request can be merged. A protected branch keeps its own pipeline, because that one deploys.
const GITLAB_ONE_PIPELINE: &str = r#"workflow:
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH && $CI_OPEN_MERGE_REQUESTS && $CI_COMMIT_REF_PROTECTED != "true"
      when: never
    - when: always
"#;
const GITLAB_STAGES: &str = "Add this to .gitlab-ci.yml. If the file lists `stages`, it needs `deploy` after the stages of its tests.";
const GITLAB_OTHER_JOBS: &str = " `workflow:rules` brings your other jobs into the merge request's pipeline, so that failing \
    tests still block a merge. If the file has a `workflow`, merge the two. Test jobs with their own `rules` or `only` must \
    admit merge requests too.";

pub(super) struct Trigger {
    /// Sentences that say where the snippet goes.
    pub instructions: String,
    /// The top-level keys before the job.
    pub header: String,
    /// Keys of the job, each line after a line break.
    pub keys: String,
}

impl Trigger {
    pub(super) fn new(answers: &Answers) -> Trigger {
        if answers.provider() != Provider::GitHub {
            return at_gitlab(answers.jobs());
        }
        let mut trigger = at_github(answers.jobs());
        if let Some(name) = answers.github_environment() {
            trigger.keys += &format!("\nenvironment: \"{name}\"");
            trigger.instructions += &format!(
                " In the repository's settings, create the environment {name} with these capitals, and give it its \
                 reviewers. Otherwise GitHub creates it without any."
            );
        }
        trigger
    }
}

fn at_github(jobs: Jobs<'_>) -> Trigger {
    let (place, condition) = match jobs {
        Jobs::Branch(name) => ("a workflow", github_ref("refs/heads/", name)),
        Jobs::Tag(name) => {
            ("a workflow that runs when such a tag is pushed or released", github_ref("refs/tags/", name))
        }
        Jobs::PullRequests => ("a workflow that runs on pull_request", GITHUB_UNLESS_FORK.to_owned()),
        Jobs::WorkflowRun { branch, file } => return after_workflow(branch, file),
    };
    Trigger {
        instructions: format!("Add this job to {place}.{GITHUB_NEEDS}"),
        header: String::new(),
        keys: format!("\nif: {condition}"),
    }
}

/// Returns the trigger for a job that runs after another workflow. A filter on the branch is not enough, because a
/// fork's branch or a tag can have the same name. So the job checks out only the default branch's own commit, and runs
/// only if that commit was the one tested.
fn after_workflow(branch: &str, file: &str) -> Trigger {
    Trigger {
        instructions: format!(
            "Save this as {WORKFLOWS_FOLDER}{file} on {branch}, which must be the default branch. Replace CI with the name \
             of the workflow that tests. Keep the `if` on every job of this file: the vault cannot see whether a fork \
             started the earlier run."
        ),
        header: format!(
            "on:\n  workflow_run:\n    workflows: [CI]\n    types: [completed]\n    branches: [\"{branch}\"]\n"
        ),
        keys: format!(
            "
if: >-
  github.event.workflow_run.conclusion == 'success' &&
  github.event.workflow_run.event == 'push' &&
  github.event.workflow_run.head_repository.full_name == github.repository &&
  github.event.workflow_run.head_branch == '{branch}' &&
  github.event.workflow_run.head_sha == github.sha"
        ),
    }
}

fn at_gitlab(jobs: Jobs<'_>) -> Trigger {
    let condition = match jobs {
        Jobs::Branch(name) if jobs.is_pattern() => {
            format!("{} && {GITLAB_IF_PROTECTED}", gitlab_ref("$CI_COMMIT_BRANCH", name))
        }
        // For a single branch, the job runs even if the branch is not protected. Its refused login explains more than a
        // missing job would.
        Jobs::Branch(name) | Jobs::WorkflowRun { branch: name, .. } => gitlab_ref("$CI_COMMIT_BRANCH", name),
        Jobs::Tag(name) => format!("{} && {GITLAB_IF_PROTECTED}", gitlab_ref("$CI_COMMIT_TAG", name)),
        Jobs::PullRequests => GITLAB_IF_MERGE_REQUEST.to_owned(),
    };
    let (header, note) =
        if jobs == Jobs::PullRequests { (GITLAB_ONE_PIPELINE, GITLAB_OTHER_JOBS) } else { ("", "") };
    Trigger {
        instructions: format!("{GITLAB_STAGES}{note}"),
        header: header.to_owned(),
        keys: format!("\nstage: deploy\nrules:\n  - if: {condition}"),
    }
}

/// Splits a name at its wildcards. A character that could be special in YAML or in a condition is treated as a wildcard
/// too. That is safe, because the login still checks the exact name.
fn literal_parts(name: &str) -> Vec<&str> {
    name.split(|character: char| !character.is_ascii_alphanumeric() && !"-_./".contains(character)).collect()
}

/// Returns a condition on `github.ref`. GitHub's expressions have no patterns, so a pattern becomes `startsWith`,
/// `contains` and `endsWith`.
fn github_ref(prefix: &str, name: &str) -> String {
    let parts = literal_parts(name);
    let [first, middle @ .., last] = parts.as_slice() else {
        return format!("github.ref == '{prefix}{name}'");
    };
    let others = middle.iter().map(|part| ("contains", part)).chain([("endsWith", last)]);
    let others = others.filter(|(_, part)| !part.is_empty());
    let others: String =
        others.map(|(function, part)| format!(" && {function}(github.ref, '{part}')")).collect();
    format!("startsWith(github.ref, '{prefix}{first}'){others}")
}

fn gitlab_ref(variable: &str, name: &str) -> String {
    match literal_parts(name).as_slice() {
        [name] => format!("{variable} == \"{name}\""),
        parts => {
            let parts: Vec<_> =
                parts.iter().map(|part| part.replace('.', "\\.").replace('/', "\\/")).collect();
            // An unset variable would match `.*`.
            format!("{variable} && {variable} =~ /^{}$/", parts.join(".*"))
        }
    }
}
