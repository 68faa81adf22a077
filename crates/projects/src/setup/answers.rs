//! Validates and normalizes the answers to a setup's questions. For example, the repository
//! `https://github.com/org/shop.git` becomes `org/shop`, which is how a job's claims name it.

use std::collections::BTreeMap;

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::name::RoleName;
use hyperion_vault_core::push::Destination;
use hyperion_vault_core::setup::Style::Word;
use hyperion_vault_core::setup::{FOLDER, LOGIN_ROLE, Provider, ROLE};
use zeroize::Zeroizing;

use super::jobs::{WORKFLOWS_FOLDER, short_ref};

/// Validated answers to the questions of one setup.
pub struct Answers {
    provider: Provider,
    given: BTreeMap<&'static str, Zeroizing<String>>,
}

impl Answers {
    /// An empty answer selects the default.
    ///
    /// # Errors
    /// [`AppError::Invalid`] for an unknown key, a missing answer or a forbidden character.
    pub fn parse<'a>(
        provider: Provider,
        answers: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<Answers, AppError> {
        let questions = provider.questions();
        let mut given = BTreeMap::new();
        for (key, answer) in answers {
            let Some(question) = questions.iter().find(|question| question.key == key) else {
                let keys: Vec<_> = questions.iter().map(|question| question.key).collect();
                return Err(AppError::Invalid(format!(
                    "unknown field; expected one of: {}",
                    keys.join(", ")
                )));
            };
            let answer =
                if question.style == Word { answer.trim().trim_end_matches('/') } else { answer.trim() };
            let answer = normalize(key, answer)?;
            if question.style == Word && !is_word(answer) {
                let rule = "may contain only letters, digits and - _ . / : and must not start with -";
                return Err(AppError::Invalid(format!("{} {rule}", question.label.to_lowercase())));
            }
            given.extend((!answer.is_empty()).then(|| (question.key, Zeroizing::new(answer.to_owned()))));
        }
        if given.contains_key("push_to") && given.contains_key("pull_requests") {
            return Err(AppError::Invalid(
                "the jobs of pull requests cannot push to one destination".to_owned(),
            ));
        }
        match questions
            .iter()
            .find(|question| question.default.is_none() && !given.contains_key(question.key))
        {
            Some(missing) => Err(AppError::Invalid(format!("{} is required", missing.label.to_lowercase()))),
            None => Ok(Answers { provider, given }),
        }
    }

    /// Returns the answers with another role to grant. The login role keeps its name.
    pub(super) fn granting(&self, role: &RoleName) -> Answers {
        let mut given = self.given.clone();
        given.insert(LOGIN_ROLE.key, Zeroizing::new(self.get(LOGIN_ROLE.key).to_owned()));
        given.insert(ROLE.key, Zeroizing::new(role.to_string()));
        Answers { provider: self.provider, given }
    }

    pub(super) fn provider(&self) -> Provider {
        self.provider
    }

    pub(super) fn is_given(&self, key: &str) -> bool {
        self.given.contains_key(key)
    }

    /// Returns an answer or its default.
    pub fn get(&self, key: &str) -> &str {
        let default = || self.provider.questions().iter().find(|question| question.key == key)?.default;
        match self.given.get(key) {
            Some(answer) => answer,
            None if key == FOLDER.key || key == LOGIN_ROLE.key => self.get(ROLE.key),
            None => default().unwrap_or_default(),
        }
    }

    pub(super) fn optional(&self, key: &str) -> Option<String> {
        self.given.get(key).map(|answer| answer.to_string())
    }

    pub(super) fn secret(&self, key: &str) -> Option<Zeroizing<String>> {
        self.given.get(key).cloned()
    }
}

/// Whether the text means nothing special in a shell or in YAML.
pub(super) fn is_word(text: &str) -> bool {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_./:".contains(character);
    !text.starts_with('-') && text.chars().all(is_plain)
}

/// Converts what people paste to the form in a job's claims, and rejects what could never match them.
fn normalize<'a>(key: &str, answer: &'a str) -> Result<&'a str, AppError> {
    let invalid = |rule: &str| Err(AppError::Invalid(format!("{key} must be {rule}")));
    match key {
        "repository" | "project" if !answer.is_empty() => {
            let path = repository_path(answer);
            // Only GitLab has subgroups.
            let depths = if key == "project" { 2..=usize::MAX } else { 2..=2 };
            let is_path = depths.contains(&path.split('/').count())
                && path.split('/').all(|part| !matches!(part, "" | "-") && !part.contains(':'));
            if is_path { Ok(path) } else { invalid("an owner and a name, such as org/shop") }
        }
        "branch" if !answer.is_empty() => short_ref(answer, "refs/heads/")
            .map_or_else(|| invalid("the name of a branch, or a pattern such as release/*"), Ok),
        "tag" if !answer.is_empty() => short_ref(answer, "refs/tags/")
            .map_or_else(|| invalid("the name of a tag, or a pattern such as v*"), Ok),
        "pull_requests" => match answer {
            "true" => Ok(answer),
            "false" | "" => Ok(""),
            _ => invalid("true or false"),
        },
        "workflow_run" if !answer.is_empty() => {
            let file = answer.strip_prefix(WORKFLOWS_FOLDER).unwrap_or(answer);
            let is_file = !file.contains('/') && (file.ends_with(".yml") || file.ends_with(".yaml"));
            if is_file {
                Ok(file)
            } else {
                invalid("the file of the workflow that deploys, such as deploy.yml")
            }
        }
        // It appears in the snippet, and in a claim that may be matched as a pattern.
        "github_environment" if !answer.chars().all(|it| it.is_alphanumeric() || " -_./:()".contains(it)) => {
            invalid("a name of letters, digits, spaces and - _ . / : ( )")
        }
        "push_to" if !answer.is_empty() => match Destination::parse(answer) {
            Ok(_) => Ok(answer),
            Err(error) => Err(AppError::Invalid(format!("{key}: {error}"))),
        },
        "folder" => Ok(answer.strip_prefix("/secret/").unwrap_or(answer)),
        _ => Ok(answer),
    }
}

/// Removes the host from a web or clone address. `git@host:path` is no URL, so the `url` crate can't read it.
fn repository_path(text: &str) -> &str {
    let split = match text.split_once("://") {
        Some((_, rest)) => rest.split_once('/'),
        None if text.starts_with("git@") => text.split_once(':'),
        None => text.split_once('/').filter(|(host, _)| matches!(*host, "github.com" | "gitlab.com")),
    };
    let path = split.map_or(text, |(_, path)| path);
    path.strip_suffix(".git").unwrap_or(path)
}
