//! Plays random careers against OpenLDAP and an OIDC provider. It checks offboarding and the guards by trying every
//! credential and reading every secret, after the audit log has dropped the whole career. `teams.rs` keeps the log, and
//! rebuilds the rights of several people from it. `routes.rs` checks the reports on someone who loses access and stays.
//! `leavers.rs` tries the leases, shares and admin tokens of someone who was removed.
//!
//! `cargo xtask soak careers` plays more. Set `VAULT_TEST_SEED` to the printed seed to repeat one.

mod company;
mod edited_values;
mod help_desk;
mod leavers;
mod ledger;
mod routes;
mod single_sign_on;
mod teams;
mod values;
mod wallet;

use std::panic::AssertUnwindSafe;

use fastrand::Rng;
use futures::FutureExt;
use serde_json::{Value, json};

use crate::backup::{backup, restore, restore_whole};
use crate::ldap::slapd::Slapd;
use crate::test_env;
use crate::web_ui::issuer::Issuer;
use company::{Company, WAYS};
use values::{Values, flood_audit_log};
use wallet::Wallet;

const STEPS: usize = 24;

#[tokio::test]
async fn offboarding_names_what_still_works_and_no_help_desk_becomes_an_admin() {
    let slapd = Slapd::start().await;
    let issuer = Issuer::start(&[single_sign_on::CALLBACK.to_owned()]);
    each_seed(async |seed| career(&slapd, &issuer, seed).await).await;
}

/// Plays one round for each seed, and adds the seed to the message of any failure.
#[allow(clippy::print_stdout, reason = "the seed heads the steps of its round")]
async fn each_seed(play: impl AsyncFn(u64)) {
    let first = test_env::seed();
    for round in 0..test_env::rounds(1) {
        let seed = first.wrapping_add(round);
        let settings = format!("VAULT_TEST_SEED={seed} VAULT_TEST_ROUNDS=1");
        println!("{settings}");
        if let Err(panic) = AssertUnwindSafe(Box::pin(play(seed))).catch_unwind().await {
            let message =
                panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref().copied());
            panic!("repeat this with {settings}: {}", message.unwrap_or_default());
        }
    }
}

async fn career(slapd: &Slapd, issuer: &Issuer, seed: u64) {
    let mut rng = Rng::with_seed(seed);
    // Consecutive seeds cover every way of becoming an admin.
    let way = WAYS[usize::try_from(seed % WAYS.len() as u64).unwrap()];
    let mut company = Company::hire(slapd, issuer, seed, way, &mut rng).await;
    help_desk::besiege(&company, &mut rng).await;

    let mut wallet = Wallet::default();
    wallet.values = Values::stock(&company).await;
    let token = company.log_in().await.expect("they cannot log in");
    edited_values::play(&company, &token, &mut rng).await;
    wallet.add_token(token, None);
    let mut backups = vec![backup(&company.vault).await];
    for step in 0..STEPS {
        wallet.values.meddle(&company, &mut rng).await;
        match rng.usize(..16) {
            0 => company.rename(step, &mut rng).await,
            1 => backups.push(backup(&company.vault).await),
            2 => restore_any(&company, &backups, &mut rng).await,
            3 => wallet.meddle(&company, &mut rng).await,
            4 | 5 => {
                let login = company.sign_on().await.unwrap();
                wallet.add_token(login["client_token"].as_str().unwrap().to_owned(), None);
            }
            _ => wallet.work(&mut company, step, &mut rng).await,
        }
    }

    flood_audit_log(&company).await;
    let mut report = offboard(&company).await;
    if rng.bool() {
        company.rename(STEPS, &mut rng).await;
    }
    if rng.usize(..4) == 0 {
        let file = rng.choice(&backups).unwrap();
        restore_whole(&company.vault, file).await;
        assert!(!company.can_begin_login().await, "{way:?}: a restore let them in");
        assert!(company.sign_on().await.is_err(), "{way:?}: a restore let them sign on");
        // The manual says to repeat the offboarding after such a restore.
        assert_eq!(restore(&company.vault, "?revive_tokens=true", file.clone()).await.status(), 204);
        report = offboard(&company).await;
    }
    assert!(!company.can_begin_login().await, "{way:?}: they can still log in");
    wallet.expect_named(&company, &report).await;

    let kept = report["exposure"]["items"].as_array().unwrap().iter().filter(|item| item["step"] == "keep");
    let kept = Vec::from_iter(kept.map(|item| &item["id"]));
    let preview = company.about_them("POST admin/people/clean-up", json!({"include": kept})).await;
    let confirmed =
        json!({"include": kept, "confirm": preview["exposure"]["plan"].as_str().unwrap_or_default()});
    let done = company.about_them("POST admin/people/clean-up", confirmed).await;
    assert!(done["exposure"]["plan"].is_null(), "steps remain after the clean-up: {done}");
    wallet.expect_named(&company, &done).await;
    assert!(
        company.begin_login("ldap/login/bob", "password-of-bob").await.is_some(),
        "a colleague is locked out"
    );

    help_desk::besiege(&company, &mut rng).await;
    assert!(!company.can_begin_login().await, "{way:?}: the help desk undid the offboarding");
    company.reuse_address().await;
    assert!(!company.can_begin_login().await, "{way:?}: a successor undid the offboarding");
}

async fn restore_any(company: &Company<'_>, backups: &[String], rng: &mut Rng) {
    restore_whole(&company.vault, rng.choice(backups).unwrap()).await;
}

async fn offboard(company: &Company<'_>) -> Value {
    company.link_sign_on().await;
    // This gives their alias its current name, and so displaces its earlier holder.
    keeping_admin_credentials(company, "POST admin/people/disable").await;
    company.tell_predecessors_apart().await;
    let report = keeping_admin_credentials(company, "POST admin/people/offboard").await;
    assert_eq!(report["exposure"]["gaps"], json!([]));
    report
}

/// Keeps what each refusal names, which leaves it for the report and the clean-up.
async fn keeping_admin_credentials(company: &Company<'_>, line: &str) -> Value {
    let mut keep = Vec::new();
    loop {
        let refusal = match company.try_about_them(line, json!({"keep": keep})).await {
            Ok(response) => return response,
            Err(refusal) => refusal,
        };
        let is_id =
            |word: &&str| ["token:", "secret-id:", "/auth/"].iter().any(|start| word.starts_with(start));
        let listed = refusal.split_once("To revoke those too").map_or("", |(listed, _)| listed);
        let named = Vec::from_iter(listed.split(' ').filter(is_id).map(str::to_owned));
        assert!(named.iter().any(|id| !keep.contains(id)), "{refusal}");
        keep.extend(named);
    }
}
