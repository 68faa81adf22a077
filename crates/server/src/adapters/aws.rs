//! Connects the AWS auth method to STS and IAM.

use async_trait::async_trait;
use hyperion_vault_auth_methods::AwsApi;
use hyperion_vault_aws::{CallError, Credentials, Reply, Request, Transport};
use hyperion_vault_kms::AwsEnvironment;
use tokio::sync::OnceCell;

#[derive(Default)]
pub struct HttpsAwsApi {
    transport: Transport,
    /// The same identity as for KMS and backups. Loaded on first use, because that may contact the metadata service.
    environment: OnceCell<AwsEnvironment>,
}

#[async_trait]
impl AwsApi for HttpsAwsApi {
    async fn send(&self, request: &Request) -> Result<Reply, CallError> {
        self.transport.send(request).await
    }

    async fn own_credentials(&self) -> Result<Credentials, String> {
        let found = self.environment.get_or_init(AwsEnvironment::load).await.credentials().await?;
        Ok(Credentials {
            access_key: found.access_key_id().to_owned(),
            secret_key: found.secret_access_key().to_owned().into(),
            session_token: found.session_token().map(|token| token.to_owned().into()),
        })
    }
}
