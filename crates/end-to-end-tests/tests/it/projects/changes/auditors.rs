//! The history of variables for those who may not read their values.

use serde_json::{Value, json};

use super::{Shop, lines, set, start};
use crate::engines::token_with;
use crate::projects::Caller;
use crate::terminal::policy_token;

const NAMES_OF_PROD: [(&str, &str); 2] =
    [("secret/subkeys/shop/prod", "read"), ("secret/metadata/shop/prod", "read")];

#[tokio::test]
async fn an_auditor_sees_names_but_no_value_and_cannot_test_a_guess() {
    let vault = start();
    let shop = Shop::create(&vault).await;
    shop.change(&[set("base", "HOST", "replica"), set("prod", "KEY", "rotated")], 200).await;
    let holder = async |name, rules: &[_]| Shop(Caller(&vault, token_with(&vault, name, rules).await));

    let reviewer = holder("reviewer", &[("sys/review", "read")]).await;
    for scope in ["map=shop/prod", "project=shop"] {
        assert_eq!(reviewer.history(scope).await, shop.history(scope).await);
    }
    let narrow = holder("narrow", &NAMES_OF_PROD).await;
    let listed = narrow.history("map=shop/prod").await;
    assert_eq!(lines(&listed[0]), ["shop/prod changed KEY"]);
    assert!(!json!(listed).to_string().contains("HOST"), "{listed:?}");
    narrow.0.get("batch/changes?map=shop/dev", 403).await;
    for auditor in [&reviewer, &narrow] {
        auditor.0.get("batch/changes?map=shop/prod&values=true", 403).await;
        auditor.0.get("batch/changes?project=shop&values=true", 404).await;
        auditor.undo("prod", &Value::Null, 403).await;
    }

    let [keys, metadata] = NAMES_OF_PROD;
    for (name, rules) in [
        ("patches", [keys, metadata, ("secret/data/shop/prod", "patch")].as_slice()),
        ("updates", &[("sys/review", "read"), ("secret/data/shop/prod", "update")]),
        ("only-keys", &[keys]),
        ("only-metadata", &[metadata]),
    ] {
        holder(name, rules).await.0.get("batch/changes?map=shop/prod", 403).await;
    }
}

/// Regression test: a token whose writes had a condition counted as unable to write, so it could test a guess.
#[tokio::test]
async fn a_conditional_write_hides_the_names_too() {
    let vault = start();
    Shop::create(&vault).await;
    for (rule, status) in [
        (r#"capabilities = ["delete"]"#, 200),
        ("capabilities = [\"update\"]\n allowed_parameters = { \"data\" = [] }", 403),
        ("capabilities = [\"patch\"]\n denied_parameters = { \"options\" = [] }", 403),
        ("capabilities = [\"update\"]\n min_wrapping_ttl = \"1s\"", 403),
    ] {
        let policy = format!(
            "path \"sys/review\" {{ capabilities = [\"read\"] }}\npath \"secret/data/shop/prod\" {{\n {rule}\n }}"
        );
        Caller(&vault, policy_token(&vault, &policy).await).get("batch/changes?map=shop/prod", status).await;
    }
}
