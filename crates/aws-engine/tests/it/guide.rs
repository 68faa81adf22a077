//! The engine with exactly the policy that the guide prints.

use std::collections::BTreeSet;

use hyperion_vault_engine::Verb::Read;
use hyperion_vault_fixtures::iam::{Call, GROUP, PASSWORD, Policy};
use serde_json::{Value, json};

use crate::fixture::Fixture;

const GUIDE: &str = include_str!("../../../../docs/guides/aws-credentials.md");

async fn restricted() -> Fixture {
    let fixture = Fixture::new().await;
    fixture.iam().policy = Some(Policy::printed_in(GUIDE));
    fixture.iam().lag = 3;
    fixture
}

#[tokio::test(start_paused = true)]
async fn the_policy_allows_every_feature_and_no_unused_action() {
    let fixture = restricted().await;
    assert_eq!(fixture.write("config/rotate-root", Value::Null).await, "");
    for (role, fields) in [
        ("user", json!({"iam_tags": {"team": "shop"}})),
        ("session", json!({"session_tags": {"team": "shop"}, "iam_groups": GROUP})),
        ("federated", json!({"credential_type": "federation_token", "iam_groups": GROUP})),
        ("own", json!({"credential_type": "session_token"})),
    ] {
        fixture.write(&format!("roles/{role}"), fields).await;
        fixture.read(&format!("creds/{role}"), Value::Null).await;
    }
    let user = fixture.iam().issued_users().remove(0);
    for kind in ["CertificateId", "SSHPublicKeyId", "ServiceSpecificCredentialId", "SerialNumber"] {
        fixture.iam().attach(&user, kind, "added");
    }
    fixture.iam().attach(&user, PASSWORD, "");
    fixture.revoke_all().await.unwrap();
    assert_eq!(fixture.iam().issued_users(), [""; 0]);
    let used = BTreeSet::from_iter(fixture.iam().calls.iter().flat_map(Call::needed_actions));
    assert_eq!(used, Policy::printed_in(GUIDE).actions());
}

#[tokio::test(start_paused = true)]
async fn other_roles_and_names_are_outside_its_resources() {
    let fixture = restricted().await;
    fixture.write("roles/session", json!({"role_arns": "arn:aws:iam::123456789012:role/admin"})).await;
    fixture.refuses(Read, "creds/session", Value::Null, "sts:AssumeRole with AccessDenied").await;
    fixture.write("config/root", json!({"username_template": "app-{{random 20}}"})).await;
    fixture.refuses(Read, "creds/user", Value::Null, "username_template").await;
}

#[tokio::test(start_paused = true)]
async fn a_user_path_works_with_the_added_resource() {
    let fixture = restricted().await;
    fixture.write("roles/user", json!({"user_path": "/shop/"})).await;
    fixture.refuses(Read, "creds/user", Value::Null, "user_path").await;

    let users = r#""arn:aws:iam::123456789012:user/vault-*""#;
    let both = format!("[{users}, {}]", users.replace("user/", "user/shop/"));
    fixture.iam().policy = Some(Policy::printed_in(&GUIDE.replace(users, &both)));
    for _ in 0..2 {
        fixture.read("creds/user", Value::Null).await;
    }
    let deleted_by_hand = fixture.iam().issued_users().remove(0);
    fixture.iam().users.remove(&deleted_by_hand);
    fixture.wait_a_minute().await.unwrap();
    fixture.revoke_all().await.unwrap();
    assert_eq!(fixture.iam().issued_users(), [""; 0]);
}
