//! Credentials that were sent as names stay out of the log, and no name hides a read.

use hyperion_vault_audit::{Action, AuditConfig, Event, Head, Outcome, Query, RightsItem, RightsRecord};
use hyperion_vault_core::redact::mask_credentials;

use crate::audit_fixture::{log_path, open, records};
use crate::fixture::{batch_read_event, read_event};

const TOKEN: &str = "hvt_Zm9vYmFyLWJhei1xdXV4LTAxMjM0NTY3ODktYWJjZGU";

#[tokio::test]
async fn masks_every_name_that_is_not_known_to_be_stored() {
    let directory = tempfile::tempdir().unwrap();
    let log = open(&AuditConfig::at(log_path(directory.path())));
    let missed = |name: &str| Event { outcome: Outcome::NotFound, ..read_event(name) };
    let right = RightsItem { reason: Some(format!("leak of {TOKEN}, INC-9")), ..RightsItem::default() };
    let grant = RightsRecord { holder: RightsItem::default(), removed: Vec::new(), added: vec![right] };
    for event in [
        missed(TOKEN),
        // Truncation would cut this one short of a token's length.
        missed(&format!("{}/{TOKEN}", "x".repeat(480))),
        Event { mount: Some(TOKEN.to_owned()), ..missed("db") },
        Event { action: "transit.key_delete".parse().unwrap(), ..read_event(TOKEN) },
        Event { action: Action::SecretDelete, ..read_event(TOKEN) },
        Event { name: Some(TOKEN.to_owned()), ..batch_read_event(&[("db", Some(1)), (TOKEN, None)]) },
        Event { action: Action::IdentityWrite, rights: vec![grant], ..read_event("bob") },
    ] {
        log.append(Event { request_id: String::new(), ..event }).await.unwrap();
    }
    let text = std::fs::read_to_string(log.path()).unwrap();
    assert!(!text.contains("Zm9vYmFy"), "{text}");
    assert!(text.contains(&format!("leak of {}, INC-9", mask_credentials(TOKEN))), "{text}");
}

#[tokio::test]
async fn keeps_the_name_of_what_was_read_and_finds_both_spellings() {
    let directory = tempfile::tempdir().unwrap();
    let log = open(&AuditConfig::at(log_path(directory.path())));
    let name = format!("shop/{}", "0f".repeat(32));
    log.append(read_event(&name)).await.unwrap();
    log.append(batch_read_event(&[(&name, Some(1))])).await.unwrap();
    log.append(Event { outcome: Outcome::Denied, request_id: String::new(), ..read_event(&name) })
        .await
        .unwrap();
    log.append(read_event("shop/other")).await.unwrap();
    let all = records(log.path());
    assert_eq!((all[0].name.as_ref(), &all[1].secrets[0].name), (Some(&name), &name));
    assert_eq!(all[2].name.as_deref(), Some(&*mask_credentials(&name)));
    for query in [
        Query { name: Some(name.clone()), ..Query::default() },
        Query { name: Some(format!("/secret/{name}")), ..Query::default() },
        Query { about: "0f".repeat(32), ..Query::default() },
    ] {
        let found = log.query(query).await.unwrap().records;
        assert_eq!(Vec::from_iter(found.iter().map(|record| record.seq)), [3, 2, 1]);
    }
}

#[tokio::test]
async fn a_stored_token_reaches_the_access_record_but_not_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let log = open(&AuditConfig::at(log_path(directory.path())));
    let name = format!("shop/{TOKEN}");
    for event in [batch_read_event(&[("db", Some(1)), (&name, None)]), read_event(&name)] {
        log.append(Event { request_id: String::new(), ..event }).await.unwrap();
    }
    assert!(!std::fs::read_to_string(log.path()).unwrap().contains("Zm9vYmFy"));
    let entries = log.take_digest().take_entries();
    assert!(entries.iter().any(|entry| entry.record.name.as_ref() == Some(&name)));
    let found = log.query(Query { name: Some(name), ..Query::default() }).await.unwrap().records;
    assert_eq!(found.len(), 2);
    // After a crash, the access record has only the file, and must know that a read is missing.
    for (until, has_gap) in [(1, false), (2, true)] {
        assert_eq!(log.replay(Head::GENESIS, until).await.unwrap().missing_until.is_some(), has_gap);
    }
}
