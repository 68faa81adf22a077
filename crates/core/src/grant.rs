//! MAC input for rows that grant access. The proposer computes the MAC, the state machine stores it, and readers verify
//! it. This crate never holds the key.
//!
//! The input is a label followed by length-prefixed fields, which makes it unambiguous. Fields set by the state machine,
//! such as creation and last-use times, grant nothing and are excluded.

use minicbor::{Decode, Encode};
use subtle::ConstantTimeEq;

use crate::name::{RoleName, TokenName};
use crate::permissions::Permissions;
use crate::policy::Rule;
use crate::policy_name::PolicyName;
use crate::secret::Description;
use crate::time::Timestamp;
use crate::token::TokenFingerprint;

/// Labels are NUL-terminated so that none is a prefix of another.
const ROLE_LABEL: &[u8] = b"hyperion-vault role\0";
const TOKEN_LABEL: &[u8] = b"hyperion-vault token\0";
const POLICY_LABEL: &[u8] = b"hyperion-vault policy\0";
pub(crate) const CLUSTER_SETTING_LABEL: &[u8] = b"hyperion-vault auth setting\0";
pub(crate) const IDENTITY_LABEL: &[u8] = b"hyperion-vault identity\0";
pub(crate) const SECRET_ID_LABEL: &[u8] = b"hyperion-vault secret id\0";
pub(crate) const SERVICE_TOKEN_LABEL: &[u8] = b"hyperion-vault service token\0";

/// HMAC-SHA256 of a grant, keyed with the cluster's integrity key and compared in constant time.
#[derive(Debug, Clone, Copy, Encode, Decode)]
#[cbor(transparent)]
pub struct GrantMac(#[cbor(n(0), with = "minicbor::bytes")] [u8; 32]);

impl GrantMac {
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 32]) -> GrantMac {
        GrantMac(bytes)
    }

    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl PartialEq for GrantMac {
    fn eq(&self, other: &GrantMac) -> bool {
        self.0.ct_eq(&other.0).into()
    }
}

impl Eq for GrantMac {}

pub(crate) fn role_mac_input(
    name: &RoleName,
    description: Option<&Description>,
    is_admin: bool,
    rules: &[Rule],
) -> Vec<u8> {
    let mut input = MacInput::with_label(ROLE_LABEL);
    input.add(name.as_str().as_bytes());
    input.add_option(description.map(|description| description.as_str().as_bytes()));
    input.add(&[u8::from(is_admin)]);
    input.add_count(rules.len());
    for rule in rules {
        if rule.path.is_full() {
            // No action has this name.
            input.add(b"full path");
        }
        input.add(rule.action.as_str().as_bytes());
        input.add(rule.path.as_str().as_bytes());
    }
    input.0
}

/// Revocation is not part of the input, because revoking a token clears its MAC.
pub(crate) fn token_mac_input(
    name: &TokenName,
    fingerprint: &TokenFingerprint,
    permissions: &Permissions,
    expires_at: Option<Timestamp>,
    allowed_ips: Option<&[String]>,
) -> Vec<u8> {
    let mut input = MacInput::with_label(TOKEN_LABEL);
    input.add(name.as_str().as_bytes());
    input.add(fingerprint.as_bytes());
    input.add_permissions(permissions);
    input.add_option(expires_at.map(|at| at.as_unix_ms().to_be_bytes()).as_ref().map(<[u8; 8]>::as_slice));
    input.add_count(allowed_ips.map_or(0, |entries| entries.len() + 1));
    for entry in allowed_ips.unwrap_or_default() {
        input.add(entry.as_bytes());
    }
    input.0
}

pub(crate) fn policy_mac_input(name: &PolicyName, text: &str, allows_slashes: Option<bool>) -> Vec<u8> {
    let mut input = MacInput::with_label(POLICY_LABEL);
    input.add(name.as_str().as_bytes());
    input.add(text.as_bytes());
    if allows_slashes == Some(true) {
        input.add(b"allows slashes");
    }
    input.0
}

struct MacInput(Vec<u8>);

impl MacInput {
    fn with_label(label: &[u8]) -> MacInput {
        MacInput(label.to_vec())
    }

    fn add_count(&mut self, count: usize) {
        self.0.extend_from_slice(&(count as u64).to_be_bytes());
    }

    fn add(&mut self, field: &[u8]) {
        self.add_count(field.len());
        self.0.extend_from_slice(field);
    }

    fn add_permissions(&mut self, permissions: &Permissions) {
        if let Some(role) = permissions.single_role() {
            return self.add(role.as_str().as_bytes());
        }
        // No role has an empty name.
        self.add(b"");
        self.add_count(permissions.roles.len());
        permissions.roles.iter().for_each(|name| self.add(name.as_str().as_bytes()));
        self.add_count(permissions.policies.as_slice().len());
        permissions.policies.iter().for_each(|name| self.add(name.as_str().as_bytes()));
    }

    /// Encodes `None` differently from an empty value.
    fn add_option(&mut self, field: Option<&[u8]>) {
        self.0.push(u8::from(field.is_some()));
        self.add(field.unwrap_or_default());
    }
}
