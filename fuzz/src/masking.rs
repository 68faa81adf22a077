//! The masking of credentials in names, paths, reasons and messages.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_core::redact::{credentials_in, has_credential, mask_credentials};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use sha2::{Digest, Sha256};

pub fn check(input: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(input) else { return false };
    let masked = mask_credentials(text);
    assert!(masked.len() <= text.len(), "a record could outgrow its line");
    assert!(!has_credential(&masked), "a second pass masks more");
    let decoded = percent_decode_str(&masked).decode_utf8_lossy();
    // A decoder that stops after one round can leave an escape whose digits lengthen a word.
    assert!(
        decoded.contains('%') || credentials_in(&decoded).next().is_none(),
        "an encoded credential is left"
    );

    // No credential survives, whatever text surrounds it.
    let random = Sha256::digest(input);
    let (before, after) = text.split_at(text.floor_char_boundary(text.len() / 2));
    let base64 = URL_SAFE_NO_PAD.encode(random);
    let code = hex::encode(random);
    for (prefix, secret) in [("hvt_", &base64), ("hvt_", &code), ("/", &code)] {
        let encoded = utf8_percent_encode(prefix, NON_ALPHANUMERIC);
        for prefix in [prefix.to_owned(), encoded.to_string()] {
            let pasted = format!("{before}{prefix}{secret}{after}");
            assert!(!mask_credentials(&pasted).contains(&secret[8..32]), "a credential is left");
        }
    }
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    let random = Sha256::digest("seed");
    let base64 = URL_SAFE_NO_PAD.encode(random);
    [
        "shop/hvt_notes".to_owned(),
        format!("leak of hvt_{base64}, INC-9"),
        format!("/v1/secrets/a%2Fhvt%255F{base64}?x=hvs.{base64}"),
        format!("sha256:{0} /ui/invitation#{0} {base64}", hex::encode(random)),
    ]
    .map(String::into_bytes)
    .into()
}
