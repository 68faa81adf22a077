//! Keeps a restore from reviving a used code or a lost device, and from removing a factor that was enrolled since.

use hyperion_vault_core::identity::IdentityKind;
use hyperion_vault_core::state::content::ContentRecord;
use hyperion_vault_core::state::table::identities::{self, UniqueKey};
use hyperion_vault_core::state::{AccessRecord, Rows};

use super::Factors;
use crate::error::AppError;
use crate::grants::GrantVerifier;

/// Gives an adopted entity the factors that it has in `live`. It keeps those for which `live` has no entry.
pub(crate) fn keep_live_factors(
    record: &mut ContentRecord,
    live: &dyn Rows,
    grants: &GrantVerifier,
) -> Result<(), AppError> {
    let ContentRecord::Access(record) = record else { return Ok(()) };
    let AccessRecord::Identity(restored) = &mut **record else { return Ok(()) };
    let current = identities::find(live, IdentityKind::Entity, UniqueKey::Id(restored.identity.id))?;
    let Some(current) = current.filter(|current| current.identity.factors.is_some()) else { return Ok(()) };
    if !grants.is_authentic(&current)? || !grants.is_authentic(&*restored)? {
        return Ok(());
    }
    let (mut factors, mut newer) = (Factors::of(&restored.identity)?, Factors::of(&current.identity)?);
    if current.identity.id != restored.identity.id {
        // The restore undoes a merge, and the other entity's factors may be another person's.
        newer.by_method.retain(|method, new| {
            let old = factors.by_method.get(method).and_then(Option::as_ref);
            old.is_some_and(|old| new.as_ref().is_none_or(|new| new.key.has_seed_of(&old.key)))
        });
    }
    factors.by_method.extend(newer.by_method);
    factors.answered = newer.answered;
    factors.store(&mut restored.identity)?;
    restored.mac = grants.mac(&restored.identity.mac_input()?)?;
    Ok(())
}
