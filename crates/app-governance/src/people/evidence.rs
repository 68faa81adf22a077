//! Collects from the access record what a person saw and created, and what was then done with those credentials.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use hyperion_vault_app::access::logins::Logins;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::time::Timestamp;

use super::confirmations::Confirmations;
use super::disclosures::Disclosures;
use super::holdings::{Holding, Holdings, login_of};
use super::names::Names;
use super::{People, derived_tokens};
use crate::record::{
    Acquisition, Credential, LOGIN_MS_MAX, REPORT_WAIT, Reader, Recorded, Sighting, Span, Stamp, Transfer,
    TransferKind,
};

pub(super) struct Evidence {
    pub recorded: Recorded,
    /// When they first had access, if that is known.
    pub since: Option<Timestamp>,
    pub certain: Disclosures,
    /// What was disclosed to credentials that they may have.
    pub doubtful: Disclosures,
    /// Anyone's moves, copies and rollbacks of secrets, oldest first.
    pub transfers: Vec<Transfer>,
    mount_moves: Vec<Transfer>,
    pub holdings: Holdings,
    pub confirmations: Confirmations,
}

impl People {
    pub(super) async fn evidence(&self, names: &Names) -> Result<Evidence, AppError> {
        let recorded = self.record.current(REPORT_WAIT).await?;
        let names = names.clone();
        let logins = Arc::clone(&self.logins);
        let replica = Arc::clone(&self.replica);
        let collect = move || {
            let mut evidence = Evidence::collect(recorded, names, &logins)?;
            // An earlier view may have lost its token index by now.
            derived_tokens::hold(&*replica.view(), &mut evidence.holdings)?;
            Ok::<_, AppError>(evidence)
        };
        let mut evidence = tokio::task::spawn_blocking(collect).await.map_err(AppError::internal)??;
        self.undo_mount_moves(&mut evidence)?;
        self.locate_wrapped(&mut evidence.certain)?;
        self.locate_wrapped(&mut evidence.doubtful)?;
        Ok(evidence)
    }

    /// Adds the way back for each move of a mount that a restore has undone.
    fn undo_mount_moves(&self, evidence: &mut Evidence) -> Result<(), AppError> {
        for moved in evidence.mount_moves.clone().into_iter().rev() {
            if evidence.holdings.is_restored_between(moved.at.time, Stamp::NOW.time)
                && self.secret_mounts.any_at(moved.to.trim_matches('/'))?.is_none()
            {
                evidence.mount_moves.push(Transfer {
                    at: Stamp::NOW,
                    kind: moved.kind,
                    from: moved.to,
                    to: moved.from,
                });
            }
        }
        Ok(())
    }
}

impl Evidence {
    /// Follows the person's own logins, and then each generation of credentials.
    fn collect(recorded: Recorded, names: Names, settings: &Logins) -> Result<Evidence, AppError> {
        let logins = recorded.logins()?;
        let names = names.with_past(&recorded, &logins)?;
        let own = names.own_readers(&logins);
        let transfers = recorded.transfers()?;
        let confirmations = Confirmations::load(&recorded, &names, &transfers)?;
        let (mount_moves, transfers) =
            transfers.into_iter().partition(|moved| moved.kind == TransferKind::MountMove);
        let mut evidence = Evidence {
            since: names.since.filter(|_| own.iter().all(|reader| names.is_of_own_entity(reader))),
            certain: Disclosures::default(),
            doubtful: Disclosures::default(),
            transfers,
            mount_moves,
            confirmations,
            holdings: Holdings::new(recorded.restores()?),
            recorded,
        };
        for reader in own {
            evidence.follow(reader, &Acting::Always, settings)?;
        }
        for role in &names.roles {
            evidence.follow(role, &Acting::AmongOthers, settings)?;
        }
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        for reader in &logins {
            by_name.entry(reader.to_string().to_lowercase()).or_default().push(reader);
        }
        while let Some(credential) = evidence.holdings.next_to_follow() {
            let acting = Acting::With(&credential);
            match &credential {
                Credential::Token(name) => {
                    evidence.follow(&Reader::Token(name.clone()), &acting, settings)?
                }
                Credential::SecretId(id) => {
                    evidence.follow(&Reader::SecretId(id.clone()), &acting, settings)?
                }
                Credential::Setting(_) | Credential::Login(_) | Credential::UnnamedSecretId(_) => {}
            }
            let Some(login) = login_of(&credential) else { continue };
            let role = Reader::Role(login.clone());
            for reader in by_name.get(&login.to_lowercase()).into_iter().flatten().copied().chain([&role]) {
                evidence.follow(
                    reader,
                    &Acting::AfterLogin(&credential, names.first_login(reader)?),
                    settings,
                )?;
            }
        }
        Ok(evidence)
    }

    /// Adds what a reader saw and acquired while the person could act as that reader.
    fn follow(&mut self, reader: &Reader, acting: &Acting<'_>, settings: &Logins) -> Result<(), AppError> {
        for Sighting { what, parts, not_before, .. } in self.recorded.sightings(reader)? {
            for (seen, span) in parts {
                // Dating back says who may have made the requests, but not what the path held then.
                let requests = Span { first: span.first.max(not_before.unwrap_or_default()), ..span };
                match acting.certainty(&self.holdings, span) {
                    Some(true) => self.certain.note(&what, seen, requests),
                    Some(false) if !acting.is_by_owner(&self.holdings, span) => {
                        self.doubtful.note(&what, seen, requests)
                    }
                    Some(false) | None => {}
                }
            }
        }
        for Acquisition { credential, occasions, .. } in self.recorded.acquisitions(reader)? {
            // A role ID is a credential only if its role needs no secret ID.
            if let Credential::Setting(path) = &credential
                && path.ends_with("/role-id")
                && settings.stored_credential(path)?.is_none()
            {
                continue;
            }
            for occasion in occasions {
                let span = Span { first: occasion.since, last: occasion.at };
                let Some(is_certain) = acting.certainty(&self.holdings, span) else { continue };
                let is_certain = is_certain && occasion.is_certain;
                let holding =
                    Holding { at: occasion.at, is_certain, fingerprint: occasion.fingerprint, source: None };
                self.holdings.load_history(&credential, &self.recorded)?;
                self.holdings.hold(credential.clone(), holding);
            }
        }
        Ok(())
    }

    /// Returns where the mount moves after `at` have taken a full path.
    pub(super) fn current_path(&self, path: &str, at: Stamp) -> String {
        self.mount_moves.iter().filter(|moved| moved.at > at).fold(path.to_owned(), |path, moved| {
            path.strip_prefix(&moved.from).map(|rest| [&moved.to, rest].concat()).unwrap_or(path)
        })
    }

    /// The part of their time for which the record is incomplete.
    pub(super) fn unrecorded(&self) -> Option<Range<Timestamp>> {
        let end = self.recorded.coverage.complete_since().unwrap_or(Stamp::NOW.time);
        Some(self.since.unwrap_or_default()..end).filter(|period| !period.is_empty())
    }
}

/// When a reader's requests count as the person's.
enum Acting<'a> {
    Always,
    /// As one of the clients of a login role.
    AmongOthers,
    /// While they held this token or secret ID.
    With(&'a Credential),
    /// After a login with this password or role ID, which is usually its owner's. There was none before the time.
    AfterLogin(&'a Credential, Timestamp),
}

impl Acting<'_> {
    /// If they may have made one of the requests, returns whether that is certain.
    fn certainty(&self, holdings: &Holdings, requests: Span) -> Option<bool> {
        match *self {
            Acting::Always => Some(true),
            Acting::AmongOthers => Some(false),
            Acting::With(credential) => holdings.during(credential, requests),
            Acting::AfterLogin(credential, first) => holdings
                .could_log_in(credential, earliest_login(first, requests), requests.last.time)
                .then_some(false),
        }
    }

    /// Whether the user had their own password before the login. Otherwise the list would forever have everything that
    /// a user reads whose first password the person set.
    fn is_by_owner(&self, holdings: &Holdings, requests: Span) -> bool {
        let Acting::AfterLogin(credential, first) = *self else { return false };
        holdings.changed_by_user(credential).is_some_and(|at| {
            at < earliest_login(first, requests) && !holdings.is_restored_between(at, requests.last.time)
        })
    }
}

fn earliest_login(first: Timestamp, requests: Span) -> Timestamp {
    first.max(requests.first.time.minus_ms(LOGIN_MS_MAX)).min(requests.first.time)
}
