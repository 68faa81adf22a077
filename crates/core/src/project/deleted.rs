//! What a project remembers of its deleted environments, so that an owner can bring them back.

use minicbor::{Decode, Encode};
use sha2::{Digest, Sha256};

use super::{Environment, EnvironmentId, Project};
use crate::identity::{IdentityId, IdentityKind};
use crate::name::{RoleName, TokenName};
use crate::secret::Secret;
use crate::time::Timestamp;

const DELETED_ENVIRONMENTS_MAX: usize = 16;
/// Leaves most of the project's row to its other contents.
const DELETED_BYTES_MAX: usize = 24 * 1024;

/// It grants nothing. It is of use only while one of its secrets is stored.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeletedEnvironment {
    /// Its record at the deletion, with an ID and without previews.
    #[n(0)]
    pub record: Environment,
    #[n(1)]
    pub deleted_at: Timestamp,
    #[n(2)]
    pub secrets: Vec<SecretMark>,
    #[n(3)]
    pub members: Vec<FormerMember>,
    /// Its roles, which admins' tokens and login roles may still have.
    #[n(4)]
    pub roles: Vec<FormerRole>,
    /// Its own layers, and those of each environment of the project that inherited it.
    #[n(5)]
    pub orders: Vec<LayerOrder>,
    /// The tokens and CI logins that the deletion revoked.
    #[n(6)]
    pub revoked: Vec<TokenName>,
}

/// A digest of a secret's name within its project and of its time of creation. Unlike its ID, it survives a rename of the
/// project.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct SecretMark(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16]);

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FormerMember {
    #[n(0)]
    pub kind: IdentityKind,
    #[n(1)]
    pub id: IdentityId,
    #[n(2)]
    pub can_write: bool,
    /// Whether they had a role of another environment too. Without any later, they have left the project.
    #[n(3)]
    pub had_others: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FormerRole {
    #[n(0)]
    pub name: RoleName,
    #[n(1)]
    pub can_write: bool,
}

/// The layers of one environment. It includes those that were deleted earlier, so that environments can come back in any
/// order and keep their precedence.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LayerOrder {
    #[n(0)]
    pub of: EnvironmentId,
    /// In order of increasing precedence.
    #[n(1)]
    pub layers: Vec<EnvironmentId>,
}

impl Project {
    /// `secret` is in the project's folder, and may be deleted.
    #[must_use]
    pub fn mark_of(&self, secret: &Secret) -> SecretMark {
        let name = secret.name.visible();
        let rest = name.as_str().strip_prefix(self.folder.as_str()).unwrap_or_default();
        let input = [secret.created_at.as_unix_ms().to_be_bytes().as_slice(), rest.as_bytes()].concat();
        let digest: [u8; 32] = Sha256::digest(input).into();
        SecretMark(digest.first_chunk().copied().unwrap_or_default())
    }

    /// Whether `secret` belongs to one of the deleted environments.
    #[must_use]
    pub fn remembers(&self, secret: &Secret) -> bool {
        let mark = self.mark_of(secret);
        self.deleted().iter().any(|deleted| deleted.secrets.contains(&mark))
    }

    /// Oldest first.
    #[must_use]
    pub fn deleted(&self) -> &[DeletedEnvironment] {
        self.deleted.as_deref().unwrap_or_default()
    }

    /// Stores `deleted`, oldest first. Beyond the limits it forgets the oldest, beginning with those that had no members,
    /// so that a job's short-lived environments don't displace production. It forgets the newest one last.
    pub fn set_deleted(&mut self, mut deleted: Vec<DeletedEnvironment>) {
        while deleted.len() > DELETED_ENVIRONMENTS_MAX
            || minicbor::to_vec(&deleted).is_ok_and(|encoded| encoded.len() > DELETED_BYTES_MAX)
        {
            let mut older = deleted.iter().take(deleted.len() - 1);
            deleted.remove(older.position(|it| it.members.is_empty() && it.revoked.is_empty()).unwrap_or(0));
        }
        self.deleted = (!deleted.is_empty()).then_some(deleted);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing)]
mod tests {
    use super::*;
    use crate::project::tests::project;

    fn deleted(members: Vec<FormerMember>) -> DeletedEnvironment {
        let record = project().environments.remove(0);
        let id = EnvironmentId::from_bytes([3; 16]);
        DeletedEnvironment {
            deleted_at: Timestamp::from_unix_ms(5),
            secrets: vec![SecretMark([2; 16])],
            members,
            roles: vec![FormerRole { name: record.write_role.clone(), can_write: true }],
            orders: vec![LayerOrder { of: id, layers: vec![id] }],
            revoked: Vec::new(),
            record,
        }
    }

    fn member() -> FormerMember {
        let id = IdentityId::from_bytes([1; 16]);
        FormerMember { kind: IdentityKind::Group, id, can_write: true, had_others: false }
    }

    #[test]
    fn encoding_is_stable() {
        let mut project = project();
        project.set_deleted(vec![deleted(vec![member()])]);
        let [member, secret, id] = ["01", "02", "03"].map(|byte| byte.repeat(16));
        let expected = format!(
            "f6f6f68187846162f461636164058150{secret}81840150{member}f5f481826164f5818250{id}8150{id}80"
        );
        let encoded = hex::encode(minicbor::to_vec(&project).unwrap());
        assert!(encoded.ends_with(&expected), "{encoded}");
    }

    #[test]
    fn environments_with_members_are_forgotten_last() {
        let mut project = project();
        let used = deleted(vec![member()]);
        project.set_deleted([vec![used.clone()], vec![deleted(Vec::new()); 40]].concat());
        assert_eq!(project.deleted().len(), DELETED_ENVIRONMENTS_MAX);
        assert_eq!(project.deleted()[0], used);

        project.set_deleted(vec![deleted(vec![member(); 128]); DELETED_ENVIRONMENTS_MAX]);
        assert_eq!(project.deleted().len(), 8);
    }
}
