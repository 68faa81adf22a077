//! Keeps the record from growing with short-lived credentials.
//!
//! Whoever created a token or a secret ID could have done all that was done with it. So once it has ended, its facts
//! pass to its creator, and its own rows go.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::state::scan::scan_table;
use hyperion_vault_core::auth::AppRoleSecretId;
use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::service_token::{Accessor, ServiceToken};
use hyperion_vault_core::state::sealed::AsStored;
use hyperion_vault_core::state::table::tokens;
use hyperion_vault_core::time::{Seconds, Timestamp};

use super::row::Row;
use super::store::{Id, Store, Table};
use super::{
    AccessRecord, Acquisition, Credential, CredentialHistory, Disclosed, PAGE_WAIT, Reader, Reading, Sighting,
};

/// A credential is recorded before it exists, and a request with it can outlast it.
const QUIET_MIN: Seconds = Seconds::new(600);
/// One more than a report lists, so that it notices when there were more.
const CERTIFICATES_PER_READER_MAX: usize = 10_001;
/// The most credentials, and the most expired certificates, that one pass finds.
const FOUND_MAX: usize = 200_000;
/// The most credentials that are retired together.
const BATCH_MAX: usize = 128;

/// The changes that retire some credentials.
#[derive(Default)]
struct Bequest {
    rows: Vec<Row>,
    removed: Vec<Id>,
    /// The readers whose rows or creators change.
    affected: BTreeSet<Reader>,
}

impl AccessRecord {
    /// Removes expired certificates, and returns the credentials that can be [retired](Self::retire).
    pub async fn find_ended(&self) -> Result<Vec<Credential>, AppError> {
        let store = self.store()?;
        let now = self.parts.replica.settled_time()?;
        let search = move || Ok::<_, AppError>((ended(&store, now)?, surplus_certificates(&store, now)?));
        let (ended, certificates) =
            tokio::task::spawn_blocking(search).await.map_err(AppError::internal)??;
        self.remove(&certificates).await?;
        // Facts that a node stored later could no longer be traced to the creator.
        let is_known = ended.is_empty() || self.flush_all(PAGE_WAIT * 3).await?.is_empty();
        Ok(if is_known { ended } else { Vec::new() })
    }

    /// Retires some of `ended`, and takes them from the list.
    pub async fn retire(&self, ended: &mut Vec<Credential>) -> Result<(), AppError> {
        let store = self.store()?;
        let mut bequest = Bequest::default();
        for _ in 0..BATCH_MAX {
            let Some(credential) = ended.last() else { break };
            if !bequest.add(&store, credential)? {
                break;
            }
            ended.pop();
        }
        drop(store);
        self.merge(bequest.rows).await?;
        self.remove(&bequest.removed).await
    }
}

fn reader_of(credential: &Credential) -> Option<Reader> {
    match credential {
        Credential::Token(name) => Some(Reader::Token(name.clone())),
        Credential::SecretId(accessor) => Some(Reader::SecretId(accessor.clone())),
        Credential::Setting(_) | Credential::Login(_) | Credential::UnnamedSecretId(_) => None,
    }
}

impl Bequest {
    /// Returns `false` if the credential has to wait until the changes so far are stored.
    fn add(&mut self, store: &Store, credential: &Credential) -> Result<bool, AppError> {
        let Some(reader) = reader_of(credential) else { return Ok(true) };
        if self.affected.contains(&reader) {
            return Ok(false);
        }
        let last = store.credential(credential)?.writes.pop();
        let roles = last.as_ref().and_then(|write| write.roles.clone()).unwrap_or_default();
        let heir = last.map_or(Reader::EndedTokens, |write| write.by);
        for role in &roles {
            self.removed.push(store.id(Table::Acquisitions).and(role)?.and(credential)?);
        }
        let creation = store.id(Table::Acquisitions).and(&heir)?.and(credential)?;
        // The heir may be a token whose name has since passed to someone else, so its facts date from the creation.
        let since = match (store.get(&creation)?, &heir) {
            (Some(Row::Acquisition(got)), Reader::Token(_)) => {
                got.occasions.iter().map(|one| one.since).min()
            }
            _ => None,
        };
        for mut sighting in store.sightings(&reader)? {
            self.removed.extend(end_reading(store, &sighting, &mut self.rows)?);
            self.removed.push(store.id_of(&Row::Sighting(sighting.clone()))?);
            for (_, span) in &mut sighting.parts {
                span.first = span.first.min(since.unwrap_or(span.first));
            }
            let shared = roles.iter().map(|role| Sighting { reader: role.clone(), ..sighting.clone() });
            self.rows.extend(shared.map(Row::Sighting));
            self.rows.push(Row::Sighting(Sighting { reader: heir.clone(), ..sighting }));
        }
        for mut got in store.acquisitions(&reader)? {
            self.removed.push(store.id_of(&Row::Acquisition(got.clone()))?);
            let mut writes = store.credential(&got.credential)?.writes;
            writes.retain(|write| write.by == reader);
            for write in &mut writes {
                write.by = heir.clone();
                let all = BTreeSet::from_iter(write.roles.iter().flatten().chain(&roles).cloned());
                write.roles = (!all.is_empty()).then(|| Vec::from_iter(all));
            }
            self.rows.push(Row::history(
                got.credential.clone(),
                CredentialHistory { writes, ..Default::default() },
            ));
            self.affected.extend(reader_of(&got.credential));
            got.reader = heir.clone();
            got.occasions.iter_mut().for_each(|one| one.since = one.since.min(since.unwrap_or(one.since)));
            let shared = roles.iter().map(|role| Acquisition { reader: role.clone(), ..got.clone() });
            self.rows.extend(shared.map(Row::Acquisition));
            self.rows.push(Row::Acquisition(got));
        }
        self.removed.extend([creation, store.id(Table::Credentials).and(credential)?]);
        self.affected.insert(heir);
        Ok(true)
    }
}

/// Moves a token's entry among a secret's readers to the ended tokens, and returns its old ID.
fn end_reading(store: &Store, sighting: &Sighting, rows: &mut Vec<Row>) -> Result<Option<Id>, AppError> {
    let Disclosed::Secret(path) = &sighting.what else { return Ok(None) };
    let id = store.id(Table::Readings).and(path)?.and(&sighting.reader)?;
    let Some(Row::Reading(path, reading)) = store.get(&id)? else { return Ok(None) };
    rows.push(Row::Reading(path, Reading { reader: Reader::EndedTokens, ..reading }));
    Ok(Some(id))
}

fn ended(store: &Store, now: Timestamp) -> Result<Vec<Credential>, AppError> {
    let state = &AsStored(&*store.view);
    let mut live = BTreeSet::new();
    for id in scan_table::<AppRoleSecretId>(state) {
        live.insert(id?.grant.accessor);
    }
    for token in scan_table::<ServiceToken>(state) {
        let token = token?;
        live.insert(token.grant.accessor);
        live.extend(token.grant.secret_id);
    }
    let mut ended = Vec::new();
    for_each(store, Table::Credentials, |row| {
        let Row::Credential(credential, history, _) = row else { return Ok(()) };
        let (Credential::Token(name) | Credential::SecretId(name)) = &credential else { return Ok(()) };
        let mut times = history.writes.iter().map(|write| write.at).chain(history.last_used);
        if ended.len() < FOUND_MAX
            && Accessor::parse(name).is_some_and(|accessor| !live.contains(&accessor))
            && times.all(|at| at.time.plus(QUIET_MIN) < now)
            // The name of a named token can look like an accessor.
            && tokens::get(state, &TokenName::parse(name).map_err(AppError::internal)?)?.is_none()
        {
            ended.push(credential);
        }
        Ok(())
    })?;
    Ok(ended)
}

/// Returns the expired certificates, and those beyond a reader's limit that expire first.
fn surplus_certificates(store: &Store, now: Timestamp) -> Result<Vec<Id>, AppError> {
    let mut surplus = Vec::new();
    let mut owner = None;
    let mut kept = BTreeMap::new();
    for_each(store, Table::Certificates, |row| {
        let id = store.id_of(&row)?;
        let Row::Sighting(Sighting { reader, what: Disclosed::Certificate { expires_at, .. }, .. }) = row
        else {
            return Ok(());
        };
        if owner.as_ref() != Some(&reader) {
            owner = Some(reader);
            kept.clear();
        }
        kept.insert((expires_at, id.bytes.clone()), id);
        if expires_at < now || kept.len() > CERTIFICATES_PER_READER_MAX {
            let has_room = surplus.len() < FOUND_MAX;
            surplus.extend(kept.pop_first().map(|(_, id)| id).filter(|_| has_room));
        }
        Ok(())
    })?;
    Ok(surplus)
}

fn for_each(
    store: &Store,
    table: Table,
    mut visit: impl FnMut(Row) -> Result<(), AppError>,
) -> Result<(), AppError> {
    for row in store.scan(&store.id(table)) {
        visit(row?)?;
    }
    Ok(())
}
