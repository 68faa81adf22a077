//! The signed requests of ACME clients.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_pki::verifies_itself;

/// The input is a signature, a space and a protected header that is not yet encoded, so that mutations reach its key.
pub fn check(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let Some((signature, header)) = text.split_once(' ') else { return verifies_itself(input) };
    let protected = URL_SAFE_NO_PAD.encode(header);
    verifies_itself(
        format!(r#"{{"protected":"{protected}","payload":"e30","signature":"{signature}"}}"#).as_bytes(),
    )
}

/// One request for each algorithm, signed by PyJWT.
pub fn seeds() -> Vec<Vec<u8>> {
    include_str!("../seeds/acme.txt").lines().map(Vec::from).collect()
}
