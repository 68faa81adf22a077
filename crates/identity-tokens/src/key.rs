//! A named key, with the version that signs and the one that will sign next.
//!
//! The private halves have a table of their own, so that a request without a token never decrypts one.

use std::mem;

use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::{EngineError, Host, OnRestore, Revision, Span, Table, Transaction, inputs};
use hyperion_vault_transit::jws::{self, ALGORITHMS, PrivateKey};
use serde::{Deserialize, Serialize};

use crate::published::{Version, publish, withdraw};

/// A [`Key`] by name. Its deadline is the next rotation. A restore keeps it, so that no replaced version signs again.
pub(crate) const KEYS: Table = Table { id: 1, name: "keys", on_restore: OnRestore::Keep, is_external: true };
/// The [`Secrets`] of each key.
pub(crate) const PRIVATE_KEYS: Table =
    Table { id: 2, name: "private_keys", on_restore: OnRestore::Keep, is_external: false };

inputs! {
    #[derive(Serialize, Deserialize)]
    #[serde(default)]
    pub(crate) struct Settings {
        /// Most verifiers accept RS256. A change takes effect at the next rotation.
        algorithm: String = "RS256" => common one_of(ALGORITHMS),
        /// How long each version signs. At least one minute.
        rotation_period: Span = "24h" => common kept_by_null,
        /// How long a version stays published after it was replaced. At most ten rotation periods.
        verification_ttl: Span = "24h" => common kept_by_null,
        /// The client IDs of the roles that may sign with this key, or * for all. If empty, none may.
        allowed_client_ids: Vec<String> => common labeled("Allowed client IDs"),
    }
}

/// Times are Unix milliseconds.
#[derive(Serialize, Deserialize)]
pub(crate) struct Key {
    pub(crate) settings: Settings,
    pub(crate) current: Version,
    pub(crate) next: Version,
    /// When `next` was published. It signs one rotation period later.
    pub(crate) next_since: u64,
    /// The latest expiry of what `current` signed before the verification period was shortened.
    current_needed_until: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Secrets {
    pub(crate) current: PrivateKey,
    next: PrivateKey,
}

impl Key {
    pub(crate) fn load(host: &dyn Host, name: &str) -> Result<Option<(Key, Revision)>, EngineError> {
        host.get(&KEYS, name)?.map(|row| Ok((row.decode()?, row.revision))).transpose()
    }

    /// Returns when the last token of the current version expires, if that is replaced at `replaced_at`.
    fn end_of_current(&self, replaced_at: Timestamp) -> Timestamp {
        let end = replaced_at.plus(self.settings.verification_ttl.seconds());
        end.max(Timestamp::from_unix_ms(self.current_needed_until))
    }
}

/// Both rows of a key, which always change together.
pub(crate) struct KeyRows {
    pub(crate) key: Key,
    pub(crate) secrets: Secrets,
    /// `None` for a new key.
    revisions: Option<(Revision, Revision)>,
    /// The version that a change has replaced, and until when it stays published.
    replaced: Option<(Version, Option<Timestamp>)>,
}

impl KeyRows {
    pub(crate) fn load(host: &dyn Host, name: &str) -> Result<Option<KeyRows>, EngineError> {
        let Some((key, revision)) = Key::load(host, name)? else { return Ok(None) };
        let private = host.get(&PRIVATE_KEYS, name)?;
        let private =
            private.ok_or_else(|| EngineError::Internal(format!("key {name} has no private keys")))?;
        let revisions = Some((revision, private.revision));
        Ok(Some(KeyRows { key, secrets: private.decode()?, revisions, replaced: None }))
    }

    pub(crate) async fn generate(host: &dyn Host, settings: Settings) -> Result<KeyRows, EngineError> {
        let (current_secret, current) = generate_version(host, &settings.algorithm).await?;
        let (next_secret, next) = generate_version(host, &settings.algorithm).await?;
        let next_since = host.present_time().as_unix_ms();
        Ok(KeyRows {
            key: Key { settings, current, next, next_since, current_needed_until: 0 },
            secrets: Secrets { current: current_secret, next: next_secret },
            revisions: None,
            replaced: None,
        })
    }

    /// Replaces both versions. The caller withdraws the old ones.
    pub(crate) async fn regenerate(self, host: &dyn Host) -> Result<KeyRows, EngineError> {
        Ok(KeyRows { revisions: self.revisions, ..KeyRows::generate(host, self.key.settings).await? })
    }

    /// A new algorithm replaces only the next version, because verifiers must see a version before it signs.
    pub(crate) async fn configure(&mut self, host: &dyn Host, settings: Settings) -> Result<(), EngineError> {
        if settings.verification_ttl.0 < self.key.settings.verification_ttl.0 {
            self.key.current_needed_until = self.key.end_of_current(host.present_time()).as_unix_ms();
        }
        self.key.settings = settings;
        if self.key.settings.algorithm != self.key.next.public.algorithm() {
            let (_, unused) = self.replace_next(host).await?;
            self.replaced = Some((unused, None));
        }
        Ok(())
    }

    /// Lets the next version sign. The current one stays published for `period`, or else until its tokens have expired.
    pub(crate) async fn rotate(
        &mut self,
        host: &dyn Host,
        period: Option<Seconds>,
    ) -> Result<(), EngineError> {
        let (secret, version) = self.replace_next(host).await?;
        let now = host.present_time();
        let until = period.map_or_else(|| self.key.end_of_current(now), |period| now.plus(period));
        self.key.current_needed_until = 0;
        self.secrets.current = secret;
        self.replaced = Some((mem::replace(&mut self.key.current, version), (until > now).then_some(until)));
        Ok(())
    }

    /// Returns the previous next version.
    async fn replace_next(&mut self, host: &dyn Host) -> Result<(PrivateKey, Version), EngineError> {
        let (secret, version) = generate_version(host, &self.key.settings.algorithm).await?;
        self.key.next_since = host.present_time().as_unix_ms();
        Ok((mem::replace(&mut self.secrets.next, secret), mem::replace(&mut self.key.next, version)))
    }

    /// Returns the transaction that stores the key, and publishes its versions according to its schedule.
    pub(crate) fn put(&self, host: &dyn Host, name: &str) -> Result<Transaction, EngineError> {
        let key = &self.key;
        let (public, private) = self.revisions.unzip();
        let period = key.settings.rotation_period.seconds();
        let rotation = Timestamp::from_unix_ms(key.next_since).plus(period);
        let end_of_next = rotation.plus(period).plus(key.settings.verification_ttl.seconds());
        let transaction = Transaction::default().put(&KEYS, name, public, key, Some(rotation))?;
        let transaction = transaction.put(&PRIVATE_KEYS, name, private, &self.secrets, None)?;
        let transaction = publish(host, transaction, (name, &key.current), key.end_of_current(rotation))?;
        let transaction = publish(host, transaction, (name, &key.next), end_of_next)?;
        match &self.replaced {
            Some((version, Some(until))) => publish(host, transaction, (name, version), *until),
            Some((version, None)) => withdraw(host, transaction, &version.row_key(name)),
            None => Ok(transaction),
        }
    }
}

async fn generate_version(host: &dyn Host, algorithm: &str) -> Result<(PrivateKey, Version), EngineError> {
    let (secret, public) = jws::generate(host, algorithm).await?;
    let mut id = [0; 16];
    host.entropy().fill(&mut id);
    Ok((secret, Version { id: hex::encode(id), public }))
}
