//! CRLs, which each node derives from the revocations when a client asks.
//!
//! The leader only starts a new [`Period`] from time to time. Within one, revocations are added but never removed, so the
//! period and the number of entries identify a CRL's content on every node, and make up its number.

use std::sync::Arc;

use hyperion_vault_core::duration::parse_stored;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{EngineError, Host, Input, Span, Table, Transaction, inputs};
use serde::{Deserialize, Serialize};

use crate::cache::{Cache, CrlVersion};
use crate::catalog::Catalog;
use crate::issuer::{CRL_SIGNING, Issuer};
use crate::revocation::{self, Revocation, UNSPECIFIED};
use crate::settings::{self, Setting};
use crate::store::{self, CRL_PERIOD, CRL_SETTINGS, ONLY_ROW, REVOCATIONS};
use crate::x509::asn1::{self, integer, sequence};
use crate::x509::{Serial, extension, oid};

const EXPIRY_SECONDS_MIN: u64 = 10;
/// A verifier with a slow clock would reject a new CRL, and with it every certificate.
const BACKDATING_SECONDS: u64 = 300;

inputs! {
    #[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(default)]
    pub(crate) struct CrlSettings {
        /// How long a CRL is valid. It is renewed after half of this time.
        expiry: String = "72h" => common duration_text,
        /// Serves empty CRLs.
        disable: bool,
        /// How long an OCSP response is valid, at most until the CRL expires.
        ocsp_expiry: String = "12h" => common duration_text labeled("OCSP expiry"),
        /// Refuses OCSP requests.
        ocsp_disable: bool => labeled("Disable OCSP"),
        /// Records the revocation of a certificate that has already expired.
        allow_expired_cert_revocation: bool,
        /// Has no effect: CRLs are always renewed.
        auto_rebuild: bool = "true" => api_only,
        /// Has no effect.
        auto_rebuild_grace_period: String = "12h" => api_only duration_text,
        /// Has no effect: the complete CRL lists a revocation at once, so there are no delta CRLs.
        enable_delta: bool => api_only,
        /// Has no effect.
        delta_rebuild_interval: String = "15m" => api_only duration_text,
    }
}

impl CrlSettings {
    fn expiry_seconds(&self) -> u64 {
        Span::from_default(&self.expiry).0
    }

    pub(crate) fn ocsp_seconds(&self) -> Option<u64> {
        Span::from_default(&self.ocsp_expiry).given()
    }
}

impl Setting for CrlSettings {
    const TABLE: &'static Table = &CRL_SETTINGS;
    const ROW: &'static str = "crl";

    fn apply(&self, host: &dyn Host) -> Result<Transaction, EngineError> {
        for text in
            [&self.expiry, &self.ocsp_expiry, &self.auto_rebuild_grace_period, &self.delta_rebuild_interval]
        {
            ensure!(
                parse_stored(text).is_ok(),
                "these durations are stored as written, so use days instead of weeks"
            );
        }
        ensure!(
            self.expiry_seconds() >= EXPIRY_SECONDS_MIN,
            "expiry must be at least {EXPIRY_SECONDS_MIN} seconds"
        );
        next_period(host, self)
    }
}

/// A node that is cut off from the leader cannot vouch for a certificate beyond the end of its last period.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Period {
    /// At least the settled time in Unix milliseconds, so that it also grows in a cluster rebuilt from an old backup.
    number: u64,
    start: u64,
    pub(crate) end: u64,
    is_disabled: bool,
}

/// Starts a transaction that begins a period. Only such a transaction may delete revocations.
pub(crate) fn next_period(host: &dyn Host, settings: &CrlSettings) -> Result<Transaction, EngineError> {
    period_numbered_from(host.settled_time(), host, settings)
}

fn period_numbered_from(
    time: Timestamp,
    host: &dyn Host,
    settings: &CrlSettings,
) -> Result<Transaction, EngineError> {
    let (last, revision) = store::load::<Period>(host, &CRL_PERIOD, ONLY_ROW)?;
    let start = store::now(host);
    let length = settings.expiry_seconds();
    let number = time.as_unix_ms().max(last.number + 1);
    let period = Period { number, start, end: start.saturating_add(length), is_disabled: settings.disable };
    Transaction::default().put(
        &CRL_PERIOD,
        ONLY_ROW,
        revision,
        &period,
        Some(store::timestamp(start + length / 2)),
    )
}

pub(crate) async fn renew(host: &dyn Host) -> Result<(), EngineError> {
    host.commit(next_period(host, &settings::load(host)?)?).await.map(drop)
}

/// Overtakes the numbers that the backup's source may have used since.
pub(crate) async fn renew_after_restore(host: &dyn Host) -> Result<(), EngineError> {
    let period = store::find::<Period>(host, &CRL_PERIOD, ONLY_ROW)?;
    match period.zip(host.restored_at()?) {
        Some((period, restored_at)) if store::timestamp(period.start) <= restored_at => {
            // After downtime, the settled time may be behind that of the source.
            host.commit(period_numbered_from(host.present_time(), host, &settings::load(host)?)?)
                .await
                .map(drop)
        }
        _ => Ok(()),
    }
}

pub(crate) async fn current(
    host: &dyn Host,
    cache: &Cache,
    catalog: &Catalog,
    issuer: &Issuer,
) -> Result<Arc<[u8]>, EngineError> {
    let (period, revision) = store::load::<Period>(host, &CRL_PERIOD, ONLY_ROW)?;
    host.valid_until(store::timestamp(period.end));
    let mut entries = 0;
    if !period.is_disabled {
        let count = |_: &str| {
            entries += 1;
            Ok(())
        };
        store::scan(host, &REVOCATIONS, &issuer.authority, count).await?;
    }
    let version = CrlVersion { mount: host.mount().id, issuer: issuer.id.clone(), period: revision, entries };
    cache.crl(version, build(host, catalog, issuer, &period, entries)).await
}

async fn build(
    host: &dyn Host,
    catalog: &Catalog,
    issuer: &Issuer,
    period: &Period,
    count: u32,
) -> Result<Vec<u8>, EngineError> {
    let key = &catalog.open(host, issuer, CRL_SIGNING).await?.private;
    let scheme = issuer.revocation_scheme()?;
    let mut entries = Vec::new();
    let mut updated_at = period.start;
    if count > 0 {
        let add = |row: &str| {
            let revocation: Revocation =
                store::find(host, &REVOCATIONS, row)?.ok_or(EngineError::Conflict)?;
            let revocation = revocation.backdated_if_future(host, period.start);
            updated_at = updated_at.max(revocation.at);
            entries.extend(entry(&Serial::parse(revocation::serial_in(row))?, revocation));
            Ok(())
        };
        store::scan(host, &REVOCATIONS, &issuer.authority, add).await?;
        entries = sequence(&[&entries]);
    }
    let number = (u128::from(period.number) << u32::BITS) | u128::from(count);
    let extensions = sequence(&[
        &extension::authority_key(&issuer.certificate.key_identifier),
        &extension::encode(oid::CRL_NUMBER, false, &integer(&number.to_be_bytes())),
    ]);
    let body = sequence(&[
        &integer(&[1]),
        &key.algorithm(scheme),
        &issuer.certificate.subject,
        &asn1::time(updated_at.min(period.end).saturating_sub(BACKDATING_SECONDS)),
        &asn1::time(period.end),
        &entries,
        &asn1::constructed(0, &extensions),
    ]);
    key.sign(host, scheme, &body).await
}

fn entry(serial: &Serial, revocation: Revocation) -> Vec<u8> {
    let extensions = match revocation.reason {
        UNSPECIFIED => Vec::new(),
        reason => {
            sequence(&[&extension::encode(oid::REASON, false, &asn1::value(asn1::ENUMERATED, &[reason]))])
        }
    };
    sequence(&[&integer(serial.as_bytes()), &asn1::time(revocation.at), &extensions])
}
