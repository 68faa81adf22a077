//! The requests that the comparison times, and whose instructions the part `counts` counts.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::authority;
use crate::deployment::{FOLDER, ROLES, Subject, credentials, secret};
use crate::load::{Load, Numbers};

const LISTED_SECRETS: u32 = 100;

/// Creates what the workloads need, and returns them with their names.
pub(crate) async fn prepare(
    subject: &Subject,
    signing_request: &Value,
) -> anyhow::Result<[(&'static str, Load); 6]> {
    subject.fill("secret/data/shop/staging/", LISTED_SECRETS).await?;
    subject.admin.post("sys/mounts/transit", &json!({"type": "transit"})).await?;
    subject.admin.post("transit/keys/shop", &json!({})).await?;
    authority::create(&subject.admin).await?;
    let plaintext = json!({"plaintext": STANDARD.encode([7; 1_024])});
    let login = subject.load("auth/approle/login", Some(&credentials('#')));
    Ok([
        ("read", read(subject)),
        ("update", update(subject)),
        ("list", subject.load("secret/metadata/shop/staging/?list=true", None)),
        ("encrypt", subject.load("transit/encrypt/shop", Some(&plaintext))),
        ("login", Load { headers: Vec::new(), numbers: Numbers::Cycle(ROLES), ..login }),
        ("sign", subject.load(authority::SIGN, Some(signing_request))),
    ])
}

pub(crate) fn read(subject: &Subject) -> Load {
    subject.load(&format!("{FOLDER}#"), None)
}

pub(crate) fn update(subject: &Subject) -> Load {
    subject.load(&format!("{FOLDER}#"), Some(&secret()))
}
