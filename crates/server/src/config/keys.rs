//! KMS provider, retry and data key cache settings.

use hyperion_vault_core::time::Seconds;
use hyperion_vault_crypto::MasterKey;
use hyperion_vault_kms::parse_master_key;

use super::environment::{Environment, not_one_of};
use super::error::Warning;
use super::settings_table::{
    DEK_CACHE_OUTAGE_TTL_SECS, DEK_CACHE_TTL_SECS, KMS_KEY_ID, KMS_MAX_RETRIES, KMS_MODE, LOCAL_MASTER_KEY,
    LOCAL_PREVIOUS_KEYS, Setting,
};

/// Maximum number of previous master keys in local mode. Each is needed until its data keys have been rewrapped.
pub const LOCAL_PREVIOUS_KEYS_MAX: usize = 16;
/// Maximum length of `KeyId` in the AWS KMS API.
pub const KMS_KEY_ID_BYTES_MAX: usize = 2_048;

/// KMS settings. Does not implement `Debug`, because it may contain keys.
pub struct Keys {
    pub mode: KmsMode,
    /// Maximum retries after a transient failure. Zero disables retries.
    pub retries_max: u32,
    /// How long an unwrapped data key stays cached; zero turns the cache off.
    pub data_key_cache_ttl: Seconds,
    /// Additional time that a key stays cached while the KMS is unavailable.
    pub data_key_cache_outage_ttl: Seconds,
}

/// The KMS that wraps the data keys.
pub enum KmsMode {
    /// AWS KMS. The SDK reads credentials, region and endpoint from its environment.
    Aws {
        /// Key ID, ARN or alias, as non-empty printable ASCII.
        key_id: String,
    },
    Local {
        /// If `None`, a random key is generated for the lifetime of the process.
        master_key: Option<MasterKey>,
        /// Previous master keys, used only for unwrapping.
        previous: Vec<MasterKey>,
    },
}

impl Keys {
    /// Whether the master key outlives this process.
    #[must_use]
    pub fn is_persistent(&self) -> bool {
        match &self.mode {
            KmsMode::Aws { .. } => true,
            KmsMode::Local { master_key, .. } => master_key.is_some(),
        }
    }

    pub(super) fn read(env: &mut Environment) -> Keys {
        let mode = env.parse(&KMS_MODE, |word| {
            Mode::parse(word).ok_or_else(|| not_one_of(word, KMS_MODE.values.words()))
        });
        // Validate the settings of both modes, so that errors surface before the mode is changed.
        let key_id = env.parse(&KMS_KEY_ID, parse_key_id);
        let local = KmsMode::Local { master_key: read_master_key(env), previous: read_previous_keys(env) };
        let data_key_cache_ttl = Seconds::new(env.number(&DEK_CACHE_TTL_SECS));
        let data_key_cache_outage_ttl = Seconds::new(env.number(&DEK_CACHE_OUTAGE_TTL_SECS));
        if data_key_cache_ttl == Seconds::ZERO && data_key_cache_outage_ttl > Seconds::ZERO {
            env.warn(Warning::OutageWithoutCache);
        }
        Keys {
            mode: match mode {
                Some(Mode::Aws) => aws(env, key_id),
                Some(Mode::Local) => validate_local(env, local),
                None => local,
            },
            retries_max: u32::try_from(env.number(&KMS_MAX_RETRIES)).unwrap_or(u32::MAX),
            data_key_cache_ttl,
            data_key_cache_outage_ttl,
        }
    }
}

#[derive(Clone, Copy)]
enum Mode {
    Aws,
    Local,
}

impl Mode {
    fn parse(word: &str) -> Option<Mode> {
        match word {
            "aws" => Some(Mode::Aws),
            "local" => Some(Mode::Local),
            _ => None,
        }
    }
}

fn aws(env: &mut Environment, key_id: Option<String>) -> KmsMode {
    if !env.is_set(&KMS_KEY_ID) {
        let reason = format!(
            "not set, but {}=aws, the default, requires the ID, ARN or alias of the AWS KMS key that wraps the data \
             keys; without AWS, set {}=local and {}",
            KMS_MODE.name, KMS_MODE.name, LOCAL_MASTER_KEY.name
        );
        env.reject(&KMS_KEY_ID, reason);
    }
    warn_if_unused(env, &LOCAL_MASTER_KEY, "aws");
    warn_if_unused(env, &LOCAL_PREVIOUS_KEYS, "aws");
    KmsMode::Aws { key_id: key_id.unwrap_or_default() }
}

fn validate_local(env: &mut Environment, local: KmsMode) -> KmsMode {
    warn_if_unused(env, &KMS_KEY_ID, "local");
    let (master, previous) = (env.is_set(&LOCAL_MASTER_KEY), env.is_set(&LOCAL_PREVIOUS_KEYS));
    match (master, previous) {
        (true, _) => {}
        // Rewrapping under an ephemeral key would lose all data on exit.
        (false, true) => {
            env.reject(&LOCAL_MASTER_KEY, format!("required when {} is set", LOCAL_PREVIOUS_KEYS.name))
        }
        (false, false) => env.warn(Warning::EphemeralMasterKey),
    }
    local
}

fn warn_if_unused(env: &mut Environment, setting: &Setting, mode: &'static str) {
    if env.is_set(setting) {
        env.warn(Warning::UnusedInKmsMode { name: setting.name, mode });
    }
}

fn parse_key_id(text: &str) -> Result<String, String> {
    if text.len() > KMS_KEY_ID_BYTES_MAX {
        return Err(format!("is longer than {KMS_KEY_ID_BYTES_MAX} bytes"));
    }
    if !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("must contain only printable ASCII characters without spaces".to_owned());
    }
    Ok(text.to_owned())
}

fn read_master_key(env: &mut Environment) -> Option<MasterKey> {
    let text = env.secret(&LOCAL_MASTER_KEY)?;
    let parsed = parse_master_key(text.expose());
    parsed.map_err(|error| env.reject(&LOCAL_MASTER_KEY, error.to_string())).ok()
}

/// Errors identify an invalid key by position, because its value is secret.
fn read_previous_keys(env: &mut Environment) -> Vec<MasterKey> {
    let Some(text) = env.secret(&LOCAL_PREVIOUS_KEYS) else { return Vec::new() };
    let entries: Vec<_> = text.expose().split(',').filter(|entry| !entry.trim().is_empty()).collect();
    if entries.len() > LOCAL_PREVIOUS_KEYS_MAX {
        env.reject(&LOCAL_PREVIOUS_KEYS, format!("lists more than {LOCAL_PREVIOUS_KEYS_MAX} keys"));
        return Vec::new();
    }
    let mut keys = Vec::with_capacity(entries.len());
    for (index, entry) in entries.into_iter().enumerate() {
        match parse_master_key(entry) {
            Ok(key) => keys.push(key),
            Err(error) => env.reject(&LOCAL_PREVIOUS_KEYS, format!("key {} of the list {error}", index + 1)),
        }
    }
    keys
}
