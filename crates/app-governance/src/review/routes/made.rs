//! Finds what a person has created and could still use: tokens, CI logins, invitations, shares and wrapped responses.
//!
//! Each is looked up by its name, so the cost does not grow with the number of other tokens.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::one_time::SHARE_PATH;
use hyperion_vault_core::auth::AuthName;
use hyperion_vault_core::identity::{IdentityId, Naming};
use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::project::ProjectId;
use hyperion_vault_core::project_credential::{CredentialRow, ProjectCredential};
use hyperion_vault_core::service_token::Accessor;
use hyperion_vault_core::state::table::one_time::{self, OneTimeResponse};
use hyperion_vault_core::state::table::{service_tokens, tokens};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_core::usage::Owner;

use crate::projects::credentials::revocation;
use crate::record::{Credential, PAGE_WAIT, Reader, Recorded, Stamp};
use crate::review::subject::Rights;
use crate::review::{AccessReview, Scope, Subject, SubjectKind};

/// A token that was created longer than this after the request has only reused the name.
const CREATION_DELAY_MAX: Seconds = Seconds::new(60);

/// Recognizes a person by the login and the entity that a record has.
type IsCreator<'a> = &'a dyn Fn(&str, Option<IdentityId>) -> bool;

#[derive(Default)]
pub(crate) struct Made {
    pub(super) credentials: Vec<MadeCredential>,
    pub(super) tokens: Vec<Subject>,
    pub(super) invitees: Vec<Subject>,
    pub(super) one_time: Vec<OneTime>,
    /// Whether the access record may lack some of their tokens and invitations.
    pub has_gaps: bool,
}

pub(crate) struct MadeCredential {
    pub project: ProjectId,
    pub credential: ProjectCredential,
    pub expires_at: Option<Timestamp>,
}

/// An unopened share or wrapped response.
#[derive(Clone)]
pub(crate) struct OneTime {
    pub fingerprint: TokenFingerprint,
    pub accessor: Accessor,
    /// `None` for a share.
    pub wrapped_path: Option<String>,
    pub expires_at: Timestamp,
    is_invitation: bool,
    created_by: String,
    creator: Option<IdentityId>,
}

/// What one report reads once for all people. With the default, only the credentials of projects are found.
#[derive(Default)]
pub(crate) struct Records {
    recorded: Option<Recorded>,
    logins: Vec<Reader>,
    one_time: Vec<OneTime>,
}

impl AccessReview {
    /// Waits briefly for the other nodes to add their latest requests to the access record.
    pub(crate) async fn records(&self) -> Result<Records, AppError> {
        let recorded = Box::pin(self.record.current(PAGE_WAIT)).await?;
        self.blocking(move |review| {
            Ok(Records { logins: recorded.logins()?, recorded: Some(recorded), ..review.one_time_records()? })
        })
        .await
    }

    /// Like [`AccessReview::records`], without the access record. Blocking.
    pub(crate) fn one_time_records(&self) -> Result<Records, AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let one_time = one_time::filter_map(&*view, |row| (row.expires_at > now).then(|| OneTime::of(row)))?;
        Ok(Records { one_time, ..Records::default() })
    }

    /// Returns what was created with any of a person's `logins`.
    pub(crate) fn made_with(&self, logins: &[&Subject], records: &Records) -> Result<Made, AppError> {
        let Some(person) = logins.first().filter(|it| it.kind == SubjectKind::Person) else {
            return Ok(Made::default());
        };
        let record = person.record();
        let is_creator = |name: &str, entity: Option<IdentityId>| {
            let is_named = || logins.iter().any(|login| login.name.eq_ignore_ascii_case(name));
            let is_own = |id| record.is_some_and(|own| own.id == id || own.merged.contains(&id));
            entity.map_or_else(is_named, is_own)
                || person.sso_user.as_ref().is_some_and(|user| user.has_login(name))
        };
        let since = record.filter(|own| own.merged.is_empty()).map(|own| own.created_at);
        let has_gaps = records.recorded.as_ref().is_some_and(|Recorded { coverage, .. }| {
            !coverage.unreachable.is_empty() || !coverage.doubts(since).is_empty()
        });
        let mut made = Made { has_gaps, ..self.made_by(&is_creator, records)? };
        // The invitation itself says more than the share that is its link.
        made.one_time.retain(|value| has_gaps || !value.is_invitation);
        Ok(made)
    }

    /// Includes what their tokens have created.
    pub(crate) fn made_by(&self, is_creator: IsCreator<'_>, records: &Records) -> Result<Made, AppError> {
        let mut made = Made::default();
        if let Some(recorded) = &records.recorded {
            let acquired = acquisitions(recorded, &records.logins, is_creator)?;
            made.invitees = self.invitees(recorded, &acquired)?;
            for (credential, at) in &acquired {
                if let Credential::Token(name) = credential {
                    made.tokens.extend(self.independent_token(name, at.time)?);
                }
            }
        }
        let is_theirs = |name: &str, entity: Option<IdentityId>| {
            is_creator(name, entity) || made.tokens.iter().any(|token| token.name == name)
        };
        let credentials = self.project_credentials(&is_theirs)?;
        let one_time = records.one_time.iter().filter(|value| is_theirs(&value.created_by, value.creator));
        let one_time = one_time.cloned().collect();
        made.tokens
            .retain(|token| credentials.iter().all(|own| own.credential.row.full_name() != token.name));
        Ok(Made { credentials, one_time, ..made })
    }

    fn project_credentials(&self, is_creator: IsCreator<'_>) -> Result<Vec<MadeCredential>, AppError> {
        let view = self.replica.view();
        let now = self.replica.now(&view)?;
        let mut found = Vec::new();
        for project in self.projects()?.iter() {
            for credential in project.credentials.iter().filter(|it| is_creator(&it.created_by, it.creator)) {
                let live_until = match &credential.row {
                    CredentialRow::Token(name) => tokens::get(&*view, name)?
                        .filter(|token| token.is_live(now))
                        .map(|token| token.expires_at),
                    CredentialRow::LoginRole { .. } => revocation(&view, credential)?.map(|_| None),
                };
                found.extend(live_until.map(|expires_at| MadeCredential {
                    project: project.id,
                    credential: credential.clone(),
                    expires_at,
                }));
            }
        }
        Ok(found)
    }

    /// Returns a valid named or orphan token. Any other is listed with the login or token that it descends from.
    fn independent_token(&self, name: &str, requested_at: Timestamp) -> Result<Option<Subject>, AppError> {
        let view = self.replica.view();
        let service = Accessor::parse(name).map(|accessor| service_tokens::get(&*view, &accessor));
        if let Some(token) = service.transpose()?.flatten() {
            let is_orphan = !token.grant.is_login && token.grant.parent.is_none();
            return if is_orphan { self.session_subject(name) } else { Ok(None) };
        }
        let named = TokenName::parse(name).ok().map(|name| tokens::get(&*view, &name));
        let Some(token) = named.transpose()?.flatten() else { return Ok(None) };
        let is_theirs = token.is_live(self.replica.now(&view)?)
            && token.created_at <= requested_at.plus(CREATION_DELAY_MAX)
            && self.grants.is_authentic(&token)?;
        let rights = Rights { named: Some(Arc::new(token)), ..Rights::default() };
        Ok(is_theirs.then(|| Subject::new(SubjectKind::Token, &name, rights)))
    }

    /// Returns the users who wait for a password, unless someone else has certainly invited them again since.
    fn invitees(
        &self,
        recorded: &Recorded,
        acquired: &BTreeMap<Credential, Stamp>,
    ) -> Result<Vec<Subject>, AppError> {
        let mut names = BTreeSet::new();
        for (credential, at) in acquired {
            if let Some((mount, name)) = credential.user()
                && self.questions.logins.is_invitation_open(&mount, &name)? == Some(true)
                && !recorded.credential(credential)?.writes.iter().any(|write| at.precedes(write.at))
            {
                names.insert(format!("{mount}/{name}"));
            }
        }
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let is_invited = |_, login: &Naming<'_>| {
            login.path.is_some_and(|path| names.contains(&format!("{path}/{}", login.name)))
        };
        let mut users = self.load_logins(Scope::People, &is_invited)?.subjects;
        users.retain(|user| user.kind == SubjectKind::Person && names.contains(&user.name));
        Ok(users)
    }
}

/// Returns when the person, or a token that they created, last got each credential.
fn acquisitions(
    recorded: &Recorded,
    logins: &[Reader],
    is_creator: IsCreator<'_>,
) -> Result<BTreeMap<Credential, Stamp>, AppError> {
    let is_own =
        |reader: &&Reader| matches!(reader, Reader::Login { name, entity } if is_creator(name, *entity));
    let mut pending = Vec::from_iter(logins.iter().filter(is_own).cloned());
    let mut found = BTreeMap::<Credential, Stamp>::new();
    while let Some(reader) = pending.pop() {
        for acquired in recorded.acquisitions(&reader)? {
            // Any edit of a user counts as possibly setting the password, but an invitation is always certain.
            let is_user = acquired.credential.user().is_some();
            let Some(last) = acquired.occasions.iter().rfind(|it| it.is_certain || !is_user) else {
                continue;
            };
            if let Credential::Token(name) = &acquired.credential
                && !found.contains_key(&acquired.credential)
            {
                pending.push(Reader::Token(name.clone()));
            }
            let at = found.entry(acquired.credential.clone()).or_insert(last.at);
            *at = last.at.max(*at);
        }
    }
    Ok(found)
}

impl Credential {
    /// Returns the auth method and the name of the user whose password or invitation this is.
    pub(crate) fn user(&self) -> Option<(AuthName, AuthName)> {
        let Credential::Setting(path) = self else { return None };
        let (mount, name) = path.strip_prefix("/auth/")?.split_once("/users/")?;
        AuthName::parse(mount).ok().zip(AuthName::parse(name).ok())
    }
}

impl OneTime {
    fn of(row: &OneTimeResponse) -> OneTime {
        let is_share = row.path.as_str() == SHARE_PATH;
        OneTime {
            fingerprint: row.fingerprint,
            accessor: row.accessor,
            wrapped_path: (!is_share).then(|| row.path.to_string()),
            expires_at: row.expires_at,
            is_invitation: is_share && row.wrapped_accessor.is_some(),
            created_by: row.created_by.to_string(),
            creator: row.owner.as_ref().and_then(Owner::as_entity),
        }
    }
}
