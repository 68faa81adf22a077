//! `config/root` and `config/lease`. `crates/end-to-end-tests/tests/it/engines/aws.rs` has the tests that need an admin.

use hyperion_vault_core::time::Seconds;
use hyperion_vault_engine::Verb::{Read, Write};
use hyperion_vault_engine::{Engine, Host};
use hyperion_vault_fixtures::iam::{ROOT_KEY, ROOT_SECRET};
use serde_json::{Value, json};

use crate::fixture::Fixture;

#[tokio::test(start_paused = true)]
async fn a_mount_without_a_key_does_not_use_the_nodes_identity() {
    let fixture = Fixture::empty();
    fixture.write("roles/user", json!({"credential_type": "iam_user"})).await;
    fixture.refuses(Read, "creds/user", Value::Null, "no AWS identity").await;
    assert!(
        fixture
            .write("config/root", json!({"access_key": "", "secret_key": ""}))
            .await
            .contains("no AWS identity")
    );
    fixture.refuses(Read, "creds/user", Value::Null, "no AWS identity").await;
    fixture.refuses(Write, "config/root", json!({"use_node_identity": true}), "only an admin").await;
    assert!(fixture.iam().calls.is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_empty_access_key_removes_the_key() {
    let fixture = Fixture::new().await;
    fixture.write("config/root", json!({"access_key": null})).await;
    fixture.read("creds/session", Value::Null).await;
    assert!(fixture.write("config/root", json!({"access_key": ""})).await.contains("is not deleted in AWS"));
    fixture.refuses(Read, "creds/session", Value::Null, "no AWS identity").await;
}

#[tokio::test(start_paused = true)]
async fn writes_keep_omitted_fields_and_reads_omit_the_secret() {
    let fixture = Fixture::new().await;
    fixture.write("config/root", json!({"region": "eu-west-1", "rotation_period": 0, "role_arn": ""})).await;
    fixture.write("config/root", json!({"access_key": format!("{ROOT_KEY}\r\n"), "secret_key": ""})).await;
    let shown = fixture.read("config/root", Value::Null).await;
    assert_eq!(
        [&shown["access_key"], &shown["region"], &shown["max_retries"]],
        [&json!(ROOT_KEY), &json!("eu-west-1"), &json!(-1)]
    );
    assert!(!shown.to_string().contains(ROOT_SECRET));
    let warning = fixture.write("config/root", json!({"access_key": "AKIANEXT", "secret_key": "next"})).await;
    assert!(warning.contains("AKIAROOT is not deleted"), "{warning}");
    assert!(
        fixture
            .write("config/root", json!({"iam_endpoint": "http://emulator:4566/"}))
            .await
            .contains("HTTPS")
    );
}

#[tokio::test(start_paused = true)]
async fn errors_name_the_field() {
    let fixture = Fixture::new().await;
    let before = fixture.read("config/root", Value::Null).await;
    for (body, cause) in [
        (json!({"access_key": "AKIANEXT"}), "set together"),
        (json!({"access_key": "a b", "secret_key": "c"}), "access key ID"),
        (json!({"region": "s3.example"}), "region must be"),
        (json!({"sts_endpoint": "https://user@host"}), "sts_endpoint must be"),
        (json!({"iam_endpoint": "https://host/path"}), "iam_endpoint must be"),
        (json!({"sts_fallback_regions": "eu-west-1"}), "same length"),
        (json!({"username_template": "{{.RoleName}}"}), "use .Type, .DisplayName, .PolicyName"),
        (json!({"username_template": "{{random 65}}"}), "truncate 64"),
        (json!({"rotation_period": "24h"}), "rotation_period is not supported"),
        (json!({"identity_token_audience": "a"}), "identity_token_audience is not supported"),
    ] {
        fixture.refuses(Write, "config/root", body, cause).await;
    }
    assert_eq!(fixture.read("config/root", Value::Null).await, before);
    fixture.refuses(Write, "config/lease", json!({"lease": "1h"}), "both required").await;
    for (verb, path) in [(Write, "static-roles/a"), (Read, "static-roles/a"), (Read, "static-creds/a")] {
        fixture.refuses(verb, path, Value::Null, "static roles are not supported").await;
    }
}

#[tokio::test(start_paused = true)]
async fn lease_settings_apply_to_users_and_their_renewals() {
    let fixture = Fixture::new().await;
    fixture.write("config/lease", json!({"lease": "30m", "lease_max": 7_200})).await;
    assert_eq!(
        fixture.read("config/lease", Value::Null).await,
        json!({"lease": "30m0s", "lease_max": "2h0m0s"})
    );
    fixture.read("creds/user", Value::Null).await;
    let lease = &fixture.host.leases()[0];
    assert_eq!(lease.expires_at.since(fixture.host.now()), Seconds::new(1_800));
    assert_eq!(
        fixture.engine.renewal_limits(&fixture.host, lease).unwrap().unwrap().max_ttl,
        Seconds::new(7_200)
    );
}
