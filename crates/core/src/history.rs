//! Version history: the author, timestamps and state of each version of a secret, and its retention settings.

mod custom_metadata;

use minicbor::{Decode, Encode};

pub use self::custom_metadata::{CustomMetadata, KEEP_CASE};
use crate::auth::SecretsMount;
use crate::limits::{
    CUSTOM_METADATA_KEY_BYTES_MAX, CUSTOM_METADATA_KEYS_MAX, CUSTOM_METADATA_VALUE_BYTES_MAX,
    PAST_VERSIONS_DEFAULT, PAST_VERSIONS_MAX, PERIOD_MAX,
};
use crate::name::{Author, SecretName};
use crate::rotation::expired;
use crate::secret::{SealedVersion, Secret, SecretFormat, SecretKind, Version, VersionNumber};
use crate::state::SAFE_DEFAULTS_SINCE;
use crate::time::{Seconds, Timestamp};
use crate::variable_change::ChangeMark;

/// The author of scheduled rotations. No token can appear under this name.
const SCHEDULER: &str = "system:rotation";

/// How long a map keeps a replaced version. Its keys share one history, so edits of some displace the values of others.
const MAP_RETENTION: Seconds = Seconds::new(90 * 86_400);

/// An invalid history setting. Messages never include the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HistoryError {
    #[error("versions_max must be at most {PAST_VERSIONS_MAX}")]
    TooManyVersions,
    #[error("delete_after_secs must be greater than 0")]
    LifetimeZero,
    #[error("delete_after_secs must be at most {max}", max = PERIOD_MAX.get())]
    LifetimeTooLong,
    #[error("custom_metadata must have at most {CUSTOM_METADATA_KEYS_MAX} keys")]
    TooManyKeys,
    #[error(
        "custom_metadata must have at most {CUSTOM_METADATA_KEYS_MAX} keys, including the expiry dates and variable_case, which a replacement keeps"
    )]
    TooManyWithKept,
    #[error(
        "custom_metadata keys must be 1 to {CUSTOM_METADATA_KEY_BYTES_MAX} bytes long and contain no control characters"
    )]
    Key,
    #[error(
        "custom_metadata values must be at most {CUSTOM_METADATA_VALUE_BYTES_MAX} bytes long and contain no control characters"
    )]
    Value,
}

/// Number of past versions to retain, from 0 to [`PAST_VERSIONS_MAX`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct VersionsMax(u8);

impl VersionsMax {
    /// The first feature level at which a limit of zero also applies to the supplied values of automatic secrets.
    pub(crate) const STRICT_ZERO_SINCE: u32 = 16;

    pub fn parse(number: u64) -> Result<VersionsMax, HistoryError> {
        let valid = u8::try_from(number).ok().filter(|number| *number <= PAST_VERSIONS_MAX);
        valid.map(VersionsMax).ok_or(HistoryError::TooManyVersions)
    }

    /// Returns the default limit for secrets of `kind`.
    #[must_use]
    pub const fn default_for(kind: SecretKind) -> VersionsMax {
        match kind {
            SecretKind::Manual => VersionsMax(PAST_VERSIONS_DEFAULT),
            SecretKind::Automatic => VersionsMax(0),
        }
    }

    #[must_use]
    pub const fn get(self) -> u8 {
        self.0
    }
}

impl<C> Encode<C> for VersionsMax {
    fn encode<W: minicbor::encode::Write>(
        &self,
        e: &mut minicbor::Encoder<W>,
        _: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        e.u8(self.0)?.ok()
    }
}

impl<'b, C> Decode<'b, C> for VersionsMax {
    fn decode(d: &mut minicbor::Decoder<'b>, _: &mut C) -> Result<VersionsMax, minicbor::decode::Error> {
        VersionsMax::parse(d.u64()?).map_err(minicbor::decode::Error::custom)
    }
}

/// Checks that a version lifetime is nonzero and at most [`PERIOD_MAX`].
pub fn check_lifetime(lifetime: Seconds) -> Result<Seconds, HistoryError> {
    match lifetime {
        Seconds::ZERO => Err(HistoryError::LifetimeZero),
        long if long > PERIOD_MAX => Err(HistoryError::LifetimeTooLong),
        valid => Ok(valid),
    }
}

/// Per-secret versioning settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct HistorySettings {
    /// Past versions to retain. `None` uses the mount setting or the default for the secret's kind.
    #[n(0)]
    pub versions_max: Option<VersionsMax>,
    /// Whether clients must specify the expected current version when writing. Enforced by the proposer, since commands
    /// always carry an expected version.
    #[n(1)]
    pub requires_check_and_set: bool,
    /// Time after which each version is deleted. Applies to manual secrets only.
    #[n(2)]
    pub delete_after: Option<Seconds>,
    #[n(3)]
    pub custom_metadata: CustomMetadata,
    /// How long a replaced version outlasts the default limit, within [`PAST_VERSIONS_MAX`].
    #[n(4)]
    pub keep_for: Option<Seconds>,
}

impl HistorySettings {
    /// The settings of a new environment, which keeps history by age even in a mount with a lower limit.
    #[must_use]
    pub fn for_environment() -> HistorySettings {
        HistorySettings { keep_for: Some(MAP_RETENTION), ..HistorySettings::default() }
    }

    /// Returns the lifetime of a new version: the shorter of the secret's and the mount's `delete_after`.
    #[must_use]
    pub fn lifetime(&self, kind: SecretKind, mount: &SecretsMount) -> Option<Seconds> {
        let mount_setting = mount.delete_after.filter(|_| kind == SecretKind::Manual);
        self.delete_after.into_iter().chain(mount_setting).min()
    }
}

/// A secret's versioning settings and the metadata of its stored and destroyed versions.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct History {
    #[n(0)]
    pub name: SecretName,
    #[n(1)]
    pub settings: HistorySettings,
    /// Oldest first.
    #[cbor(n(2), decode_with = "decode_versions")]
    pub versions: Vec<VersionMetadata>,
}

/// Allocates once, with room for the version that an update adds. The stored length is not trusted beyond a limit.
fn decode_versions<C>(
    d: &mut minicbor::Decoder<'_>,
    context: &mut C,
) -> Result<Vec<VersionMetadata>, minicbor::decode::Error> {
    let stored = d.probe().array()?.and_then(|length| u8::try_from(length).ok()).unwrap_or(0);
    let mut versions = Vec::with_capacity(usize::from(stored) + 1);
    for version in d.array_iter_with(context)? {
        versions.push(version?);
    }
    Ok(versions)
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct VersionMetadata {
    #[n(0)]
    pub number: VersionNumber,
    #[n(1)]
    pub created_at: Timestamp,
    /// `None` if no author was recorded.
    #[n(2)]
    pub author: Option<Author>,
    /// End of the grace period. `None` until the version is superseded.
    #[n(3)]
    pub expires_at: Option<Timestamp>,
    /// Time at which deletion takes effect. May be in the future.
    #[n(4)]
    pub deleted_at: Option<Timestamp>,
    #[n(5)]
    pub ciphertext_bytes: u64,
    /// Whether the end of the grace period has been processed, removing the version from the expiry index.
    #[n(6)]
    pub has_expired: bool,
    /// Whether the value has been erased, leaving only this metadata.
    #[n(7)]
    pub is_destroyed: bool,
    /// The user who deleted or destroyed the version.
    #[n(8)]
    pub deleted_by: Option<Author>,
    /// Whether a user supplied this value of an automatic secret, so that it may exist nowhere else. `None` if unknown.
    #[n(9)]
    pub is_supplied: Option<bool>,
    /// Set if a change of variables made the version.
    #[n(10)]
    pub change: Option<Box<ChangeMark>>,
}

/// The lifecycle state of a version at a given time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VersionState {
    /// Stored but not yet current.
    Pending,
    /// Returned by reads that don't specify a version.
    Current,
    /// Superseded but still within its grace period.
    InGrace,
    /// Superseded and readable only by version number.
    Past,
    /// Unreadable until undeleted.
    Deleted,
    /// Permanently erased.
    Destroyed,
}

impl VersionState {
    /// Whether `verify` accepts the version's value.
    #[must_use]
    pub const fn is_accepted(self) -> bool {
        matches!(self, VersionState::Current | VersionState::InGrace)
    }

    /// Whether the version can be read by number. The caller must authorize access to past versions.
    #[must_use]
    pub const fn is_readable(self) -> bool {
        matches!(self, VersionState::Current | VersionState::InGrace | VersionState::Past)
    }
}

impl VersionMetadata {
    /// Creates metadata for a version written at `now`. If `lifetime` is set, the version is deleted after that time.
    pub(crate) fn new(
        number: VersionNumber,
        sealed: &SealedVersion,
        author: Option<&Author>,
        lifetime: Option<Seconds>,
        now: Timestamp,
    ) -> VersionMetadata {
        VersionMetadata {
            number,
            created_at: now,
            author: author.cloned(),
            expires_at: None,
            deleted_at: lifetime.map(|lifetime| now.plus(lifetime)),
            ciphertext_bytes: sealed.ciphertext.len() as u64,
            has_expired: false,
            is_destroyed: false,
            deleted_by: None,
            is_supplied: None,
            change: None,
        }
    }

    /// Derives metadata from the version row, for secrets with no stored history.
    #[must_use]
    pub fn from_version(number: VersionNumber, version: &Version) -> VersionMetadata {
        VersionMetadata {
            expires_at: version.expires_at,
            ..VersionMetadata::new(number, &version.sealed, None, None, version.created_at)
        }
    }

    /// Returns the state at `now`. Reads, `verify`, listings and cleanup all use this definition.
    #[must_use]
    pub fn state(&self, secret: &Secret, now: Timestamp) -> VersionState {
        if self.is_destroyed {
            VersionState::Destroyed
        } else if self.number > secret.current {
            VersionState::Pending
        } else if expired(self.deleted_at, now) {
            VersionState::Deleted
        } else if self.number == secret.current {
            VersionState::Current
        } else if self.is_past(secret, now) {
            VersionState::Past
        } else {
            VersionState::InGrace
        }
    }

    /// Whether the version is superseded and out of grace, even if deleted. Such versions count towards `versions_max`.
    pub(crate) fn is_past(&self, secret: &Secret, now: Timestamp) -> bool {
        let is_out_of_grace = match self.expires_at {
            Some(at) => at <= now,
            // Only fallbacks, which the target may still use, stay valid indefinitely.
            None => !secret.fallbacks().contains(&self.number),
        };
        self.number < secret.current && (self.is_destroyed || self.has_expired || is_out_of_grace)
    }

    /// Earlier releases recorded only the author, which is the same for a typed value and a requested rotation.
    #[must_use]
    pub fn may_be_supplied(&self) -> bool {
        self.is_supplied
            .unwrap_or_else(|| self.author.as_ref().is_none_or(|author| author.as_str() != SCHEDULER))
    }

    /// Returns the end of the grace period, unless the expiry has already been processed.
    pub(crate) fn due_at(&self) -> Option<Timestamp> {
        self.expires_at.filter(|_| !self.has_expired)
    }
}

impl History {
    #[must_use]
    pub fn version(&self, number: VersionNumber) -> Option<&VersionMetadata> {
        self.versions.iter().find(|version| version.number == number)
    }

    pub(crate) fn version_mut(&mut self, number: VersionNumber) -> Option<&mut VersionMetadata> {
        self.versions.iter_mut().find(|version| version.number == number)
    }

    /// Returns the effective number of past versions to retain.
    #[must_use]
    pub fn versions_max(&self, kind: SecretKind, mount: &SecretsMount) -> VersionsMax {
        let mount_setting = mount.versions_max.filter(|_| kind == SecretKind::Manual);
        self.settings.versions_max.max(mount_setting).unwrap_or(VersionsMax::default_for(kind))
    }

    /// Returns the effective retention by age at a feature level. A limit on the secret turns it off, and so does a mount
    /// without history.
    #[must_use]
    pub fn keep_for(&self, format: SecretFormat, mount: &SecretsMount, level: u32) -> Option<Seconds> {
        let is_default =
            format == SecretFormat::Map && mount.versions_max.is_none() && level >= SAFE_DEFAULTS_SINCE;
        self.settings
            .keep_for
            .or(is_default.then_some(MAP_RETENTION))
            .filter(|_| self.settings.versions_max.is_none() && !self.forbids_past_versions(mount))
    }

    /// Whether the secret asks for no past versions, or has no setting in a mount that keeps none.
    pub(crate) fn forbids_past_versions(&self, mount: &SecretsMount) -> bool {
        self.settings.versions_max.or(mount.versions_max) == Some(VersionsMax(0))
    }

    /// Total ciphertext size of all stored versions.
    #[must_use]
    pub fn ciphertext_bytes(&self) -> u64 {
        self.versions.iter().map(|version| version.ciphertext_bytes).fold(0, u64::saturating_add)
    }

    /// Returns the past versions that exceed the retention limit. With `keeps_supplied`, values that a user may have
    /// supplied are counted separately, so that generated ones never displace them.
    pub(crate) fn surplus(
        &self,
        secret: &Secret,
        mount: &SecretsMount,
        keeps_supplied: bool,
        level: u32,
        now: Timestamp,
    ) -> Vec<VersionNumber> {
        let past = self.versions.iter().filter(|version| version.is_past(secret, now));
        let (mut supplied, mut others): (Vec<_>, Vec<_>) =
            past.partition(|version| keeps_supplied && version.may_be_supplied());
        let limit = |kind| usize::from(self.versions_max(kind, mount).get());
        let kept = supplied.len().min(limit(SecretKind::Manual).max(1));
        let room = usize::from(PAST_VERSIONS_MAX) - kept;
        supplied.truncate(supplied.len() - kept);
        let recent = self.keep_for(secret.format, mount, level).map_or(0, |period| {
            others.iter().filter(|version| version.expires_at.is_some_and(|at| now < at.plus(period))).count()
        });
        others.truncate(others.len().saturating_sub(limit(secret.kind).max(recent).min(room)));
        supplied.iter().chain(&others).map(|version| version.number).collect()
    }

    /// Returns the time at which the current version becomes unreadable, if any.
    #[must_use]
    pub fn unreadable_from(&self, current: VersionNumber) -> Option<Timestamp> {
        match self.version(current) {
            Some(version) if !version.is_destroyed => version.deleted_at,
            _ => Some(Timestamp::EPOCH),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn limits_past_versions() {
        assert_eq!(VersionsMax::parse(100).unwrap().get(), 100);
        for over in [101, 256, u64::MAX] {
            assert_eq!(VersionsMax::parse(over), Err(HistoryError::TooManyVersions));
        }
        let bytes = minicbor::to_vec(101_u8).unwrap();
        assert!(minicbor::decode::<VersionsMax>(&bytes).is_err());
    }

    #[test]
    fn validates_version_lifetime() {
        assert_eq!(check_lifetime(PERIOD_MAX), Ok(PERIOD_MAX));
        assert_eq!(check_lifetime(Seconds::ZERO), Err(HistoryError::LifetimeZero));
        assert_eq!(check_lifetime(Seconds::new(PERIOD_MAX.get() + 1)), Err(HistoryError::LifetimeTooLong));
    }

    #[test]
    fn validates_custom_metadata_entries() {
        let key = "k".repeat(128);
        let value = "ä".repeat(256);
        let metadata = CustomMetadata::parse([(key.as_str(), value.as_str()), ("b", "")]).unwrap();
        assert_eq!(metadata.iter().collect::<Vec<_>>(), [("b", ""), (&key, &value)]);
        let bytes = minicbor::to_vec(&metadata).unwrap();
        assert_eq!(minicbor::decode::<CustomMetadata>(&bytes).unwrap(), metadata);
        for (key, value, error) in [
            ("", "v", HistoryError::Key),
            (&"k".repeat(129), "v", HistoryError::Key),
            ("k\n", "v", HistoryError::Key),
            ("k", &"v".repeat(513), HistoryError::Value),
            ("k", "\0", HistoryError::Value),
        ] {
            assert_eq!(CustomMetadata::parse([(key, value)]), Err(error), "{key:?}");
        }
    }

    #[test]
    fn limits_custom_metadata_key_count() {
        let keys: Vec<_> = (0..=64).map(|number| number.to_string()).collect();
        let entries = |range: std::ops::Range<usize>| keys[range].iter().map(|key| (key.as_str(), "v"));
        let full = CustomMetadata::parse(entries(0..64)).unwrap();
        assert_eq!(CustomMetadata::parse(entries(0..65)), Err(HistoryError::TooManyKeys));
        let one_more = CustomMetadata::parse(entries(64..65)).unwrap();
        assert_eq!(full.merged(&one_more, &[]), Err(HistoryError::TooManyKeys));
        let merged = full.merged(&one_more, &["0".to_owned(), "absent".to_owned()]).unwrap();
        assert_eq!((merged.iter().len(), merged.iter().any(|(key, _)| key == "0")), (64, false));
        let over = minicbor::to_vec(keys.iter().map(|key| (key, "v")).collect::<BTreeMap<_, _>>()).unwrap();
        assert!(minicbor::decode::<CustomMetadata>(&over).is_err());
    }
}
