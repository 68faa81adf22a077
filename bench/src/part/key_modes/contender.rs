//! One node that can be restarted, with its own instance of the KMS stand-in so that its calls can be counted.

use std::time::Duration;

use serde_json::Value;
use tokio::time::sleep;

use crate::deployment::Subject;
use crate::peers::{Peer, Product};
use crate::process::wait_until_idle;
use crate::servers::{Environment, Tls, Vault};
use crate::slow_kms::SlowKms;

const KMS_LATENCY: Duration = Duration::from_millis(10);
/// Longer than a starting server takes to begin unwrapping.
const QUIET_PERIOD: Duration = Duration::from_secs(3);
const QUIET_PERIODS_MAX: u32 = 40;
/// Allows for the server's periodic checks of the KMS.
const QUIET_CALLS_MAX: u64 = 5;

pub(super) struct Contender {
    pub(super) subject: Subject,
    server: Server,
    pub(super) kms: Option<SlowKms>,
}

enum Server {
    Own(Vault),
    Peer(Peer),
}

impl Contender {
    pub(super) async fn with_local_key(environment: &Environment, tls: &Tls) -> anyhow::Result<Contender> {
        Contender::own("local key", environment, tls.settings(), None).await
    }

    pub(super) async fn with_kms(
        name: &'static str,
        has_branch_keys: bool,
        environment: &Environment,
        tls: &Tls,
    ) -> anyhow::Result<Contender> {
        let kms = SlowKms::start(KMS_LATENCY).await?;
        let mut settings = [tls.settings(), kms.settings()].concat();
        settings.push(("VAULT_KMS_BRANCH_KEYS", has_branch_keys.to_string()));
        settings.push(("VAULT_DEK_CACHE_OUTAGE_TTL_SECS", "3600".to_owned()));
        Contender::own(name, environment, settings, Some(kms)).await
    }

    async fn own(
        name: &'static str,
        environment: &Environment,
        settings: Vec<(&'static str, String)>,
        kms: Option<SlowKms>,
    ) -> anyhow::Result<Contender> {
        let vault = Vault::start(environment, 1, &settings).await?;
        let subject = Subject::prepare(name, vault.api().await?, vault.pids()?).await?;
        Ok(Contender { subject, server: Server::Own(vault), kms })
    }

    pub(super) async fn peer(
        product: Product<'_>,
        environment: &Environment,
        tls: &Tls,
    ) -> anyhow::Result<Contender> {
        let kms = SlowKms::start(KMS_LATENCY).await?;
        let peer = Peer::start(environment, product, 1, Some(tls), Some(&kms)).await?;
        let subject = Subject::prepare(product.name(), peer.api.clone(), peer.pids()?).await?;
        Ok(Contender { subject, server: Server::Peer(peer), kms: Some(kms) })
    }

    /// Kills and starts the server, and connects without reading a secret. A peer ignores the added `settings`.
    pub(super) async fn restart(
        &mut self,
        environment: &Environment,
        settings: &[(&'static str, String)],
    ) -> anyhow::Result<()> {
        self.subject.pids = match &mut self.server {
            Server::Own(vault) => {
                vault.settings.extend_from_slice(settings);
                vault.restart(environment).await?;
                vault.pids()?
            }
            Server::Peer(peer) => {
                peer.restart().await?;
                peer.pids()?
            }
        };
        self.settle().await
    }

    /// Waits until the server is idle and has unwrapped what it unwraps by itself, and then connects.
    pub(super) async fn settle(&self) -> anyhow::Result<()> {
        wait_until_idle(&self.subject.pids).await?;
        for _ in 0..QUIET_PERIODS_MAX {
            let before = self.kms_calls();
            sleep(QUIET_PERIOD).await;
            if self.kms_calls() - before <= QUIET_CALLS_MAX {
                return self.subject.app.read("auth/token/lookup-self").await;
            }
        }
        anyhow::bail!("{} keeps calling the KMS without any request", self.subject.name)
    }

    /// Updates a numbered secret with `body`, or reads it if there is none.
    pub(super) async fn request(
        &self,
        folder: &str,
        number: u32,
        body: Option<&Value>,
    ) -> anyhow::Result<()> {
        let path = format!("{folder}{number}");
        match body {
            Some(body) => self.subject.app.post(&path, body).await.map(drop),
            None => self.subject.app.read(&path).await,
        }
    }

    pub(super) fn kms_calls(&self) -> u64 {
        self.kms.as_ref().map_or(0, SlowKms::calls)
    }
}
