//! The `X-Vault-MFA` header and the `mfa_payload` field, which must agree on methods and codes.

use hyperion_vault_api::text::SecretText;
use hyperion_vault_engine::fields::Fields;
use serde_json::json;

use crate::passcodes::{in_header, in_payload};

pub fn check(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    for (method, code) in in_header(&text) {
        assert_eq!(Vec::from_iter(in_header(&format!(" {method}:{code}"))), [(method, code)]);
        for payload in [json!({method: code}), json!({method: [code]})] {
            assert_eq!(
                parse(payload.to_string().as_bytes()),
                Some(vec![(method.to_owned(), code.to_owned())])
            );
        }
    }
    parse(input).is_some()
}

fn parse(payload: &[u8]) -> Option<Vec<(String, String)>> {
    let codes: Vec<(String, SecretText)> = in_payload(&Fields::parse(payload).ok()?)?;
    Some(codes.into_iter().map(|(method, code)| (method, code.expose().to_owned())).collect())
}

pub fn seeds() -> Vec<Vec<u8>> {
    vec![r#"{"app": ["123456"], "other": "passcode=abcd-efgh"}"#.into()]
}
