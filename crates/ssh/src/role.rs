//! Roles, which are stored as the API shows them.

use std::collections::BTreeMap;

use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Host, Response, Template, Transaction};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::issuer::DEFAULT;
use crate::options::{self, Options};
use crate::store::ROLES;
use crate::{check_name, items, require};

pub(crate) const SIGNERS: &[&str] = &["default", "rsa-sha2-256", "rsa-sha2-512"];
const NOT_BEFORE_SECONDS: u64 = 30;
const KEY_ID_PLACEHOLDERS: [&str; 3] = ["token_display_name", "role_name", "public_key_hash"];

/// Lists are comma-separated. Durations are seconds, and a TTL of zero is unset.
#[derive(Serialize, Deserialize)]
pub(crate) struct Role {
    key_type: String,
    pub(crate) allow_user_certificates: bool,
    pub(crate) allow_host_certificates: bool,
    pub(crate) allowed_users_template: bool,
    pub(crate) default_user_template: bool,
    pub(crate) allowed_domains_template: bool,
    pub(crate) allow_bare_domains: bool,
    pub(crate) allow_subdomains: bool,
    pub(crate) default_extensions_template: bool,
    pub(crate) allow_user_key_ids: bool,
    pub(crate) allow_empty_principals: bool,
    pub(crate) allowed_users: String,
    pub(crate) default_user: String,
    pub(crate) allowed_domains: String,
    pub(crate) allowed_extensions: String,
    pub(crate) allowed_critical_options: String,
    pub(crate) default_extensions: Options,
    pub(crate) default_critical_options: Options,
    pub(crate) allowed_user_key_lengths: BTreeMap<String, Vec<u32>>,
    key_id_format: String,
    pub(crate) algorithm_signer: String,
    pub(crate) issuer_ref: String,
    pub(crate) ttl: u64,
    pub(crate) max_ttl: u64,
    pub(crate) not_before_duration: u64,
}

impl Role {
    pub(crate) fn load(host: &dyn Host, name: &str) -> Result<Option<Role>, EngineError> {
        host.get(&ROLES, name)?.map(|row| row.decode()).transpose()
    }

    fn parse(fields: &Fields<'_>) -> Result<Role, EngineError> {
        let flag = |name| fields.flag(name).map(Option::unwrap_or_default);
        let text = |name, default: &str| {
            fields
                .text(name)
                .map(|text| text.filter(|text| !text.is_empty()).unwrap_or_else(|| default.to_owned()))
        };
        let seconds = |name, default| fields.seconds(name).map(|span| span.map_or(default, Seconds::get));
        Ok(Role {
            key_type: text("key_type", "")?.to_ascii_lowercase(),
            allow_user_certificates: flag("allow_user_certificates")?,
            allow_host_certificates: flag("allow_host_certificates")?,
            allowed_users_template: flag("allowed_users_template")?,
            default_user_template: flag("default_user_template")?,
            allowed_domains_template: flag("allowed_domains_template")?,
            allow_bare_domains: flag("allow_bare_domains")?,
            allow_subdomains: flag("allow_subdomains")?,
            default_extensions_template: flag("default_extensions_template")?,
            allow_user_key_ids: flag("allow_user_key_ids")?,
            allow_empty_principals: flag("allow_empty_principals")?,
            allowed_users: text("allowed_users", "")?,
            default_user: text("default_user", "")?,
            allowed_domains: text("allowed_domains", "")?,
            allowed_extensions: text("allowed_extensions", "")?,
            allowed_critical_options: text("allowed_critical_options", "")?,
            default_extensions: options::read(fields, "default_extensions")?,
            default_critical_options: options::read(fields, "default_critical_options")?,
            allowed_user_key_lengths: key_lengths(fields)?,
            key_id_format: text("key_id_format", "")?,
            algorithm_signer: text("algorithm_signer", "default")?,
            issuer_ref: text("issuer_ref", DEFAULT)?,
            ttl: seconds("ttl", 0)?,
            max_ttl: seconds("max_ttl", 0)?,
            not_before_duration: seconds("not_before_duration", NOT_BEFORE_SECONDS)?,
        })
    }

    fn validate(&self) -> Result<(), EngineError> {
        require(!self.key_type.is_empty(), "missing key type: set key_type to ca")?;
        require(
            self.key_type == "ca",
            "invalid key type: set key_type to ca; one-time passwords are not supported",
        )?;
        require(
            self.allow_user_certificates || self.allow_host_certificates,
            "Either 'allow_user_certificates' or 'allow_host_certificates' must be set to 'true'",
        )?;
        require(
            self.max_ttl == 0 || self.ttl <= self.max_ttl,
            r#""ttl" value must be less than "max_ttl" when both are specified"#,
        )?;
        require(
            SIGNERS.contains(&self.algorithm_signer.as_str()),
            "invalid algorithm_signer: use default, rsa-sha2-256 or rsa-sha2-512; OpenSSH rejects ssh-rsa, which is SHA-1",
        )?;
        let lists = [
            (&self.allowed_users, self.allowed_users_template),
            (&self.default_user, self.default_user_template),
            (&self.allowed_domains, self.allowed_domains_template),
        ];
        let names =
            lists.into_iter().filter(|(_, is_template)| *is_template).flat_map(|(list, _)| items(list));
        let values = self.default_extensions.values().filter(|_| self.default_extensions_template);
        names.chain(values.map(String::as_str)).try_for_each(|text| Template::parse(text).map(drop))
    }

    fn warnings(&self) -> Vec<String> {
        let allows_terminal = self.default_extensions.contains_key("permit-pty")
            || items(&self.allowed_extensions).any(|name| matches!(name, "*" | "permit-pty"));
        let warnings = [
            (
                self.allow_user_certificates && !allows_terminal,
                "the role's certificates permit no terminal: for interactive logins, add permit-pty to default_extensions",
            ),
            (
                !self.default_critical_options.is_empty() && self.allowed_critical_options.is_empty(),
                "a request can override default_critical_options: to prevent that, set allowed_critical_options to none",
            ),
            (
                self.allow_empty_principals,
                "allow_empty_principals has no effect: every certificate needs a principal",
            ),
        ];
        warnings.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
    }

    /// Fills in `key_id_format`, in one pass so that values stay text. They follow [`KEY_ID_PLACEHOLDERS`].
    pub(crate) fn key_id(&self, values: [&str; 3]) -> String {
        let format = match self.key_id_format.as_str() {
            "" => "vault-{{token_display_name}}-{{public_key_hash}}",
            format => format,
        };
        let mut parts = format.split("{{");
        let start = parts.next().unwrap_or_default().to_owned();
        parts.fold(start, |text, part| {
            let mut known = KEY_ID_PLACEHOLDERS.iter().zip(values);
            let found =
                known.find_map(|(name, value)| Some((value, part.strip_prefix(*name)?.strip_prefix("}}")?)));
            let (value, rest) = found.unwrap_or(("{{", part));
            text + value + rest
        })
    }
}

/// Each size is a number, a list of numbers, or either as text.
fn key_lengths(fields: &Fields<'_>) -> Result<BTreeMap<String, Vec<u32>>, EngineError> {
    let lengths = options::object(fields, "allowed_user_key_lengths")?.into_iter().map(|(name, value)| {
        let json = value.to_string();
        let sizes: Option<Vec<u32>> = items(json.trim_matches(['[', ']', '"']))
            .map(|size| size.trim_matches('"').parse().ok())
            .collect();
        Some((name, sizes?))
    });
    lengths.collect::<Option<_>>().ok_or_else(|| {
        EngineError::invalid(
            r#"invalid allowed_user_key_lengths: send an object such as {"rsa": [3072, 4096]}"#,
        )
    })
}

pub(crate) async fn write(host: &dyn Host, name: &str, fields: &Fields<'_>) -> Result<Response, EngineError> {
    check_name(name)?;
    let role = Role::parse(fields)?;
    role.validate()?;
    let revision = host.get(&ROLES, name)?.map(|row| row.revision);
    host.commit(Transaction::default().put(&ROLES, name, revision, &role, None)?).await?;
    Ok(Response { warnings: role.warnings(), ..Response::empty() })
}

pub(crate) fn read(host: &dyn Host, name: &str) -> Result<Response, EngineError> {
    Response::json(&Role::load(host, name)?.ok_or(EngineError::NotFound)?)
}

/// Returns the role's entry in a listing.
pub(crate) fn summary(host: &dyn Host, name: &str) -> Result<Value, EngineError> {
    let role = Role::load(host, name)?.ok_or(EngineError::NotFound)?;
    Ok(json!({"key_type": role.key_type, "issuer_ref": role.issuer_ref}))
}
