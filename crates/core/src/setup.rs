//! The questions of each setup. The web UI's forms and the CLI's flags and prompts are generated from them.

use crate::auth::AuthMethod;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Provider {
    GitHub,
    GitLab,
    Kubernetes,
    SingleSignOn,
    Ldap,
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
    /// `true` or `false`. The flag of the CLI takes no value.
    Switch,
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
    /// Whether a project's owner answers it. The other questions configure the auth method or choose a role.
    #[must_use]
    pub fn is_for_owners(&self) -> bool {
        let workload = ["repository", "project", "namespace", "service_account"];
        workload.contains(&self.key)
            || [BRANCH, TAG, PULL_REQUESTS, WORKFLOW_RUN, GITHUB_ENVIRONMENT, VAULT_URL, PATH]
                .iter()
                .any(|question| question.key == self.key)
    }

    const fn or(self, default: &'static str) -> Question {
        Question { default: Some(default), ..self }
    }
}

use Style::{Line, Pem, Secret, Switch, Word};

pub const ROLE: Question = required(
    "role",
    Word,
    "Role",
    "The role to grant. If it does not exist, it is created, unless the folder is an environment, which has its own",
);
pub const LOGIN_ROLE: Question =
    required("login_role", Word, "Login role", "Needed if another login role already grants the role").or("");
pub const FOLDER: Question = required(
    "folder",
    Word,
    "Folder",
    "The environment, secret or folder to read, such as shop/prod, if the role's name or rules don't say",
)
.or("");
/// Has no default of its own, because an existing login role keeps its limit.
pub const MAX_TTL: Question = required(
    "max_ttl",
    Line,
    "Longest login",
    "How long a login lasts with renewals, such as 24h. A new setup allows a working day of 10h",
)
.or("");
const VAULT_URL: Question = required(
    "vault_url",
    Word,
    "Vault address",
    "The address at which clients reach this vault, with any port",
);
/// Has no default of its own, because it excludes [`TAG`] and [`PULL_REQUESTS`].
pub const BRANCH: Question = required(
    "branch",
    Line,
    "Branch",
    "Only jobs on this branch, or on a pattern such as release/*, can log in. The default is main",
)
.or("");
pub const TAG: Question =
    required("tag", Line, "Tag", "In place of a branch: jobs for this tag, or for a pattern such as v*")
        .or("");
pub const PULL_REQUESTS: Question = required(
    "pull_requests",
    Switch,
    "Pull requests",
    "In place of a branch: the jobs of all pull requests, whose code nobody has reviewed yet",
)
.or("");
pub const WORKFLOW_RUN: Question = required(
    "workflow_run",
    Word,
    "Workflow file",
    "To deploy by workflow_run once another workflow has passed: the file that deploys, such as deploy.yml. Only it can log in",
)
.or("");
pub const GITHUB_ENVIRONMENT: Question = required(
    "github_environment",
    Line,
    "GitHub environment",
    "Only jobs in this environment of the repository can log in, so its required reviewers apply",
)
.or("");
pub const PUSH_TO: Question = required(
    "push_to",
    Word,
    "Push to",
    "Print a job that pushes the environment to this destination, such as heroku:shop, and runs no command",
)
.or("");
/// Asked only for a project's login.
pub const PREVIEW_TTL: Question = required(
    "preview_ttl",
    Line,
    "Preview lifetime",
    "How long a preview lasts after its latest job, up to 90d. The default is 7d",
)
.or("");
const PATH: Question =
    required("path", Word, "Auth method path", "An existing method with the same issuer is reused");
const CA: Question =
    required("ca", Pem, "CA certificate", "In PEM, if the server's certificate is from a private CA").or("");

const GITHUB: &[Question] = &[
    required("repository", Word, "Repository", "The owner and name, such as org/shop"),
    BRANCH,
    TAG,
    PULL_REQUESTS,
    WORKFLOW_RUN,
    GITHUB_ENVIRONMENT,
    PUSH_TO,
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
    Question {
        hint: "Only jobs on this protected branch, or on a pattern such as release/*, can log in. The default is main",
        ..BRANCH
    },
    Question {
        hint: "In place of a branch: jobs for this protected tag, or for a pattern such as v*",
        ..TAG
    },
    Question {
        label: "Merge requests",
        hint: "In place of a branch: the jobs of all merge requests, whose code nobody has reviewed yet",
        ..PULL_REQUESTS
    },
    PUSH_TO,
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
    MAX_TTL,
];

const LDAP: &[Question] = &[
    required(
        "url",
        Line,
        "Servers",
        "Such as ldaps://dc1.example.com, separated by commas. ldap:// uses StartTLS",
    ),
    CA,
    required("bind_dn", Line, "Service account", "The DN of an account that can read users and groups"),
    required("bind_password", Secret, "Service account password", "It is stored encrypted and never shown"),
    required("user_base", Line, "User base DN", "Where users are, such as ou=people,dc=example,dc=com"),
    required("user_attribute", Word, "Username attribute", "Use sAMAccountName with Active Directory")
        .or("uid"),
    required("group_base", Line, "Group base DN", "Where groups are, such as ou=groups,dc=example,dc=com"),
    required("sample_user", Line, "Sample user", "A username to look up as a test. No password is needed"),
    required("group", Line, "Group", "Direct and indirect members of this group get the role"),
    ROLE,
    FOLDER,
    Question { hint: "An existing method with the same servers is reused", ..PATH.or("ldap") },
    MAX_TTL,
];

impl Provider {
    pub const ALL: [Provider; 5] =
        [Provider::GitHub, Provider::GitLab, Provider::Kubernetes, Provider::SingleSignOn, Provider::Ldap];

    /// # Errors
    /// Returns a message that lists the names.
    pub fn parse(name: &str) -> Result<Provider, &'static str> {
        let found = Provider::ALL.into_iter().find(|provider| provider.name() == name);
        found.ok_or("no such setup; use github, gitlab, kubernetes, ldap or sso")
    }

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Provider::GitHub => "github",
            Provider::GitLab => "gitlab",
            Provider::Kubernetes => "kubernetes",
            Provider::SingleSignOn => "sso",
            Provider::Ldap => "ldap",
        }
    }

    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Provider::GitHub => "GitHub Actions",
            Provider::GitLab => "GitLab CI",
            Provider::Kubernetes => "Kubernetes",
            Provider::SingleSignOn => "single sign-on",
            Provider::Ldap => "LDAP or Active Directory",
        }
    }

    #[must_use]
    pub const fn questions(self) -> &'static [Question] {
        match self {
            Provider::GitHub => GITHUB,
            Provider::GitLab => GITLAB,
            Provider::Kubernetes => KUBERNETES,
            Provider::SingleSignOn => SINGLE_SIGN_ON,
            Provider::Ldap => LDAP,
        }
    }

    #[must_use]
    pub const fn has_pull_requests(self) -> bool {
        matches!(self, Provider::GitHub | Provider::GitLab)
    }

    #[must_use]
    pub const fn method(self) -> AuthMethod {
        match self {
            Provider::GitHub | Provider::GitLab | Provider::SingleSignOn => AuthMethod::Jwt,
            Provider::Kubernetes => AuthMethod::Kubernetes,
            Provider::Ldap => AuthMethod::named("ldap"),
        }
    }
}
