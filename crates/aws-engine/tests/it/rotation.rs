//! `config/rotate-root`.

use std::time::Duration;

use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_engine::Verb::Write;
use hyperion_vault_engine::{Engine, Exposure};
use hyperion_vault_fixtures::iam::{ROOT_KEY, ROOT_SECRET, ROOT_USER};
use serde_json::{Value, json};

use crate::fixture::{Fault, Fixture, NODE_KEY};

const ROTATE: &str = "config/rotate-root";

/// Checks that the stored key works and is the user's only one. Returns its ID.
async fn settled_key(fixture: &Fixture) -> String {
    fixture.read("creds/session", Value::Null).await;
    let stored = fixture.read("config/root", Value::Null).await["access_key"].as_str().unwrap().to_owned();
    assert_eq!(fixture.iam().keys_of(ROOT_USER), [stored.as_str()]);
    stored
}

fn exposure(fixture: &Fixture, key: &str) -> Exposure {
    let mut routes = fixture.engine.routes().iter();
    let resource = routes.find(|route| route.remedy().is_some()).unwrap().resource.unwrap();
    fixture.engine.exposure(&fixture.host, resource, key, Timestamp::EPOCH).unwrap()
}

#[tokio::test(start_paused = true)]
async fn rotation_replaces_the_key_once_aws_knows_the_new_one() {
    let fixture = Fixture::new().await;
    fixture.iam().lag = 10;
    assert_eq!(exposure(&fixture, ROOT_KEY), Exposure::Current);
    let mut keys = vec![ROOT_KEY.to_owned()];
    for _ in 0..2 {
        assert_eq!(fixture.write(ROTATE, Value::Null).await, "");
        let key = settled_key(&fixture).await;
        assert!(!keys.contains(&key));
        keys.push(key);
    }
    assert_eq!(
        [ROOT_KEY, "AKIAOTHER"].map(|key| exposure(&fixture, key)),
        [Exposure::Ended, Exposure::Missing]
    );
}

#[tokio::test(start_paused = true)]
async fn no_fault_loses_the_key_or_leaves_a_second_one() {
    for fault in [Fault::CrashBefore, Fault::CrashAfter, Fault::LostResponse, Fault::Throttling] {
        for after in 0.. {
            let fixture = Fixture::new().await;
            if !fixture.interrupt(after, fault, fixture.call(Write, ROTATE, Value::Null)).await {
                assert_eq!(after, 5);
                break;
            }
            fixture.read("creds/session", Value::Null).await;
            // The recovery is interrupted too.
            fixture.interrupt(after % 2, fault, fixture.wait_a_minute()).await;
            fixture.wait_a_minute().await.unwrap();
            let key = settled_key(&fixture).await;
            assert_eq!(
                exposure(&fixture, ROOT_KEY) == Exposure::Current,
                key == ROOT_KEY,
                "{fault:?} after {after}"
            );
            fixture.write(ROTATE, Value::Null).await;
            assert_ne!(settled_key(&fixture).await, key);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_old_key_stays_until_sts_knows_the_new_one() {
    let fixture = Fixture::new().await;
    fixture.iam().sts_lag = 15;
    assert_eq!(fixture.write(ROTATE, Value::Null).await, "");
    let calls = fixture.iam().calls.len();
    fixture.read("creds/session", Value::Null).await;
    assert_eq!(fixture.iam().calls.len(), calls + 1);
}

#[tokio::test(start_paused = true)]
async fn a_slow_key_is_switched_in_the_background() {
    let fixture = Fixture::new().await;
    fixture.iam().lag = 70;
    assert!(fixture.write(ROTATE, Value::Null).await.contains("the old one still works"));
    fixture.refuses(Write, "config/root", json!({"region": "eu-west-1"}), "in progress").await;
    assert!(fixture.wait_a_minute().await.unwrap_err().to_string().contains("does not accept"));
    assert_eq!(exposure(&fixture, ROOT_KEY), Exposure::Current);
    fixture.wait_a_minute().await.unwrap();
    assert_ne!(settled_key(&fixture).await, ROOT_KEY);
}

/// Regression test: these requests failed with "a rotation of the access key is in progress".
#[tokio::test(start_paused = true)]
async fn changes_wait_for_a_running_rotation() {
    for (path, body) in [(ROTATE, Value::Null), ("config/root", json!({"region": "eu-west-1"}))] {
        let fixture = Fixture::new().await;
        assert!(fixture.interrupt(2, Fault::CrashBefore, fixture.call(Write, ROTATE, Value::Null)).await);
        let finish = async { fixture.wait_a_minute().await.unwrap() };
        assert_eq!(fixture.host.during_wait(fixture.call(Write, path, body), finish).await.err(), None);
        assert_ne!(settled_key(&fixture).await, ROOT_KEY);
    }
}

/// Regression test: the request failed with a conflict if the leader finished an interrupted rotation first.
#[tokio::test(start_paused = true)]
async fn a_rotation_continues_after_the_leader_has_overtaken_it() {
    let fixture = Fixture::new().await;
    fixture.iam().denied.push("DeleteAccessKey");
    fixture.refuses(Write, ROTATE, Value::Null, "AccessDenied").await;
    assert!(fixture.wait_a_minute().await.is_err());
    fixture.iam().denied.clear();

    fixture.inject(0, Fault::Throttling);
    let request = fixture.host.during_wait(fixture.call(Write, ROTATE, Value::Null), async {});
    let leader = async {
        tokio::time::sleep(Duration::from_millis(1)).await;
        fixture.host.advance(&fixture.engine, Seconds::ZERO).await.unwrap();
        settled_key(&fixture).await
    };
    let (result, key_of_leader) = tokio::join!(request, leader);
    assert_eq!(result.err(), None);
    assert_ne!(settled_key(&fixture).await, key_of_leader);
}

#[tokio::test(start_paused = true)]
async fn an_old_key_that_cannot_be_deleted_still_counts_as_current() {
    let fixture = Fixture::new().await;
    fixture.iam().denied.push("DeleteAccessKey");
    fixture.refuses(Write, ROTATE, Value::Null, "iam:DeleteAccessKey with AccessDenied").await;
    assert!(fixture.wait_a_minute().await.is_err());
    assert_eq!(exposure(&fixture, ROOT_KEY), Exposure::Current);
    fixture.iam().denied.clear();
    fixture.wait_a_minute().await.unwrap();
    assert_ne!(settled_key(&fixture).await, ROOT_KEY);
}

#[tokio::test(start_paused = true)]
async fn a_second_key_stops_a_rotation_and_is_kept() {
    let fixture = Fixture::new().await;
    fixture.write(ROTATE, Value::Null).await;
    let now = fixture.iam().last("DeleteAccessKey").time;
    fixture.iam().add_key(ROOT_USER, "AKIAPERSON", now);
    for _ in 0..2 {
        fixture.refuses(Write, ROTATE, Value::Null, "also has the access key AKIAPERSON").await;
        fixture.wait_a_minute().await.unwrap();
    }
    assert!(fixture.iam().owner_of("AKIAPERSON").is_some());
}

/// IAM does not tell who created a key, so the manual and the error name this exception.
#[tokio::test(start_paused = true)]
async fn a_persons_key_is_deleted_only_within_six_minutes_of_an_unanswered_attempt() {
    for (fault, seconds_later, is_kept) in
        [(Fault::CrashBefore, 10, false), (Fault::CrashBefore, 360, true), (Fault::Throttling, 10, true)]
    {
        let fixture = Fixture::new().await;
        fixture.write("config/root", json!({"max_retries": 0})).await;
        assert!(fixture.interrupt(1, fault, fixture.call(Write, ROTATE, Value::Null)).await);
        let began = fixture.iam().last("ListAccessKeys").time;
        fixture.iam().add_key(ROOT_USER, "AKIAPERSON", began + Duration::from_secs(seconds_later));
        fixture.host.advance(&fixture.engine, Seconds::new(3_600)).await.unwrap();
        assert_eq!(fixture.iam().owner_of("AKIAPERSON").is_some(), is_kept, "{fault:?}, {seconds_later} s");
    }
    let fixture = Fixture::new().await;
    fixture.inject(1, Fault::LostResponse);
    fixture
        .refuses(Write, ROTATE, Value::Null, "create no key for this IAM user in the next 6 minutes")
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_request_in_flight_switches_to_the_new_key() {
    let fixture = Fixture::new().await;
    fixture.inject(2, Fault::Throttling);
    let rotation = async {
        tokio::time::sleep(Duration::from_millis(1)).await;
        fixture.write(ROTATE, Value::Null).await
    };
    let (issued, _) = tokio::join!(fixture.read("creds/user", Value::Null), rotation);
    assert!(fixture.iam().owner_of(issued["access_key"].as_str().unwrap()).is_some());
    assert_ne!(fixture.iam().last("PutUserPolicy").access_key, ROOT_KEY);
}

#[tokio::test(start_paused = true)]
async fn a_restore_keeps_the_newer_key_from_either_side() {
    let fixture = Fixture::new().await;
    let old = fixture.host.backup();
    fixture.write(ROTATE, Value::Null).await;
    let new = fixture.host.backup();
    fixture.host.restore(&fixture.engine, &old).await.unwrap();
    let key = settled_key(&fixture).await;
    let copy = Fixture::empty();
    for backup in [&old, &new] {
        copy.host.restore(&copy.engine, backup).await.unwrap();
    }
    assert_eq!(copy.read("config/root", Value::Null).await["access_key"], key);
}

/// Terraform sends the configured key again, with its own ID or with the one that it has read.
#[tokio::test(start_paused = true)]
async fn an_outdated_configuration_does_not_replace_a_rotated_key() {
    let fixture = Fixture::new().await;
    fixture.write(ROTATE, Value::Null).await;
    let key = settled_key(&fixture).await;
    let outdated = json!({"access_key": ROOT_KEY, "secret_key": ROOT_SECRET});
    fixture.refuses(Write, "config/root", outdated, "ignore_changes").await;
    let mixed = json!({"access_key": key, "secret_key": ROOT_SECRET});
    assert!(fixture.write("config/root", mixed).await.contains("secret_key was ignored"));
    assert_eq!(settled_key(&fixture).await, key);
}

#[tokio::test(start_paused = true)]
async fn a_shared_key_is_not_rotated() {
    let first = Fixture::new().await;
    let mut second = Fixture::new().await;
    second.host.join(&first.host);
    second.refuses(Write, ROTATE, Value::Null, "another mount uses").await;
    second.write("config/root", json!({"access_key": NODE_KEY, "secret_key": "node"})).await;
    second.refuses(Write, ROTATE, Value::Null, "the node itself uses").await;
    assert!(second.iam().calls.is_empty());
}
