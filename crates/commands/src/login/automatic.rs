//! The logins of workloads, whose platform provides the credential, so that any command can log in by itself.

use std::path::PathBuf;

use anyhow::{Context, bail};
use hyperion_vault_api::client::{Client, Credentials, GivenToken, Login, LoginSource, LoginStep};
use hyperion_vault_aws::Region;

use super::aws::AwsLogin;
use crate::failure::with_login_hint;
use crate::input::{env_text, variable};
use crate::remote::read_token_file;

const REGION_VARIABLES: [&str; 3] = ["VAULT_LOGIN_AWS_REGION", "AWS_REGION", "AWS_DEFAULT_REGION"];

pub(crate) struct AutomaticLogin {
    mount: String,
    pub(crate) source: Box<dyn LoginSource>,
}

impl AutomaticLogin {
    pub(crate) fn is_configured() -> bool {
        text("VAULT_LOGIN_METHOD").is_some() || variable("VAULT_JWT_FILE").is_some()
    }

    pub(crate) fn from_environment() -> anyhow::Result<Option<AutomaticLogin>> {
        let (mount, role) = mount_and_role();
        let mount = |default: &str| mount.unwrap_or_else(|| default.to_owned());
        match (text("VAULT_LOGIN_METHOD").as_deref(), variable("VAULT_JWT_FILE")) {
            (None, None) => Ok(None),
            (Some("aws"), _) => AutomaticLogin::aws(mount("aws"), role, None).map(Some),
            (method @ (None | Some("jwt" | "kubernetes")), Some(file)) => {
                Ok(Some(AutomaticLogin::jwt(mount(method.unwrap_or("jwt")), role, file.into())))
            }
            _ => bail!("VAULT_LOGIN_METHOD must be aws, or jwt or kubernetes together with VAULT_JWT_FILE"),
        }
    }

    fn jwt(mount: String, role: Option<String>, file: PathBuf) -> AutomaticLogin {
        // Reread the file for every login, because the JWT is rotated externally.
        let credentials = move || {
            let token = read_token_file(&file).map_err(|error| format!("{error:#}"))?;
            Ok(Credentials::Jwt { role: role.clone(), token })
        };
        AutomaticLogin {
            mount: mount.clone(),
            source: Box::new(Login { mount, credentials: Box::new(credentials) }),
        }
    }

    pub(super) fn aws(
        mount: String,
        role: Option<String>,
        server_id: Option<String>,
    ) -> anyhow::Result<AutomaticLogin> {
        let region = REGION_VARIABLES.iter().find_map(|name| {
            Some(
                Region::parse(&text(name)?)
                    .with_context(|| format!("{name} must be a region such as eu-west-1")),
            )
        });
        let server_id = server_id.or_else(|| text("VAULT_LOGIN_AWS_SERVER_ID"));
        let source = AwsLogin::new(mount.clone(), role, server_id, region.transpose()?);
        Ok(AutomaticLogin { mount, source: Box::new(source) })
    }

    /// Logs in once. `client` has no token.
    pub(crate) async fn log_in(&self, client: &Client) -> anyhow::Result<GivenToken> {
        Ok(self.begin(client).await?.into_token()?)
    }

    pub(super) async fn begin(&self, client: &Client) -> anyhow::Result<LoginStep> {
        let result = self.source.log_in(client).await.map_err(anyhow::Error::msg)?;
        result.map_err(|error| with_login_hint(error, &self.mount))
    }
}

pub(super) fn mount_and_role() -> (Option<String>, Option<String>) {
    (text("VAULT_LOGIN_MOUNT"), text("VAULT_LOGIN_ROLE"))
}

fn text(name: &str) -> Option<String> {
    env_text(name).map(|text| text.to_string())
}
