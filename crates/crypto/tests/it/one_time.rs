//! Tests for one-time value encryption.

use hyperion_vault_crypto::{OneTimeCode, OpenError, Plaintext};

use crate::vectors::Vectors;

const NONCE: [u8; 24] = [9; 24];

fn code(byte: u8) -> OneTimeCode {
    OneTimeCode::init_with(|code| code.fill(byte))
}

fn decrypt(code: &OneTimeCode, sealed: &[u8]) -> Result<Vec<u8>, OpenError> {
    code.open(sealed).map(|plaintext| plaintext.expose().to_vec())
}

#[test]
fn format_1_matches_test_vector() {
    let vectors = Vectors::new(include_str!("../vectors/one_time_answer_v1.txt"));
    let code = OneTimeCode::init_with(|code| *code = vectors.array("code"));
    let plaintext = Plaintext::from(vectors.bytes("plaintext"));
    let sealed = code.seal(vectors.array("nonce"), &plaintext).unwrap();
    assert_eq!(hex::encode(&sealed), vectors.text("sealed"));
    assert_eq!(decrypt(&code, &sealed), Ok(vectors.bytes("plaintext")));
}

#[test]
fn rejects_wrong_code_or_modified_ciphertext() {
    let sealed = code(1).seal(NONCE, &Plaintext::from("hunter2".to_owned())).unwrap();
    assert_eq!(decrypt(&code(1), &sealed), Ok(b"hunter2".to_vec()));
    assert_eq!(decrypt(&code(2), &sealed), Err(OpenError::Refused));
    for byte in 0..sealed.len() {
        let mut changed = sealed.clone();
        changed[byte] ^= 1;
        assert!(decrypt(&code(1), &changed).is_err(), "byte {byte}");
        assert!(decrypt(&code(1), &sealed[..byte]).is_err(), "cut at {byte}");
    }
}
