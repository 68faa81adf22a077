//! PEM, and access to the fields of DER keys whose contents aws-lc validates.

use der::{AnyRef, Decode, SliceReader};
use hyperion_vault_engine::pem;

use crate::bytes::Text;

pub(crate) const PUBLIC_KEY: &str = "PUBLIC KEY";

/// Unlike PKI's, Transit's PEM ends with a newline.
pub(crate) fn to_pem(label: &str, der: &[u8]) -> Text {
    let block = Text::from(pem::encode(label, der));
    Text::from([&*block, "\n"].concat())
}

/// Returns the contents of the first `N` elements of a sequence.
fn sequence<const N: usize>(der: &[u8]) -> Option<[&[u8]; N]> {
    let sequence = AnyRef::decode(&mut SliceReader::new(der).ok()?).ok()?;
    let mut reader = SliceReader::new(sequence.value()).ok()?;
    let mut elements = [&[][..]; N];
    for element in &mut elements {
        *element = AnyRef::decode(&mut reader).ok()?.value();
    }
    Some(elements)
}

/// Returns the first `N` integers of a sequence, big-endian and without a sign byte.
pub(super) fn integers<const N: usize>(der: &[u8]) -> Option<[&[u8]; N]> {
    Some(sequence(der)?.map(|integer| integer.strip_prefix(&[0]).unwrap_or(integer)))
}

/// Returns the algorithm-specific key in a PKCS #8 document.
pub(crate) fn private_key(pkcs8: &[u8]) -> Option<&[u8]> {
    sequence(pkcs8).map(|[_version, _algorithm, key]| key)
}

/// Returns the algorithm-specific key in a `SubjectPublicKeyInfo`.
pub(super) fn public_key(info: &[u8]) -> Option<&[u8]> {
    sequence(info).and_then(|[_algorithm, bits]| bits.strip_prefix(&[0]))
}

/// Returns the RSA key in a PKCS #8 document for RSASSA-PSS. As in Vault, its restrictions on use are dropped.
pub(super) fn rsa_pss_key(pkcs8: &[u8]) -> Option<&[u8]> {
    /// 1.2.840.113549.1.1.10, with its tag and length.
    const RSASSA_PSS: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a";
    sequence(pkcs8).and_then(|[_version, algorithm, key]| algorithm.starts_with(RSASSA_PSS).then_some(key))
}
