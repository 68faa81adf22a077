//! Writes the data types of RFC 4251, section 5. Not for secrets: growing the buffer leaves copies.

#[derive(Default)]
pub(crate) struct Wire(Vec<u8>);

impl Wire {
    pub(crate) fn raw(mut self, bytes: impl AsRef<[u8]>) -> Wire {
        self.0.extend_from_slice(bytes.as_ref());
        self
    }

    pub(crate) fn u32(self, number: u32) -> Wire {
        self.raw(number.to_be_bytes())
    }

    pub(crate) fn u64(self, number: u64) -> Wire {
        self.raw(number.to_be_bytes())
    }

    pub(crate) fn string(self, bytes: impl AsRef<[u8]>) -> Wire {
        self.u32(u32::try_from(bytes.as_ref().len()).unwrap_or(u32::MAX)).raw(bytes)
    }

    /// Takes an unsigned big-endian number.
    pub(crate) fn mpint(self, mut number: &[u8]) -> Wire {
        while let [0, rest @ ..] = number {
            number = rest;
        }
        let sign: &[u8] = if matches!(number, [0x80..=0xff, ..]) { &[0] } else { &[] };
        self.string([sign, number].concat())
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
