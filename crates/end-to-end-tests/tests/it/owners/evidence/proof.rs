//! The evidence fails, in every format, where the logs prove too little.

use std::path::PathBuf;

use hyperion_vault_audit::{Record, check, seal};
use serde_json::json;

use super::periods::boundary;
use super::{ADMIN, Caller, Company, EVIDENCE, READ, allow_requests, ask, decide, in_shop, lend, summary};
use crate::terminal::{expect_code, run};

fn expect_incomplete(company: &Company, cause: &str) {
    for format in [&[][..], &["--csv"], &["--json"]] {
        expect_code(&run(&company.vault, &[&["access", "evidence"], format].concat()), 1, cause);
    }
}

/// Writes records that concern no grant, until the open segment and the next one are closed.
async fn close_segments(company: &Company, admin: &Caller) {
    let files = || std::fs::read_dir(company.vault.audit_path().parent().unwrap()).unwrap().count();
    let wanted = files() + 2;
    let names = Vec::from_iter((0..256).map(|number| format!("{number:n>200}")));
    for _ in 0..20 {
        admin.json(&format!("POST /v1/batch/secrets {}", json!({"names": names}))).await;
        if files() >= wanted {
            return;
        }
    }
    panic!("the log does not rotate");
}

fn segment_with(company: &Company, text: &str) -> PathBuf {
    let files = std::fs::read_dir(company.vault.audit_path().parent().unwrap()).unwrap();
    let mut paths = files.map(|file| file.unwrap().path());
    paths.find(|path| std::fs::read_to_string(path).unwrap().contains(text)).unwrap()
}

/// Restarts the vault with a changed copy of the first record that has `text` at the end of its log.
fn append_copy(company: &mut Company, text: &str, change: impl FnOnce(&mut Record)) {
    company.vault.terminate();
    let mut log = std::fs::read_to_string(company.vault.audit_path()).unwrap();
    let parse = |line: &str| serde_json::from_str::<Record>(line).unwrap();
    let last = log.lines().last().unwrap().to_owned();
    let mut copy = parse(log.lines().find(|line| line.contains(text)).unwrap());
    copy.seq = parse(&last).seq + 1;
    copy.time = parse(&last).time;
    copy.request_id = "copy".to_owned();
    change(&mut copy);
    let mut line = Vec::new();
    seal(&copy, &check(last.as_bytes()).unwrap().hash, &mut line).unwrap();
    log.push_str(std::str::from_utf8(&line).unwrap());
    std::fs::write(company.vault.audit_path(), log).unwrap();
    company.vault.resume();
}

#[tokio::test]
async fn a_change_through_a_node_of_the_previous_release_fails_its_period_only() {
    let mut company = Company::start().await;
    let mut grant = lend("person", "alan");
    grant["access"]["prod"] = json!("write");
    company.sign_in("ada").await.json(&in_shop("temporary-access", &grant)).await;
    company.sign_in("alan").await.json(r#"POST /v1/secret/data/shop/prod {"data": {"A": "c"}}"#).await;
    expect_code(&run(&company.vault, &["access", "evidence"]), 0, "wrote /secret/shop/prod");

    append_copy(&mut company, "changed_under", |write| {
        assert_eq!(write.grants, [], "the previous release would list a read");
        write.changed_under.clear();
        write.tracks_grants = false;
    });
    expect_incomplete(&company, "recorded changes without their grants");
    let later = boundary().await;
    expect_code(&run(&company.vault, &["access", "evidence", "--since", &later]), 0, "nothing read");
}

#[tokio::test]
async fn a_grant_that_is_neither_logged_nor_stored_fails_its_periods_only() {
    let mut company = Company::start().await;
    company.vault.terminate();
    company.vault.set("VAULT_AUDIT_SEGMENT_BYTES", "65536");
    company.vault.resume();
    let admin = Caller::sign_in(&company.vault, ADMIN).await;
    let ada = company.sign_in("ada").await;
    let give = in_shop("temporary-access", &lend("person", "alan"));
    close_segments(&company, &admin).await;
    ada.json(&give).await;
    close_segments(&company, &admin).await;
    let segment = segment_with(&company, "given_temporary");
    let running = boundary().await;
    ada.json(&give).await;
    let replaced = boundary().await;
    // The last of these takes the place of the first grant in the state.
    for _ in 0..15 {
        ada.json(&give).await;
    }
    // A running node would notice the removal within moments, and then fail both periods.
    company.vault.terminate();
    std::fs::remove_file(segment).unwrap();
    company.vault.resume();
    let evidence = |since: &str| run(&company.vault, &["access", "evidence", "--since", since]);
    expect_code(&evidence(&running), 1, "may be neither logged nor stored");
    expect_code(&evidence(&replaced), 0, "nothing read");
}

#[tokio::test]
async fn a_missing_segment_fails_the_evidence_and_the_export_of_its_period_only() {
    let mut company = Company::start().await;
    company.vault.terminate();
    company.vault.set("VAULT_AUDIT_SEGMENT_BYTES", "65536");
    company.vault.resume();
    let admin = Caller::sign_in(&company.vault, ADMIN).await;
    let ada = company.sign_in("ada").await;
    let alan = company.sign_in("alan").await;
    close_segments(&company, &admin).await;
    ada.json(&in_shop("temporary-access", &lend("person", "alan"))).await;
    close_segments(&company, &admin).await;
    let later = boundary().await;
    alan.expect(READ, 200).await;

    let segment = segment_with(&company, "given_temporary");
    let content = std::fs::read(&segment).unwrap();
    company.vault.terminate();
    std::fs::remove_file(&segment).unwrap();
    company.vault.resume();
    let ada = company.sign_in("ada").await;
    let cause = "of node 1 are damaged or were deleted";
    expect_incomplete(&company, cause);
    expect_code(&run(&company.vault, &["audit", "export", "--since", "1h"]), 1, cause);
    // The vault still stores the grant.
    let expected = ["alan: given_temporary ada direct [/secret/shop/prod alan 1]"];
    assert_eq!(summary(&ada, &format!("?from={later}")).await, expected);
    expect_code(&run(&company.vault, &["audit", "export", "--since", &later]), 0, "exported");

    std::fs::write(&segment, content).unwrap();
    assert_eq!(summary(&ada, "").await, expected);
}

#[tokio::test]
async fn an_approval_that_was_only_logged_is_unknown() {
    let mut company = Company::start().await;
    let ada = company.sign_in("ada").await;
    let alan = company.sign_in("alan").await;
    allow_requests(&ada).await;
    let first = ask(&alan, "one").await;
    decide(&ada, &first, "approve", "").await;
    alan.json(&in_shop("end-access", &json!({"reason": "done"}))).await;
    let second = ask(&alan, "two").await;

    // Leave the log as a node does that dies between the record of an approval and its proposal.
    append_copy(&mut company, r#""step":"granted""#, |lost| {
        lost.rights.clear();
        let access = lost.access.as_mut().unwrap();
        access.request = Some(second.clone());
        access.gave[0].id = "lost".to_owned();
        access.gave[0].until = "2999-01-01T00:00:00.000Z".to_owned();
    });

    expect_incomplete(&company, "nothing proves that it was applied");
    let ada = company.sign_in("ada").await;
    let found = ada.json(EVIDENCE).await;
    let facts = |index: usize| ["outcome", "is_complete"].map(|field| found["entries"][index][field].clone());
    assert_eq!([facts(0), facts(1)], [[json!("granted"), json!(true)], [json!("unknown"), json!(false)]]);
    assert!(found["entries"][1]["starts_at"].is_null(), "{found}");

    // A request is decided once.
    decide(&ada, &second, "deny", "no").await;
    assert_eq!(summary(&ada, "").await[1], "alan: requested alan two, denied ada no []");
}
