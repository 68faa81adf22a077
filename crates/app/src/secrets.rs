//! The use cases of secrets. Each takes the permit that the step before it was given.

mod change;
mod deletion;
mod input;
mod key_timeout;
mod map;
mod move_copy;
mod next_material;
mod read;
mod replay;
mod rotate;
mod tag;
mod versioned;
mod visible;

use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::name::Author;
use hyperion_vault_core::secret::{Secret, VersionNumber};
use hyperion_vault_core::state::HISTORY_SINCE;
use hyperion_vault_core::state::table::meta;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_crypto::Material;

pub use deletion::{DeletedCursor, DeletedPage, DeletedQuery};
pub use input::{NewMaterial, NewSecret, SecretChange};
pub use map::{MapError, SecretMap};
pub use move_copy::MoveCopyPermits;
pub use read::{DescribedSecret, ListQuery, ListedVersion, Page, VerifyOutcome, batch_too_large};
pub use rotate::{AttemptError, FailedAttempt, RotationDependencies};
pub use tag::{ExpectedVersion, VersionTag};
pub use versioned::{FoundVersion, HistoryChange, SecretState, VersionedSecret, VersionsChange};

use crate::error::AppError;
use crate::replica::Replica;
use crate::sealing::Sealing;

/// How long a change is sealed and proposed anew because another node's came first. As long as a proposal may take:
/// a node far from the leader can lose many times in a row to those near it.
const CHANGE_RETRIED_FOR: Duration = Duration::from_secs(5);

/// How long a secret can be had back where nothing else is set.
const DELETED_KEPT_FOR: Seconds = Seconds::new(30 * 86_400);

/// What a version is answered with that was asked for by its number and isn't there.
const NO_SUCH_VERSION: AppError = AppError::NotFound("no such version, or it is kept no longer");

/// A version of a secret, opened.
pub struct OpenedSecret {
    pub secret: Secret,
    pub version: VersionNumber,
    pub created_at: Timestamp,
    pub material: Material,
}

/// What can be done with secrets.
pub struct Secrets {
    replica: Arc<Replica>,
    sealing: Arc<Sealing>,
    /// Whether this vault may change what its secrets' targets have; a copy of another vault may not.
    changes_targets: bool,
    /// How long a secret can be had back that was deleted so.
    keeps_deleted_for: Seconds,
}

impl OpenedSecret {
    /// One member of a map in place of the whole.
    ///
    /// # Errors
    /// [`AppError::NotFound`] when it has no such member, [`AppError::Invalid`] when it is no map.
    pub fn member(self, name: &str) -> Result<OpenedSecret, AppError> {
        let Material::Map(map) = &self.material else {
            return Err(AppError::Invalid("field is for secrets of format map".to_owned()));
        };
        let value = map::member(map, name)?.ok_or(AppError::NotFound("the map has no such member"))?;
        Ok(OpenedSecret { material: Material::Opaque(value), ..self })
    }
}

impl Secrets {
    #[must_use]
    pub fn new(replica: Arc<Replica>, sealing: Arc<Sealing>, changes_targets: bool) -> Secrets {
        Secrets { replica, sealing, changes_targets, keeps_deleted_for: DELETED_KEPT_FOR }
    }

    /// With another time than 30 days for which a secret can be had back.
    #[must_use]
    pub fn keeping_deleted_for(self, keeps_deleted_for: Seconds) -> Secrets {
        Secrets { keeps_deleted_for, ..self }
    }

    /// Whom the history of a secret is to name for a change. Nobody before all members know authors: changes go on during an
    /// upgrade.
    fn author(&self, audit: &AuditContext) -> Result<Option<Author>, AppError> {
        let are_known = meta::feature_level(&*self.replica.view())? >= HISTORY_SINCE;
        Ok(audit.author().filter(|_| are_known))
    }
}
