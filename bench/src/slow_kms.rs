//! A stand-in for AWS KMS that adds a fixed latency and counts calls. It encrypts nothing, so it costs almost no CPU.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::post;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

pub(crate) const LATENCY: Duration = Duration::from_millis(20);
const KEY_ARN: &str = "arn:aws:kms:eu-central-1:111122223333:key/benchmark";

pub(crate) struct SlowKms {
    endpoint: String,
    calls: Arc<AtomicU64>,
    server: JoinHandle<std::io::Result<()>>,
}

impl SlowKms {
    pub(crate) async fn start() -> anyhow::Result<SlowKms> {
        let (listener, calls) = (TcpListener::bind("127.0.0.1:0").await?, Arc::new(AtomicU64::new(0)));
        let (endpoint, counter) = (format!("http://{}", listener.local_addr()?), Arc::clone(&calls));
        let handle = move |body: String| {
            let number = counter.fetch_add(1, Ordering::Relaxed);
            async move {
                tokio::time::sleep(LATENCY).await;
                ([(CONTENT_TYPE, "application/x-amz-json-1.1")], respond(&body, number))
            }
        };
        let server = axum::serve(listener, Router::new().route("/", post(handle)));
        Ok(SlowKms { endpoint, calls, server: tokio::spawn(server.into_future()) })
    }

    pub(crate) fn calls(&self) -> u64 {
        self.calls.load(Ordering::Relaxed)
    }

    /// Returns the server settings that select this KMS.
    pub(crate) fn settings(&self) -> Vec<(&'static str, String)> {
        let settings = [
            ("VAULT_KMS_MODE", "aws"),
            ("VAULT_KMS_KEY_ID", KEY_ARN),
            ("AWS_ENDPOINT_URL_KMS", &self.endpoint),
            ("AWS_ACCESS_KEY_ID", "benchmark"),
            ("AWS_SECRET_ACCESS_KEY", "benchmark"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ];
        settings.map(|(name, value)| (name, value.to_owned())).into()
    }
}

impl Drop for SlowKms {
    fn drop(&mut self) {
        self.server.abort();
    }
}

/// Serves `GenerateDataKey` and `Decrypt`. A wrapped key is the key itself: the call's number, as 32 bytes in base64.
fn respond(body: &str, number: u64) -> String {
    let request: Value = serde_json::from_str(body).unwrap_or_default();
    let key = request.get("CiphertextBlob").cloned().unwrap_or_else(|| json!(format!("{number:042}A=")));
    json!({"KeyId": KEY_ARN, "Plaintext": key, "CiphertextBlob": key}).to_string()
}
