//! AES-GCM on modules that take the caller's IV or generate their own. A wrapped key is:
//!
//! ```text
//! format u8 | IV, 12 bytes in format 1 and 16 in format 2 | encrypted key, 32 bytes | tag, 16 bytes
//! ```

use std::sync::atomic::{AtomicUsize, Ordering};

use cryptoki::context::Function;
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::aead::GcmParams;
use cryptoki::object::ObjectHandle;
use cryptoki::session::Session;
use hyperion_vault_crypto::{DataKey, KEY_BYTES};
use zeroize::Zeroizing;

use super::failure::Failure;

pub(super) const IV_BYTES: usize = 12;
/// Each format, with the length of its IV.
const FORMATS: [(u8, usize); 2] = [(1, IV_BYTES), (2, 16)];
const SEALED_BYTES: usize = KEY_BYTES + 16;
const TAG_BITS: u32 = 128;

/// Finds out which IV the module accepts, and offers that one first from then on.
#[derive(Default)]
pub(super) struct Encryptor {
    accepted: AtomicUsize,
}

impl Encryptor {
    pub(super) fn encrypt(
        &self,
        session: &Session,
        key: ObjectHandle,
        random_iv: [u8; IV_BYTES],
        aad: &[u8],
        data_key: &DataKey,
    ) -> Result<Vec<u8>, Failure> {
        // CloudHSM requires zeros, which it overwrites. Luna in FIPS mode requires no IV, and appends its own.
        let offers = [random_iv.as_slice(), &[0; IV_BYTES], &[]];
        let first = self.accepted.load(Ordering::Relaxed);
        let mut refusal = None;
        for (index, offer) in offers.iter().enumerate().cycle().skip(first).take(offers.len()) {
            let mut iv = offer.to_vec();
            match session.encrypt(&aes_gcm(&mut iv, aad)?, key, data_key.expose()) {
                Ok(output) => {
                    let output = Zeroizing::new(output);
                    let wrapped = assemble(&iv, &output);
                    self.accepted.store(if wrapped.is_ok() { index } else { 0 }, Ordering::Relaxed);
                    let wrapped = wrapped?;
                    // No standard says that appended bytes are the IV, and a wrong guess would lose the key.
                    if output.len() > SEALED_BYTES {
                        decrypt(session, key, aad, &wrapped)?;
                    }
                    return Ok(wrapped);
                }
                Err(error) if is_iv_refused(&error) => refusal = refusal.or(Some(error)),
                Err(error) => return Err(error.into()),
            }
        }
        Err(refusal.unwrap_or(Error::Pkcs11(RvError::MechanismParamInvalid, Function::EncryptInit)).into())
    }
}

fn is_iv_refused(error: &Error) -> bool {
    matches!(
        error,
        Error::Pkcs11(RvError::MechanismParamInvalid | RvError::MechanismInvalid | RvError::ArgumentsBad, _)
    )
}

/// `iv` is the buffer as the module left it.
fn assemble(iv: &[u8], output: &[u8]) -> Result<Vec<u8>, Failure> {
    let unknown = || Failure::Setup("the module's AES-GCM output has an unknown layout".to_owned());
    let (sealed, appended) = output.split_at_checked(SEALED_BYTES).ok_or_else(unknown)?;
    let iv = if appended.is_empty() { iv } else { appended };
    // A repeated IV would reveal the data keys.
    if iv.iter().all(|byte| *byte == 0) {
        return Err(Failure::Setup("the module refuses a random IV, but does not generate one".to_owned()));
    }
    let (format, _) = FORMATS.iter().find(|(_, length)| *length == iv.len()).ok_or_else(unknown)?;
    Ok([&[*format], iv, sealed].concat())
}

pub(super) fn decrypt(
    session: &Session,
    key: ObjectHandle,
    aad: &[u8],
    wrapped: &[u8],
) -> Result<DataKey, Failure> {
    let parts = FORMATS
        .iter()
        .find_map(|(format, length)| wrapped.strip_prefix(&[*format])?.split_at_checked(*length));
    let (iv, sealed) = parts.filter(|(_, sealed)| sealed.len() == SEALED_BYTES).ok_or(Failure::Tampered)?;
    let plaintext = Zeroizing::new(session.decrypt(&aes_gcm(&mut iv.to_vec(), aad)?, key, sealed)?);
    plaintext.as_slice().try_into().map(DataKey::from_bytes).map_err(|_| Failure::Tampered)
}

fn aes_gcm<'a>(iv: &'a mut [u8], aad: &'a [u8]) -> Result<Mechanism<'a>, Failure> {
    Ok(Mechanism::AesGcm(GcmParams::new(iv, aad, std::ffi::c_ulong::from(TAG_BITS).into())?))
}
