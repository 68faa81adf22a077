//! The questions of each setup. The web UI's forms and the CLI's flags and prompts are generated from them.

use std::collections::BTreeMap;

use hyperion_vault_core::auth::AuthMethod;
use zeroize::Zeroizing;

use crate::error::AppError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Provider {
    GitHub,
    GitLab,
    Kubernetes,
    SingleSignOn,
}

/// The kind of answer that a question takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// A name or URL that appears in the snippet, so it may not contain characters that mean something in a shell or
    /// in YAML.
    Word,
    Line,
    /// Several lines. The CLI reads them from a file.
    Pem,
    Secret,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Question {
    pub key: &'static str,
    pub label: &'static str,
    pub hint: &'static str,
    pub style: Style,
    /// `None` if an answer is required.
    pub default: Option<&'static str>,
}

const fn required(key: &'static str, style: Style, label: &'static str, hint: &'static str) -> Question {
    Question { key, label, hint, style, default: None }
}

impl Question {
    const fn or(self, default: &'static str) -> Question {
        Question { default: Some(default), ..self }
    }
}

use Style::{Line, Pem, Secret, Word};

const ROLE: Question =
    required("role", Word, "Role", "The role to grant. It is created if it does not exist");
const LOGIN_ROLE: Question =
    required("login_role", Word, "Login role", "Needed if another login already grants the role").or("");
const FOLDER: Question = required(
    "folder",
    Word,
    "Folder",
    "The secret or folder that a new role can read, if not named like the role",
)
.or("");
const VAULT_URL: Question = required(
    "vault_url",
    Word,
    "Vault address",
    "The address at which clients reach this vault, with any port",
);
const BRANCH: Question = required("branch", Line, "Branch", "Only jobs on this branch can log in").or("main");
const PATH: Question =
    required("path", Word, "Auth method path", "An existing method with the same issuer is reused");
const CA: Question =
    required("ca", Pem, "CA certificate", "In PEM, if the server's certificate is from a private CA").or("");

const GITHUB: &[Question] = &[
    required("repository", Word, "Repository", "The owner and name, such as org/shop"),
    BRANCH,
    ROLE,
    LOGIN_ROLE,
    FOLDER,
    VAULT_URL,
    required("issuer", Line, "Issuer", "Differs on GitHub Enterprise Server")
        .or("https://token.actions.githubusercontent.com"),
    CA,
    PATH.or("github"),
];
const GITLAB: &[Question] = &[
    required("project", Word, "Project", "The project's path, such as org/shop"),
    Question { hint: "Only jobs on this protected branch can log in", ..BRANCH },
    ROLE,
    LOGIN_ROLE,
    FOLDER,
    VAULT_URL,
    required("issuer", Line, "GitLab address", "The address of your GitLab instance")
        .or("https://gitlab.com"),
    CA,
    PATH.or("gitlab"),
];
const KUBERNETES: &[Question] = &[
    required("namespace", Word, "Namespace", "The namespace of the pods"),
    required("service_account", Word, "Service account", "The service account of the pods"),
    ROLE,
    LOGIN_ROLE,
    FOLDER,
    VAULT_URL,
    required("host", Line, "API server", "The default is for a vault in the same cluster")
        .or("https://kubernetes.default.svc"),
    Question { hint: "The cluster's CA certificate in PEM, for a vault outside the cluster", ..CA },
    required(
        "reviewer_token",
        Secret,
        "Reviewer token",
        "A token with system:auth-delegator, for a vault outside the cluster",
    )
    .or(""),
    PATH.or("kubernetes"),
];
const SINGLE_SIGN_ON: &[Question] = &[
    required(
        "issuer",
        Line,
        "Issuer",
        "The provider's OpenID Connect issuer, such as https://accounts.google.com",
    ),
    required("client_id", Line, "Client ID", "Register the vault as a confidential client with the provider"),
    required("client_secret", Secret, "Client secret", "It is stored encrypted and never shown"),
    required("group", Line, "Group", "Members of this group at the provider get the role").or(""),
    required("claim", Line, "Claim", "In place of a group: everyone with this claim, such as hd=example.com")
        .or(""),
    ROLE,
    FOLDER,
    VAULT_URL,
    required("user_claim", Line, "User claim", "The claim that names a person. Use oid with Entra ID")
        .or("email"),
    required("scopes", Line, "Scopes", "Add groups for Dex and Okta. Use profile with Entra ID").or("email"),
    CA,
    PATH.or("oidc"),
];

impl Provider {
    pub const ALL: [Provider; 4] =
        [Provider::GitHub, Provider::GitLab, Provider::Kubernetes, Provider::SingleSignOn];

    /// # Errors
    /// [`AppError::NotFound`].
    pub fn parse(name: &str) -> Result<Provider, AppError> {
        let found = Provider::ALL.into_iter().find(|provider| provider.name() == name);
        found.ok_or(AppError::NotFound("no such setup; use github, gitlab, kubernetes or sso"))
    }

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Provider::GitHub => "github",
            Provider::GitLab => "gitlab",
            Provider::Kubernetes => "kubernetes",
            Provider::SingleSignOn => "sso",
        }
    }

    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Provider::GitHub => "GitHub Actions",
            Provider::GitLab => "GitLab CI",
            Provider::Kubernetes => "Kubernetes",
            Provider::SingleSignOn => "single sign-on",
        }
    }

    #[must_use]
    pub const fn questions(self) -> &'static [Question] {
        match self {
            Provider::GitHub => GITHUB,
            Provider::GitLab => GITLAB,
            Provider::Kubernetes => KUBERNETES,
            Provider::SingleSignOn => SINGLE_SIGN_ON,
        }
    }

    pub(super) const fn method(self) -> AuthMethod {
        if matches!(self, Provider::Kubernetes) { AuthMethod::Kubernetes } else { AuthMethod::Jwt }
    }
}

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
        let (questions, mut given) = (provider.questions(), BTreeMap::new());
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
            let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_./:".contains(character);
            if question.style == Word && (answer.starts_with('-') || !answer.chars().all(is_plain)) {
                let rule = "may contain only letters, digits and - _ . / : and must not start with -";
                return Err(AppError::Invalid(format!("{} {rule}", question.label.to_lowercase())));
            }
            given.extend((!answer.is_empty()).then(|| (question.key, Zeroizing::new(answer.to_owned()))));
        }
        match questions
            .iter()
            .find(|question| question.default.is_none() && !given.contains_key(question.key))
        {
            Some(missing) => Err(AppError::Invalid(format!("{} is required", missing.label.to_lowercase()))),
            None => Ok(Answers { provider, given }),
        }
    }

    pub(super) fn provider(&self) -> Provider {
        self.provider
    }

    pub(super) fn is_given(&self, key: &str) -> bool {
        self.given.contains_key(key)
    }

    /// Returns an answer or its default.
    pub(super) fn get(&self, key: &str) -> &str {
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
