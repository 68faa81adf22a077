//! The parser of `otpauth://` URLs.

use hyperion_vault_totp::Generator;

/// An accepted URL yields codes, and survives a round trip.
pub fn check(input: &[u8]) -> bool {
    let parse = |url: &str| Generator::default().with_url(url).ok();
    let Some(generator) = str::from_utf8(input).ok().and_then(parse) else { return false };
    assert!(matches!(generator.code(u64::MAX).len(), 6 | 8));
    assert!(parse(&generator.to_url()) == Some(generator));
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    let urls = [
        "otpauth://totp/Shop:ops@example.com?secret=JBSWY3DPEHPK3PXP&issuer=R%26D+Z%C3%BCrich",
        "otpauth://totp/Shop%3Aa%3Ab?algorithm=SHA512&digits=8&period=60&secret=mfrggza%3D#x",
        "otpauth://totp?secret=AB",
    ];
    urls.map(Vec::from).into()
}
