//! Previews: the maps that the CI jobs of pull requests create in a folder environment, and that expire.
//!
//! Only a map that the project's record lists is a preview, so nothing that a person has created ever expires.

use minicbor::{Decode, Encode};
use sha2::{Digest, Sha256};

use crate::name::{NameError, SecretName};
use crate::project::{Environment, EnvironmentName, Project};
use crate::project_credential::ProjectCredential;
use crate::secret::{Secret, SecretId};
use crate::service_token::TokenMetadata;
use crate::time::{Seconds, Timestamp};

/// Leaves room for the environments in a rename of the project, which moves at most 128 secrets.
pub const PROJECT_PREVIEWS_MAX: usize = 100;
pub const PREVIEW_LIFETIME_DEFAULT: Seconds = Seconds::new(7 * 86_400);
pub const PREVIEW_LIFETIME_MAX: Seconds = Seconds::new(90 * 86_400);
/// The level of a CI login whose jobs each reach only their own preview.
pub const PREVIEWS_LEVEL: &str = "previews";

/// The claims that a login for previews copies to its tokens' metadata, each with its key there.
pub const GITHUB_CLAIMS: [(&str, &str); 3] =
    [("repository", REPOSITORY), ("head_ref", GITHUB_BRANCH), ("ref", GITHUB_REF)];
/// No claim has the number of a merge request. Its `ref` is the source branch.
pub const GITLAB_CLAIMS: [(&str, &str); 2] = [("project_path", REPOSITORY), ("ref", GITLAB_BRANCH)];

const REPOSITORY: &str = "preview_repository";
const GITHUB_BRANCH: &str = "preview_head_ref";
const GITHUB_REF: &str = "preview_ref";
const GITLAB_BRANCH: &str = "preview_branch";
/// The length of GitLab's `CI_COMMIT_REF_SLUG`.
const SLUG_CHARS_MAX: usize = 63;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Preview {
    /// The last segment of the map's name.
    #[n(0)]
    pub name: EnvironmentName,
    #[n(1)]
    pub map: PreviewMap,
    /// See [`PullRequest::source`].
    #[cbor(n(2), with = "minicbor::bytes")]
    pub source: [u8; 32],
    #[n(3)]
    pub expires_at: Timestamp,
}

/// Tells a preview's map from a later secret of the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum PreviewMap {
    #[n(0)]
    Id(#[n(0)] SecretId),
    /// A rename gives the map another ID and keeps this time, which is not known until the map exists.
    #[n(1)]
    CreatedAt(#[n(0)] Timestamp),
}

impl PreviewMap {
    #[must_use]
    pub fn is(self, secret: &Secret) -> bool {
        match self {
            PreviewMap::Id(id) => secret.id == id,
            PreviewMap::CreatedAt(at) => secret.created_at == at,
        }
    }
}

/// The pull request that a job's claims name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PullRequest {
    /// The name of its preview. `None` once GitHub has merged it, because the job's ref is then the target branch.
    pub name: Option<EnvironmentName>,
    /// A digest of the auth method, repository and source branch. Two repositories or branches can yield one name.
    pub source: [u8; 32],
}

impl PullRequest {
    /// Whether a token with this metadata may be that of a login for previews.
    #[must_use]
    pub fn is_named_in(metadata: &TokenMetadata) -> bool {
        metadata.get(REPOSITORY).is_some()
    }

    /// `metadata` must be that of a login at the auth method with this accessor, which a move keeps.
    #[must_use]
    pub fn of_login(mount_accessor: &str, metadata: &TokenMetadata) -> Option<PullRequest> {
        let claim = |key| metadata.get(key).filter(|value| !value.is_empty());
        let (branch, name) = match claim(GITLAB_BRANCH) {
            Some(branch) => (branch, Some(slug(branch))),
            None => (claim(GITHUB_BRANCH)?, numbered(claim(GITHUB_REF)?)),
        };
        // None of the parts can contain a control character.
        let source = Sha256::digest([mount_accessor, claim(REPOSITORY)?, branch].join("\n")).into();
        Some(PullRequest { name: name.and_then(|name| EnvironmentName::parse(&name).ok()), source })
    }

    #[must_use]
    pub fn owns(&self, preview: &Preview) -> bool {
        self.source == preview.source && self.name.as_ref().is_none_or(|name| *name == preview.name)
    }
}

fn numbered(git_ref: &str) -> Option<String> {
    let number: u64 = git_ref.strip_prefix("refs/pull/")?.strip_suffix("/merge")?.parse().ok()?;
    Some(format!("pr-{number}"))
}

/// Converts the name of a branch as GitLab does for `CI_COMMIT_REF_SLUG`.
#[must_use]
pub fn slug(branch: &str) -> String {
    let plain = |character: char| if character.is_ascii_alphanumeric() { character } else { '-' };
    let slug: String = branch.to_lowercase().chars().map(plain).take(SLUG_CHARS_MAX).collect();
    slug.trim_matches('-').to_owned()
}

impl Environment {
    /// May include entries whose map was deleted or replaced since.
    #[must_use]
    pub fn previews(&self) -> &[Preview] {
        self.previews.as_deref().unwrap_or_default()
    }
}

impl Project {
    /// The CI logins for previews, each with its environment.
    pub fn preview_logins(&self) -> impl Iterator<Item = (&ProjectCredential, &Environment)> {
        let logins = self.credentials.iter().filter(|credential| credential.preview_lifetime.is_some());
        logins.filter_map(|login| {
            let is_own = |it: &&Environment| it.previews.is_some() && it.read_role == login.role;
            Some((login, self.environments.iter().find(is_own)?))
        })
    }

    pub fn path_of_preview(
        &self,
        environment: &EnvironmentName,
        name: &EnvironmentName,
    ) -> Result<SecretName, NameError> {
        Ok(SecretName::parse(&format!("{}/{environment}/{name}", self.folder))?.in_mount(self.folder.mount()))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::name::{RoleName, TokenName};
    use crate::project_credential::CredentialRow;

    #[test]
    fn encoding_is_stable() {
        let metadata = TokenMetadata::parse([(REPOSITORY, "b"), (GITLAB_BRANCH, "c")]).unwrap();
        let PullRequest { name, source } = PullRequest::of_login("a", &metadata).unwrap();
        for (map, encoded) in [
            (PreviewMap::Id(SecretId::from_bytes([1; 16])), format!("82008150{}", "01".repeat(16))),
            (PreviewMap::CreatedAt(Timestamp::from_unix_ms(2)), "82018102".to_owned()),
        ] {
            let preview =
                Preview { name: name.clone().unwrap(), map, source, expires_at: Timestamp::from_unix_ms(3) };
            let digest = "ea7fb08b7a2dc4619ffb7c7bb38d95a2047935fa165d71b12efd3852a2e6d0cc";
            assert_eq!(
                hex::encode(minicbor::to_vec(preview).unwrap()),
                format!("846163{encoded}5820{digest}03")
            );
        }
        for (preview_lifetime, expected) in [
            (None, "866161820081616261636164f600"),
            (Some(Seconds::new(5)), "876161820081616261636164f60005"),
        ] {
            let credential = ProjectCredential {
                name: TokenName::parse("a").unwrap(),
                row: CredentialRow::Token(TokenName::parse("b").unwrap()),
                role: RoleName::parse("c").unwrap(),
                created_by: "d".to_owned(),
                creator: None,
                created_at: Timestamp::EPOCH,
                preview_lifetime,
            };
            assert_eq!(hex::encode(minicbor::to_vec(credential).unwrap()), expected);
        }
    }

    #[test]
    fn names_follow_the_providers() {
        assert_eq!(numbered("refs/pull/12/merge").unwrap(), "pr-12");
        for other in ["refs/heads/main", "refs/heads/refs/pull/12/merge", "refs/pull/1/2/merge"] {
            assert_eq!(numbered(other), None, "{other}");
        }
        assert_eq!(slug("_Fix/Größe..2/"), "fix-gr--e--2");
        assert_eq!(slug(&format!("{}/b", "a".repeat(62))), "a".repeat(62));
    }
}
