//! Encrypts credentials for external services, such as the Kubernetes reviewer token, under a key derived from the
//! cluster's integrity key.

use hyperion_vault_core::auth::{AuthName, ClusterSetting, GuardedBytes};
use hyperion_vault_core::ports::Entropy;
use hyperion_vault_core::state::table::cluster_settings::StoredSetting;
use hyperion_vault_crypto::{IntegrityKey, NONCE_BYTES, OneTimeCode, Plaintext};
use zeroize::Zeroizing;

use super::Logins;
use crate::error::AppError;
use crate::state::grants::{GrantVerifier, KeySet};

/// Binds the key to one mount. The label ends in a byte that no mount name contains.
fn key_context(mount: &AuthName) -> Vec<u8> {
    [b"login method\0", mount.as_str().as_bytes()].concat()
}

impl Logins {
    pub(super) fn seal_text(&self, mount: &AuthName, text: &str) -> Result<GuardedBytes, AppError> {
        let code = self.grants.derive_code(&key_context(mount))?;
        let sealed =
            code.seal(self.random(), &Plaintext::from(text.as_bytes())).map_err(AppError::internal)?;
        Ok(GuardedBytes::new(sealed))
    }

    pub(super) fn open_text(
        &self,
        mount: &AuthName,
        sealed: &GuardedBytes,
    ) -> Result<Zeroizing<String>, AppError> {
        let opened = open(&self.grants, mount, sealed)?;
        Ok(Zeroizing::new(String::from_utf8_lossy(opened.expose()).into_owned()))
    }
}

fn open(grants: &GrantVerifier, mount: &AuthName, sealed: &GuardedBytes) -> Result<Plaintext, AppError> {
    let keys = grants.keys()?;
    let context = key_context(mount);
    let opened = keys.in_use().find_map(|key| key.derive_code(&context).open(sealed.as_bytes()).ok());
    opened.ok_or_else(|| AppError::internal(format!("failed to decrypt the credentials of auth/{mount}")))
}

/// Re-encrypts the credential in a setting for another mount.
pub(crate) fn move_credential(
    setting: &mut ClusterSetting,
    from: &AuthName,
    to: &AuthName,
    grants: &GrantVerifier,
    entropy: &dyn Entropy,
) -> Result<(), AppError> {
    let Some(sealed) = setting.credential_mut() else { return Ok(()) };
    let mut nonce = [0; NONCE_BYTES];
    entropy.fill(&mut nonce);
    let moved = grants.derive_code(&key_context(to))?.seal(nonce, &open(grants, from, sealed)?);
    *sealed = GuardedBytes::new(moved.map_err(AppError::internal)?);
    Ok(())
}

/// Re-encrypts the credential in a setting under `key`.
pub(crate) fn reencrypt_credentials(
    setting: &mut StoredSetting,
    source: &KeySet,
    key: &IntegrityKey,
) -> Result<(), AppError> {
    let context = key_context(&setting.mount);
    let Some(sealed) = setting.setting.credential_mut() else { return Ok(()) };
    for old in source.in_use() {
        *sealed = reseal(sealed, &old.derive_code(&context), &key.derive_code(&context))?;
    }
    Ok(())
}

fn reseal(sealed: &GuardedBytes, old: &OneTimeCode, new: &OneTimeCode) -> Result<GuardedBytes, AppError> {
    // Leave undecryptable data unchanged. The error is reported when it is used.
    let Ok(plaintext) = old.open(sealed.as_bytes()) else { return Ok(sealed.clone()) };
    // The nonce follows the format byte. Reusing it under a different key is safe.
    let nonce = sealed.as_bytes().get(1..).and_then(|rest| rest.first_chunk::<NONCE_BYTES>());
    let nonce = *nonce.ok_or_else(|| AppError::internal("encrypted credential has no nonce"))?;
    Ok(GuardedBytes::new(new.seal(nonce, &plaintext).map_err(AppError::internal)?))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn reencrypts_for_new_cluster() {
        let [old, new] = [1, 2].map(|seed| OneTimeCode::init_with(|bytes| bytes.fill(seed)));
        let sealed = old.seal([3; NONCE_BYTES], &Plaintext::from("eyJ".as_bytes())).unwrap();
        let adopted = reseal(&GuardedBytes::new(sealed), &old, &new).unwrap();
        assert_eq!(new.open(adopted.as_bytes()).unwrap().expose(), b"eyJ");
        assert!(old.open(adopted.as_bytes()).is_err());
        // Data that the old key cannot decrypt is left unchanged.
        assert_eq!(reseal(&adopted, &old, &new).unwrap(), adopted);
    }
}
