//! Client methods that restore a backup, whether it is uploaded or in the server's destinations.

use reqwest::{Method, Response};

use super::retry::TimeoutClass;
use super::{
    ApiRequest, Client, ClientError, Path, RestoreOptions, RetryableRequest, Upload, read_json, stream,
};
use crate::backup::{RestorePlan, ScheduledBackups};

/// Where the server gets a backup.
#[derive(Clone, Copy)]
pub enum BackupSource<'a> {
    /// Opens the backup again for each attempt to upload it.
    Upload(&'a (dyn Fn() -> Upload + Send + Sync)),
    /// The name of one of the [`Client::scheduled_backups`].
    Scheduled(&'a str),
}

#[allow(clippy::missing_errors_doc, reason = "every method returns ClientError")]
impl Client {
    /// `GET /v1/backup/scheduled`.
    pub async fn scheduled_backups(&self) -> Result<ScheduledBackups, ClientError> {
        read_json(self.execute(ApiRequest::get(Path::new("/v1/backup/scheduled")).allow_long()).await?).await
    }

    /// `POST /v1/restore`. Returns the IDs of the master keys that the backup needs.
    pub async fn restore(
        &self,
        source: BackupSource<'_>,
        options: &RestoreOptions,
    ) -> Result<Vec<String>, ClientError> {
        Ok(stream::kms_key_ids(self.send_restore(source, options, false).await?.headers()))
    }

    /// `POST /v1/restore?dry_run=true`: the changes that a restore would make, or the error with which it would fail.
    pub async fn plan_restore(
        &self,
        source: BackupSource<'_>,
        options: &RestoreOptions,
    ) -> Result<RestorePlan, ClientError> {
        read_json(self.send_restore(source, options, true).await?).await
    }

    async fn send_restore(
        &self,
        source: BackupSource<'_>,
        options: &RestoreOptions,
        dry_run: bool,
    ) -> Result<Response, ClientError> {
        let at = self.locate(options.secret.as_deref().unwrap_or_default()).await?;
        let mut query = options.query(dry_run);
        if options.secret.is_some() {
            query.push(("secret", at.name()));
        }
        if let BackupSource::Scheduled(name) = source {
            query.push(("scheduled", name));
        }
        let body = || match source {
            BackupSource::Upload(open) => Some(stream::upload_body(open)),
            BackupSource::Scheduled(_) => None,
        };
        let request = RetryableRequest {
            method: Method::POST,
            path: Path::new("/v1/restore").with(&query),
            is_idempotent: dry_run,
            keyed: None,
            takes_consistency: false,
            timeout_class: TimeoutClass::Upload,
            body: &body,
        };
        at.client().send(&request).await
    }
}
