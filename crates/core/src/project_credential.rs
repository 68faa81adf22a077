//! The CI logins and tokens that belong to a project.

use minicbor::{Decode, Encode};

use crate::auth::{AuthName, SettingKind};
use crate::identity::IdentityId;
use crate::name::{RoleName, TokenName};
use crate::time::{Seconds, Timestamp};

/// A project's share of the cluster's named tokens and login roles.
pub const PROJECT_CREDENTIALS_MAX: usize = 50;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ProjectCredential {
    /// Unique in the project.
    #[n(0)]
    pub name: TokenName,
    #[n(1)]
    pub row: CredentialRow,
    /// The role of the environment.
    #[n(2)]
    pub role: RoleName,
    /// A login or the name of a token.
    #[n(3)]
    pub created_by: String,
    #[n(4)]
    pub creator: Option<IdentityId>,
    #[n(5)]
    pub created_at: Timestamp,
    /// Set for a CI login whose jobs each reach only their own [preview](crate::project_preview). They don't hold
    /// `role`, which only identifies the environment.
    #[n(6)]
    pub preview_lifetime: Option<Seconds>,
}

/// Where a credential is stored. Its name there has a random part, so no earlier record refers to it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum CredentialRow {
    #[n(0)]
    Token(#[n(0)] TokenName),
    #[n(1)]
    LoginRole {
        #[n(0)]
        mount: AuthName,
        #[n(1)]
        kind: SettingKind,
        #[n(2)]
        name: AuthName,
    },
}

impl CredentialRow {
    /// The name in audit records and access reviews.
    #[must_use]
    pub fn full_name(&self) -> String {
        match self {
            CredentialRow::Token(name) => name.to_string(),
            CredentialRow::LoginRole { mount, name, .. } => format!("{mount}/{name}"),
        }
    }
}
