//! Computes the changes that a restore would make by comparing the sorted backup records with the current state.

mod engines;

use std::borrow::Cow;
use std::collections::VecDeque;

use hyperion_vault_core::auth::AuthKind;
use hyperion_vault_core::mount::MountId;
use hyperion_vault_core::policy::{Principal, Role};
use hyperion_vault_core::secret::Secret;
use hyperion_vault_core::state::content::ContentRecord;
use hyperion_vault_core::state::table::auth_settings::StoredSetting;
use hyperion_vault_core::state::table::policies::StoredPolicy;
use hyperion_vault_core::state::table::{auth_settings, kv_mounts, policies, roles, secrets, tokens};
use hyperion_vault_core::state::{AccessRecord, StateFault};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::token::Token;

use self::engines::{BackupMounts, RowDiff};
use super::RestoreRequest;
use super::check::{CheckedBackup, RequiredKmsKey};
use super::format::{FormatError, Header, Verified, read_all};
use crate::error::AppError;
use crate::ports::View;

/// Maximum names listed per kind of change. Further names are only counted.
pub const PLAN_NAMES_MAX: usize = 10_000;
/// Page size for scanning the current state.
const PAGE_RECORDS: usize = 256;

/// The changes that a restore would make.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    pub header: Header,
    pub kms_keys: Vec<RequiredKmsKey>,
    /// Includes the rows of secrets engines.
    pub secrets: Difference,
    pub roles: Difference,
    /// Excludes the caller's token, which is kept, and tokens that stay revoked.
    pub tokens: Difference,
    pub policies: Difference,
    /// Auth method and mount settings, identified by their Vault API paths.
    pub settings: Difference,
}

/// The changes to records of one kind.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Difference {
    pub added: Names,
    pub changed: Names,
    pub removed: Names,
}

/// A possibly truncated list of names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Names {
    /// The total before truncation.
    pub count: u64,
    /// The first [`PLAN_NAMES_MAX`] names.
    pub names: Vec<String>,
}

impl Difference {
    fn extend(&mut self, other: Difference) {
        self.added.extend(other.added);
        self.changed.extend(other.changed);
        self.removed.extend(other.removed);
    }
}

impl Names {
    fn extend(&mut self, other: Names) {
        self.count += other.count;
        self.names.extend(other.names);
        self.names.truncate(PLAN_NAMES_MAX);
    }

    fn add(&mut self, name: &str) {
        self.count += 1;
        if self.names.len() < PLAN_NAMES_MAX {
            self.names.push(name.to_owned());
        }
    }
}

pub(super) async fn plan(
    checked: CheckedBackup,
    kms_keys: Vec<RequiredKmsKey>,
    (view, now): (View, Timestamp),
    request: RestoreRequest,
    caller: Principal,
) -> Result<Plan, AppError> {
    let compared = tokio::task::spawn_blocking(move || {
        let mut comparison = Comparison::new(&view, RowDiff::new(&*view, now)?, &request, &caller);
        let input = checked.file.reader().map_err(FormatError::Io)?;
        let read = read_all(input, |_, record| comparison.observe(record))?;
        Ok::<_, CompareError>((read, comparison.finish()?))
    });
    let (Verified { header, .. }, [secrets, roles, tokens, policies, settings]) =
        compared.await.map_err(AppError::internal)?.map_err(CompareError::into_failure)?;
    Ok(Plan { header, kms_keys, secrets, roles, tokens, policies, settings })
}

enum CompareError {
    Format(FormatError),
    State(StateFault),
}

impl CompareError {
    fn into_failure(self) -> AppError {
        match self {
            CompareError::Format(error) => super::check::refused(error),
            CompareError::State(fault) => fault.into(),
        }
    }
}

impl From<FormatError> for CompareError {
    fn from(error: FormatError) -> CompareError {
        CompareError::Format(error)
    }
}

impl From<StateFault> for CompareError {
    fn from(fault: StateFault) -> CompareError {
        CompareError::State(fault)
    }
}

/// Accumulates the differences between the backup and the current state.
struct Comparison<'a> {
    request: &'a RestoreRequest,
    caller: &'a Principal,
    secrets: RecordDiff<'a, Secret>,
    roles: RecordDiff<'a, Role>,
    tokens: RecordDiff<'a, Token>,
    policies: RecordDiff<'a, StoredPolicy>,
    settings: RecordDiff<'a, StoredSetting>,
    engine_rows: RowDiff<'a>,
    view: &'a View,
    mounts: BackupMounts,
}

impl<'a> Comparison<'a> {
    fn new(
        view: &'a View,
        engine_rows: RowDiff<'a>,
        request: &'a RestoreRequest,
        caller: &'a Principal,
    ) -> Comparison<'a> {
        let rows = &**view;
        let prefix = request.prefix.as_deref().unwrap_or_default();
        let lasting: Vec<_> = engine_rows.lasting.keys().copied().collect();
        Comparison {
            engine_rows,
            request,
            caller,
            view,
            mounts: BackupMounts::new(),
            secrets: RecordDiff::new(move |last: Option<&Secret>| {
                secrets::page_visible(rows, prefix, last.map(|last| &last.name), PAGE_RECORDS)
            })
            .keeping(|secret| secret.name.is_engine_key()),
            roles: RecordDiff::new(move |last: Option<&Role>| {
                roles::page(rows, last.map(|last| &last.name), PAGE_RECORDS)
            })
            .keeping(|role| caller.role.as_ref() == Some(&role.name)),
            tokens: RecordDiff::new(move |last: Option<&Token>| {
                tokens::page(rows, last.map(|last| &last.name), PAGE_RECORDS)
            })
            .keeping(|token| token.name == caller.token),
            policies: RecordDiff::new(move |last: Option<&StoredPolicy>| {
                policies::page(rows, last.map(|last| &last.name), PAGE_RECORDS)
            }),
            settings: RecordDiff::new(move |last: Option<&StoredSetting>| {
                auth_settings::page_all(rows, last, PAGE_RECORDS)
            })
            .keeping(move |stored| stored.kv_mount().is_some_and(|mount| lasting.contains(&mount.id))),
        }
    }

    fn observe(&mut self, record: ContentRecord) -> Result<(), CompareError> {
        let everything = self.request.prefix.is_none();
        let revive = self.request.revive_tokens;
        match record {
            ContentRecord::Secret(secret) if secret.name.is_engine_key() => {}
            ContentRecord::EngineRow(row) if everything => self.engine_rows.observe(&row, &self.mounts)?,
            // Skip soft-deleted secrets, whose names may have been reused.
            ContentRecord::Secret(secret) if secret.hidden.is_none() && self.request.covers(&secret) => {
                self.secrets.observe(&*secret, |current| *current == *secret)?;
            }
            ContentRecord::Role(role) if everything => {
                self.roles.observe(&role, |current| current.mac_input() == role.mac_input())?;
            }
            ContentRecord::Token(token) if everything && token.name != self.caller.token => {
                self.tokens.observe(&token, |current| is_unchanged(current, &token, revive))?;
            }
            ContentRecord::Access(record) if everything => match *record {
                AccessRecord::Policy(policy) => {
                    self.policies.observe(&policy, |current| current.mac_input() == policy.mac_input())?;
                }
                AccessRecord::AuthSetting(setting) => {
                    self.mounts.extend(setting.kv_mount().map(|mount| (mount.id, mount.clone())));
                    self.settings.observe(&setting, |current| current.setting == setting.setting)?;
                }
                // These records have no user-visible name.
                AccessRecord::SecretId(_) | AccessRecord::ServiceToken(_) => {}
                // The preview does not compare entities and groups.
                AccessRecord::Identity(_) => {}
            },
            _ => {}
        }
        Ok(())
    }

    /// Returns the differences in secrets, roles, tokens, policies and settings, in that order.
    fn finish(mut self) -> Result<[Difference; 5], CompareError> {
        let mut secrets = self.secrets.finish()?;
        if self.request.prefix.is_none() {
            secrets.extend(self.engine_rows.finish(&self.mounts)?);
        }
        let Difference { added, changed, removed } = &mut secrets;
        for name in [added, changed, removed].into_iter().flat_map(|names| &mut names.names) {
            *name = with_mount_path(name, &self.mounts, self.view)?;
        }
        if self.request.prefix.is_some() {
            let [roles, tokens, policies, settings] = Default::default();
            return Ok([secrets, roles, tokens, policies, settings]);
        }
        let (roles, tokens) = (self.roles.finish()?, self.tokens.finish()?);
        let mut settings = self.settings.finish()?;
        for path in self.engine_rows.displaced(&self.mounts) {
            settings.removed.add(&format!("sys/mounts/{path}"));
        }
        Ok([secrets, roles, tokens, self.policies.finish()?, settings])
    }
}

/// Formats a qualified name as `MOUNT:NAME`, or as `NAME` in the built-in mount.
fn with_mount_path(qualified: &str, backed_up: &BackupMounts, view: &View) -> Result<String, StateFault> {
    let (prefix, name) = MountId::split_name(qualified);
    Ok(match MountId::from_name_prefix(prefix) {
        None => name.to_owned(),
        Some(MountId::Kv(id)) if let Some(mount) = backed_up.get(&id) => format!("{}:{name}", mount.path),
        Some(id) => format!("{}:{name}", kv_mounts::label(&**view, id)?),
    })
}

/// Returns whether the restore leaves the token unchanged.
fn is_unchanged(current: &Token, source: &Token, revive: bool) -> bool {
    let stays_revoked = current.revoked_at.is_some() && !revive;
    current.mac_input() == source.mac_input()
        && (stays_revoked || current.revoked_at.is_some() == source.revoked_at.is_some())
}

trait Named {
    fn name(&self) -> Cow<'_, str>;

    /// The key by which records of this kind are sorted.
    fn sort_key(&self) -> Cow<'_, [u8]> {
        match self.name() {
            Cow::Borrowed(name) => Cow::Borrowed(name.as_bytes()),
            Cow::Owned(name) => Cow::Owned(name.into_bytes()),
        }
    }
}

/// [`Comparison::finish`] replaces the mount IDs with paths.
impl Named for Secret {
    fn name(&self) -> Cow<'_, str> {
        self.name.as_qualified().into()
    }
}

impl Named for Role {
    fn name(&self) -> Cow<'_, str> {
        self.name.as_str().into()
    }
}

impl Named for Token {
    fn name(&self) -> Cow<'_, str> {
        self.name.as_str().into()
    }
}

impl Named for StoredPolicy {
    fn name(&self) -> Cow<'_, str> {
        self.name.as_str().into()
    }
}

impl Named for StoredSetting {
    fn name(&self) -> Cow<'_, str> {
        let (mount, name) = (self.mount.as_str(), self.name.as_str());
        let path = match self.setting.kind() {
            AuthKind::Mount => format!("auth/{mount}"),
            AuthKind::TokenRole => format!("auth/token/roles/{name}"),
            AuthKind::JwtConfig | AuthKind::KubernetesConfig | AuthKind::CertificateConfig => {
                format!("auth/{mount}/config")
            }
            AuthKind::AppRole | AuthKind::JwtRole | AuthKind::KubernetesRole => {
                format!("auth/{mount}/role/{name}")
            }
            AuthKind::User => format!("auth/{mount}/users/{name}"),
            AuthKind::CertificateRole => format!("auth/{mount}/certs/{name}"),
            AuthKind::Group => format!("auth/{mount}/group/{name}"),
            AuthKind::Crl => format!("auth/{mount}/crls/{name}"),
            AuthKind::KvMount => {
                format!("sys/mounts/{}", self.kv_mount().map_or(name, |kv| kv.path.as_str()))
            }
            AuthKind::Quotas => "sys/quotas".to_owned(),
            AuthKind::SecretsMount => format!("{mount}/config"),
        };
        path.into()
    }

    fn sort_key(&self) -> Cow<'_, [u8]> {
        StoredSetting::sort_key(self).into()
    }
}

type PageAfter<'a, T> = Box<dyn Fn(Option<&T>) -> Result<Vec<T>, StateFault> + 'a>;

/// Compares the current records of one kind with those in the backup, in sort order.
struct RecordDiff<'a, T> {
    page: PageAfter<'a, T>,
    waiting: VecDeque<T>,
    last: Option<T>,
    /// Selects the records that are never reported as removed.
    is_kept: Box<dyn Fn(&T) -> bool + 'a>,
    difference: Difference,
}

impl<'a, T: Named + Clone> RecordDiff<'a, T> {
    fn new(page: impl Fn(Option<&T>) -> Result<Vec<T>, StateFault> + 'a) -> RecordDiff<'a, T> {
        let (waiting, difference) = (VecDeque::new(), Difference::default());
        RecordDiff { page: Box::new(page), waiting, last: None, is_kept: Box::new(|_| false), difference }
    }

    fn keeping(self, is_kept: impl Fn(&T) -> bool + 'a) -> RecordDiff<'a, T> {
        RecordDiff { is_kept: Box::new(is_kept), ..self }
    }

    /// Compares the next backup record. `is_same` is called with the current record of the same name, if any.
    fn observe(&mut self, source: &T, is_same: impl FnOnce(&T) -> bool) -> Result<(), StateFault> {
        let sort_key = source.sort_key();
        while let Some(current) = self.next_up_to(&sort_key)? {
            if current.sort_key() == sort_key {
                if !is_same(&current) {
                    self.difference.changed.add(&source.name());
                }
                return Ok(());
            }
            self.remove(&current);
        }
        self.difference.added.add(&source.name());
        Ok(())
    }

    /// Reports all remaining current records as removed.
    fn finish(mut self) -> Result<Difference, StateFault> {
        while self.fill()? {
            for current in std::mem::take(&mut self.waiting) {
                self.remove(&current);
            }
        }
        Ok(self.difference)
    }

    fn remove(&mut self, current: &T) {
        if !(self.is_kept)(current) {
            self.difference.removed.add(&current.name());
        }
    }

    fn next_up_to(&mut self, sort_key: &[u8]) -> Result<Option<T>, StateFault> {
        self.fill()?;
        Ok(self.waiting.pop_front_if(|current| *current.sort_key() <= *sort_key))
    }

    /// Refills the buffer if it is empty, and returns whether any records remain.
    fn fill(&mut self) -> Result<bool, StateFault> {
        if self.waiting.is_empty() {
            self.waiting = (self.page)(self.last.as_ref())?.into();
            self.last = self.waiting.back().cloned().or(self.last.take());
        }
        Ok(!self.waiting.is_empty())
    }
}
