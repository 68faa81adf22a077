//! Stores backups in S3-compatible storage. The endpoint, region, profile and credentials come from the standard AWS
//! configuration. Other `AWS_*` variables are passed to the client library.

mod bucket;
mod connector;
mod transfer;

use std::collections::BTreeSet;
use std::io::Read;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use hyperion_vault_app::progress;
use hyperion_vault_app_operations::backup::{BackupStore, SpooledBackup, StoreError, StoredFile};
use hyperion_vault_telemetry::root_cause::root_cause;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::{ClientConfigKey, ObjectStore, ObjectStoreExt, PutPayload, WriteMultipart};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::OnceCell;

use self::bucket::{Bucket, Store};

/// Multipart upload part size. S3 allows 10,000 parts of at least 5 MiB. Files up to this size use a single request.
const PART_BYTES: usize = 16 * 1024 * 1024;
/// Maximum parts in flight.
const PARTS_MAX: usize = 2;
const READ_BYTES: usize = 1024 * 1024;
/// Maximum number of unverified uploads to track. Each failed backup can add one.
const UNVERIFIED_MAX: usize = 1_000;
const DOWNLOADING: &str = "downloading the backup (bytes)";

/// `s3://bucket/prefix`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct S3Location {
    bucket: String,
    prefix: String,
}

impl S3Location {
    pub(super) fn join(&self, folder: &str) -> S3Location {
        let prefix = format!("{}/{folder}", self.prefix).trim_start_matches('/').to_owned();
        S3Location { bucket: self.bucket.clone(), prefix }
    }

    /// Returns `None` unless `text` has the form `s3://bucket[/prefix]`.
    #[must_use]
    pub fn parse(text: &str) -> Option<S3Location> {
        let (bucket, prefix) = match text.strip_prefix("s3://")?.split_once('/') {
            Some((bucket, prefix)) => (bucket, prefix.trim_end_matches('/')),
            None => (text.strip_prefix("s3://")?, ""),
        };
        let is_bucket = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        let is_prefix = |byte: u8| is_bucket(byte) || byte == b'/';
        let valid = !bucket.is_empty() && bucket.bytes().all(is_bucket) && prefix.bytes().all(is_prefix);
        valid.then(|| S3Location { bucket: bucket.to_owned(), prefix: prefix.to_owned() })
    }
}

/// A backup store under a prefix in an S3 bucket.
pub struct S3Backups {
    location: S3Location,
    /// Client library options read from the environment.
    settings: AmazonS3Builder,
    bucket: OnceCell<Bucket>,
    /// Uploads that may exist but were not verified. They are excluded from listings.
    unverified: Mutex<BTreeSet<String>>,
}

impl S3Backups {
    /// Validates the configuration in the environment. Makes no network requests.
    pub fn from_env(location: S3Location) -> Result<S3Backups, StoreError> {
        // Many S3-compatible stores do not support bulk deletion.
        let settings =
            AmazonS3Builder::from_env().with_bucket_name(&location.bucket).with_disable_bulk_delete(true);
        // This client only validates the settings, so it must not need the system's CA certificates.
        let no_certificates = AmazonS3ConfigKey::Client(ClientConfigKey::NoSystemCertificates);
        settings.clone().with_config(no_certificates, "true").build().map_err(|error| unusable(&error))?;
        Ok(S3Backups { location, settings, bucket: OnceCell::new(), unverified: Mutex::default() })
    }

    async fn bucket(&self) -> Result<&Bucket, StoreError> {
        self.bucket.get_or_try_init(|| Bucket::open(&self.location.bucket, self.settings.clone())).await
    }

    fn path(&self, name: &str) -> Path {
        match self.location.prefix.as_str() {
            "" => Path::from(name),
            prefix => Path::from(format!("{prefix}/{name}")),
        }
    }

    /// Deletes unverified uploads. Those that cannot be deleted remain tracked.
    async fn remove_unverified(&self) {
        let names = self.unverified().clone();
        for name in names {
            if self.remove(&name).await.is_ok() {
                self.unverified().remove(&name);
            }
        }
    }

    fn unverified(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.unverified.lock()
    }
}

impl Store {
    /// Downloads the object and checks that it matches `file`.
    async fn verify_upload(&self, path: &Path, file: &SpooledBackup) -> Result<(), StoreError> {
        let unreadable = |error| StoreError(format!("failed to read back the uploaded backup: {error}"));
        let mut stored = self.s3.get(path).await.map_err(unreadable)?.into_stream();
        let mut file = file.reader().map_err(StoreError::of)?;
        let other = || StoreError("the stored backup differs from the uploaded data".to_owned());
        while let Some(chunk) = stored.try_next().await.map_err(unreadable)? {
            let mut expected = vec![0; chunk.len()];
            if file.read_exact(&mut expected).is_err() || expected != chunk {
                return Err(other());
            }
        }
        if file.read(&mut [0]).map_err(StoreError::of)? == 0 { Ok(()) } else { Err(other()) }
    }

    /// Tries with checksums, then without. Falls back on any error, because stores reject checksums in different ways.
    async fn upload(&self, path: &Path, file: &SpooledBackup) -> Result<(), StoreError> {
        let with_checksums =
            self.with_checksums.as_ref().filter(|_| !self.rejects_checksums.load(Ordering::Relaxed));
        let Some(with_checksums) = with_checksums else { return send(&self.s3, path, file).await };
        let Err(refused) = send(with_checksums, path, file).await else { return Ok(()) };
        if send(&self.s3, path, file).await.is_err() {
            return Err(refused);
        }
        self.rejects_checksums.store(true, Ordering::Relaxed);
        Ok(())
    }
}

fn unusable(error: &object_store::Error) -> StoreError {
    StoreError::of(root_cause(error))
}

/// The library has already retried the failures that may pass.
fn failed(error: object_store::Error) -> StoreError {
    match error {
        object_store::Error::PermissionDenied { .. } | object_store::Error::Unauthenticated { .. } => {
            StoreError(format!(
                "the bucket refuses this node until its credentials or permissions change: {error}"
            ))
        }
        other => StoreError::of(other),
    }
}

async fn send(s3: &AmazonS3, path: &Path, file: &SpooledBackup) -> Result<(), StoreError> {
    let mut content = file.reader().map_err(StoreError::of)?;
    if file.bytes().map_err(StoreError::of)? <= PART_BYTES as u64 {
        let mut whole = Vec::new();
        content.read_to_end(&mut whole).map_err(StoreError::of)?;
        return s3.put(path, PutPayload::from(whole)).await.map(drop).map_err(failed);
    }
    let upload = s3.put_multipart(path).await.map_err(failed)?;
    let mut upload = WriteMultipart::new_with_chunk_size(upload, PART_BYTES);
    match send_parts(&mut upload, &mut content).await {
        // `finish` aborts the upload on failure.
        Ok(()) => upload.finish().await.map(drop).map_err(failed),
        Err(error) => {
            // Parts of an unfinished upload are not listed but are still billed.
            let _aborted = upload.abort().await;
            Err(error)
        }
    }
}

async fn send_parts(upload: &mut WriteMultipart, content: &mut impl Read) -> Result<(), StoreError> {
    loop {
        let mut chunk = vec![0; READ_BYTES];
        let read = content.read(&mut chunk).map_err(StoreError::of)?;
        if read == 0 {
            return Ok(());
        }
        chunk.truncate(read);
        upload.wait_for_capacity(PARTS_MAX).await.map_err(failed)?;
        upload.put(Bytes::from(chunk));
    }
}

impl BackupStore for S3Backups {
    fn location(&self) -> String {
        format!("s3://{}/{}", self.location.bucket, self.location.prefix)
    }

    fn list(&self) -> BoxFuture<'_, Result<Vec<StoredFile>, StoreError>> {
        Box::pin(async move {
            let prefix =
                (!self.location.prefix.is_empty()).then(|| Path::from(self.location.prefix.as_str()));
            let prefix = prefix.as_ref();
            let list =
                |store: Arc<Store>| async move { store.s3.list_with_delimiter(prefix).await.map_err(failed) };
            let listed = self.bucket().await?.run(list).await?;
            let files = listed.objects.iter().filter_map(|object| {
                Some(StoredFile { name: object.location.filename()?.to_owned(), bytes: object.size })
            });
            let unverified = self.unverified();
            Ok(files.filter(|file| !unverified.contains(&file.name)).collect())
        })
    }

    fn put<'a>(&'a self, name: &'a str, file: SpooledBackup) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            // An earlier attempt may have stored this very file.
            self.unverified().remove(name);
            self.remove_unverified().await;
            {
                // The upload may succeed even if its response is lost.
                let mut unverified = self.unverified();
                unverified.insert(name.to_owned());
                if unverified.len() > UNVERIFIED_MAX {
                    unverified.pop_first();
                }
            }
            let path = &self.path(name);
            let file = &file;
            let bucket = self.bucket().await?;
            let uploaded =
                bucket.run(|store: Arc<Store>| async move { store.upload(path, file).await }).await;
            // Only the content tells. After a lost response, a write-once bucket refuses the retry of what it
            // has stored.
            let verified =
                bucket.run(|store: Arc<Store>| async move { store.verify_upload(path, file).await }).await;
            let kept = verified.map_err(|error| uploaded.err().unwrap_or(error));
            match kept {
                Ok(()) => drop(self.unverified().remove(name)),
                Err(_) => self.remove_unverified().await,
            }
            kept
        })
    }

    fn get<'a>(
        &'a self,
        name: &'a str,
        spool_dir: &'a std::path::Path,
    ) -> BoxFuture<'a, Result<SpooledBackup, StoreError>> {
        Box::pin(async move {
            let path = &self.path(name);
            let get = |store: Arc<Store>| async move { store.s3.get(path).await.map_err(failed) };
            let object = self.bucket().await?.run(get).await?;
            progress::report(DOWNLOADING, 0, Some(object.meta.size));
            let chunks = object.into_stream().inspect_ok(|chunk| progress::advance(DOWNLOADING, chunk.len()));
            let received = SpooledBackup::receive(spool_dir, chunks).await;
            received.map_err(|error| {
                StoreError(format!("download failed: {}", error.detail().unwrap_or("it was interrupted")))
            })
        })
    }

    /// The library passes S3's error code on only as part of the response's body.
    fn is_in_cold_storage(&self, error: &StoreError) -> bool {
        error.0.contains("<Code>InvalidObjectState</Code>")
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            let path = &self.path(name);
            let delete = |store: Arc<Store>| async move { store.s3.delete(path).await.map_err(failed) };
            self.bucket().await?.run(delete).await
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_s3_location() {
        let parsed = S3Location::parse("s3://bucket/vault/prod/");
        assert_eq!(parsed, Some(S3Location { bucket: "bucket".to_owned(), prefix: "vault/prod".to_owned() }));
        assert!(S3Location::parse("s3://bucket").is_some_and(|location| location.prefix.is_empty()));
        for text in ["", "bucket", "s3://", "https://bucket/a", "s3://b/with space", "s3:///a"] {
            assert_eq!(S3Location::parse(text), None, "{text}");
        }
    }
}
