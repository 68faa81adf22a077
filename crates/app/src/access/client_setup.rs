//! What a new client needs in order to use this vault. Invitations, printed jobs and downloads all take it from here.

use std::io;
use std::sync::Arc;

use futures::stream::BoxStream;
use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::server_ca::{CaFingerprint, ServerCa};

#[derive(Default)]
pub struct ClientSetup {
    /// The private CA of the vault's certificate, if the server issues that itself.
    pub ca: Option<ServerCa>,
    pub readers: Allowlist,
    pub program: Option<Arc<dyn ClientProgram>>,
}

/// A `hyperion-vault` executable that CI jobs can download.
pub trait ClientProgram: Send + Sync {
    /// What `uname -s` and `uname -m` print where it runs, joined by a hyphen.
    fn platform(&self) -> String;
    fn size_bytes(&self) -> u64;
    fn read(self: Arc<Self>) -> BoxStream<'static, io::Result<Vec<u8>>>;
}

impl ClientSetup {
    #[must_use]
    pub fn ca_fingerprint(&self) -> Option<CaFingerprint> {
        self.ca.as_ref().map(ServerCa::fingerprint)
    }

    /// Hosted runners connect from addresses all over a public cloud.
    pub fn admits_hosted_runners(&self) -> bool {
        Allowlist::parse("0.0.0.0/0").is_ok_and(|everyone| self.readers.covers(&everyone))
    }
}
