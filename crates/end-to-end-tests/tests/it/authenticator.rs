//! A person's authenticator app, played by oathtool.

use hyperion_vault_fixtures::prerequisite;
use serde_json::{Value, json};

/// `key` is a seed or a URL with the default parameters. The server accepts `steps` 0 and then 1, whenever they are sent.
pub(crate) fn code(key: &str, steps: u64) -> String {
    let (seed, time) =
        (key.rsplit('=').next().unwrap().trim(), format!("--now=now + {} seconds", 30 * steps));
    let output =
        prerequisite::command("oathtool").args(["--totp", "--base32", &time, seed]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Returns the URL in a PNG image of a QR code.
pub(crate) fn scan(png: &[u8]) -> String {
    let image = tempfile::Builder::new().suffix(".png").tempfile().unwrap();
    std::fs::write(image.path(), png).unwrap();
    let output = prerequisite::command("zbarimg")
        .args(["--quiet", "--raw", "--nodbus"])
        .arg(image.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the body that answers a login's challenge with the MFA method `app`, or enrolls in it.
pub(crate) fn answer(login: &Value, code: impl Into<Value>) -> Value {
    assert_eq!(login["auth"]["client_token"], "", "the login needs no second factor");
    let request_id = &login["auth"]["mfa_requirement"]["mfa_request_id"];
    json!({"mfa_request_id": request_id, "mfa_method_id": "app", "mfa_payload": {"app": [code.into()]}})
}
