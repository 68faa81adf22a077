//! Tests that secret types cannot be printed or cloned, are zeroized on drop and compare correctly.

use std::fmt::{Debug, Display};
use std::fs::File;
use std::os::unix::fs::FileExt;

use aws_lc_rs::aead::{CHACHA20_POLY1305, UnboundKey};
use chacha20::{R20, hchacha};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::secret::{SecretId, VersionNumber};
use hyperion_vault_crypto::{
    AssociatedData, DataKey, IntegrityKey, MasterKey, OneTimeCode, Plaintext, SecretPayload, seal,
};
use subtle::ConstantTimeEq;
use zeroize::ZeroizeOnDrop;

/// Fails to compile when the type has the trait: the call is then ambiguous.
macro_rules! assert_lacks {
    ($type:ty: $($bound:path),+) => {
        const _: fn() = || {
            trait Ambiguous<Marker> {
                fn check() {}
            }
            impl<T: ?Sized> Ambiguous<()> for T {}
            $({
                struct Marker;
                impl<T: ?Sized + $bound> Ambiguous<Marker> for T {}
            })+
            <$type as Ambiguous<_>>::check();
        };
    };
}

assert_lacks!(DataKey: Debug, Display, Clone);
assert_lacks!(MasterKey: Debug, Display, Clone);
assert_lacks!(IntegrityKey: Debug, Display, Clone);
assert_lacks!(OneTimeCode: Debug, Display, Clone);
assert_lacks!(Plaintext: Debug, Display, Clone, AsRef<[u8]>, PartialEq);
assert_lacks!(SecretPayload: Debug, Display, Clone);

const _: fn() = || {
    fn wiped_on_drop<T: ZeroizeOnDrop>() {}
    wiped_on_drop::<DataKey>();
    wiped_on_drop::<MasterKey>();
    wiped_on_drop::<IntegrityKey>();
    // HKDF keeps hash states that are equivalent to its key.
    wiped_on_drop::<sha2::Sha256>();
    wiped_on_drop::<OneTimeCode>();
    wiped_on_drop::<Plaintext>();
};

/// Scans the process's writable memory for a key, excluding the caller's stack. The key is passed as its bitwise
/// complement so that the search pattern itself does not match.
fn is_in_memory(complement: &[u8; 32]) -> bool {
    const STACK_BYTES: u64 = 256 * 1024;
    let mut chunk = [0; 8192];
    let stack_address = std::ptr::from_ref(&chunk).addr() as u64;
    let memory = File::open("/proc/self/mem").unwrap();
    let map = std::fs::read_to_string("/proc/self/maps").unwrap();
    let writable = map.lines().filter(|line| line.contains(" rw-p "));
    let mut ranges = writable.map(|line| {
        let (from, to) = line.split_once(' ').unwrap().0.split_once('-').unwrap();
        u64::from_str_radix(from, 16).unwrap()..u64::from_str_radix(to, 16).unwrap()
    });
    ranges.any(|range| {
        // Chunks overlap so that a key spanning a boundary is found.
        range
            .step_by(chunk.len() - complement.len())
            .filter(|at| at.abs_diff(stack_address) > STACK_BYTES)
            .any(|at| {
                let read = memory.read_at(&mut chunk, at).unwrap_or(0);
                let mut found = chunk[..read].windows(complement.len());
                found.any(|bytes| bytes.iter().zip(complement).all(|(byte, other)| *byte == !other))
            })
    })
}

#[test]
fn cipher_zeroizes_subkey() {
    let (key, nonce) = ([21; 32], [22; 24]);
    let mut subkey: [u8; 32] = hchacha::<R20>(&key.into(), &[22; 16].into()).into();
    let live_key = UnboundKey::new(&CHACHA20_POLY1305, &subkey).unwrap();
    subkey.iter_mut().for_each(|byte| *byte = !*byte);
    assert!(is_in_memory(&subkey), "the scan must find a live key");
    drop(live_key);
    assert!(!is_in_memory(&subkey));

    let (secret_id, name) = (SecretId::from_bytes([1; 16]), SecretName::parse("a").unwrap());
    let aad = AssociatedData { secret_id: &secret_id, name: &name, version: VersionNumber::new(1) };
    let sealed = seal(DataKey::from_bytes(&key), nonce, &aad, &Plaintext::from("hunter2".to_owned()));
    assert!(sealed.is_ok() && !is_in_memory(&subkey));
}

#[test]
fn plaintexts_compare_by_content() {
    let secret = Plaintext::from("hunter2".to_owned());
    assert!(bool::from(secret.ct_eq(&Plaintext::from(b"hunter2".as_slice()))));
    for other in ["hunter3", "hunter", "hunter22", ""] {
        assert!(!bool::from(secret.ct_eq(&Plaintext::from(other.to_owned()))), "{other:?}");
    }
    assert!(bool::from(Plaintext::from(Vec::new()).ct_eq(&Plaintext::from(String::new()))));
}

#[test]
fn data_key_is_initialized_in_place() {
    let key = DataKey::init_with(|bytes| bytes.fill(5));
    assert_eq!(key.expose(), &[5; 32]);
}
