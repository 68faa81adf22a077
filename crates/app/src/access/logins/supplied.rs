//! Notes in the audit log which requests supplied a password or another credential to an auth method, and reads that back
//! for the access record. A route declares which of its fields are credentials.

use hyperion_vault_audit::{AccessClass, Action, AuditContext, Record};
use hyperion_vault_auth::{Purpose, Route, Verb};
use hyperion_vault_core::auth::{AppRole, SettingKind};
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::pem;
use zeroize::Zeroizing;

use super::manage::kind_of;
use super::{Entry, Logins, MountedAuthMethod, transition};
use crate::error::AppError;

/// Separates these MACs from all other uses of the integrity key.
const LABEL: &[u8] = b"hyperion-vault supplied credential\0";
/// Stands for a new value in place of a fingerprint. A user's password has none, because it would be quicker to test
/// guesses against than the stored hash.
pub(super) const NO_FINGERPRINT: u64 = 0;
/// Stands for a role ID or password that the role or user already had.
const REPEATED: u64 = 1;
const VALUE_BITS: u32 = 32;
const ROLE_ID: &str = "role/{}/role-id";

/// Tells whether a write repeats a value, as Terraform's do. It is 16 bits that identify the integrity key, followed by 32
/// bits of a MAC under that key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, minicbor::Encode, minicbor::Decode)]
#[cbor(transparent)]
pub struct Fingerprint(#[n(0)] pub u64);

impl Fingerprint {
    /// `None` if the key was replaced in between.
    pub fn is_same(self, other: Fingerprint) -> Option<bool> {
        (self.0 >> VALUE_BITS == other.0 >> VALUE_BITS).then_some(self == other)
    }
}

/// A credential that a request sent or read.
pub struct Handled {
    /// See `Slot::path`.
    pub path: String,
    pub fingerprint: Option<Fingerprint>,
    /// False for a write under an older release, which did not record whether it had one, and for a repeated role ID.
    pub is_certain: bool,
    /// Whether the request certainly wrote it. False for a repeated role ID or password, which replaces nothing.
    pub is_write: bool,
}

/// A field through which a route takes a credential.
struct Slot {
    field: &'static str,
    /// The full path of the setting. Each credential after its first adds `#FIELD`, so that they are tracked separately.
    path: String,
}

impl Slot {
    fn all(mounted: &MountedAuthMethod, route: &Route, name: &str) -> Vec<Slot> {
        let name = if route.ignores_case() { name.to_lowercase() } else { name.to_owned() };
        // Secret IDs are tracked by their accessors.
        let fields =
            route.fields.iter().filter(|field| field.is_credential && route.purpose != Purpose::SecretIds);
        let slots = fields.enumerate().map(|(index, field)| {
            let pattern = match route.pattern.rsplit_once('/') {
                _ if kind_of(route) == Some(SettingKind::AppRole) => ROLE_ID,
                Some((setting, last)) if last == field.name => setting,
                _ => route.pattern,
            };
            let setting = format!("/auth/{}/{}", mounted.name(), pattern.replace("{}", &name));
            let path = if index == 0 { setting } else { format!("{setting}#{}", field.name) };
            Slot { field: field.name, path }
        });
        slots.collect()
    }

    /// An older release did not record whether the request supplied this credential.
    fn unrecorded(self) -> Handled {
        Handled { path: self.path, fingerprint: None, is_certain: false, is_write: false }
    }
}

/// Returns the path that a slot had when its method was enabled, so that a move changes no fingerprint.
fn at_first_path(mounted: &MountedAuthMethod, path: &str) -> String {
    let first = mounted.mount().former_paths().first().unwrap_or(mounted.name());
    path.replacen(&format!("/auth/{}/", mounted.name()), &format!("/auth/{first}/"), 1)
}

impl Logins {
    /// `keeps_password` says that the write is known to leave a user's password as it is.
    pub(super) fn note_supplied(
        &self,
        entry: Entry<'_>,
        route: &Route,
        fields: &Fields<'_>,
        keeps_password: bool,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let mut credentials = Vec::new();
        for Slot { field, path } in Slot::all(entry.mounted, route, entry.name) {
            // The method reports a value of the wrong type.
            let value =
                fields.text(field).ok().flatten().map(Zeroizing::new).filter(|value| !value.is_empty());
            let version = match (value, kind_of(route)) {
                (None, Some(SettingKind::AppRole)) => continue,
                (None, _) => None,
                (Some(value), Some(SettingKind::AppRole)) => {
                    let role =
                        self.settings.find::<AppRole>(entry.mounted.name(), &route.row_name(entry.name)?)?;
                    let is_repeated = role.is_some_and(|role| role.role_id.as_str() == value.as_str());
                    Some(if is_repeated { REPEATED } else { NO_FINGERPRINT })
                }
                (Some(_), Some(SettingKind::User)) => {
                    Some(if keeps_password { REPEATED } else { NO_FINGERPRINT })
                }
                (Some(value), _) => Some(self.fingerprint(&at_first_path(entry.mounted, &path), &value)?),
            };
            credentials.push((path, version));
        }
        if !credentials.is_empty() {
            audit.set_supplied(credentials);
        }
        Ok(())
    }

    /// Returns the credentials that the request of an audit record supplied, or the role ID that it read.
    pub fn credentials_in(&self, record: &Record) -> Result<Vec<Handled>, AppError> {
        if !matches!(record.action.access_class(), AccessClass::SettingRead | AccessClass::SettingWrite) {
            return Ok(Vec::new());
        }
        let is_write = record.action.access_class() == AccessClass::SettingWrite;
        if let Some(setting) = record.secrets.first() {
            let supplied = record.secrets.iter().filter_map(|secret| {
                secret.version.map(|version| Handled {
                    path: secret.name.clone(),
                    fingerprint: (version > REPEATED).then_some(Fingerprint(version)),
                    is_certain: version != REPEATED || !secret.name.ends_with("/role-id"),
                    is_write: version != REPEATED && is_write,
                })
            });
            let slots = self
                .write_route(&setting.name)?
                .map(|(mounted, route, name)| Slot::all(&mounted, route, name));
            let unrecorded = slots
                .into_iter()
                .flatten()
                .filter(|slot| record.secrets.iter().all(|secret| secret.name != slot.path));
            return Ok(supplied.chain(unrecorded.map(Slot::unrecorded)).collect());
        }
        let name = record.name.as_deref().unwrap_or_default();
        if name.ends_with("/role-id") {
            let path = format!("/auth/{name}");
            return Ok(vec![Handled { path, fingerprint: None, is_certain: true, is_write }]);
        }
        if record.action == Action::LoginSettingRead {
            return Ok(Vec::new());
        }
        Ok(self.older_slots(record.action, name)?.into_iter().map(Slot::unrecorded).collect())
    }

    /// Names the credential at the path of a slot, such as `ldap bindpass`. `None` if there is none.
    pub fn stored_credential(&self, path: &str) -> Result<Option<String>, AppError> {
        // A name can contain `#` too.
        let further = path.rsplit_once('#').map(|(setting, field)| (setting, Some(field)));
        for (setting, field) in [(path, None)].into_iter().chain(further) {
            let Some((mounted, route, name)) = self.write_route(setting)? else { continue };
            let mut slots = Slot::all(&mounted, route, name).into_iter();
            let Some(slot) = slots.find(|slot| field.is_none() || slot.path == path) else { continue };
            let Some((kind, name)) = kind_of(route).zip(route.row_name(name).ok()) else { continue };
            let Some(row) = self.settings.get(mounted.name(), kind, &name)? else { continue };
            let is_stored = match route.purpose {
                Purpose::Transition => transition::has_credential(&row, slot.field),
                _ => (self.declaration(mounted.method()).has_credential)(&row, slot.field),
            };
            return Ok(is_stored.then(|| format!("{} {}", mounted.mount().type_name(), slot.field)));
        }
        Ok(None)
    }

    /// Returns the route that writes the setting at a full path, and its parameter.
    fn write_route<'a>(
        &self,
        path: &'a str,
    ) -> Result<Option<(MountedAuthMethod, &'static Route, &'a str)>, AppError> {
        let found = self.resolve(Verb::Write, path.strip_prefix("/auth/").unwrap_or(path))?;
        Ok(found.and_then(|(mounted, route)| route.map(|(route, name)| (mounted, route, name))))
    }

    /// Returns what an older release may have written for a record with this name. That is the path of the Vault API, or
    /// `METHOD` or `METHOD/NAME` from the web UI and the guided setup.
    fn older_slots(&self, action: Action, name: &str) -> Result<Vec<Slot>, AppError> {
        let Some(mounted) = self.containing(&format!("{name}/"))? else { return Ok(Vec::new()) };
        let declared = self.declaration(mounted.method());
        let rest = name.get(mounted.name().as_str().len() + 1..).unwrap_or_default();
        let found = match action == Action::LoginSetUp || rest.is_empty() {
            // The setups for machines take no credential.
            true if action == Action::LoginSetUp
                && !mounted.mount().is_oidc()
                && !declared.has(Purpose::PasswordLogin) =>
            {
                None
            }
            true => declared.config_path().and_then(|path| declared.resolve(Verb::Write, path)),
            false => declared
                .resolve(Verb::Write, rest)
                .or_else(|| Some((declared.route_for(SettingKind::User)?, rest))),
        };
        // Even today, the record of a role lists nothing unless the request had a role ID.
        let found = found.filter(|(route, _)| kind_of(route) != Some(SettingKind::AppRole));
        Ok(found.map(|(route, name)| Slot::all(&mounted, route, name)).unwrap_or_default())
    }

    fn fingerprint(&self, path: &str, value: &str) -> Result<u64, AppError> {
        // A private key stays the same when its line breaks change, or the certificate beside it is renewed.
        let private_key = pem::find(value, "PRIVATE KEY");
        let secret = private_key.as_ref().map_or(value.as_bytes(), |der| der.as_slice());
        let key = self.grants.mac(LABEL)?;
        let value = self.grants.mac(&Zeroizing::new([LABEL, path.as_bytes(), b"\0", secret].concat()))?;
        let bytes = key.as_bytes().iter().take(2).chain(value.as_bytes().iter().take(4));
        Ok(bytes.fold(0, |number, byte| (number << 8) | u64::from(*byte)))
    }
}
