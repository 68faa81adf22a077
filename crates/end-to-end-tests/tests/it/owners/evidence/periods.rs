//! What the evidence lists for a period, and whose it is.

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_platform::SystemClock;
use serde_json::{Value, json};

use super::{Company, EVIDENCE, PROJECTS, READ, allow_requests, ask, decide, in_shop, lend, summary};
use crate::audit_log::records;
use crate::terminal::{expect_code, run};

/// Returns a time after every request so far, and before any later one.
pub(super) async fn boundary() -> String {
    let pause = || tokio::time::sleep(std::time::Duration::from_millis(5));
    pause().await;
    let now = SystemClock.now();
    pause().await;
    rfc3339(now)
}

fn counted(uses: &Value) -> Vec<String> {
    let all = uses.as_array().unwrap().iter();
    all.map(|used| format!("{} {}", used["path"].as_str().unwrap(), used["count"])).collect()
}

#[tokio::test]
async fn a_grant_is_in_each_of_its_periods_with_the_reads_of_that_period() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    let alan = company.sign_in("alan").await;
    allow_requests(&ada).await;
    decide(&ada, &ask(&alan, "one").await, "approve", "").await;
    alan.expect(READ, 200).await;
    let idle = boundary().await;
    let second = boundary().await;
    alan.expect(READ, 200).await;
    alan.expect(READ, 200).await;
    alan.json(&in_shop("end-access", &json!({"reason": "done"}))).await;
    let over = boundary().await;

    let entry = |reads: &str| [format!("alan: requested alan one, granted ada, ended alan done [{reads}]")];
    assert_eq!(summary(&ada, &format!("?to={idle}")).await, entry("/secret/shop/prod alan 1"));
    assert_eq!(summary(&ada, &format!("?from={idle}&to={second}")).await, entry(""));
    assert_eq!(summary(&ada, &format!("?from={second}")).await, entry("/secret/shop/prod alan 2"));
    assert_eq!(summary(&ada, &format!("?from={over}")).await, [""; 0]);
}

#[tokio::test]
async fn writes_and_deletions_are_listed_unless_they_were_refused() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    let alan = company.sign_in("alan").await;
    allow_requests(&ada).await;
    // He can write to `dev` anyway, and the grant only lets him read it.
    ada.json(&in_shop("layers", &json!({"environments": ["prod"], "add": ["dev"]}))).await;
    let mut grant = lend("person", "alan");
    grant["access"]["prod"] = json!("write");
    ada.json(&in_shop("temporary-access", &grant)).await;
    alan.json(r#"POST /v1/secret/data/shop/dev {"data": {"A": "own"}}"#).await;
    alan.expect(r#"PATCH /v1/secrets/shop/prod {"A":"b"}"#, 200).await;
    alan.json(r#"stored POST /v1/secret/data/shop/prod {"data": {"A": "c"}}"#).await;
    alan.expect(r#"stored POST /v1/secret/data/shop/prod {"data": {"A": "d"}, "options": {"cas": 1}}"#, 400)
        .await;
    // A role of write cannot delete the environment's map, but the grant covers a deletion that another right allows.
    alan.expect("DELETE /v1/secret/data/shop/prod", 403).await;
    let policy = r#"path "secret/data/shop/prod" { capabilities = ["delete"] }"#;
    company.post("sys/policies/acl/deleter", json!({"policy": policy})).await;
    company.post("auth/userpass/users/alan", json!({"token_policies": ["deleter"]})).await;
    company.sign_in("alan").await.expect("insist DELETE /v1/secret/data/shop/prod", 204).await;

    let found = ada.json(EVIDENCE).await;
    assert_eq!(found["gaps"], json!([]));
    let entry = &found["entries"][0];
    assert_eq!(entry["reads"], json!([]));
    assert_eq!(counted(&entry["writes"]), ["/secret/shop/prod 2"]);
    assert_eq!(counted(&entry["deletions"]), ["/secret/shop/prod 1"]);
    expect_code(
        &run(&company.vault, &["access", "evidence"]),
        0,
        "wrote /secret/shop/prod (2x by userpass/alan",
    );
    expect_code(
        &run(&company.vault, &["access", "evidence", "--csv"]),
        0,
        ",\"/secret/shop/prod (2x by userpass/alan",
    );
}

#[tokio::test]
async fn a_reviewer_finds_a_deleted_project_and_the_owner_of_its_name_does_not() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    ada.json(&in_shop("temporary-access", &lend("person", "alan"))).await;
    company.post("admin/projects/shop/delete", json!({})).await;
    let listed = summary(&company.admin, "?project=shop").await;
    assert!(matches!(&listed[..], [one] if one.starts_with("alan: given_temporary ada")), "{listed:?}");
    company.admin.expect(&format!("{EVIDENCE}?project=never"), 404).await;

    company.admin.json(&format!("PUT {PROJECTS}/shop {}", json!({"environments": [{"name": "test"}]}))).await;
    company.admin.json(&format!("PATCH {PROJECTS}/shop {}", json!({"add_groups": ["bea-team"]}))).await;
    assert_eq!(summary(&company.admin, "?project=shop").await, listed);
    assert_eq!(summary(&company.sign_in("bea").await, "?project=shop").await, [""; 0]);
}

#[tokio::test]
async fn browsing_is_no_read() {
    let company = Company::start().await;
    company.post("secret/data/shop/dev", json!({"data": {"KEY": "dev"}})).await;
    let ada = company.sign_in("ada").await;
    let alan = company.sign_in("alan").await;
    allow_requests(&ada).await;
    decide(&ada, &ask(&alan, "one").await, "approve", "").await;
    let grant = ada.json(EVIDENCE).await["entries"][0]["grant"].take();
    let under_grant = format!("GET {PROJECTS}/shop/audit?grant={}", grant.as_str().unwrap());
    alan.expect("GET /ui/compare?project=shop", 200).await;
    alan.expect("GET /ui/compare?q=key", 200).await;
    alan.expect(&format!("{READ}?keys=true"), 200).await;
    assert_eq!(summary(&ada, "").await, ["alan: requested alan one, granted ada []"]);
    assert_eq!(ada.json(&under_grant).await["records"], json!([]));
    let all = records(&company.vault);
    assert!(all.iter().all(|record| record["action"] != "secret.batch_read"));
    let compared = all.iter().find(|record| record["secrets"][1]["name"] == "shop/prod").unwrap();
    assert_eq!(compared["action"], "secret.list");
    assert!(compared["detail"].as_str().unwrap().contains("values compared"), "{compared}");

    alan.expect("POST /ui/compare?project=shop&left=shop/dev&right=shop/prod reveal_all=", 200).await;
    assert_eq!(summary(&ada, "").await, ["alan: requested alan one, granted ada [/secret/shop/prod alan 1]"]);
    assert_eq!(ada.json(&under_grant).await["records"].as_array().unwrap().len(), 1);
    for environment in ["dev", "prod"] {
        let page =
            company.admin.expect(&format!("GET /ui/audit?name=shop/{environment}&action=read"), 200).await;
        assert!(page.contains(&format!("shop/{environment} and 1 more")), "{page}");
    }
}
