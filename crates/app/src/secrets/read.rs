//! Reading, verifying and listing secrets.

use futures::{StreamExt, TryStreamExt, stream};
use hyperion_vault_core::history::{HistorySettings, VersionMetadata, VersionState};
use hyperion_vault_core::limits::{BATCH_ANSWER_BYTES_MAX, PAGE_ITEMS_MAX};
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::{Action, Principal, SecretPermit};
use hyperion_vault_core::secret::{Secret, Version, VersionNumber};
use hyperion_vault_core::state::Refusal;
use hyperion_vault_core::state::table::{histories, secrets, versions};
use hyperion_vault_crypto::{Material, Plaintext};
use subtle::{Choice, ConstantTimeEq};

use super::key_timeout::{KeyTimeout, UNWRAPS_AT_ONCE};
use super::{OpenedSecret, Secrets};
use crate::error::AppError;
use crate::ports::View;

/// Secrets looked at for one page: a role that sees few of very many gets its page in several requests.
const LIST_SCANNED_MAX: usize = 200_000;
/// Secrets read from the state at once.
const LIST_CHUNK: usize = 1_000;

const NO_SUCH_VERSION: AppError = AppError::NotFound(
    "no such version, or its grace period is over; a past one takes a token whose role may read the secret",
);

/// Which secrets a list is of.
#[derive(Debug, Clone)]
pub struct ListQuery {
    pub prefix: String,
    /// Only names that have this in them, in capitals or not.
    pub contains: String,
    /// Only names after this one.
    pub after: Option<String>,
    /// At most [`PAGE_ITEMS_MAX`].
    pub limit: usize,
}

/// One page of a list.
#[derive(Debug, Clone)]
pub struct Page {
    pub secrets: Vec<DescribedSecret>,
    /// Where the next page begins; absent when there is none.
    pub next_after: Option<String>,
}

/// A secret, and what its owner says of its history.
#[derive(Debug, Clone)]
pub struct DescribedSecret {
    pub secret: Secret,
    pub settings: HistorySettings,
    /// Whether there is a current version to read.
    pub is_readable: bool,
}

/// One version, as it was found at some moment.
#[derive(Debug, Clone)]
pub struct ListedVersion {
    pub metadata: VersionMetadata,
    pub state: VersionState,
}

/// What a value was found to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VerifyOutcome {
    /// That of this version, current or in grace.
    Valid(VersionNumber),
    Invalid,
}

impl Secrets {
    /// Opens the current version, or another that has not expired.
    ///
    /// # Errors
    /// [`AppError::NotFound`] also for a version that has expired, removed or not.
    pub async fn read(
        &self,
        permit: SecretPermit,
        version: Option<VersionNumber>,
    ) -> Result<OpenedSecret, AppError> {
        let view = self.replica.view();
        let secret = secrets::get(&*view, permit.name_for(Action::Read)?)?.ok_or(Refusal::SecretNotFound)?;
        let Some(number) = version.filter(|number| *number != secret.current) else {
            if !self.is_readable(&view, &secret)? {
                return Err(Refusal::SecretNotFound.into());
            }
            return self.open_current(&view, secret).await;
        };
        let now = self.replica.now(&view)?;
        let version = versions::find(&*view, &secret, number, now)?
            .filter(|found| found.state.is_accepted())
            .and_then(|found| found.version)
            .ok_or(NO_SUCH_VERSION)?;
        self.open_version(secret, number, &version).await
    }

    /// Whether the version is past: kept, and not to be read for an address alone.
    ///
    /// # Errors
    /// [`AppError`] when the state can't be read.
    pub fn is_past(&self, name: &SecretName, number: VersionNumber) -> Result<bool, AppError> {
        let view = self.replica.view();
        let Some(secret) = secrets::get(&*view, name)? else { return Ok(false) };
        let now = self.replica.now(&view)?;
        let history = versions::history(&*view, &secret, now)?;
        Ok(history.version(number).is_some_and(|version| version.state(&secret, now) == VersionState::Past))
    }

    /// Opens a past version for the holder of a token that may read it. Everybody else is told what those were told who asked for
    /// a version that had expired, when none was kept.
    ///
    /// # Errors
    /// [`AppError::NotFound`].
    pub async fn read_past(
        &self,
        reader: Option<&Principal>,
        name: &SecretName,
        number: VersionNumber,
    ) -> Result<OpenedSecret, AppError> {
        let permit = reader.and_then(|reader| reader.authorize(Action::Read, name).ok());
        let permit = permit.ok_or(NO_SUCH_VERSION)?;
        let view = self.replica.view();
        let secret = secrets::get(&*view, permit.name_for(Action::Read)?)?.ok_or(Refusal::SecretNotFound)?;
        let found = versions::find(&*view, &secret, number, self.replica.now(&view)?)?;
        let version = found.and_then(|found| found.version).ok_or(NO_SUCH_VERSION)?;
        self.open_version(secret, number, &version).await
    }

    /// Opens the named secrets: one for each permit, in their order, and none for a name that doesn't exist.
    ///
    /// # Errors
    /// [`AppError`] when one that exists can't be opened: a part of the answer would look like the whole.
    pub async fn read_batch(
        &self,
        permits: Vec<SecretPermit>,
    ) -> Result<Vec<Option<OpenedSecret>>, AppError> {
        let opened = self.read_batch_locally(&permits).await?;
        if opened.iter().any(Option::is_none) && self.replica.catch_up_after_miss().await? {
            return self.read_batch_locally(&permits).await;
        }
        Ok(opened)
    }

    async fn read_batch_locally(
        &self,
        permits: &[SecretPermit],
    ) -> Result<Vec<Option<OpenedSecret>>, AppError> {
        let view = self.replica.view();
        let all = Vec::with_capacity(permits.len());
        // Looked up lazily, because versions can be large.
        let mut permits = permits.iter();
        let stored = std::iter::from_fn(|| Some(self.stored_current(&view, permits.next()?)));
        let opened = stream::iter(stored)
            .map(|stored| async {
                match stored? {
                    Some(stored) => Ok(Some(self.open_boxed(stored).await?)),
                    None => Ok(None),
                }
            })
            .buffered(UNWRAPS_AT_ONCE)
            .try_fold((all, 0), async |(mut all, bytes), next| {
                let bytes = bytes + next.as_ref().map_or(0, |opened| opened.material.bytes());
                if bytes > BATCH_ANSWER_BYTES_MAX {
                    return Err(batch_too_large());
                }
                all.push(next);
                Ok((all, bytes))
            });
        Ok(KeyTimeout::begin().of(opened).await?.0)
    }

    /// Whether `value` is the value (of a userpass: the password, of a map: its JSON as a read answers it) of a version that is
    /// current or in grace. Every such version is compared, each in constant time; an unknown name is invalid.
    ///
    /// # Errors
    /// [`AppError`] when a version can't be opened.
    pub async fn verify(&self, permit: SecretPermit, value: &Plaintext) -> Result<VerifyOutcome, AppError> {
        match self.verify_locally(&permit, value).await? {
            VerifyOutcome::Invalid if self.replica.catch_up_after_miss().await? => {
                self.verify_locally(&permit, value).await
            }
            outcome => Ok(outcome),
        }
    }

    async fn verify_locally(
        &self,
        permit: &SecretPermit,
        value: &Plaintext,
    ) -> Result<VerifyOutcome, AppError> {
        let view = self.replica.view();
        let Some(secret) = secrets::get(&*view, permit.name_for(Action::Read)?)? else {
            return Ok(VerifyOutcome::Invalid);
        };
        let now = self.replica.now(&view)?;
        // Their rows can be large: only a few are in memory at once.
        let mut accepted = versions::history(&*view, &secret, now)?.versions;
        accepted.retain(|version| version.state(&secret, now).is_accepted());
        let outcome = stream::iter(accepted)
            .map(|version| self.matches(&view, &secret, version.number, value))
            .buffered(UNWRAPS_AT_ONCE)
            .try_fold(VerifyOutcome::Invalid, async |outcome, next| Ok(next.unwrap_or(outcome)));
        KeyTimeout::begin().of(outcome).await
    }

    /// All that is known of the versions that there are or were, oldest first. One that isn't current yet is nobody's business.
    ///
    /// # Errors
    /// [`AppError::NotFound`].
    pub fn versions(&self, name: &SecretName) -> Result<Vec<ListedVersion>, AppError> {
        let view = self.replica.view();
        let secret = secrets::get(&*view, name)?.ok_or(Refusal::SecretNotFound)?;
        let now = self.replica.now(&view)?;
        let versions = versions::history(&*view, &secret, now)?.versions.into_iter();
        let listed = versions.map(|metadata| ListedVersion { state: metadata.state(&secret, now), metadata });
        Ok(listed.filter(|version| version.state != VersionState::Pending).collect())
    }

    /// With what its owner says of its history.
    ///
    /// # Errors
    /// [`AppError`] when the state can't be read.
    pub fn describe(&self, secret: Secret) -> Result<DescribedSecret, AppError> {
        self.described(&self.replica.view(), secret)
    }

    pub(super) fn described(&self, view: &View, secret: Secret) -> Result<DescribedSecret, AppError> {
        let settings = histories::get(&**view, &secret.name)?.map(|history| history.settings);
        let is_readable = self.is_readable(view, &secret)?;
        Ok(DescribedSecret { secret, settings: settings.unwrap_or_default(), is_readable })
    }

    /// The secrets that the principal may list. Blocking: it may read much.
    ///
    /// # Errors
    /// [`AppError`] when the state can't be read.
    pub fn list(&self, principal: &Principal, query: &ListQuery) -> Result<Page, AppError> {
        let view = self.replica.view();
        let mut page = Page { secrets: Vec::new(), next_after: None };
        let mut after = query.after.clone();
        let limit = query.limit.min(PAGE_ITEMS_MAX);
        let part = query.contains.to_lowercase();
        let has_part = |name: &str| part.is_empty() || name.to_lowercase().contains(&part);
        for _ in 0..LIST_SCANNED_MAX / LIST_CHUNK {
            let chunk = secrets::page(&*view, &query.prefix, after.as_deref(), LIST_CHUNK)?;
            let last_chunk = chunk.len() < LIST_CHUNK;
            for secret in chunk {
                if page.secrets.len() == limit {
                    page.next_after = after;
                    return Ok(page);
                }
                after = Some(secret.name.to_string());
                if has_part(secret.name.as_str()) && principal.sees(&secret.name, &query.prefix) {
                    page.secrets.push(self.described(&view, secret)?);
                }
            }
            if last_chunk {
                return Ok(page);
            }
        }
        page.next_after = after;
        Ok(page)
    }

    /// Whether there is a current version to read. Of most secrets that is told without a look at the clock.
    pub(super) fn is_readable(&self, view: &View, secret: &Secret) -> Result<bool, AppError> {
        let is_limited = secret.unreadable_from.is_some();
        Ok(if is_limited { secret.is_readable(self.replica.now(view)?) } else { secret.hidden.is_none() })
    }

    /// Fails with [`Refusal::VersionDeleted`] where there is none to read.
    pub(super) async fn open_current(&self, view: &View, secret: Secret) -> Result<OpenedSecret, AppError> {
        if !self.is_readable(view, &secret)? {
            return Err(Refusal::VersionDeleted.into());
        }
        let (version, current) = (current_version(view, &secret)?, secret.current);
        self.open_version(secret, current, &version).await
    }

    /// One of a batch. Boxed, because what is opened at once is moved about.
    fn stored_current(
        &self,
        view: &View,
        permit: &SecretPermit,
    ) -> Result<Option<Box<(Secret, Version)>>, AppError> {
        match secrets::get(&**view, permit.name_for(Action::Read)?)? {
            Some(secret) if self.is_readable(view, &secret)? => {
                let version = current_version(view, &secret)?;
                Ok(Some(Box::new((secret, version))))
            }
            _ => Ok(None),
        }
    }

    async fn open_boxed(&self, stored: Box<(Secret, Version)>) -> Result<OpenedSecret, AppError> {
        let (secret, version) = &*stored;
        let material = self.sealing.open(secret, secret.current, &version.sealed).await?;
        let (secret, version) = *stored;
        Ok(OpenedSecret { version: secret.current, created_at: version.created_at, secret, material })
    }

    /// `None`: it doesn't.
    async fn matches(
        &self,
        view: &View,
        secret: &Secret,
        number: VersionNumber,
        value: &Plaintext,
    ) -> Result<Option<VerifyOutcome>, AppError> {
        let Some(version) = versions::get(&**view, &secret.name, number)? else { return Ok(None) };
        let material = self.sealing.open(secret, number, &version.sealed).await?;
        Ok(bool::from(matches(&material, value)).then_some(VerifyOutcome::Valid(number)))
    }

    pub(super) async fn open_version(
        &self,
        secret: Secret,
        number: VersionNumber,
        version: &Version,
    ) -> Result<OpenedSecret, AppError> {
        let material = self.sealing.open(&secret, number, &version.sealed).await?;
        Ok(OpenedSecret { secret, version: number, created_at: version.created_at, material })
    }
}

/// The stored current version of a secret that has one to read.
fn current_version(view: &View, secret: &Secret) -> Result<Version, AppError> {
    let version = versions::current(&**view, secret)?
        .ok_or_else(|| AppError::internal(format!("secret {} lacks its current version", secret.name)))?;
    // The number of the current version is not sealed. A superseded one in its place was put there by somebody else than the
    // vault.
    if version.expires_at.is_some() {
        return Err(AppError::internal(format!("secret {}: current version is superseded", secret.name)));
    }
    Ok(version)
}

/// What a batch comes to that asks for too much.
#[must_use]
pub fn batch_too_large() -> AppError {
    AppError::Invalid(format!(
        "the answer is larger than {BATCH_ANSWER_BYTES_MAX} bytes; ask for fewer names"
    ))
}

fn matches(material: &Material, value: &Plaintext) -> Choice {
    match material {
        Material::Opaque(own) | Material::Map(own) => own.ct_eq(value),
        Material::UserPass { password, .. } => password.ct_eq(value),
    }
}
