//! The rows that grant access, and how the MAC of each is verified.

use hyperion_vault_core::auth::AppRoleSecretId;
use hyperion_vault_core::identity::StoredIdentity;
use hyperion_vault_core::policy::Role;
use hyperion_vault_core::service_token::ServiceToken;
use hyperion_vault_core::state::table::cluster_settings::{self, StoredSetting};
use hyperion_vault_core::state::table::policies::{self, StoredPolicy};
use hyperion_vault_core::state::table::{
    identities, roles, rotation_due, secret_ids, secrets, service_tokens, tokens,
};
use hyperion_vault_core::state::{Rows, StateFault};
use hyperion_vault_core::token::Token;

use super::{AlteredRow, KeySet};

const PAGE_ROWS: usize = 1_000;

/// A row that carries a MAC under the cluster's integrity key.
pub(crate) trait SignedRow: Sized {
    /// A row that can't be encoded is not authentic.
    fn is_authentic(&self, key: &KeySet) -> bool;
    /// Identifies the row in alarms.
    fn label(&self) -> AlteredRow;
    /// Reads the next rows of the table after `last`.
    fn page(rows: &dyn Rows, last: Option<&Self>) -> Result<Vec<Self>, StateFault>;
}

/// Scans every table of signed rows.
pub(super) fn altered_rows(key: &KeySet, rows: &dyn Rows) -> Result<Vec<AlteredRow>, StateFault> {
    let tables = [
        scan::<Role>(key, rows)?,
        scan::<Token>(key, rows)?,
        scan::<StoredPolicy>(key, rows)?,
        scan::<ServiceToken>(key, rows)?,
        scan::<StoredSetting>(key, rows)?,
        scan::<StoredIdentity>(key, rows)?,
        scan::<AppRoleSecretId>(key, rows)?,
        altered_targets(rows)?,
    ];
    Ok(tables.concat())
}

/// Covers the secrets that are scheduled for rotation. Damaged rows are left to the storage's own checks.
fn altered_targets(rows: &dyn Rows) -> Result<Vec<AlteredRow>, StateFault> {
    let mut altered = Vec::new();
    let mut page = rotation_due::page(rows, None, PAGE_ROWS)?;
    while !page.is_empty() {
        for secret in page.iter().filter_map(|due| secrets::get(rows, &due.name).ok().flatten()) {
            if secret.target.is_some_and(|target| target.is_unreadable()) {
                altered.push(AlteredRow::Target(secret.name.to_string()));
            }
        }
        page = rotation_due::page(rows, page.last(), PAGE_ROWS)?;
    }
    Ok(altered)
}

fn scan<R: SignedRow>(key: &KeySet, rows: &dyn Rows) -> Result<Vec<AlteredRow>, StateFault> {
    let mut altered = Vec::new();
    let mut page = R::page(rows, None)?;
    while !page.is_empty() {
        altered.extend(page.iter().filter(|row| !row.is_authentic(key)).map(R::label));
        page = R::page(rows, page.last())?;
    }
    Ok(altered)
}

impl SignedRow for Role {
    fn is_authentic(&self, key: &KeySet) -> bool {
        if self.is_built_in() {
            // The built-in role has no MAC, so its row must equal the definition.
            return Role::built_in(self.created_at).as_ref() == Some(self);
        }
        self.mac.is_some_and(|mac| key.verify(&self.mac_input(), &mac))
    }

    fn label(&self) -> AlteredRow {
        AlteredRow::Role(self.name.to_string())
    }

    fn page(rows: &dyn Rows, last: Option<&Self>) -> Result<Vec<Self>, StateFault> {
        roles::page(rows, last.map(|last| &last.name), PAGE_ROWS)
    }
}

impl SignedRow for Token {
    fn is_authentic(&self, key: &KeySet) -> bool {
        // Revocation removes the MAC.
        match self.mac {
            Some(mac) => self.revoked_at.is_none() && key.verify(&self.mac_input(), &mac),
            None => self.revoked_at.is_some(),
        }
    }

    fn label(&self) -> AlteredRow {
        AlteredRow::Token(self.name.to_string())
    }

    fn page(rows: &dyn Rows, last: Option<&Self>) -> Result<Vec<Self>, StateFault> {
        tokens::page(rows, last.map(|last| &last.name), PAGE_ROWS)
    }
}

impl SignedRow for StoredPolicy {
    fn is_authentic(&self, key: &KeySet) -> bool {
        key.verify(&self.mac_input(), &self.mac)
    }

    fn label(&self) -> AlteredRow {
        AlteredRow::Policy(self.name.to_string())
    }

    fn page(rows: &dyn Rows, last: Option<&Self>) -> Result<Vec<Self>, StateFault> {
        policies::page(rows, last.map(|last| &last.name), PAGE_ROWS)
    }
}

impl SignedRow for ServiceToken {
    fn is_authentic(&self, key: &KeySet) -> bool {
        self.grant.mac_input().is_ok_and(|bytes| key.verify(&bytes, &self.mac))
    }

    fn label(&self) -> AlteredRow {
        AlteredRow::ServiceToken(self.grant.accessor.to_string())
    }

    fn page(rows: &dyn Rows, last: Option<&Self>) -> Result<Vec<Self>, StateFault> {
        service_tokens::page(rows, last.map(|last| &last.grant.accessor), PAGE_ROWS)
    }
}

impl SignedRow for StoredSetting {
    fn is_authentic(&self, key: &KeySet) -> bool {
        self.mac_input().is_ok_and(|bytes| key.verify(&bytes, &self.mac))
    }

    fn label(&self) -> AlteredRow {
        AlteredRow::ClusterSetting(format!("{}/{}", self.mount, self.name))
    }

    fn page(rows: &dyn Rows, last: Option<&Self>) -> Result<Vec<Self>, StateFault> {
        cluster_settings::page_all(rows, last, PAGE_ROWS)
    }
}

impl SignedRow for StoredIdentity {
    fn is_authentic(&self, key: &KeySet) -> bool {
        self.identity.mac_input().is_ok_and(|bytes| key.verify(&bytes, &self.mac))
    }

    fn label(&self) -> AlteredRow {
        AlteredRow::Identity(format!("{} {}", self.identity.kind.as_str(), self.identity.id))
    }

    fn page(rows: &dyn Rows, last: Option<&Self>) -> Result<Vec<Self>, StateFault> {
        identities::page_all(rows, last, PAGE_ROWS)
    }
}

impl SignedRow for AppRoleSecretId {
    fn is_authentic(&self, key: &KeySet) -> bool {
        self.grant.mac_input().is_ok_and(|bytes| key.verify(&bytes, &self.mac))
    }

    fn label(&self) -> AlteredRow {
        AlteredRow::ClusterSetting(format!("secret id {}", self.grant.accessor))
    }

    fn page(rows: &dyn Rows, last: Option<&Self>) -> Result<Vec<Self>, StateFault> {
        secret_ids::page_all(rows, last, PAGE_ROWS)
    }
}
