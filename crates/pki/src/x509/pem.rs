//! Selects the PEM blocks of a request's field, and names the field in errors.

pub(crate) use hyperion_vault_engine::pem::encode;
use hyperion_vault_engine::{EngineError, pem};
use zeroize::Zeroizing;

pub(crate) const CERTIFICATE: &str = "CERTIFICATE";
pub(crate) const CRL: &str = "X509 CRL";
pub(crate) const CSR: &str = "CERTIFICATE REQUEST";
pub(crate) const PRIVATE_KEY: &str = "PRIVATE KEY";

const INPUT_BYTES_MAX: usize = 256 * 1024;

pub(crate) struct Block<'a> {
    pub(crate) label: &'a str,
    pub(crate) der: Zeroizing<Vec<u8>>,
}

/// Returns at least one block, and ignores the text between blocks.
pub(crate) fn decode<'a>(field: &str, text: &'a str) -> Result<Vec<Block<'a>>, EngineError> {
    check_size(field, text)?;
    let blocks: Option<Vec<_>> = pem::blocks(text).map(decode_block).collect();
    let blocks = blocks.filter(|blocks| !blocks.is_empty());
    blocks.ok_or_else(|| EngineError::Invalid(format!("{field} must contain unencrypted PEM data")))
}

/// Returns the only block whose label ends with `label`.
pub(crate) fn decode_one(field: &str, label: &str, text: &str) -> Result<Zeroizing<Vec<u8>>, EngineError> {
    let mut blocks = decode(field, text)?.into_iter().filter(|block| block.label.ends_with(label));
    match (blocks.next(), blocks.next()) {
        (Some(block), None) => Ok(block.der),
        _ => Err(EngineError::Invalid(format!("{field} must contain exactly one {label} block"))),
    }
}

/// Returns the only CSR. Tools disagree about its label, add headers or other blocks, or send only its base64.
pub(crate) fn decode_request(field: &str, text: &str) -> Result<Zeroizing<Vec<u8>>, EngineError> {
    check_size(field, text)?;
    let mut blocks = Vec::from_iter(pem::blocks(text).flatten().filter(|block| block.has_matching_end));
    let has_usual_label = blocks.iter().any(|block| block.label.ends_with(CSR));
    let is_bare = blocks.is_empty();
    blocks.retain(
        |block| if has_usual_label { block.label.ends_with(CSR) } else { !block.label.contains("KEY") },
    );
    let body = match blocks.as_slice() {
        [] if is_bare => hyperion_vault_core::text_file::without_mark(text),
        [block] => block.body,
        _ => return Err(EngineError::Invalid(format!("{field} must contain exactly one {CSR} block"))),
    };
    let lines = body.lines().filter(|line| !line.contains(':'));
    let der = pem::decode(&Zeroizing::new(lines.collect::<String>())).filter(|der| !der.is_empty());
    der.ok_or_else(|| EngineError::Invalid(format!("{field} must contain unencrypted PEM data")))
}

fn check_size(field: &str, text: &str) -> Result<(), EngineError> {
    ensure!(text.len() <= INPUT_BYTES_MAX, "{field} is too large: the limit is {INPUT_BYTES_MAX} bytes");
    Ok(())
}

fn decode_block(block: Option<pem::Block<'_>>) -> Option<Block<'_>> {
    let block = block.filter(|block| block.has_matching_end)?;
    Some(Block { label: block.label, der: pem::decode(block.body)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_a_block_that_ends_with_another_label() {
        let whole = encode(CSR, b"request");
        assert_eq!(*decode_one("csr", CSR, &whole).unwrap(), b"request");
        let spliced = whole.replace("END CERTIFICATE REQUEST", "END PRIVATE KEY");
        assert!(decode("csr", &spliced).is_err());
        assert!(decode_request("csr", &spliced).is_err());
    }
}
