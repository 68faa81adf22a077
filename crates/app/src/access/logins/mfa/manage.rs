//! Reads and changes MFA methods and enforcements.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use hyperion_vault_audit::AuditContext;
use hyperion_vault_auth::{AuthError, unknown_fields};
use hyperion_vault_core::auth::{AuthName, ClusterSetting, GuardedBytes, MethodData, SettingKind};
use hyperion_vault_core::identity::{IdentityId, IdentityKind};
use hyperion_vault_core::limits::CLUSTER_SETTING_BYTES_MAX;
use hyperion_vault_core::policy::{Permit, Principal, call};
use hyperion_vault_core::state::table::identities::{self, UniqueKey};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::nulls;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::{Config, Enforcement, MethodId, TotpMethod, invalid};
use crate::access::logins::Logins;
use crate::cluster_settings::auth_name;
use crate::error::AppError;

/// Leaves room for the framing of the row. An ID takes 17 bytes.
const CONFIG_BYTES_MAX: usize = CLUSTER_SETTING_BYTES_MAX - 256;
const ATTEMPTS_DEFAULT: u32 = 5;

impl Logins {
    /// Returns the methods, sorted by ID.
    pub fn mfa_methods(&self, _: &Permit<call::ListMfaMethods>) -> Result<Vec<TotpMethod>, AppError> {
        Ok(self.mfa_config()?.methods)
    }

    pub fn mfa_method(&self, permit: &Permit<call::ReadMfaMethod>) -> Result<TotpMethod, AppError> {
        let found =
            self.mfa_config()?.methods.into_iter().find(|method| method.id.to_string() == permit.target().1);
        found.ok_or(AppError::NotFound("no such MFA method"))
    }

    /// Writes the method with the permit's ID or the given name, or else a new one. Returns its ID and warnings. As in
    /// Vault, omitted parameters return to their defaults. The name and self-enrollment are kept.
    pub async fn write_mfa_method(
        &self,
        permit: &Permit<call::WriteMfaMethod>,
        fields: &Fields<'_>,
        audit: &mut AuditContext,
    ) -> Result<(MethodId, Vec<String>), AppError> {
        let parse = |text: &String| MethodId::parse(text).filter(|id| id.to_string() == *text);
        let id = permit
            .target()
            .as_ref()
            .map(|text| parse(text).ok_or_else(|| invalid("the method ID must be a lowercase UUID")));
        let id = id.transpose()?;
        let (sent, self_enrollment) =
            parse_method(id.unwrap_or_else(|| MethodId::from_bytes(self.random())), fields)?;
        let mut warnings = unknown_fields::check(fields, &[])?;
        // Proves that the parameters can make a key and its QR code.
        self.new_key(&sent, &sent.id.to_string())?;
        audit.set_name(&if id.is_none() && !sent.name.is_empty() {
            sent.name.clone()
        } else {
            sent.id.to_string()
        });
        let written = Mutex::new(sent.clone());
        let change = |config: &mut Config| {
            let named = config.method(&sent.name).ok().map(|method| method.id);
            let mut new = TotpMethod { id: id.or(named).unwrap_or(sent.id), ..sent.clone() };
            if named.is_some_and(|named| named != new.id) {
                return Err(invalid("another MFA method has this method_name"));
            }
            if let Some(old) = config.methods.iter().find(|old| old.id == new.id) {
                new.enable_self_enrollment = self_enrollment.unwrap_or(old.enable_self_enrollment);
                if new.name.is_empty() {
                    new.name.clone_from(&old.name);
                }
            }
            *written.lock() = new.clone();
            config.methods.retain(|old| old.id != new.id);
            config.methods.push(new);
            config.methods.sort_by_key(|method| method.id);
            Ok(())
        };
        self.change_mfa_config(permit.caller(), audit, change).await?;
        let written = written.into_inner();
        let kept =
            json!({"method_name": written.name, "enable_self_enrollment": written.enable_self_enrollment});
        warnings.extend(nulls::warnings_among(fields, &kept));
        Ok((written.id, warnings))
    }

    /// Its factors stop working. Deleting a method that doesn't exist succeeds.
    pub async fn delete_mfa_method(
        &self,
        permit: &Permit<call::DeleteMfaMethod>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let is_target = |id: &MethodId| id.to_string() == *permit.target();
        self.change_mfa_config(permit.caller(), audit, |config| {
            if let Some((name, _)) =
                config.enforcements.iter().find(|(_, rule)| rule.methods.iter().any(is_target))
            {
                return Err(invalid(format!("the login enforcement {name} still uses this MFA method")));
            }
            config.methods.retain(|method| !is_target(&method.id));
            Ok(())
        })
        .await
    }

    pub fn mfa_enforcements(
        &self,
        _: &Permit<call::ListMfaEnforcements>,
    ) -> Result<BTreeMap<String, Enforcement>, AppError> {
        Ok(self.mfa_config()?.enforcements)
    }

    pub fn mfa_enforcement(
        &self,
        permit: &Permit<call::ReadMfaEnforcement>,
    ) -> Result<Enforcement, AppError> {
        self.mfa_config()?
            .enforcements
            .remove(permit.target())
            .ok_or(AppError::NotFound("no such login enforcement"))
    }

    /// Omitted lists are kept. Returns warnings.
    pub async fn write_mfa_enforcement(
        &self,
        permit: &Permit<call::WriteMfaEnforcement>,
        fields: &Fields<'_>,
        audit: &mut AuditContext,
    ) -> Result<Vec<String>, AppError> {
        let name = auth_name(permit.target())?.to_string();
        if name.is_empty() || name.contains('/') {
            return Err(invalid("the name must not be empty or contain a slash"));
        }
        audit.set_name(&name);
        let rule = self.parse_enforcement(&self.mfa_config()?, &name, fields)?;
        let mut warnings = unknown_fields::check(fields, &[])?;
        warnings.extend(nulls::warnings_among(fields, &lists(&rule)));
        // After expiring, an entity would return with another ID, and without the enforcement.
        self.identities().make_permanent(&rule.entities, audit).await?;
        self.change_mfa_config(permit.caller(), audit, |config| {
            let rule = self.parse_enforcement(config, &name, fields)?;
            config.enforcements.insert(name.clone(), rule);
            Ok(())
        })
        .await?;
        Ok(warnings)
    }

    /// Deleting an enforcement that doesn't exist succeeds. If the settings were altered on disk, an admin deletes them all.
    pub async fn delete_mfa_enforcement(
        &self,
        permit: &Permit<call::DeleteMfaEnforcement>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        audit.set_name(permit.target());
        if permit.caller().authorize_admin().is_ok()
            && Config::is_altered(&self.replica.view(), &self.grants)?
        {
            audit.detail("altered MFA settings deleted");
            return self
                .settings
                .remove(&Config::mount(), SettingKind::MethodData, &AuthName::default(), audit)
                .await;
        }
        self.change_mfa_config(permit.caller(), audit, |config| {
            config.enforcements.remove(permit.target());
            Ok(())
        })
        .await
    }

    /// A target that doesn't exist is refused, because it would leave logins unprotected. One that is already stored stays.
    fn parse_enforcement(
        &self,
        config: &Config,
        name: &str,
        fields: &Fields<'_>,
    ) -> Result<Enforcement, AppError> {
        let old = config.enforcements.get(name);
        let view = self.replica.view();
        let mounts = self.settings.mounts()?;
        let identity = |kind, text: &str| -> Result<Option<IdentityId>, AppError> {
            let Some(id) = IdentityId::parse(text) else { return Ok(None) };
            Ok(identities::find(&*view, kind, UniqueKey::Id(id))?.map(|_| id))
        };
        let is_mounted = |text: &str| {
            mounts.iter().any(
                |row| matches!(&row.setting, ClusterSetting::Mount(mount) if mount.api_accessor() == text),
            )
        };
        // Terraform repeats the name in the body.
        let _ = fields.raw("name");
        let stored = old.and_then(|old| old.mappings.as_ref());
        let mappings = targets(fields, "group_mappings", stored, |text| self.mapping_target(text))?;
        let rule = Enforcement {
            id: old.map_or_else(|| IdentityId::from_bytes(self.random()), |old| old.id),
            methods: targets(fields, "mfa_method_ids", old.map(|old| &old.methods), |text| {
                Ok(config.method(text).ok().map(|method| method.id))
            })?,
            accessors: targets(fields, "auth_method_accessors", old.map(|old| &old.accessors), |text| {
                Ok(is_mounted(text).then(|| text.to_owned()))
            })?,
            types: targets(fields, "auth_method_types", old.map(|old| &old.types), |text| {
                Ok(self.method_of_type(text).map(|_| text.to_owned()))
            })?,
            groups: targets(fields, "identity_group_ids", old.map(|old| &old.groups), |text| {
                identity(IdentityKind::Group, text)
            })?,
            entities: targets(fields, "identity_entity_ids", old.map(|old| &old.entities), |text| {
                identity(IdentityKind::Entity, text)
            })?,
            mappings: Some(mappings).filter(|mappings| !mappings.is_empty()),
        };
        if rule.methods.is_empty() {
            return Err(invalid("missing mfa_method_ids"));
        }
        if rule.accessors.is_empty() && rule.types.is_empty() && !rule.has_identities() {
            return Err(invalid(
                "one of auth_method_accessors, auth_method_types, identity_group_ids and identity_entity_ids must be set",
            ));
        }
        Ok(rule)
    }

    /// Returns `ACCESSOR/NAME` for the group mapping `METHOD/NAME`, if it exists.
    fn mapping_target(&self, text: &str) -> Result<Option<String>, AppError> {
        let Some(mounted) = self.containing(text)? else { return Ok(None) };
        let route = self.declaration(mounted.method()).route_for(SettingKind::Group);
        let name = text.get(mounted.name().as_str().len() + 1..).and_then(|name| route?.row_name(name).ok());
        let Some(name) = name else { return Ok(None) };
        let found = self.settings.get(mounted.name(), SettingKind::Group, &name)?;
        Ok(found.map(|_| format!("{}/{name}", mounted.mount().api_accessor())))
    }

    async fn change_mfa_config(
        &self,
        caller: &Principal,
        audit: &mut AuditContext,
        change: impl Fn(&mut Config) -> Result<(), AppError> + Sync,
    ) -> Result<(), AppError> {
        let mut preview = self.mfa_config()?;
        change(&mut preview)?;
        // Deleting nothing must not create the row, which every login would then decrypt.
        if preview == self.mfa_config()? {
            return Ok(());
        }
        let make = |old: Option<ClusterSetting>| {
            let mut config = Config::from_row(old.clone())?;
            change(&mut config)?;
            self.check_mfa_change(caller, &Config::from_row(old)?, &config)?;
            encode(&config)
        };
        self.settings.put(&Config::mount(), SettingKind::MethodData, &AuthName::default(), make, audit).await
    }
}

pub(super) fn encode(config: &Config) -> Result<ClusterSetting, AppError> {
    let encoded = minicbor::to_vec(config).map_err(AppError::internal)?;
    if encoded.len() > CONFIG_BYTES_MAX {
        return Err(invalid("the MFA settings would exceed 64 KiB; name groups instead of single entities"));
    }
    Ok(ClusterSetting::MethodData(MethodData { data: GuardedBytes::new(encoded) }))
}

fn lists(rule: &Enforcement) -> Value {
    let ids = |ids: &BTreeSet<IdentityId>| Vec::from_iter(ids.iter().map(ToString::to_string));
    json!({
        "auth_method_accessors": rule.accessors,
        "auth_method_types": rule.types,
        "group_mappings": rule.mappings,
        "identity_entity_ids": ids(&rule.entities),
        "identity_group_ids": ids(&rule.groups),
        "mfa_method_ids": ids(&rule.methods),
    })
}

fn targets<T: Ord + Clone + ToString>(
    fields: &Fields<'_>,
    field: &'static str,
    old: Option<&BTreeSet<T>>,
    find: impl Fn(&str) -> Result<Option<T>, AppError>,
) -> Result<BTreeSet<T>, AppError> {
    let Some(texts) = fields.strings(field).map_err(AuthError::from)? else {
        return Ok(old.cloned().unwrap_or_default());
    };
    let stored = BTreeMap::from_iter(old.into_iter().flatten().map(|target| (target.to_string(), target)));
    let target = |text: &String| match stored.get(text) {
        Some(&target) => Ok(target.clone()),
        None => find(text)?.ok_or_else(|| invalid(format!("{field}: {text:.64} does not exist"))),
    };
    texts.iter().map(target).collect()
}

/// Also returns `enable_self_enrollment` as it was sent.
pub(super) fn parse_method(
    id: MethodId,
    fields: &Fields<'_>,
) -> Result<(TotpMethod, Option<bool>), AuthError> {
    let number = |field, default: u32, range: RangeInclusive<u32>| -> Result<u32, AuthError> {
        let value = u32::try_from(fields.number(field)?.unwrap_or(default.into()))
            .ok()
            .filter(|value| range.contains(value));
        value.ok_or_else(|| {
            AuthError::invalid(format!("{field} must be from {} to {}", range.start(), range.end()))
        })
    };
    let text = |field| fields.text(field).map(|text| text.filter(|text| !text.is_empty()));
    let name = text("method_name")?.unwrap_or_default();
    let self_enrollment = fields.flag("enable_self_enrollment")?;
    if !name.is_empty() && (auth_name(&name)?.as_str().contains(':') || MethodId::parse(&name).is_some()) {
        return Err(AuthError::invalid("method_name must not be a UUID or contain a colon"));
    }
    let attempts = number("max_validation_attempts", 0, 0..=1_000)?;
    let method = TotpMethod {
        id,
        name,
        issuer: text("issuer")?.ok_or_else(|| AuthError::invalid("issuer must be set"))?,
        algorithm: text("algorithm")?.as_deref().unwrap_or("SHA1").to_ascii_uppercase(),
        digits: number("digits", 6, 6..=8)?,
        period: fields.seconds("period")?.map_or(30, Seconds::get),
        key_size: number("key_size", 20, 10..=256)?,
        qr_size: number("qr_size", 200, 0..=2_048)?,
        skew: number("skew", 1, 0..=1)?,
        max_validation_attempts: if attempts == 0 { ATTEMPTS_DEFAULT } else { attempts },
        enable_self_enrollment: self_enrollment.unwrap_or_default(),
    };
    Ok((method, self_enrollment))
}
