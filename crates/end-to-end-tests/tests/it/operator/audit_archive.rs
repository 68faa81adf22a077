//! The audit log's retention time and archive, and searches that don't reach everything.

use std::fs;
use std::time::Duration;

use hyperion_vault_audit::{ArchiveName, ClosedSegment};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_fixtures::s3_store::{Faults, S3Store};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{expect_code, program, run};
use crate::vault::{Vault, expect};

const SMALL_LOG: [(&str, &str); 4] = [
    ("VAULT_AUDIT_SEGMENT_BYTES", "65536"),
    ("VAULT_AUDIT_SEGMENTS_MAX", "1"),
    ("VAULT_AUDIT_ANCHOR_SECS", "1"),
    ("VAULT_AUDIT_RETENTION_DAYS", "365"),
];
const STATUS: &str = "/v1/admin/audit/status";
const HEADS: &str = "/v1/admin/audit/heads";
const PROBLEMS: &str = "/v1/admin/problems";

fn active_from(vault: &Vault) -> u64 {
    let newest = ClosedSegment::list(&vault.audit_path()).unwrap().pop();
    newest.map_or(1, |segment| segment.name("", 1).unwrap().unwrap().last_seq + 1)
}

/// Writes long records until `count` more segments are closed. Each rotation may delete what expired before it.
async fn close_segments(vault: &Vault, count: usize) {
    // The name must be valid, because the log only counts repeated refusals.
    let path = format!("/v1/versions/{}", "ü".repeat(250));
    for _ in 0..count {
        wait_until_anchored(vault).await;
        let before = active_from(vault);
        while active_from(vault) == before {
            vault.expect(Method::GET, &path, Value::Null, 404).await;
        }
    }
}

/// Waits for two more anchors, because the next one may have been taken before this call.
async fn wait_until_anchored(vault: &Vault) {
    let newest = |heads: &Value| {
        let anchored = heads["nodes"][0]["trails"][0]["heads"].as_array()?;
        anchored.iter().filter_map(|head| head["seq"].as_u64()).max()
    };
    for _ in 0..2 {
        let before = newest(&vault.expect(Method::GET, HEADS, Value::Null, 200).await);
        wait_for(vault, HEADS, |heads| newest(heads) > before).await;
    }
}

async fn wait_for(vault: &Vault, path: &str, condition: impl Fn(&Value) -> bool) {
    let started = Instant::now();
    loop {
        let found = vault.expect(Method::GET, path, Value::Null, 200).await;
        if condition(&found) {
            return;
        }
        assert!(started.elapsed() < Duration::from_secs(40), "{found}");
        sleep(Duration::from_millis(200)).await;
    }
}

async fn wait_for_problems(vault: &Vault, expected: &[&str]) {
    wait_for(vault, PROBLEMS, |list| {
        let codes =
            list["problems"].as_array().unwrap().iter().map(|problem| problem["code"].as_str().unwrap());
        codes.filter(|code| code.starts_with("audit_")).eq(expected.iter().copied())
    })
    .await;
}

async fn wait_until_archived(vault: &Vault) {
    let is_current = |archive: &Value| archive["last_seq"] == active_from(vault) - 1;
    wait_for(vault, STATUS, |status| {
        status["nodes"][0]["archives"].as_array().unwrap().iter().all(is_current)
    })
    .await;
}

/// Segments are deleted at the first rotation after their expiry was anchored.
async fn delete_expired_segments(vault: &Vault) {
    wait_for(vault, HEADS, |heads| heads["nodes"][0]["trails"][0]["kept_from"].as_u64() > Some(1)).await;
    close_segments(vault, 1).await;
}

fn aws_settings(s3: &S3Store) -> [(&'static str, &str); 5] {
    [
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_ENDPOINT_URL_S3", s3.url.as_str()),
        ("AWS_REGION", "us-east-1"),
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
    ]
}

/// Regression test: a lost response stopped the archive, and any file with a segment's name counted as its copy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_truncated_copy_in_a_write_once_bucket_keeps_its_segment_and_holds_up_no_other() {
    let faults = Faults { overwrites: true, removals: true, lost_responses: true, ..Faults::default() };
    let s3 = S3Store::start(faults).await;
    let aws = aws_settings(&s3);
    let archive = [("VAULT_AUDIT_ARCHIVE", "true"), ("VAULT_BACKUP_S3_URL", "s3://bucket/vault")];
    let mut vault = Vault::start(&[&SMALL_LOG[..], &aws[..], &archive[..]].concat());
    let copies =
        || Vec::from_iter(s3.content().objects.keys().filter(|key| key.contains("/audit/")).cloned());
    close_segments(&vault, 1).await;
    wait_until_archived(&vault).await;
    let first = copies().remove(0);
    s3.content().objects.get_mut(&first).unwrap().pop();
    close_segments(&vault, 1).await;
    wait_for_problems(&vault, &["audit_archive_failing"]).await;
    assert!(copies().len() >= 2);
    delete_expired_segments(&vault).await;
    assert_eq!(ClosedSegment::list(&vault.audit_path()).unwrap()[0].first_seq, 1);

    s3.faults(Faults::default());
    // A closed segment brings the next attempt forward, and leaves room for the records of the remaining steps.
    close_segments(&vault, 1).await;
    wait_until_archived(&vault).await;
    wait_for_problems(&vault, &[]).await;
    let mut verify = program(&vault, &["audit", "verify", "--archive", "s3://bucket/vault"]);
    expect_code(&verify.envs(aws).output().unwrap(), 0, "OK, records 1 to");

    // After a restart, a copy that cannot be read counts only if it is in cold storage.
    vault.kill();
    s3.faults(Faults { reads: true, ..Faults::default() });
    vault.resume();
    wait_for(&vault, STATUS, |status| status.to_string().contains("refuses this node")).await;
    vault.kill();
    s3.faults(Faults { cold_storage: true, ..Faults::default() });
    vault.resume();
    wait_until_archived(&vault).await;
}

#[tokio::test]
async fn reports_a_log_that_falls_short() {
    let vault = Vault::start(&SMALL_LOG);
    wait_for_problems(&vault, &[]).await;
    close_segments(&vault, 2).await;
    wait_for_problems(&vault, &["audit_retention_short"]).await;
    expect_code(&run(&vault, &["audit", "status"]), 0, "under a day");
    expect_code(&run(&vault, &["audit", "search", "--since", "1h"]), 0, "\"seq\":1,");

    delete_expired_segments(&vault).await;
    wait_for_problems(&vault, &["audit_retention_short", "audit_records_missing"]).await;
    expect_code(&run(&vault, &["audit", "search", "--since", "1h"]), 1, "node 1 reaches back only to");
    expect_code(&run(&vault, &["audit", "search", "--name", "none"]), 0, "node 1 reaches back only to");
}

/// Regression test: with default settings, a node deleted the day's records and reported nothing.
#[tokio::test]
async fn reports_recent_deletions_until_a_retention_time_is_chosen() {
    let mut vault = Vault::start(&SMALL_LOG[..3]);
    wait_for_problems(&vault, &[]).await;
    close_segments(&vault, 2).await;
    wait_for_problems(&vault, &["audit_retention_short"]).await;
    delete_expired_segments(&vault).await;
    wait_for_problems(&vault, &["audit_retention_short", "audit_records_missing"]).await;

    vault.terminate();
    vault.set("VAULT_AUDIT_RETENTION_DAYS", "0");
    vault.resume();
    wait_for_problems(&vault, &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn archives_through_an_outage_and_verifies_both_destinations() {
    let s3 = S3Store::start(Faults { reads: true, ..Faults::default() }).await;
    let aws = aws_settings(&s3);
    let root = tempfile::tempdir().unwrap();
    let directory = root.path().to_str().unwrap();
    let bucket = "s3://bucket/vault";
    let archive =
        [("VAULT_AUDIT_ARCHIVE", "true"), ("VAULT_BACKUP_DIR", directory), ("VAULT_BACKUP_S3_URL", bucket)];
    let vault = Vault::start(&[&SMALL_LOG[..], &aws[..], &archive[..]].concat());
    close_segments(&vault, 2).await;
    delete_expired_segments(&vault).await;
    wait_for_problems(&vault, &["audit_archive_failing"]).await;
    expect_code(&run(&vault, &["audit", "status"]), 0, "FAILING: failed to read back");

    s3.faults(Faults::default());
    close_segments(&vault, 1).await;
    wait_until_archived(&vault).await;
    let folder = root.path().join("audit/node-1");
    let listed = fs::read_dir(&folder).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = listed.filter_map(|name| ArchiveName::parse(&name)).collect();
    names.sort();
    let expired =
        ArchiveName { trail: 0, since: Timestamp::EPOCH, until: Timestamp::EPOCH, ..names[0].clone() };
    let foreign = ArchiveName { cluster: "0".repeat(8), ..expired.clone() };
    for name in [&expired, &foreign] {
        fs::write(folder.join(name.to_string()), "").unwrap();
    }
    close_segments(&vault, 1).await;
    wait_until_archived(&vault).await;
    wait_for_problems(&vault, &[]).await;
    assert_eq!([expired, foreign].map(|name| folder.join(name.to_string()).exists()), [false, true]);
    assert!(ClosedSegment::list(&vault.audit_path()).unwrap()[0].first_seq > 1);

    expect_code(
        &run(&vault, &["audit", "verify", "--archive", directory]),
        2,
        "choose one with --cluster-id",
    );
    let url = format!("http://{}", vault.address());
    let verify_with = |destination: &str, options: &[&str]| {
        let mut command = program(&vault, &["audit", "verify", "--archive", destination, "--against", &url]);
        command.arg("--cluster-id").arg(&names[0].cluster).arg("--path").arg(vault.audit_path());
        command.args(options).envs(aws).output().unwrap()
    };
    let verify = |destination: &str| verify_with(destination, &[]);
    let accepted = || verify_with(directory, &["--accept-discarded"]);
    for destination in [directory, bucket] {
        expect_code(&verify(destination), 0, "audit/node-1: OK, records 1 to");
    }
    fs::remove_file(folder.join(names[1].to_string())).unwrap();
    expect_code(&verify(directory), 1, &format!("missing from here through {}", names[1].last_seq));
    expect_code(&accepted(), 0, &format!("missing from here through {}", names[1].last_seq));
    fs::remove_file(folder.join(names[0].to_string())).unwrap();
    expect_code(&verify(directory), 1, &format!("FAILED: records 1 to {} are not in", names[1].last_seq));
    expect_code(&accepted(), 0, &format!("records 1 to {} are not in", names[1].last_seq));
}

#[tokio::test]
async fn verifies_a_log_of_which_nothing_is_archived_yet() {
    let vault = Vault::start(&SMALL_LOG);
    wait_for(&vault, HEADS, |heads| heads["nodes"][0].is_object()).await;
    let root = tempfile::tempdir().unwrap();
    let folder = root.path().join("audit/node-1");
    fs::create_dir_all(&folder).unwrap();
    let url = format!("http://{}", vault.address());
    let verify = || {
        let mut command = program(&vault, &["audit", "verify", "--against", &url]);
        command.arg("--archive").arg(root.path()).arg("--path").arg(vault.audit_path()).output().unwrap()
    };
    expect_code(&verify(), 0, "no closed segment");

    let earlier = Vault::start(&SMALL_LOG);
    close_segments(&earlier, 1).await;
    let segment = ClosedSegment::list(&earlier.audit_path()).unwrap().remove(0);
    let name = segment.name("abababab", 0).unwrap().unwrap();
    segment.compress(&mut fs::File::create(folder.join(name.to_string())).unwrap()).unwrap();
    expect_code(&verify(), 0, "of trail 0");
}

#[tokio::test]
async fn searches_by_person_and_time() {
    let vault = Vault::start(&[]);
    vault.expect(Method::POST, "/v1/sys/auth/staff", json!({"type": "userpass"}), 204).await;
    let password = json!({"password": "correct horse battery"});
    for user in ["ada", "nevada"] {
        vault.expect(Method::POST, &format!("/v1/auth/staff/users/{user}"), password.clone(), 204).await;
        let login =
            expect(vault.request(Method::POST, &format!("/v1/auth/staff/login/{user}")).json(&password), 200)
                .await;
        let request = vault.request(Method::DELETE, &format!("/v1/secrets/of-{user}"));
        expect(request.bearer_auth(login["auth"]["client_token"].as_str().unwrap()), 403).await;
    }
    for (filter, expected) in [
        (["--person", "Ada"], &["of-ada"][..]),
        (["--person", "staff/nevada"], &["of-nevada"][..]),
        (["--name", "/secret/"], &["of-nevada", "of-ada"][..]),
        (["--since", "1h"], &["of-nevada", "of-ada"][..]),
        (["--until", "2020-01-01"], &[][..]),
    ] {
        let output =
            program(&vault, &["audit", "search", "--outcome", "denied"]).args(filter).output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        let records = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
        let names: Vec<_> = records.map(|record| record.unwrap()["name"].clone()).collect();
        assert_eq!(names, expected, "{filter:?}");
    }
    expect_code(&run(&vault, &["audit", "search", "--person", "nobody"]), 0, "no record matches");
    expect_code(&run(&vault, &["audit", "search", "-n", "1"]), 0, "stopped at the limit of 1");
    expect_code(&run(&vault, &["audit", "search", "--since", "2026"]), 2, "must be an age");
    vault.expect(Method::GET, "/v1/admin/audit/search?cursor=x", Value::Null, 400).await;
}

#[tokio::test]
async fn an_altered_segment_does_not_replace_its_copy() {
    let root = tempfile::tempdir().unwrap();
    let directory = root.path().to_str().unwrap();
    let archive = [("VAULT_AUDIT_ARCHIVE", "true"), ("VAULT_BACKUP_DIR", directory)];
    let mut vault = Vault::start(&[&SMALL_LOG[..], &archive[..]].concat());
    close_segments(&vault, 1).await;
    wait_until_archived(&vault).await;
    let is_past = |heads: &Value| {
        heads["nodes"][0]["trails"][0]["heads"][0]["seq"].as_u64() > Some(active_from(&vault))
    };
    wait_for(&vault, HEADS, is_past).await;
    vault.kill();
    for file in fs::read_dir(vault.audit_path().with_file_name("")).unwrap() {
        let path = file.unwrap().path();
        if path != vault.audit_path() {
            fs::write(&path, fs::read_to_string(&path).unwrap().replacen("secret.", "Secret.", 1)).unwrap();
        }
    }
    vault.resume();
    wait_for(&vault, PROBLEMS, |list| list.to_string().contains("differs from the segment")).await;
    expect_code(&run(&vault, &["audit", "verify", "--archive", directory]), 0, "OK, records 1 to");
}
