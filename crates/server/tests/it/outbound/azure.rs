//! One call of each of Azure's clients.

use std::sync::{Arc, OnceLock};

use hyperion_vault_cloud::FETCH_MAX;
use hyperion_vault_cloud::azure::{
    Application, ClientId, Credentials, Endpoint, Identity, Proof, STORAGE_AUDIENCE, Tenant,
};
use hyperion_vault_fixtures::azure::{Azure, Principal, TENANT};
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_kms::{AzureConfig, AzureKey, AzureProvider, Backend, KeyProvider, KmsError};
use hyperion_vault_platform::{OsEntropy, SystemClock};
use tempfile::NamedTempFile;

pub(super) struct AzureClients {
    url: String,
    /// With the source of its tokens, which behaves.
    key_vault: OnceLock<(AzureProvider, Azure)>,
}

impl AzureClients {
    pub(super) fn new(url: String) -> AzureClients {
        AzureClients { url, key_vault: OnceLock::new() }
    }

    pub(super) async fn key_vault(&self) -> Result<(), KmsError> {
        let (provider, _) = self.key_vault.get_or_init(|| {
            let tokens = Azure::start();
            let key = AzureKey::parse(&format!("{}/keys/master", self.url)).unwrap();
            let config = AzureConfig { key, identity: managed(&tokens.url) };
            (AzureProvider::new(config, Arc::new(OsEntropy), Arc::new(SystemClock)), tokens)
        });
        wait_for_token(provider).await;
        provider.health().await
    }

    pub(super) async fn entra(&self) -> Result<(), KmsError> {
        let secret = NamedTempFile::new().unwrap();
        std::fs::write(&secret, "secret").unwrap();
        let application = Application {
            authority: Endpoint::authority(&self.url).unwrap(),
            tenant: Tenant::parse(TENANT).unwrap(),
            client_id: ClientId::parse(&Principal::generate().client_id).unwrap(),
            proof: Proof::ClientSecret,
            file: secret.path().to_owned(),
        };
        fetch_token(Identity::Application(application)).await
    }

    pub(super) async fn metadata(&self) -> Result<(), KmsError> {
        fetch_token(managed(&self.url)).await
    }
}

/// A call waits only briefly for its token, and on a busy machine the first one can take longer.
pub(super) async fn wait_for_token(provider: &dyn Backend) {
    until("the provider has a token", async || provider.caller().await).await;
}

fn managed(url: &str) -> Identity {
    Identity::Managed { endpoint: Endpoint::metadata(url).unwrap(), client_id: None }
}

/// Uses a new cache, which would otherwise repeat the previous error.
async fn fetch_token(identity: Identity) -> Result<(), KmsError> {
    Credentials::new(identity, STORAGE_AUDIENCE).tokens().get(FETCH_MAX).await?;
    Ok(())
}
