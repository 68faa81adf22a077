//! The configuration of an LDAP mount, which is also its only login role.

use hyperion_vault_auth::token_fields::{self, TokenFields};
use hyperion_vault_auth::{AuthError, Host, Request, Response, invalid, merged};
use hyperion_vault_core::auth::{AuthName, ClusterSetting, GuardedBytes, MethodRole, TokenSettings};
use hyperion_vault_engine::FieldKind::Lines;
use hyperion_vault_engine::{Field, Inputs, Span, WriteOnly, arrange, inputs, secret_json};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::directory::{Aliases, Directory, Tls};
use super::syntax::{is_attribute, is_server_url, render_filter};

pub(super) const PATH: &str = "config";
const FORMAT_VERSION: u8 = 1;
const URLS_MAX: usize = 16;
const TLS_VERSIONS: [&str; 4] = ["tls10", "tls11", "tls12", "tls13"];

inputs! {
    /// The defaults are Vault's. Terraform compares the fields without effect with what it wrote.
    #[derive(Serialize, Deserialize)]
    #[serde(default)]
    pub(super) struct Settings {
        /// Such as ldaps://dc1.example.com. Separate several with commas, for failover.
        url: String => labeled("Servers"),
        /// Encrypts ldap:// connections.
        starttls: bool => labeled("StartTLS") initially("true"),
        /// In PEM, for a private CA.
        certificate: String => labeled("CA certificate") shown_as(Lines),
        insecure_tls: bool => api_only cleared_by_null,
        tls_min_version: String = "tls12" => api_only,
        /// The time limit for connecting to a server.
        connection_timeout: Span = "30s" => api_only,
        /// The time limit for a server's responses.
        request_timeout: Span = "90s" => api_only,
        max_page_size: i64 => api_only,
        dereference_aliases: String = "never" => api_only,
        /// The DN that searches for users and groups.
        binddn: String => labeled("Service account"),
        #[serde(skip)]
        bindpass: WriteOnly => labeled("Service account password"),
        /// A client certificate for the directory, in PEM.
        #[serde(skip)]
        client_tls_cert: WriteOnly => api_only not_credential,
        /// The key of that certificate, in PEM.
        #[serde(skip)]
        client_tls_key: WriteOnly => api_only,
        discoverdn: bool => api_only,
        /// Such as ou=people,dc=example,dc=com.
        userdn: String => labeled("User base DN"),
        /// Use sAMAccountName with Active Directory.
        userattr: String = "cn" => labeled("Username attribute") initially("uid"),
        /// Can use {{.UserAttr}} and {{.Username}}. Leave empty for the default.
        userfilter: String = "({{.UserAttr}}={{.Username}})" => labeled("User filter"),
        /// Finds users by the userPrincipalName USERNAME@DOMAIN.
        upndomain: String => labeled("UPN domain"),
        enable_samaccountname_login: bool => api_only cleared_by_null,
        username_as_alias: bool => api_only,
        /// Leave empty to search for no groups.
        groupdn: String => labeled("Group base DN"),
        groupattr: String = "cn" => labeled("Group name attribute") initially("cn"),
        /// Can use {{.UserDN}} and {{.Username}}. Leave empty for the default.
        groupfilter: String = "(|(memberUid={{.Username}})(member={{.UserDN}})(uniqueMember={{.UserDN}}))"
            => labeled("Group filter"),
        anonymous_group_search: bool => api_only,
        /// Takes all security groups from Active Directory, in place of the group filter.
        use_token_groups: bool => labeled("Use tokenGroups"),
        use_pre111_group_cn_behavior: bool => api_only,
        // An extension to Vault's API.
        /// Also finds the groups that contain a user's groups.
        nested_groups: bool,
        case_sensitive_names: bool => api_only,
        // The rest have no effect.
        deny_null_bind: bool = "true" => api_only,
        schema: String = "openldap" => api_only,
        tls_max_version: String = "tls12" => api_only,
    }
}

pub(super) const FIELDS: &[Field] = arrange!(
    Settings::FIELDS;
    url, starttls, certificate, binddn, bindpass, userdn, userattr, userfilter, upndomain, groupdn,
    groupfilter, groupattr, nested_groups, use_token_groups,
);

impl Settings {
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
        let urls = self.urls();
        let versions = "must be tls10, tls11, tls12 or tls13";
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
        let Ok((FORMAT_VERSION, mut settings, secrets)) = stored else {
            return Err(AuthError::internal("the LDAP configuration has an unknown format"));
        };
        [*settings.bindpass.0, *settings.client_tls_cert.0, *settings.client_tls_key.0] = secrets;
        Ok(Config { settings, token: row.token })
    }

    fn encode(self) -> Result<MethodRole, AuthError> {
        let Settings { bindpass, client_tls_cert, client_tls_key, .. } = &self.settings;
        let secrets = [bindpass, client_tls_cert, client_tls_key].map(|text| text.as_str());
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

    pub(super) fn fields(&self) -> Value {
        merged([json!(self.settings), json!(TokenFields::new(&self.token))])
    }

    pub(super) fn tls(&self) -> Tls<'_> {
        Tls {
            uses_starttls: self.settings.starttls,
            requires_version_1_3: self.settings.tls_min_version == "tls13",
            danger_skips_verification: self.settings.insecure_tls,
            ca: &self.settings.certificate,
            client_certificate: &self.settings.client_tls_cert,
            client_key: &self.settings.client_tls_key,
        }
    }
}

pub(super) fn has_credential(row: &ClusterSetting, field: &str) -> bool {
    let ClusterSetting::MethodRole(row) = row else { return true };
    match (Config::decode(row.clone()), field) {
        (Ok(config), "bindpass") => !config.settings.bindpass.is_empty(),
        (Ok(config), "client_tls_key") => !config.settings.client_tls_key.is_empty(),
        _ => true,
    }
}

/// Changes the fields that the request has, without contacting the directory.
pub(super) async fn write(
    request: &mut Request<'_>,
    directory: &dyn Directory,
) -> Result<Response, AuthError> {
    let fields = request.fields;
    let sent = Settings::default().updated(fields)?;
    let token = token_fields::read(fields)?;
    if sent.insecure_tls {
        let warning = "insecure_tls lets anyone on the network read passwords; set certificate instead";
        request.target.warn(warning.to_owned());
    }
    let apply = |old: Option<MethodRole>| {
        let old = old.map(Config::decode).transpose()?.unwrap_or_default();
        let keeps_password = fields.raw("bindpass").is_none() && !old.settings.bindpass.is_empty();
        let old_urls = Vec::from_iter(old.settings.urls().into_iter().map(str::to_owned));
        let mut settings = old.settings.updated(fields)?;
        settings.url = settings.url.to_lowercase();
        settings.userattr = settings.userattr.to_lowercase();
        let config = Config { settings, token: token.apply(old.token)? };
        config.settings.validate(directory)?;
        // Otherwise the right to change the configuration would reveal the password.
        if keeps_password && !config.settings.urls().iter().all(|url| old_urls.iter().any(|old| old == url)) {
            return Err(invalid("bindpass", "must be entered again when url names a new server"));
        }
        directory.check_tls(config.tls()).map_err(AuthError::Invalid)?;
        config.encode()
    };
    request.change(apply).await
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
        assert_eq!(
            (config.settings.bindpass.as_str(), tls.client_certificate, tls.client_key),
            ("p", "c", "k")
        );
        assert!(tls.uses_starttls && decode(2).is_err());
    }

    #[test]
    fn encoding_is_stable() {
        let mut config = Config::default();
        config.settings.bindpass.0.push('p');
        let expected = concat!(
            r#"[1,{"url":"","starttls":false,"certificate":"","insecure_tls":false,"tls_min_version":"tls12","#,
            r#""connection_timeout":30,"request_timeout":90,"max_page_size":0,"dereference_aliases":"never","binddn":"","#,
            r#""discoverdn":false,"userdn":"","userattr":"cn","userfilter":"({{.UserAttr}}={{.Username}})","upndomain":"","#,
            r#""enable_samaccountname_login":false,"username_as_alias":false,"groupdn":"","groupattr":"cn","#,
            r#""groupfilter":"(|(memberUid={{.Username}})(member={{.UserDN}})(uniqueMember={{.UserDN}}))","#,
            r#""anonymous_group_search":false,"use_token_groups":false,"use_pre111_group_cn_behavior":false,"#,
            r#""nested_groups":false,"case_sensitive_names":false,"deny_null_bind":true,"schema":"openldap","#,
            r#""tls_max_version":"tls12"},["p","",""]]"#,
        );
        assert_eq!(str::from_utf8(config.encode().unwrap().data.as_bytes()), Ok(expected));
    }
}
