//! The auth method for a project's CI login. An admin's first `setup --in` creates it, and owners can only use it.

use anyhow::{Context, ensure};
use hyperion_vault_admin::{Admin, AuthTuning, Body};
use hyperion_vault_core::setup::Provider;

use super::{Flags, answer};
use crate::failure::UsageError;
use crate::remote::Remote;

const ISSUER: &str = "issuer";
const CA: &str = "ca";
const ISSUER_FIELD: &str = "oidc_discovery_url";

pub(super) struct Method {
    pub(super) path: String,
    issuer: String,
    ca: String,
    /// Whether an option names the issuer.
    pub(super) is_given: bool,
    provider: Provider,
}

impl Method {
    /// Returns `None` for a provider whose method needs more than an issuer.
    pub(super) fn new(flags: &Flags, path: &str, remote: &Remote) -> anyhow::Result<Option<Method>> {
        if !Method::takes(flags.provider, ISSUER) {
            return Ok(None);
        }
        let is_given = flags.given.contains_key(ISSUER);
        let message = "--server-ca-file needs --issuer, the address of that server";
        ensure!(is_given || !flags.given.contains_key(CA), UsageError(message.to_owned()));
        let text = |key: &str| -> anyhow::Result<String> {
            let question = flags.provider.questions().iter().find(|question| question.key == key);
            let question = question.with_context(|| format!("the setup has no question about the {key}"))?;
            if !flags.given.contains_key(key) {
                return Ok(question.default.unwrap_or_default().to_owned());
            }
            Ok(answer(question, flags, remote)?.expose().trim().to_owned())
        };
        Ok(Some(Method {
            path: path.trim().trim_end_matches('/').to_owned(),
            issuer: text(ISSUER)?,
            ca: text(CA)?,
            is_given,
            provider: flags.provider,
        }))
    }

    /// Whether the question with this key configures the method.
    pub(super) fn takes(provider: Provider, key: &str) -> bool {
        matches!(provider, Provider::GitHub | Provider::GitLab) && [ISSUER, CA].contains(&key)
    }

    /// Creates the method for the default issuer, unless the caller cannot, or may have meant another method. If the
    /// team runs its own server, the public one must not admit a stranger's project of the same name.
    pub(super) async fn create_if_first(&self, admin: &Admin) -> anyhow::Result<bool> {
        let is_first = admin.auth_methods().await.is_ok_and(|methods| {
            methods.iter().all(|method| method.kind != "jwt" && method.path != self.path)
        });
        if is_first {
            let message = format!("name your GitLab with --issuer, such as --issuer {}", self.issuer);
            ensure!(!matches!(self.provider, Provider::GitLab), UsageError(message));
            self.create(admin).await?;
        }
        Ok(is_first)
    }

    /// Creates the method for the given issuer, unless it exists. Returns whether it is new.
    pub(super) async fn create_or_compare(&self, admin: &Admin) -> anyhow::Result<bool> {
        let methods = admin.auth_methods().await.context("cannot choose the issuer, which takes an admin")?;
        if methods.iter().all(|method| method.path != self.path) {
            return self.create(admin).await.map(|()| true);
        }
        let config = admin.auth_method_details(&self.path).await?.config.unwrap_or_default();
        ensure!(
            config.get(ISSUER_FIELD).is_some_and(|issuer| *issuer == self.issuer),
            "the auth method {} exists with another issuer; choose another --path",
            self.path
        );
        Ok(false)
    }

    async fn create(&self, admin: &Admin) -> anyhow::Result<()> {
        let mut config = Body::default();
        config.add_text(ISSUER_FIELD, &self.issuer)?;
        config.add_text("oidc_discovery_ca_pem", &self.ca)?;
        Ok(admin.create_auth_method(&self.path, "jwt", &AuthTuning::default(), &config).await?)
    }

    pub(super) fn description(&self) -> String {
        format!("the auth method {}, which trusts {}", self.path, self.issuer)
    }
}
