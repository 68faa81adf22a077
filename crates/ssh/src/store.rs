//! The tables of an SSH mount.
//!
//! A restore replaces only roles. Elsewhere it adds the missing rows, so everything that withdraws trust is a row of
//! its own: an older backup cannot remove it, and a newer one brings it along.

use hyperion_vault_engine::OnRestore::{Keep, Replace};
use hyperion_vault_engine::{OnRestore, Table};

/// By name.
pub(crate) const ROLES: Table = table(0, "roles", Replace);
/// By ID, which is derived from the public key.
pub(crate) const ISSUERS: Table = table(1, "issuers", Keep);
/// By `ISSUER/NUMBER`. Deletions and reinstatements alternate, so an issuer with an odd count is not trusted.
pub(crate) const TRUST_CHANGES: Table = table(2, "changes_of_trust", Keep);
/// One row with the ID of the default issuer. Every change to issuers rewrites it, which serializes them.
pub(crate) const SETTINGS: Table = table(3, "settings", Keep);
/// By serial number, as 16 hexadecimal digits.
pub(crate) const CERTIFICATES: Table = table(4, "certificates", Keep);
/// The time of revocation, by serial number.
pub(crate) const REVOCATIONS: Table = table(5, "revocations", Keep);
/// The issuers of a purged mount, by ID. For a deleted one, the value is the end of its certificates in Unix milliseconds.
pub(crate) const FORMER_ISSUERS: Table = table(6, "former_issuers", Keep);
pub(crate) const TABLES: &[Table] =
    &[ROLES, ISSUERS, TRUST_CHANGES, SETTINGS, CERTIFICATES, REVOCATIONS, FORMER_ISSUERS];

const fn table(id: u8, name: &'static str, on_restore: OnRestore) -> Table {
    Table { id, name, on_restore, is_external: false }
}
