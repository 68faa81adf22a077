//! The UUID of an entity, group or alias.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::service_token::Accessor;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct IdentityId(#[cbor(n(0), with = "minicbor::bytes")] [u8; 16]);

impl IdentityId {
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 16]) -> IdentityId {
        IdentityId(bytes)
    }

    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// Accepts only the [`Display`](fmt::Display) form, so that a policy rule for an ID has no other spelling to miss.
    #[must_use]
    pub fn parse(text: &str) -> Option<IdentityId> {
        let id = IdentityId(*Accessor::parse(&text.replace('-', ""))?.as_bytes());
        (id.to_string() == text).then_some(id)
    }
}

impl fmt::Display for IdentityId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Most audit records have an ID, so this allocates nothing.
        let mut text = [b'-'; 36];
        for (byte, at) in self.0.iter().zip([0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34]) {
            let digits = text.get_mut(at..at + 2).ok_or(fmt::Error)?;
            hex::encode_to_slice([*byte], digits).map_err(|_| fmt::Error)?;
        }
        f.write_str(str::from_utf8(&text).map_err(|_| fmt::Error)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_canonical_form() {
        let text = "00010203-0405-0607-0809-0a0b0c0d0eff";
        assert_eq!(IdentityId::parse(text).map(|id| id.to_string()).as_deref(), Some(text));
        for bad in [text.to_uppercase(), text.replace('-', ""), format!("{text}-"), String::new()] {
            assert_eq!(IdentityId::parse(&bad), None, "{bad}");
        }
    }
}
