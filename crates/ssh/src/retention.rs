//! Makes revocations outlast their mount. Deleting an issuer revokes all its certificates, so that lasts too. See ADR 0066.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_core::time::Timestamp;
use hyperion_vault_engine::{EngineError, Host, PAGE_ROWS_MAX, Row, Table, Transaction, copy_revocations};

use crate::issued::Issued;
use crate::issuer::Issuer;
use crate::store::{CERTIFICATES, FORMER_ISSUERS, ISSUERS, REVOCATIONS, TRUST_CHANGES};

/// See [`Authority::prepare_purge`](hyperion_vault_engine::Authority::prepare_purge).
pub(crate) async fn prepare_purge(host: &dyn Host) -> Result<Timestamp, EngineError> {
    for (id, end) in ends_of_distrust(host)? {
        let known = host.get(&FORMER_ISSUERS, &id)?;
        if known.as_ref().map(Row::decode::<u64>).transpose()? < Some(end) {
            let revision = known.map(|row| row.revision);
            host.commit(Transaction::default().put(&FORMER_ISSUERS, &id, revision, &end, None)?).await?;
        }
    }
    let mut until = Timestamp::EPOCH;
    scan(host, &FORMER_ISSUERS, |row| {
        row.decode().map(|end| until = until.max(Timestamp::from_unix_ms(end)))
    })?;
    scan(host, &REVOCATIONS, |row| expiry(row).map(|end| until = until.max(end)))?;
    Ok(until)
}

/// Returns the values for [`FORMER_ISSUERS`].
fn ends_of_distrust(host: &dyn Host) -> Result<BTreeMap<String, u64>, EngineError> {
    let mut ends = BTreeMap::from_iter(Issuer::all(host)?.into_iter().map(|issuer| (issuer.id, 0)));
    if host.list(&TRUST_CHANGES, "", None, 1)?.is_empty() {
        return Ok(ends);
    }
    scan(host, &CERTIFICATES, |row| {
        let end = ends.entry(row.decode::<Issued>()?.issuer_id).or_default();
        *end = expiry(row)?.as_unix_ms().max(*end);
        Ok(())
    })?;
    ends.extend(Issuer::all(host)?.into_iter().filter(Issuer::is_trusted).map(|issuer| (issuer.id, 0)));
    Ok(ends)
}

/// Copies the revocations of the disabled and purged mounts that have held one of these issuers.
pub(crate) async fn adopt(host: &dyn Host, issuers: &[Issuer]) -> Result<(), EngineError> {
    let mut sources = BTreeSet::new();
    for issuer in issuers {
        for table in [&ISSUERS, &TRUST_CHANGES, &FORMER_ISSUERS] {
            sources.extend(host.mounts()?.disabled_with(table, &issuer.id)?);
        }
    }
    for source in sources {
        copy_revocations(host, &source, &REVOCATIONS, "", expiry).await?;
    }
    Ok(())
}

fn expiry(row: &Row) -> Result<Timestamp, EngineError> {
    row.deadline
        .ok_or_else(|| EngineError::Internal("a certificate or revocation has no deadline".to_owned()))
}

fn scan(
    host: &dyn Host,
    table: &Table,
    mut visit: impl FnMut(&Row) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    let mut page = host.list(table, "", None, PAGE_ROWS_MAX)?;
    while let Some(last) = page.last() {
        for key in &page {
            host.get(table, key)?.map_or(Ok(()), |row| visit(&row))?;
        }
        page = host.list(table, "", Some(last), PAGE_ROWS_MAX)?;
    }
    Ok(())
}
