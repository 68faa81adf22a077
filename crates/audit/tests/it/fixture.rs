//! Sample events and logs.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use hyperion_vault_audit::{Action, Actor, AuditConfig, AuditLog, AuditSync, BatchSecret, Event, Outcome};

use crate::audit_fixture::{log_path, open};

/// Returns a configuration with small segments and unlimited retention.
pub(crate) fn small_segments(directory: &Path) -> AuditConfig {
    AuditConfig { segment_bytes_max: 2_000, segments_max: 0, ..AuditConfig::at(log_path(directory)) }
}

pub(crate) fn with_sync_always(config: AuditConfig) -> AuditConfig {
    AuditConfig { sync: AuditSync::Always, ..config }
}

pub(crate) fn read_event(name: &str) -> Event {
    Event {
        entity: None,
        request_id: format!("request-for-{name}"),
        actor: Actor::Anonymous,
        client: Some(IpAddr::from([10, 0, 0, 7])),
        action: Action::SecretRead,
        name: Some(name.to_owned()),
        mount: None,
        secrets: Vec::new(),
        version: Some(3),
        certificate: None,
        source: None,
        effect: None,
        retargeted: false,
        uid: None,
        generated: false,
        access: None,
        grants: Vec::new(),
        dropped_grants: None,
        claimed: None,
        rights: Vec::new(),
        pass: None,
        status: Some(200),
        outcome: Outcome::Ok,
        detail: None,
    }
}

/// Builds a batch read event from secret names and the versions returned.
pub(crate) fn batch_read_event(secrets: &[(&str, Option<u64>)]) -> Event {
    let secrets = secrets.iter().map(|(name, version)| BatchSecret {
        name: (*name).to_owned(),
        version: *version,
        uid: None,
        generated: false,
    });
    Event {
        action: Action::SecretBatchRead,
        name: None,
        secrets: secrets.collect(),
        version: None,
        ..read_event("batch")
    }
}

/// Writes `count` read events for `secret-1`, `secret-2` and so on, then closes the log.
pub(crate) async fn written_log(config: &AuditConfig, count: u64) -> AuditLog {
    let log = open(config);
    for number in 1..=count {
        log.append(read_event(&format!("secret-{number}"))).await.unwrap();
    }
    log.close().await.unwrap();
    log
}

/// Returns the segments, oldest first, followed by the active file.
pub(crate) fn files(path: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = std::fs::read_dir(path.parent().unwrap())
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|file| file != path && !file.to_string_lossy().ends_with(".lock"))
        .filter(|file| {
            ![".unarchived-", ".unreported-"].iter().any(|note| file.to_string_lossy().contains(note))
        })
        .collect();
    files.sort();
    files.push(path.to_owned());
    files
}

pub(crate) fn lines(file: &Path) -> Vec<String> {
    std::fs::read_to_string(file).unwrap().lines().map(str::to_owned).collect()
}
