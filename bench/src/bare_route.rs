//! Baseline axum server. GET returns about 100 bytes of JSON; POST appends 4 KiB to a file with group commit.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::thread;

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};

use crate::disk::BLOCK_BYTES;

const RESPONSE_BODY: &str = r#"{"name":"load/1","kind":"manual","format":"opaque","version":1,"value":"000000000000000000000000000"}"#;
/// Maximum number of queued writes.
const WAITING_MAX: usize = 1_024;

pub(crate) async fn serve(address: &str, folder: &Path) -> anyhow::Result<()> {
    let (writes, waiting) = mpsc::channel(WAITING_MAX);
    let file = File::create(folder.join("synced"))?;
    thread::Builder::new().name("appends".to_owned()).spawn(move || append(file, waiting))?;
    let read = async || ([(CONTENT_TYPE, "application/json")], RESPONSE_BODY);
    let write = async move || {
        let (done, synced) = oneshot::channel();
        let is_synced = writes.send(done).await.is_ok() && synced.await.is_ok();
        if is_synced { StatusCode::NO_CONTENT } else { StatusCode::INSUFFICIENT_STORAGE }
    };
    let router = Router::new().route("/", get(read).post(write));
    Ok(axum::serve(TcpListener::bind(address).await?, router).await?)
}

/// Writes and syncs once per batch. Stops at the first error, which fails all pending requests.
fn append(mut file: File, mut waiting: mpsc::Receiver<oneshot::Sender<()>>) {
    let mut group = Vec::new();
    while waiting.blocking_recv_many(&mut group, WAITING_MAX) > 0 {
        if file.write_all(&vec![7; BLOCK_BYTES * group.len()]).and_then(|()| file.sync_data()).is_err() {
            return;
        }
        for done in group.drain(..) {
            // The client may have disconnected.
            let _ = done.send(());
        }
    }
}
