//! The framing of LDAP responses, which must not depend on how the network splits them.

use crate::ber::message_length;

pub fn check(input: &[u8]) -> bool {
    let Ok(Some(length)) = message_length(input) else { return false };
    assert_eq!(message_length(&input[..length]), Ok(Some(length)));
    assert!((0..length).all(|end| message_length(&input[..end]) == Ok(None)));
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    vec![b"\x30\x84\0\0\0\x0c\x02\x01\x01\x61\x07\x0a\x01\0\x04\0\x04\0".to_vec()]
}
