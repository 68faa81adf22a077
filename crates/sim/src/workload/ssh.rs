//! Issues and revokes SSH certificates, and adds issuers. No fault or restore may undo a revocation or lose a key.

use parking_lot::Mutex;
use serde_json::json;

use super::client::{Client, Request};

/// Holds the bytes that each public file must contain from now on.
#[derive(Default)]
pub(super) struct Ssh {
    revoked: Mutex<Vec<Vec<u8>>>,
    keys: Mutex<Vec<Vec<u8>>>,
}

impl Ssh {
    pub(super) async fn set_up(client: &Client) {
        client.set_up("POST /v1/sys/mounts/ssh", json!({"type": "ssh"})).await;
        client
            .set_up("POST /v1/ssh/issuers/import", json!({"key_type": "ed25519", "set_default": true}))
            .await;
        let role = json!({"key_type": "ca", "allow_user_certificates": true, "allowed_users": "ops", "default_extensions": "permit-pty"});
        client.set_up("POST /v1/ssh/roles/ops", role).await;
    }

    pub(super) async fn step(&self, client: &Client) {
        check(client, "GET /v1/ssh/krl", &self.revoked).await;
        check(client, "GET /v1/ssh/trusted_keys", &self.keys).await;
        // The number of issuers is limited.
        let rotate = Request::new("ssh rotate", "POST /v1/ssh/issuers/import", &[200, 400, 409]);
        let rotate = rotate.json(json!({"key_type": "ed25519", "set_default": true}));
        if let Some(added) = client.send(&rotate).await.1.filter(|response| response.is_success()) {
            self.keys.lock().push(added.text("/data/public_key").as_bytes().to_vec());
        }
        let issue = Request::new("ssh issue", "POST /v1/ssh/issue/ops", &[200]);
        let issue = issue.json(json!({"key_type": "ed25519", "valid_principals": "ops"}));
        let (_, Some(issued)) = client.send(&issue).await else { return };
        let serial = issued.text("/data/serial_number");
        let revoke =
            Request::new("ssh revoke", "POST /v1/ssh/revoke", &[200]).json(json!({"serial_number": serial}));
        if client.send(&revoke).await.1.is_some() {
            self.revoked
                .lock()
                .extend(u64::from_str_radix(&serial, 16).map(|serial| serial.to_be_bytes().to_vec()));
        }
    }
}

async fn check(client: &Client, line: &str, acknowledged: &Mutex<Vec<Vec<u8>>>) {
    let expected = acknowledged.lock().clone();
    let (_, Some(file)) = client.send(&Request::new("ssh file", line, &[200])).await else { return };
    for entry in expected.iter().filter(|entry| !file.body.windows(entry.len()).any(|bytes| bytes == *entry))
    {
        client.cluster.world.trace.violation(format!("{line} lacks {}", entry.escape_ascii()));
    }
}
