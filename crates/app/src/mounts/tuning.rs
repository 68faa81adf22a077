//! The settings that the mounts of secrets engines and of auth methods share.

use hyperion_vault_core::auth::InertChange;
use hyperion_vault_core::service_token::TokenText;
use hyperion_vault_core::time::Seconds;

use crate::error::AppError;

/// An update to a mount. `None` leaves a field unchanged.
#[derive(Debug, Clone, Default)]
pub struct MountChange {
    pub default_ttl: Option<Seconds>,
    pub max_ttl: Option<Seconds>,
    pub description: Option<TokenText>,
    pub inert: InertChange,
}

impl MountChange {
    /// Returns the new default and maximum TTL. Zero selects the system default.
    pub(crate) fn ttls(
        &self,
        default: Option<Seconds>,
        max: Option<Seconds>,
    ) -> Result<(Option<Seconds>, Option<Seconds>), AppError> {
        let merge =
            |new: Option<Seconds>, old: Option<Seconds>| new.or(old).filter(|ttl| *ttl > Seconds::ZERO);
        match (merge(self.default_ttl, default), merge(self.max_ttl, max)) {
            (Some(default), Some(max)) if default > max && self.default_ttl.or(self.max_ttl).is_some() => {
                let default = default.get();
                let max = max.get();
                Err(AppError::Invalid(format!(
                    "backend max lease TTL of {max} would be less than backend default lease TTL of {default}"
                )))
            }
            ttls => Ok(ttls),
        }
    }
}
