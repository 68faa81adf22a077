//! The configuration of an LDAP mount, which is also its only login role.

use std::sync::LazyLock;

use hyperion_vault_auth::token_fields::{self, TokenFields};
use hyperion_vault_auth::{AuthError, Host, Request, Response, invalid};
use hyperion_vault_core::auth::{AuthName, GuardedBytes, MethodRole, TokenSettings};
use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::secret_json;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use zeroize::Zeroizing;

use super::directory::{Aliases, Directory, Tls};
use super::syntax::{is_attribute, is_server_url, render_filter};

pub(super) const PATH: &str = "config";
const FORMAT_VERSION: u8 = 1;
const URLS_MAX: usize = 16;
const TLS_VERSIONS: [&str; 4] = ["tls10", "tls11", "tls12", "tls13"];
/// Vault's defaults, where they are not empty. Writing an empty value restores them.
const DEFAULT_TEXTS: [(&str, &str); 8] = [
    ("dereference_aliases", "never"),
    ("groupattr", "cn"),
    ("groupfilter", "(|(memberUid={{.Username}})(member={{.UserDN}})(uniqueMember={{.UserDN}}))"),
    ("schema", "openldap"),
    ("tls_max_version", "tls12"),
    ("tls_min_version", "tls12"),
    ("userattr", "cn"),
    ("userfilter", "({{.UserAttr}}={{.Username}})"),
];

/// Every field of [`Settings`], with a value of its type.
static DEFAULTS: LazyLock<Map<String, Value>> = LazyLock::new(|| {
    let settings =
        Settings { connection_timeout: 30, request_timeout: 90, deny_null_bind: true, ..Settings::default() };
    let mut fields = settings.to_fields();
    fields.extend(DEFAULT_TEXTS.map(|(name, text)| (name.to_owned(), json!(text))));
    fields
});

/// The readable fields, under their names in the API.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Settings {
    url: String,
    starttls: bool,
    certificate: String,
    insecure_tls: bool,
    tls_min_version: String,
    pub connection_timeout: u64,
    pub request_timeout: u64,
    pub max_page_size: i64,
    dereference_aliases: String,
    pub binddn: String,
    pub discoverdn: bool,
    pub userdn: String,
    pub userattr: String,
    pub userfilter: String,
    pub upndomain: String,
    pub enable_samaccountname_login: bool,
    pub username_as_alias: bool,
    pub groupdn: String,
    pub groupattr: String,
    pub groupfilter: String,
    pub anonymous_group_search: bool,
    pub use_token_groups: bool,
    pub use_pre111_group_cn_behavior: bool,
    /// An extension to Vault's API.
    pub nested_groups: bool,
    case_sensitive_names: bool,
    // The rest have no effect. Terraform compares them with what it wrote.
    deny_null_bind: bool,
    schema: String,
    tls_max_version: String,
}

impl Settings {
    fn to_fields(&self) -> Map<String, Value> {
        if let Value::Object(fields) = json!(self) { fields } else { Map::new() }
    }

    pub(super) fn urls(&self) -> Vec<&str> {
        self.url.split(',').map(str::trim).collect()
    }

    pub(super) fn aliases(&self) -> Option<Aliases> {
        match self.dereference_aliases.as_str() {
            "never" => Some(Aliases::Never),
            "finding" => Some(Aliases::Finding),
            "searching" => Some(Aliases::Searching),
            "always" => Some(Aliases::Always),
            _ => None,
        }
    }

    fn validate(&self, directory: &dyn Directory) -> Result<(), AuthError> {
        let require = |holds: bool, field, rule: &str| if holds { Ok(()) } else { Err(invalid(field, rule)) };
        let (urls, versions) = (self.urls(), "must be tls10, tls11, tls12 or tls13");
        let rule = format!("must list 1 to {URLS_MAX} servers as ldaps://HOST[:PORT] or ldap://HOST[:PORT]");
        require(urls.len() <= URLS_MAX && urls.into_iter().all(is_server_url), "url", &rule)?;
        require(TLS_VERSIONS.contains(&self.tls_min_version.as_str()), "tls_min_version", versions)?;
        require(TLS_VERSIONS.contains(&self.tls_max_version.as_str()), "tls_max_version", versions)?;
        require(
            self.aliases().is_some(),
            "dereference_aliases",
            "must be never, finding, searching or always",
        )?;
        require(is_attribute(&self.userattr), "userattr", "must be the name of an attribute")?;
        require(is_attribute(&self.groupattr), "groupattr", "must be the name of an attribute")?;
        require(
            !self.case_sensitive_names,
            "case_sensitive_names",
            "isn't supported: users and groups ignore case",
        )?;
        for (field, template, variable) in
            [("userfilter", &self.userfilter, "UserAttr"), ("groupfilter", &self.groupfilter, "UserDN")]
        {
            let filter = render_filter(template, &[(variable, "cn"), ("Username", "name")]);
            let filter = filter.map_err(|rule| invalid(field, rule))?;
            require(directory.is_filter(&filter), field, "is not a valid LDAP filter")?;
        }
        // Otherwise every name would try the password of one account, each with its own lockout.
        let needs_name = render_filter(&self.userfilter, &[("UserAttr", "cn")]).is_err();
        require(needs_name, "userfilter", "must contain {{.Username}}")
    }
}

#[derive(Default)]
pub(super) struct Config {
    pub settings: Settings,
    pub token: TokenSettings,
    pub bindpass: Zeroizing<String>,
    client_certificate: Zeroizing<String>,
    client_key: Zeroizing<String>,
}

pub(super) fn row_name() -> Result<AuthName, AuthError> {
    AuthName::parse(PATH).map_err(AuthError::internal)
}

impl Config {
    pub(super) fn load(host: &dyn Host) -> Result<Config, AuthError> {
        Config::decode(
            host.setting(&row_name()?)?
                .ok_or_else(|| AuthError::invalid("the auth method is not configured"))?,
        )
    }

    pub(super) fn decode(row: MethodRole) -> Result<Config, AuthError> {
        let stored = serde_json::from_slice::<(u8, Settings, [String; 3])>(row.data.as_bytes());
        let Ok((FORMAT_VERSION, settings, secrets)) = stored else {
            return Err(AuthError::internal("the LDAP configuration has an unknown format"));
        };
        let [bindpass, client_certificate, client_key] = secrets.map(Zeroizing::new);
        Ok(Config { settings, token: row.token, bindpass, client_certificate, client_key })
    }

    fn encode(self) -> Result<MethodRole, AuthError> {
        let secrets = [&self.bindpass, &self.client_certificate, &self.client_key].map(|text| text.as_str());
        let data =
            secret_json::to_vec(&(FORMAT_VERSION, &self.settings, secrets)).map_err(AuthError::internal)?;
        Ok(MethodRole {
            token: self.token,
            summary: format!("directory password, for users in {}", self.settings.userdn),
            is_for_people: true,
            has_groups: true,
            data: GuardedBytes::new(data.to_vec()),
        })
    }

    pub(super) fn response(&self) -> Result<Response, AuthError> {
        #[derive(Serialize)]
        struct Body<'a> {
            #[serde(flatten)]
            settings: &'a Settings,
            #[serde(flatten)]
            token: TokenFields,
        }
        Response::json(&Body { settings: &self.settings, token: TokenFields::new(&self.token) })
    }

    pub(super) fn tls(&self) -> Tls<'_> {
        Tls {
            uses_starttls: self.settings.starttls,
            requires_version_1_3: self.settings.tls_min_version == "tls13",
            danger_skips_verification: self.settings.insecure_tls,
            ca: &self.settings.certificate,
            client_certificate: &self.client_certificate,
            client_key: &self.client_key,
        }
    }
}

/// Changes the fields that the request has, without contacting the directory.
pub(super) async fn write(
    request: &mut Request<'_>,
    directory: &dyn Directory,
) -> Result<Response, AuthError> {
    let fields = request.fields;
    let (changes, token) = (read_changes(fields)?, token_fields::read(fields)?);
    let secret = |name| fields.text(name).map(|text| text.map(Zeroizing::new));
    let (bindpass, certificate, key) =
        (secret("bindpass")?, secret("client_tls_cert")?, secret("client_tls_key")?);
    if fields.flag("insecure_tls")? == Some(true) {
        let warning = "insecure_tls lets anyone on the network read passwords; set certificate instead";
        request.target.warn(warning.to_owned());
    }
    let apply = |old: Option<MethodRole>| {
        let old = old.map(Config::decode).transpose()?;
        let mut merged = old.as_ref().map_or_else(|| DEFAULTS.clone(), |old| old.settings.to_fields());
        merged.extend(changes.clone());
        let old = old.unwrap_or_default();
        let keeps_password = bindpass.is_none() && !old.bindpass.is_empty();
        let config = Config {
            settings: serde_json::from_value(merged.into()).map_err(AuthError::internal)?,
            token: token.apply(old.token)?,
            bindpass: bindpass.clone().unwrap_or(old.bindpass),
            client_certificate: certificate.clone().unwrap_or(old.client_certificate),
            client_key: key.clone().unwrap_or(old.client_key),
        };
        config.settings.validate(directory)?;
        // Otherwise the right to change the configuration would reveal the password.
        if keeps_password && !config.settings.urls().iter().all(|url| old.settings.urls().contains(url)) {
            return Err(invalid("bindpass", "must be entered again when url names a new server"));
        }
        directory.check_tls(config.tls()).map_err(AuthError::Invalid)?;
        config.encode()
    };
    request.change(apply).await
}

fn read_changes(fields: &Fields<'_>) -> Result<Map<String, Value>, AuthError> {
    let mut changes = Map::new();
    for (name, default) in LazyLock::force(&DEFAULTS) {
        let value = match default {
            Value::Bool(_) => fields.flag(name)?.map(Value::from),
            Value::Number(_) if name.ends_with("_timeout") => {
                fields.seconds(name)?.map(|secs| secs.get().into())
            }
            Value::Number(_) => fields.number(name)?.map(Value::from),
            _ => fields.text(name)?.map(|text| match name.as_str() {
                _ if text.is_empty() => default.clone(),
                "url" | "userattr" => text.to_lowercase().into(),
                _ => text.into(),
            }),
        };
        changes.extend(value.map(|value| (name.clone(), value)));
    }
    Ok(changes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_the_first_format_and_no_later_one() {
        let decode = |version: u8| {
            let data =
                format!(r#"[{version},{{"url":"ldaps://a, ldap://b","starttls":true}},["p","c","k"]]"#);
            Config::decode(MethodRole {
                data: GuardedBytes::new(data.into()),
                ..Config::default().encode().unwrap()
            })
        };
        let config = decode(1).unwrap();
        assert_eq!(config.settings.urls(), ["ldaps://a", "ldap://b"]);
        let tls = config.tls();
        assert_eq!((config.bindpass.as_str(), tls.client_certificate, tls.client_key), ("p", "c", "k"));
        assert!(tls.uses_starttls && decode(2).is_err());
    }
}
