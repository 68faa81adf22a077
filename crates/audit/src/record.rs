//! Audit record types. Records must never have a field for secret values.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;

pub use hyperion_vault_audit_format::chain::FORMAT_VERSION;
use hyperion_vault_core::identity::CallerEntity;
use hyperion_vault_core::policy::GrantInForce;
use hyperion_vault_core::service_token::TokenSource;
use hyperion_vault_core::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::access::{AccessStep, DroppedGrants, GrantUse};
use super::action::{Action, Outcome};
use super::masking::mask_event;
use super::rfc3339;
use super::rights::RightsRecord;
use super::uid::Uid;

/// Maximum length of a client-supplied field, in characters. Exceeds all name limits, so only invalid names are
/// truncated.
pub(super) const TEXT_CHARS_MAX: usize = 512;
/// Limits the names of one certificate. All names of the largest X.509 certificate fit.
pub(super) const CERTIFICATE_NAMES_BYTES_MAX: usize = 48 << 10;
/// The quotes and the comma around a name.
const NAME_FRAME_BYTES: usize = 3;
/// Appended to truncated text. The result is too long to equal any valid name.
const TRUNCATION_MARK: char = '…';
/// Actor name for unauthenticated callers.
const ANONYMOUS: &str = "anonymous";
/// Actor prefixes for background workers and for tokens with ambiguous names.
const WORKER_PREFIX: &str = "system:";
const TOKEN_PREFIX: &str = "token:";

/// The initiator of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Actor {
    /// A caller authenticated with the named token.
    Token(String),
    /// An unauthenticated caller.
    Anonymous,
    /// The named background worker.
    System(&'static str),
}

impl Actor {
    /// Formats the actor as the token name, `anonymous` or `system:<worker>`. Ambiguous token names are written as
    /// `token:<name>` to prevent impersonation.
    #[must_use]
    pub fn into_text(self) -> String {
        match self {
            Actor::Token(name) if is_ambiguous(&name) => format!("{TOKEN_PREFIX}{name}"),
            Actor::Token(name) => name,
            Actor::Anonymous => ANONYMOUS.to_owned(),
            Actor::System(worker) => format!("{WORKER_PREFIX}{worker}"),
        }
    }
}

/// Returns whether a token name could be mistaken for another actor.
fn is_ambiguous(name: &str) -> bool {
    name == ANONYMOUS || name.starts_with(WORKER_PREFIX) || name.starts_with(TOKEN_PREFIX)
}

/// Compares actor names, allowing for older records that prefix `token:` to every name containing a colon.
pub(super) fn is_same_actor(one: &str, other: &str) -> bool {
    strip_redundant_prefix(one) == strip_redundant_prefix(other)
}

fn strip_redundant_prefix(actor: &str) -> &str {
    actor.strip_prefix(TOKEN_PREFIX).filter(|name| !is_ambiguous(name)).unwrap_or(actor)
}

/// One secret of a request that concerns several.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchSecret {
    /// A valid name in the record's mount, or a full path for a secret in another mount.
    pub name: String,
    /// The version accessed, or `None` if the secret was not found or the batch was rejected.
    pub version: Option<u64>,
    /// Set for a secret that was returned, and for both ends of a move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uid: Option<Uid>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub generated: bool,
}

impl BatchSecret {
    pub(crate) fn new(name: String, version: Option<u64>) -> BatchSecret {
        BatchSecret { name, version, uid: None, generated: false }
    }
}

/// A certificate that the operation signed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateRecord {
    pub serial: String,
    /// The common name and the alternative names, or the principals. The last is `…` if some were left out.
    pub names: Vec<String>,
    #[serde(with = "rfc3339")]
    pub expires_at: Timestamp,
    /// Whether the vault kept no copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_store: bool,
}

impl CertificateRecord {
    pub(super) fn names_bytes(&self) -> usize {
        self.names.iter().map(|name| name.len() + NAME_FRAME_BYTES).sum()
    }

    fn truncated(mut self) -> CertificateRecord {
        let mut bytes = 0;
        let excess = self.names.iter().position(|name| {
            bytes += name.len() + NAME_FRAME_BYTES;
            bytes > CERTIFICATE_NAMES_BYTES_MAX
        });
        if let Some(excess) = excess {
            self.names.truncate(excess);
            self.names.push(TRUNCATION_MARK.to_string());
        }
        self
    }
}

/// Progress of a rewrap pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PassRecord {
    /// Cluster-wide pass number, starting at 1.
    pub number: u64,
    /// Number of versions examined.
    pub scanned: u64,
    pub rewrapped: u64,
    pub failed: u64,
}

/// The person or machine behind the actor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntityRecord {
    pub id: String,
    pub name: String,
    /// The mount and subject of the login, such as `userpass/ada`.
    pub login: String,
}

impl EntityRecord {
    fn of(entity: &CallerEntity) -> EntityRecord {
        let CallerEntity { id, name, login, .. } = entity;
        EntityRecord { id: id.to_string(), name: name.to_string(), login: login.to_string() }
    }
}

/// Whose name a failed login gave, or which token was refused. That does not prove who tried it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claimant {
    /// The mount and name, such as `userpass/ada`. For a token, its name or accessor.
    pub login: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entity_id: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_token: bool,
}

/// See [`TokenSource`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SourceRecord {
    Token(String),
    SecretId(String),
    Role(String),
    PersonalRole(String),
}

impl SourceRecord {
    fn of(source: &TokenSource) -> SourceRecord {
        match source.clone() {
            TokenSource::Token(name) => SourceRecord::Token(name),
            TokenSource::SecretId(accessor) => SourceRecord::SecretId(accessor),
            TokenSource::Role(name) => SourceRecord::Role(name),
            TokenSource::PersonalRole(name) => SourceRecord::PersonalRole(name),
        }
    }

    #[must_use]
    pub fn name(&self) -> &str {
        let (Self::Token(name) | Self::SecretId(name) | Self::Role(name) | Self::PersonalRole(name)) = self;
        name
    }
}

/// What an operation means for the access record, where its action doesn't say.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AccessEffect {
    /// The caller neither saw nor supplied a value, and nothing was restored.
    Undisclosed,
    /// The copy shares a value with its source, but no versions.
    KeyCopy,
    /// The caller received the response of a request to this API path.
    Unwrapped(String),
    /// A mount that was disabled at this time is enabled again at another path.
    Remounted {
        from: String,
        to: String,
        #[serde(with = "rfc3339")]
        disabled_at: Timestamp,
    },
    /// The entity of this login has the LDAP or single sign-on accounts whose permanent IDs have these hashes.
    Accounts(Vec<String>),
    /// The caller received a credential that works until this time, and that the vault cannot revoke.
    ValidUntil(#[serde(with = "rfc3339")] Timestamp),
}

/// The caller-supplied fields of a record. The log adds the sequence number, time and node ID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// The response's `X-Request-Id`.
    pub request_id: String,
    pub actor: Actor,
    pub entity: Option<Arc<CallerEntity>>,
    pub source: Option<Arc<TokenSource>>,
    pub effect: Option<AccessEffect>,
    /// Client address, or `None` for background operations.
    pub client: Option<IpAddr>,
    pub action: Action,
    /// Name of the secret, role or token, exactly as sent by the client and not validated.
    pub name: Option<String>,
    /// Path of the secrets' mount, unless it is the built-in one.
    pub mount: Option<String>,
    /// The secrets in a batch, in request order. At most `BATCH_NAMES_MAX`.
    pub secrets: Vec<BatchSecret>,
    /// Secret version, or `None` for a batch.
    pub version: Option<u64>,
    /// The secret to which `version` belongs.
    pub uid: Option<Uid>,
    /// See [`SeenVersion::is_generated`](crate::SeenVersion::is_generated).
    pub generated: bool,
    /// Never set together with a batch.
    pub certificate: Option<Box<CertificateRecord>>,
    /// The rewrap pass that the operation started or finished.
    pub pass: Option<PassRecord>,
    /// HTTP response status, or `None` for background operations.
    pub status: Option<u16>,
    pub outcome: Outcome,
    /// A short reason for the outcome. Static so that it cannot contain client input.
    pub detail: Option<&'static str>,
    /// Whether rotations of the secret may no longer reach the account of an earlier password.
    pub retargeted: bool,
    pub claimed: Option<Box<Claimant>>,
    pub rights: Vec<RightsRecord>,
    pub access: Option<Box<AccessStep>>,
    /// The caller's temporary grants. The record names those under which it read or changed something.
    pub grants: Vec<GrantInForce>,
    pub dropped_grants: Option<DroppedGrants>,
}

/// An audit record without its chain hashes. Fields are serialized in declaration order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// Format version of the line.
    pub v: u32,
    /// Per-node sequence number, starting at 1, with no gaps.
    pub seq: u64,
    /// Write time, according to the node's local clock.
    #[serde(with = "rfc3339")]
    pub time: Timestamp,
    /// ID of the node that wrote the record.
    pub node: u64,
    pub request_id: String,
    /// See [`Actor::into_text`].
    pub actor: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entity: Option<EntityRecord>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<SourceRecord>,
    pub client: Option<IpAddr>,
    pub action: Action,
    pub name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mount: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<BatchSecret>,
    pub version: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uid: Option<Uid>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub generated: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<Box<CertificateRecord>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pass: Option<PassRecord>,
    pub status: Option<u16>,
    pub outcome: Outcome,
    pub detail: Option<Cow<'static, str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effect: Option<AccessEffect>,
    /// This is no [`AccessEffect`], because earlier releases skip an unknown field, but cannot read an unknown effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retargeted: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claimed: Option<Box<Claimant>>,
    /// Unless the outcome is `ok`, these repeat the changes of an earlier record that were not made, or not confirmed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rights: Vec<RightsRecord>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Box<AccessStep>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub grants: Vec<GrantUse>,
    /// The grants under which it changed something. Release 0.8.0 takes everything in `grants` for a read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changed_under: Vec<GrantUse>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped_grants: Option<DroppedGrants>,
    /// Whether the absence of `changed_under` and `dropped_grants` proves that there are none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tracks_grants: bool,
    /// The number of refusals or anonymous fetches that this record stands for, if they have no records of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The time of the first counted request, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<String>,
    /// See [`CallerEntity::is_login_token`]. It is not written, and so is `false` in a record from a file.
    #[serde(skip)]
    pub is_login_token: bool,
}

impl Record {
    /// Builds a record from `event`, masking credentials and truncating overlong text fields.
    #[must_use]
    pub fn of(mut event: Event, seq: u64, time: Timestamp, node: u64) -> Record {
        let grants = GrantUse::all_of(&event, false);
        let changed_under = GrantUse::all_of(&event, true);
        // Truncation could leave most of a credential in a shape that is no longer recognized.
        mask_event(&mut event);
        Record {
            v: FORMAT_VERSION,
            seq,
            time,
            node,
            request_id: truncate(event.request_id),
            actor: truncate(event.actor.into_text()),
            entity: event.entity.as_deref().map(EntityRecord::of),
            source: event.source.as_deref().map(SourceRecord::of),
            effect: event.effect,
            client: event.client.map(|address| address.to_canonical()),
            action: event.action,
            name: event.name.map(truncate),
            mount: event.mount.map(truncate),
            secrets: event.secrets,
            version: event.version,
            uid: event.uid,
            generated: event.generated,
            certificate: event.certificate.map(|certificate| Box::new(certificate.truncated())),
            pass: event.pass,
            status: event.status,
            outcome: event.outcome,
            detail: event.detail.map(Cow::Borrowed),
            retargeted: event.retargeted,
            claimed: event.claimed,
            rights: event.rights,
            access: event.access,
            grants,
            changed_under,
            dropped_grants: event.dropped_grants,
            tracks_grants: false,
            count: None,
            since: None,
            is_login_token: event.entity.is_some_and(|entity| entity.is_login_token),
        }
        .marked()
    }

    /// Iterates over the actor, as [`Actor::into_text`] formats it today, and then its entity's ID and login.
    pub fn actors(&self) -> impl Iterator<Item = &str> {
        self.actor_names().map(strip_redundant_prefix)
    }

    /// Returns the name or accessor of the caller's token, or its login. `None` for other actors.
    #[must_use]
    pub fn token(&self) -> Option<&str> {
        self.actor
            .strip_prefix(TOKEN_PREFIX)
            .or_else(|| Some(self.actor.as_str()).filter(|name| !is_ambiguous(name)))
    }

    /// Returns the name or accessor of a token that was presented and refused.
    #[must_use]
    pub fn refused_token(&self) -> Option<&str> {
        self.claimed.as_ref().filter(|claimed| claimed.is_token).map(|claimed| claimed.login.as_str())
    }

    /// Iterates over the actor and its entity's ID and login. The entity's name could equal another actor.
    pub(super) fn actor_names(&self) -> impl Iterator<Item = &str> {
        let entity = self.entity.iter().flat_map(|entity| [&entity.id, &entity.login]);
        [&self.actor].into_iter().chain(entity).map(String::as_str)
    }

    /// Iterates over the names, IDs and logins of those whose rights changed, or whose login failed.
    pub(super) fn people_concerned(&self) -> impl Iterator<Item = &str> {
        let claimed =
            self.claimed.iter().flat_map(|claimed| [&claimed.login].into_iter().chain(&claimed.entity_id));
        claimed.map(String::as_str).chain(self.rights.iter().flat_map(RightsRecord::people))
    }

    /// Builds an `audit.recovered` record.
    pub(super) fn recovered(detail: Cow<'static, str>, seq: u64, time: Timestamp, node: u64) -> Record {
        let event = Event {
            request_id: String::new(),
            actor: Actor::System("audit"),
            entity: None,
            client: None,
            action: Action::AuditRecovered,
            name: None,
            mount: None,
            secrets: Vec::new(),
            version: None,
            uid: None,
            generated: false,
            certificate: None,
            source: None,
            effect: None,
            retargeted: false,
            claimed: None,
            rights: Vec::new(),
            access: None,
            grants: Vec::new(),
            dropped_grants: None,
            pass: None,
            status: None,
            outcome: Outcome::Ok,
            detail: None,
        };
        Record { detail: Some(detail), ..Record::of(event, seq, time, node) }
    }
}

fn truncate(mut text: String) -> String {
    if text.len() > TEXT_CHARS_MAX
        && let Some((end, _)) = text.char_indices().nth(TEXT_CHARS_MAX)
    {
        text.truncate(end);
        text.push(TRUNCATION_MARK);
    }
    text
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

    use super::*;

    fn token_actor(name: &str) -> String {
        Actor::Token(name.to_owned()).into_text()
    }

    #[test]
    fn token_name_cannot_impersonate_another_actor() {
        assert_eq!(token_actor("deploy"), "deploy");
        assert_eq!(Actor::Anonymous.into_text(), "anonymous");
        assert_eq!(Actor::System("rotation").into_text(), "system:rotation");
        assert_eq!(token_actor("anonymous"), "token:anonymous");
        assert_eq!(token_actor("system:rotation"), "token:system:rotation");
        assert_eq!(token_actor("token:deploy"), "token:token:deploy");
    }

    /// Regression test: login actors were recorded as `token:github/…` and could not be found by their documented name.
    #[test]
    fn login_actor_matches_old_and_new_records() {
        let job = "github/repo:org/shop:ref:refs/heads/main";
        assert_eq!(token_actor(job), job);
        let before = format!("token:{job}");
        assert!(is_same_actor(&before, job) && is_same_actor(job, &before) && is_same_actor(job, job));
        for other in ["system:rotation", "anonymous", "token:deploy"] {
            assert!(!is_same_actor(&token_actor(other), other), "{other}");
        }
    }

    #[test]
    fn truncates_long_text_at_char_boundary() {
        assert_eq!(truncate("ü".repeat(TEXT_CHARS_MAX)), "ü".repeat(TEXT_CHARS_MAX));
        assert_eq!(truncate("ü".repeat(TEXT_CHARS_MAX + 1)), "ü".repeat(TEXT_CHARS_MAX) + "…");
    }
}
