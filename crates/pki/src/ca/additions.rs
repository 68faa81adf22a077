//! Adds keys and issuers to a mount in one transaction, and chooses the defaults.

use hyperion_vault_engine::{EngineError, Host, Transaction};

use crate::catalog::{Catalog, check_item};
use crate::issuer::Issuer;
use crate::key::Key;
use crate::retention;
use crate::store::{self, REVOKED_ISSUERS};
use crate::x509::PrivateKey;

pub(super) struct Additions {
    /// Includes the additions, which have no revision.
    pub(super) catalog: Catalog,
    rows: Transaction,
}

impl Additions {
    pub(super) fn new(host: &dyn Host) -> Result<Additions, EngineError> {
        Ok(Additions { catalog: Catalog::load(host)?, rows: Transaction::default() })
    }

    /// Returns the ID. A key that the mount already has keeps its name.
    pub(super) fn key(&mut self, name: &str, private: &PrivateKey) -> Result<String, EngineError> {
        let key = Key::new(name, private.public.clone(), None);
        let id = key.id.clone();
        let Catalog { keys, defaults, .. } = &mut self.catalog;
        if keys.iter().all(|other| other.id != id) {
            check_item(keys, &key)?;
            self.rows = key.put(std::mem::take(&mut self.rows), private)?;
            if keys.iter().all(|other| other.id != defaults.key) {
                defaults.key.clone_from(&id);
            }
            keys.push(key);
        }
        Ok(id)
    }

    /// Returns the ID.
    pub(super) fn issuer(&mut self, host: &dyn Host, mut issuer: Issuer) -> Result<String, EngineError> {
        let id = issuer.id.clone();
        if self.catalog.issuers.iter().all(|other| other.id != id) {
            check_item(&self.catalog.issuers, &issuer)?;
            issuer.revoked_at = store::find(host, &REVOKED_ISSUERS, &id)?;
            let earlier = stored_twins(&self.catalog, &issuer).map(|twin| twin.generation.unwrap_or(0)).max();
            issuer.generation = earlier.map(|generation| generation.saturating_add(1));
            self.rows = issuer.put(std::mem::take(&mut self.rows))?;
            self.catalog.issuers.push(issuer);
        }
        Ok(id)
    }

    /// Commits the additions together with `other`.
    pub(super) async fn commit(self, host: &dyn Host, other: Transaction) -> Result<Catalog, EngineError> {
        let Additions { mut catalog, rows } = self;
        let can_now_sign = |issuer: &&Issuer| {
            let is_new = |key: &Key| key.revision.is_none() || issuer.revision.is_none();
            issuer.revoked_at.is_none() && catalog.key_of(issuer).is_some_and(is_new)
        };
        let has_default = catalog.issuers.iter().any(|issuer| issuer.id == catalog.defaults.issuer);
        let is_safe = |issuer: &&Issuer| !has_default || !is_cross_signed(&catalog, issuer);
        let candidate =
            catalog.issuers.iter().filter(can_now_sign).find(is_safe).map(|issuer| issuer.id.clone());
        if let Some(id) = candidate.filter(|_| !has_default || catalog.defaults.follows_latest_issuer) {
            catalog.defaults.issuer = id;
        }
        // This comes first, so that no CRL of an imported CA lacks its earlier revocations.
        retention::adopt(host, &catalog).await?;
        let mut transaction = catalog.change(host)?;
        transaction.steps.extend(rows.steps.into_iter().chain(other.steps));
        host.commit(transaction).await?;
        Ok(catalog)
    }
}

/// Returns the certificates of the same CA that the mount had before this request.
fn stored_twins<'a>(catalog: &'a Catalog, issuer: &'a Issuer) -> impl Iterator<Item = &'a Issuer> {
    catalog.issuers.iter().filter(|other| other.revision.is_some() && other.authority == issuer.authority)
}

/// Whether it gives a CA of the mount another parent, which clients may not trust yet.
fn is_cross_signed(catalog: &Catalog, issuer: &Issuer) -> bool {
    let default = stored_twins(catalog, issuer).find(|twin| twin.id == catalog.defaults.issuer);
    let current = default.or_else(|| stored_twins(catalog, issuer).min_by_key(|twin| twin.generation));
    current.is_some_and(|current| !current.certificate.has_same_parent(&issuer.certificate))
}
