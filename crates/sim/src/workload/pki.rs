//! Issues and revokes certificates. No acknowledged revocation may be lost, and a CRL number has only one content.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use serde_json::json;
use x509_parser::parse_x509_crl;

use super::client::{Client, Request};

const CRL: &str = "GET /v1/pki/crl";

#[derive(Default)]
pub(super) struct Pki {
    revoked: Mutex<Vec<String>>,
    crls: Mutex<BTreeMap<String, Vec<u8>>>,
}

impl Pki {
    /// Only Ed25519 keys and signatures follow from the seed.
    pub(super) async fn set_up(client: &Client) {
        client.set_up("POST /v1/sys/mounts/pki", json!({"type": "pki"})).await;
        client.set_up("POST /v1/pki/config/crl", json!({"expiry": "20s"})).await;
        client
            .set_up(
                "POST /v1/pki/root/generate/internal",
                json!({"common_name": "Root", "key_type": "ed25519"}),
            )
            .await;
        client.set_up("POST /v1/pki/roles/web", json!({"key_type": "ed25519"})).await;
    }

    pub(super) async fn step(&self, client: &Client) {
        let issue = Request::new("pki issue", "POST /v1/pki/issue/web", &[200]);
        let (_, Some(issued)) = client.send(&issue.json(json!({"common_name": "localhost"}))).await else {
            return;
        };
        let serial = issued.text("/data/serial_number");
        let revoke =
            Request::new("pki revoke", "POST /v1/pki/revoke", &[200]).json(json!({"serial_number": serial}));
        if client.send(&revoke).await.1.is_some() {
            self.revoked.lock().push(serial);
        }
        if let (_, Some(crl)) = client.send(&Request::new("crl", CRL, &[200])).await
            && let Err(violation) = self.record(&crl.body)
        {
            client.cluster.world.trace.violation(violation);
        }
    }

    pub(super) async fn verify(&self, client: &Client) -> Result<(), String> {
        let revoked = self.revoked.lock().clone();
        if revoked.is_empty() {
            return Ok(());
        }
        let (_, crl) = client.send(&Request::new("crl", CRL, &[200])).await;
        let listed = self.record(&crl.ok_or("the healed cluster serves no CRL")?.body)?;
        let lost = revoked.iter().find(|serial| !listed.contains(serial));
        lost.map_or(Ok(()), |serial| Err(format!("the CRL lacks the revoked certificate {serial}")))
    }

    /// Returns the serial numbers in a CRL.
    fn record(&self, der: &[u8]) -> Result<Vec<String>, String> {
        let (_, crl) = parse_x509_crl(der).map_err(|error| format!("invalid CRL: {error}"))?;
        let number = crl.crl_number().ok_or("a CRL has no number")?.to_string();
        if self.crls.lock().insert(number.clone(), der.to_vec()).is_some_and(|other| other != der) {
            return Err(format!("two different CRLs have the number {number}"));
        }
        Ok(crl.iter_revoked_certificates().map(|entry| entry.raw_serial_as_string()).collect())
    }
}
