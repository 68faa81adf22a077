//! Tests for one-time value encryption.

use hyperion_vault_crypto::{OneTimeCode, OpenError, Plaintext};

use crate::vectors::Vectors;

const NONCE: [u8; 24] = [9; 24];

fn code(byte: u8) -> OneTimeCode {
    OneTimeCode::filled_by(|code| code.fill(byte))
}

fn opened(code: &OneTimeCode, sealed: &[u8]) -> Result<Vec<u8>, OpenError> {
    code.open(sealed).map(|plaintext| plaintext.expose().to_vec())
}

#[test]
fn format_1_is_written_and_read_as_ever() {
    let vectors = Vectors::new(include_str!("../vectors/one_time_answer_v1.txt"));
    let code = OneTimeCode::filled_by(|code| *code = vectors.array("code"));
    let plaintext = Plaintext::from(vectors.bytes("plaintext"));
    let sealed = code.seal(vectors.array("nonce"), &plaintext).unwrap();
    assert_eq!(hex::encode(&sealed), vectors.text("sealed"));
    assert_eq!(opened(&code, &sealed), Ok(vectors.bytes("plaintext")));
}

#[test]
fn only_its_own_code_opens_an_answer_and_only_unchanged() {
    let sealed = code(1).seal(NONCE, &Plaintext::from("hunter2".to_owned())).unwrap();
    assert_eq!(opened(&code(1), &sealed), Ok(b"hunter2".to_vec()));
    assert_eq!(opened(&code(2), &sealed), Err(OpenError::Refused));
    for byte in 0..sealed.len() {
        let mut changed = sealed.clone();
        changed[byte] ^= 1;
        assert!(opened(&code(1), &changed).is_err(), "byte {byte}");
        assert!(opened(&code(1), &sealed[..byte]).is_err(), "cut at {byte}");
    }
}
