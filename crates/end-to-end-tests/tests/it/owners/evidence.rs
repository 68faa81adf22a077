//! The evidence of requests and grants, which the audit log alone must supply.

mod periods;
mod proof;

use serde_json::{Value, json};

use super::company::{Company, PROJECTS, value_of};
use super::messages::{allow_requests, ask, decide};
use super::{grant, in_shop};
use crate::agreement::caller::Caller;
use crate::backup::{backup, restore};
use crate::terminal::{command, expect_code, run};
use crate::vault::ADMIN;

const EVIDENCE: &str = "GET /v1/admin/access-evidence";
const READ: &str = "GET /v1/secrets/shop/prod";

fn lend(kind: &str, name: &str) -> Value {
    json!({"kind": kind, "name": name, "access": {"prod": "read"}, "duration_secs": 3_600, "reason": "direct"})
}

/// Returns each entry as its holder, its steps and its reads.
async fn summary(caller: &Caller, query: &str) -> Vec<String> {
    let found = caller.json(&format!("{EVIDENCE}{query}")).await;
    assert_eq!(found["gaps"], json!([]));
    let list = |items: &Value, keys: [&str; 3]| {
        let item =
            |item: &Value| keys.map(|key| item[key].to_string().replace('"', "")).join(" ").trim().to_owned();
        Vec::from_iter(items.as_array().unwrap().iter().map(item)).join(", ")
    };
    let line = |entry: &Value| {
        let steps = list(&entry["steps"], ["step", "by", "reason"]);
        let reads = list(&entry["reads"], ["path", "by", "count"]);
        format!("{}: {steps} [{reads}]", entry["holder"].as_str().unwrap()).replace("userpass/", "")
    };
    found["entries"].as_array().unwrap().iter().map(line).collect()
}

#[tokio::test]
async fn each_read_belongs_to_the_grant_of_its_time() {
    let company = Company::start().await;
    let earlier = backup(&company.vault).await;
    let ada = company.sign_in("ada").await;
    let alan = company.sign_in("alan").await;
    let bea = company.sign_in("bea").await;
    allow_requests(&ada).await;
    ada.json(&format!("PUT {PROJECTS}/shop {}", json!({"environments": [{"name": "base"}]}))).await;
    ada.json(&in_shop("layers", &json!({"environments": ["prod"], "add": ["base"]}))).await;
    decide(&ada, &ask(&alan, "one").await, "deny", "no").await;
    decide(&ada, &ask(&alan, "two").await, "approve", "").await;
    alan.expect(READ, 200).await;
    alan.expect("GET /v1/secret/data/shop/prod", 200).await;
    alan.expect(&format!("{READ}?keys=true"), 200).await;
    // He has lasting access to these.
    alan.expect("GET /v1/secrets/shop/dev", 200).await;
    alan.expect("GET /v1/secrets/shared", 200).await;

    decide(&ada, &ask(&alan, "longer").await, "approve", "").await;
    alan.json(&format!(
        "POST /v1/batch/secrets {}",
        json!({"names": ["shop/dev", "shop/base", "shop/prod"]})
    ))
    .await;
    alan.json(&in_shop("end-access", &json!({"reason": "done"}))).await;
    alan.expect(READ, 403).await;

    ada.json(&in_shop("temporary-access", &lend("group", "bea-team"))).await;
    ada.json(&in_shop("temporary-access", &lend("person", "bob"))).await;
    bea.json(&format!("POST {PROJECTS}/shop-eu/temporary-access {}", lend("person", "alan"))).await;
    bea.expect(READ, 200).await;
    company.post("admin/projects/shop/rename", json!({"to": "store"})).await;
    bea.expect("GET /v1/secrets/store/prod", 200).await;
    company.post("admin/people/offboard", json!({"name": "bob"})).await;
    company.admin.json("DELETE /v1/auth/userpass/users/bob").await;

    let mut expected = vec![
        "alan: requested alan one, denied ada no []",
        "alan: requested alan two, granted ada, ended ada access.approve [/secret/shop/base alan 2, /secret/shop/prod alan 2]",
        "alan: requested alan longer, granted ada, ended alan done [/secret/shop/base alan 1, /secret/shop/prod alan 1]",
        "bea-team: given_temporary ada direct [/secret/shop/base bea 1, /secret/shop/prod bea 1, \
         /secret/store/base bea 1, /secret/store/prod bea 1]",
        "bob: given_temporary ada direct, ended bootstrap-admin person.offboard []",
    ];
    for query in ["", "?project=store"] {
        assert_eq!(summary(&ada, query).await, expected);
    }
    assert_eq!(summary(&ada, "?to=2020-01-01T00:00:00Z").await, [""; 0]);
    ada.expect(&format!("{EVIDENCE}?project=shop-eu"), 403).await;
    alan.expect(EVIDENCE, 403).await;

    let policy = r#"path "sys/review" { capabilities = ["read"] }"#;
    company.post("sys/policies/acl/auditor", json!({"policy": policy})).await;
    company.post("auth/userpass/users/alan", json!({"token_policies": ["auditor"]})).await;
    let auditor = company.sign_in("alan").await;
    assert_eq!(summary(&auditor, "?project=store").await, expected);
    expected.push("alan: given_temporary bea direct []");
    assert_eq!(summary(&auditor, "").await, expected);

    // The backup has none of these requests and grants.
    assert_eq!(restore(&company.vault, "", earlier).await.status(), 204);
    let restored = summary(&company.admin, "").await;
    assert_eq!(restored[..3], expected[..3]);
    assert!(restored[3].contains("ended bootstrap-admin backup.restore"), "{restored:?}");
}

#[tokio::test]
async fn a_request_that_nobody_decided_has_its_real_outcome() {
    let company = Company::start().await;
    let ada = company.sign_in("ada").await;
    let alan = company.sign_in("alan").await;
    allow_requests(&ada).await;
    ask(&alan, "replaced").await;
    ask(&alan, "turned off").await;
    for is_on in [false, true] {
        ada.json(&in_shop("request-rules", &json!({"environment": "prod", "enabled": is_on}))).await;
    }
    ask(&alan, "covered").await;
    ada.json(&grant("person", "alan", "read")).await;
    ask(&alan, "pending").await;
    let found = ada.json(EVIDENCE).await;
    let outcomes = Vec::from_iter(found["entries"].as_array().unwrap().iter().map(|entry| &entry["outcome"]));
    assert_eq!(outcomes, ["withdrawn", "cancelled", "covered", "pending"]);
    let lines = summary(&ada, "").await;
    assert!(lines[0].contains("withdrawn alan replaced by the request"), "{lines:?}");
    assert!(lines[2].contains("covered ada"), "{lines:?}");
}

#[tokio::test]
async fn a_trimmed_log_makes_the_answer_unknown() {
    let mut company = Company::start().await;
    let ada = company.sign_in("ada").await;
    allow_requests(&ada).await;
    let id = ask(&company.sign_in("alan").await, "=1+1, \"now\"").await;
    decide(&ada, &id, "approve", "fine").await;
    let export = |options: &[&str]| {
        let mut export = command(&company.vault, &["access", "evidence"]);
        export.args(options).env("VAULT_TOKEN", ada.token()).output().unwrap()
    };
    expect_code(&export(&[]), 0, "nothing read");
    company.sign_in("alan").await.expect(READ, 200).await;
    let csv = String::from_utf8(export(&["shop", "--csv"]).stdout).unwrap();
    let row = csv.lines().find(|row| row.starts_with(&format!("\"{id}\""))).unwrap();
    assert!(row.contains(r#","'=1+1, ""now""","granted","userpass/ada","fine","#), "{row}");
    assert!(row.contains(r#","/secret/shop/prod","#) && !csv.contains(&value_of("shop")), "{row}");

    company.vault.terminate();
    company.vault.set("VAULT_AUDIT_SEGMENT_BYTES", "65536");
    company.vault.resume();
    let admin = Caller::sign_in(&company.vault, ADMIN).await;
    let names = Vec::from_iter((0..256).map(|number| format!("{number:0>200}")));
    for _ in 0..3 {
        admin.json(&format!("POST /v1/batch/secrets {}", json!({"names": names}))).await;
    }
    // Retention would take up to half a minute to do this.
    std::fs::remove_file(company.vault.audit_path().with_added_extension(format!("{:020}", 1))).unwrap();
    expect_code(&run(&company.vault, &["access", "evidence"]), 1, "reads and changes unknown");
    expect_code(
        &run(&company.vault, &["access", "evidence", "--csv"]),
        1,
        "\"the log of node 1 reaches back only to",
    );
}
