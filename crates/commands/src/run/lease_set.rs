//! One lease for each source, all taken with one token.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::join_all;
use hyperion_vault_admin::{Account, Admin, AdminError, Body, Lease};
use hyperion_vault_calendar::Instant;
use tokio::task::JoinSet;

use super::lease_renewal::{self, Ending};
use super::report_from_background;
use crate::failure::{with_admin_hint, with_hint};
use crate::output::printable;
use crate::remote::Remote;
use crate::sources::LeaseSource;
use crate::token_renewer::TokenRenewer;

pub(super) struct LeaseSet {
    admin: Arc<Admin>,
    /// Whether the token came from a login for these leases, so that nobody else uses it.
    owns_token: bool,
    /// A lease ends with its token.
    _token: TokenRenewer,
    /// In the order of the sources, as is `accounts`.
    leases: Vec<Lease>,
    accounts: Vec<Account>,
    renewals: JoinSet<Ending>,
}

impl LeaseSet {
    /// If one lease cannot be taken, revokes the earlier ones. Takes none unless the token outlasts `token_ttl_min`.
    pub(super) async fn take(
        remote: Remote,
        sources: Vec<LeaseSource>,
        token_ttl_min: Option<Duration>,
    ) -> anyhow::Result<LeaseSet> {
        let (client, owns_token) = remote.single_token_client().await?;
        if let Some(ttl_min) = token_ttl_min.filter(|_| !owns_token) {
            let ttl = Duration::from_secs(client.token_life().await.map_err(with_hint)?.ttl_secs);
            // A token without expiry has a TTL of 0.
            ensure!(
                ttl.is_zero() || ttl > ttl_min,
                "the token is about to expire; run `hyperion-vault login`"
            );
        }
        let (token, capped) = TokenRenewer::for_client(&client);
        let mut set = LeaseSet {
            _token: token,
            // The warnings concern capped lifetimes, which the renewal handles. `add` reports those of other leases.
            admin: Arc::new(Admin::new(client, |_| {})),
            owns_token,
            leases: Vec::new(),
            accounts: Vec::new(),
            renewals: JoinSet::from_iter([lease_renewal::token_ending(capped)]),
        };
        for source in &sources {
            if let Err(error) = set.add(source).await {
                set.revoke().await;
                return Err(with_admin_hint(error));
            }
        }
        Ok(set)
    }

    async fn add(&mut self, source: &LeaseSource) -> anyhow::Result<()> {
        let path = &source.path;
        let requested = Instant::now();
        let response = self.admin.issue_credentials(path).await?;
        let lease = response.lease().with_context(|| printable(&format!("{path} returned no lease")))?;
        if !can_be_revoked(&lease) {
            for warning in response.warnings() {
                report_from_background(&printable(&format!("warning: {path}: {warning}")));
            }
        }
        let renewal =
            lease_renewal::keep_alive(self.admin.clone(), self.leases.len(), lease.clone(), requested);
        self.renewals.spawn(renewal);
        self.leases.push(lease);
        let account = response.account();
        let account =
            account.with_context(|| printable(&format!("{path} returned no username and password")))?;
        source.check(&account)?;
        self.accounts.push(account);
        Ok(())
    }

    pub(super) fn account(&self, index: usize) -> Option<&Account> {
        self.accounts.get(index)
    }

    /// Whether a restart with these new leases would gain enough time.
    pub(super) fn outlasts(&self, ending: &Ending) -> bool {
        let lease = ending.index.and_then(|index| self.leases.get(index));
        lease.is_none_or(|lease| Duration::from_secs(lease.ttl_secs) > ending.replacement_ttl_min())
    }

    /// Waits until a lease can no longer be renewed. Each is reported once. Cancel-safe.
    pub(super) async fn next_ending(&mut self) -> Ending {
        match self.renewals.join_next().await {
            Some(Ok(ending)) => ending,
            _ => pending().await,
        }
    }

    /// Reports the leases that could not be revoked.
    pub(super) async fn revoke(mut self) {
        self.renewals.abort_all();
        let results = join_all(self.leases.iter().map(|lease| revoke(&self.admin, &lease.id))).await;
        // Revoking a token also revokes its leases, and needs no capability on them.
        if self.owns_token && self.admin.write("auth/token/revoke-self", &Body::default()).await.is_ok() {
            return;
        }
        for (lease, result) in self.leases.iter().zip(results) {
            let Some(error) = result.err().filter(|_| can_be_revoked(lease)) else { continue };
            let role = lease.id.rsplit_once('/').map_or("", |(role, _)| role);
            let cause = match &error {
                // Its leases have ended with the token.
                AdminError::Unauthenticated(_) => continue,
                _ if error.is_denied() => {
                    format!(
                        "it stays valid until it expires; the token needs update on sys/leases/revoke/{role}/*"
                    )
                }
                _ => error.to_string(),
            };
            report_from_background(&printable(&format!(
                "warning: failed to revoke lease {}: {cause}",
                lease.id
            )));
        }
    }
}

/// A lease is not renewable if its credential has a fixed end, as an AWS session has. Revoking it then only removes its
/// record, and no right would change that.
fn can_be_revoked(lease: &Lease) -> bool {
    lease.is_renewable
}

async fn revoke(admin: &Admin, id: &str) -> Result<(), AdminError> {
    lease_renewal::with_failover(admin, || admin.revoke_lease(id)).await
}
