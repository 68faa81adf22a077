//! The rows that grant access, and how the MAC of each is verified.

use hyperion_vault_core::auth::AppRoleSecretId;
use hyperion_vault_core::identity::StoredIdentity;
use hyperion_vault_core::policy::Role;
use hyperion_vault_core::service_token::ServiceToken;
use hyperion_vault_core::state::table::cluster_settings::StoredSetting;
use hyperion_vault_core::state::table::policies::StoredPolicy;
use hyperion_vault_core::token::Token;

use super::{AlteredRow, KeySet};
use crate::state::scan::TableRow;

/// A row that carries a MAC under the cluster's integrity key.
pub trait SignedRow: TableRow {
    /// A row that can't be encoded is not authentic.
    fn is_authentic(&self, key: &KeySet) -> bool;
    /// Identifies the row in alarms.
    fn label(&self) -> AlteredRow;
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
}

impl SignedRow for StoredPolicy {
    fn is_authentic(&self, key: &KeySet) -> bool {
        key.verify(&self.mac_input(), &self.mac)
    }

    fn label(&self) -> AlteredRow {
        AlteredRow::Policy(self.name.to_string())
    }
}

impl SignedRow for ServiceToken {
    fn is_authentic(&self, key: &KeySet) -> bool {
        self.grant.mac_input().is_ok_and(|bytes| key.verify(&bytes, &self.mac))
    }

    fn label(&self) -> AlteredRow {
        AlteredRow::ServiceToken(self.grant.accessor.to_string())
    }
}

impl SignedRow for StoredSetting {
    fn is_authentic(&self, key: &KeySet) -> bool {
        self.mac_input().is_ok_and(|bytes| key.verify(&bytes, &self.mac))
    }

    fn label(&self) -> AlteredRow {
        AlteredRow::ClusterSetting(format!("{}/{}", self.mount, self.name))
    }
}

impl SignedRow for StoredIdentity {
    fn is_authentic(&self, key: &KeySet) -> bool {
        self.identity.mac_input().is_ok_and(|bytes| key.verify(&bytes, &self.mac))
    }

    fn label(&self) -> AlteredRow {
        AlteredRow::Identity(format!("{} {}", self.identity.kind.as_str(), self.identity.id))
    }
}

impl SignedRow for AppRoleSecretId {
    fn is_authentic(&self, key: &KeySet) -> bool {
        self.grant.mac_input().is_ok_and(|bytes| key.verify(&bytes, &self.mac))
    }

    fn label(&self) -> AlteredRow {
        AlteredRow::ClusterSetting(format!("secret id {}", self.grant.accessor))
    }
}
