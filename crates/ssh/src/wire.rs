//! Writes the data types of RFC 4251, section 5. Not for secrets: growing the buffer leaves copies.

use ssh_key::encoding::{Encode, MpintRef};

#[derive(Default)]
pub(crate) struct Wire(Vec<u8>);

impl Wire {
    pub(crate) fn raw(mut self, bytes: impl AsRef<[u8]>) -> Wire {
        self.0.extend_from_slice(bytes.as_ref());
        self
    }

    pub(crate) fn u32(self, number: u32) -> Wire {
        self.encoded(&number)
    }

    pub(crate) fn u64(self, number: u64) -> Wire {
        self.encoded(&number)
    }

    pub(crate) fn string(self, bytes: impl AsRef<[u8]>) -> Wire {
        self.encoded(&bytes.as_ref())
    }

    /// Takes an unsigned big-endian number.
    #[expect(clippy::expect_used, reason = "the numbers of keys and signatures are far below the size limit")]
    pub(crate) fn mpint(self, number: &[u8]) -> Wire {
        self.encoded(&MpintRef::from_bytes(number).expect("the number is small enough"))
    }

    #[expect(clippy::expect_used, reason = "writing to a vector fails only for a string of 4 GiB")]
    fn encoded(mut self, value: &impl Encode) -> Wire {
        value.encode(&mut self.0).expect("the value is small enough");
        self
    }

    pub(crate) fn into_bytes(self) -> Vec<u8> {
        self.0
    }
}

impl AsRef<[u8]> for Wire {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_minimal_and_positive() {
        let wire = Wire::default().mpint(&[0, 0]).mpint(&[0, 0x7f]).mpint(&[0, 0, 0x80]);
        assert_eq!(hex::encode(wire), concat!("00000000", "000000017f", "000000020080"));
    }
}
