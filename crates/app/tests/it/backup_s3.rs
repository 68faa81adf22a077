//! Backups in S3-compatible storage, in processes whose environment says where that is, as it does for AWS's own tools.

use std::convert::Infallible;
use std::io::Write;

use bytes::Bytes;
use futures::stream;
use hyperion_vault_app::backup::{BackupStore, S3Backups, S3Location, SpooledBackup};
use tokio::process::Command;

use crate::s3_store::{Refuses, S3Store};

const NAME: &str = "hyperion-vault-00000000-20260101T000000Z-00000000000000000001.jsonl";
const KEY: &str = "vaults/prod/hyperion-vault-00000000-20260101T000000Z-00000000000000000001.jsonl";
/// The names of the tests that a child runs have these sizes in them.
const SMALL: usize = 5_000;
/// So much is sent in two parts.
const LARGE: usize = 17_000_000;

/// What the child says.
#[derive(Debug, PartialEq, Eq)]
struct Said {
    /// Empty where the backup was kept, else why it wasn't.
    error: String,
    /// What counts as kept then.
    names: Vec<String>,
}

/// Keeps a backup of this size, in a process with these variables and no others.
async fn keep(environment: &[(&str, &str)], bytes: usize) -> Said {
    let process = Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "--nocapture", &format!("backup_s3::keeps_{bytes}_bytes")])
        .env_clear()
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .envs(environment.iter().copied())
        .output()
        .await
        .unwrap();
    let said = String::from_utf8(process.stdout).unwrap();
    assert!(process.status.success(), "{said}");
    let after = |word| said.lines().find_map(|line| line.strip_prefix(word)).expect(&said);
    Said {
        error: after("ERROR ").to_owned(),
        names: after("NAMES ").split_whitespace().map(str::to_owned).collect(),
    }
}

#[tokio::test]
#[ignore = "run by those below, in an environment of its own"]
async fn keeps_5000_bytes() {
    keep_here(SMALL).await;
}

#[tokio::test]
#[ignore = "run by those below, in an environment of its own"]
async fn keeps_17000000_bytes() {
    keep_here(LARGE).await;
}

async fn keep_here(bytes: usize) {
    let dir = tempfile::tempdir().unwrap();
    let upload = stream::iter([Ok::<_, Infallible>(Bytes::from(content(bytes)))]);
    let file = SpooledBackup::receive(dir.path(), upload).await.unwrap();
    let backups = S3Backups::from_env(S3Location::parse("s3://bucket/vaults/prod").unwrap()).unwrap();
    let kept = backups.keep(NAME, file).await;
    let error = kept.err().map(|error| error.to_string().replace('\n', " ")).unwrap_or_default();
    let names = backups.names().await.unwrap().join(" ");
    let mut stdout = std::io::stdout();
    writeln!(stdout, "\nERROR {error}\nNAMES {names}").unwrap();
}

fn content(bytes: usize) -> Vec<u8> {
    let mut content = b"no two parts of this are the same".repeat(bytes / 33 + 1);
    content.truncate(bytes);
    content
}

fn environment(store: &S3Store) -> [(&str, &str); 4] {
    [
        ("AWS_ENDPOINT_URL_S3", &store.url),
        ("AWS_REGION", "us-east-1"),
        ("AWS_ACCESS_KEY_ID", "of-the-environment"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
    ]
}

/// One that couldn't be read back stayed where it was, and counted as the newest backup for a whole interval.
#[tokio::test]
async fn what_cannot_be_read_back_is_removed_and_counts_as_none_even_where_it_stays() {
    let store = S3Store::start(Refuses { reads: true, ..Refuses::default() }).await;
    for removals in [false, true] {
        store.refuses(Refuses { reads: true, removals, ..Refuses::default() });
        let said = keep(&environment(&store), SMALL).await;
        assert!(said.error.contains("it can't be read back"), "{}", said.error);
        assert_eq!(said.names, [""; 0]);
        assert_eq!(store.content().objects.contains_key(KEY), removals);
    }
    store.refuses(Refuses::default());
    let said = keep(&environment(&store), SMALL).await;
    assert_eq!(said, Said { error: String::new(), names: vec![NAME.to_owned()] });
    assert_eq!(store.content().objects[KEY], content(SMALL));
}

/// A bucket with Object Lock refused every part, for want of a checksum.
#[tokio::test]
async fn a_bucket_gets_checksums_where_it_asks_for_them_and_none_where_it_takes_none() {
    for (no_checksum, checksum) in [(true, false), (false, true)] {
        let store = S3Store::start(Refuses { no_checksum, checksum, ..Refuses::default() }).await;
        for bytes in [SMALL, LARGE] {
            assert_eq!(keep(&environment(&store), bytes).await.error, "");
            assert!(store.content().objects[KEY] == content(bytes), "{bytes}");
        }
        assert!(store.content().open_uploads.is_empty());
    }
}

/// Its parts stayed in the bucket, listed nowhere and paid for.
#[tokio::test]
async fn an_upload_that_fails_leaves_nothing_open() {
    for part in [1, 2] {
        let store = S3Store::start(Refuses { part: Some(part), ..Refuses::default() }).await;
        assert_ne!(keep(&environment(&store), LARGE).await.error, "");
        let content = store.content();
        assert!(content.open_uploads.is_empty() && content.objects.is_empty());
    }
}

#[tokio::test]
async fn a_profile_says_who_asks_and_where() {
    let (store, dir) = (S3Store::start(Refuses::default()).await, tempfile::tempdir().unwrap());
    let (config, credentials) = (dir.path().join("config"), dir.path().join("credentials"));
    let own = "services = own\nregion = eu-central-1\n[services own]\ns3 =\n  endpoint_url = ";
    std::fs::write(&config, format!("[profile backups]\n{own}{}\n", store.url)).unwrap();
    let keys = "aws_access_key_id = of-the-profile\naws_secret_access_key = secret";
    std::fs::write(&credentials, format!("[backups]\n{keys}\n")).unwrap();
    let environment = [
        ("AWS_PROFILE", "backups"),
        ("AWS_CONFIG_FILE", config.to_str().unwrap()),
        ("AWS_SHARED_CREDENTIALS_FILE", credentials.to_str().unwrap()),
    ];
    assert_eq!(keep(&environment, SMALL).await.error, "");
    assert!(store.content().asked_by.iter().all(|key| key == "of-the-profile"));
    assert!(store.content().objects.contains_key(KEY));
}
