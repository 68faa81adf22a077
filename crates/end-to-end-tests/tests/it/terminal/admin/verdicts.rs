//! Offboarding gives each seen key a verdict, and calls only what was rotated or confirmed safe.

use serde_json::Value;

use super::{Cli, start};

const CLEAR: &str = "no secret to change";
const STRICT: &str = "user offboard ada --yes --strict";

fn hire<'a>(admin: &Cli<'a>, name: &str) -> Cli<'a> {
    admin.piped(&format!("user create {name} --role admin"), "password", 0, "created");
    admin.log_in(&format!("auth/userpass/login/{name} password"), "password")
}

/// Replaces a map with `KEY=VALUE` pairs.
fn store(admin: &Cli<'_>, name: &str, pairs: &str) {
    let data: Value = pairs.split(' ').map(|pair| pair.split_once('=').unwrap()).collect();
    admin.piped(&format!("write secret/data/{name} -"), format!(r#"{{"data":{data}}}"#), 0, "");
}

/// Returns `NAME KEY VERDICT` for each of Ada's verdicts that is not settled.
fn open(admin: &Cli<'_>) -> Vec<String> {
    let report = admin.json("user clean-up ada --dry-run");
    let open =
        report["exposure"]["verdicts"].as_array().unwrap().iter().filter(|one| one["settled"] == false);
    let line =
        |one: &Value| ["id", "key", "verdict"].map(|field| one[field].as_str().unwrap_or("-")).join(" ");
    open.map(|one| line(one).replace("/secret/", "")).collect()
}

/// Regression test: after only the host in a URL had changed, there was "no secret to change".
#[test]
fn an_edit_proves_nothing() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let ada = hire(&admin, "ada");
    store(&admin, "app", "URL=pw@one GONE=g OLD=o PORT=80");
    admin.ok("secret cp --history app spare");
    admin.ok("secret put made --kind automatic --rotate-every 30d");
    admin.piped("secret put typed", "issued elsewhere", 0, "");
    admin.ok("secret set typed --rotate-every 30d");
    for name in ["app", "made", "typed"] {
        ada.ok(&format!("secret get {name}"));
    }
    store(&admin, "app", "URL=pw@two NEW=o PORT=80");
    admin.ok("secret delete spare --yes");
    admin.ok("secret rotate made");
    admin.ok("secret rotate typed");
    let in_use = ["app NEW unchanged", "app OLD elsewhere", "app PORT unchanged"];
    let rest = ["app URL changed", "spare - deleted", "typed - changed"];
    assert_eq!(open(&admin), [&["app GONE removed"][..], &in_use, &rest].concat());

    ada.expect("user confirm ada --all --yes", 1, "your own list");
    admin.expect("user confirm ada --all", 1, "confirmation required");
    admin.expect("user confirm ada --all --dry-run", 0, "would confirm");
    admin.expect("user confirm ada app --key NEW --yes", 1, "still in use");
    admin.expect("user confirm ada app --key TYPO --yes", 1, "no key TYPO");
    admin.expect("user confirm ada typo --yes", 1, "no item typo");
    admin.expect("user confirm ada app --key URL --yes", 0, "confirmed: 1");
    admin.expect("user confirm ada --all --yes", 0, "confirmed: 3");
    admin.expect("user confirm ada --all --yes", 0, "nothing to confirm");
    assert_eq!(open(&admin), in_use);

    admin.ok("user confirm ada --key PORT --harmless --yes");
    store(&admin, "app", "URL=pw@two NEW=n PORT=80");
    let listed = admin.expect("user offboard ada --yes", 0, "user confirm --all userpass/ada");
    assert!(!listed.contains(CLEAR) && !listed.contains("pw@"), "{listed}");
    admin.expect(STRICT, 1, "may still work: 1");
    admin.ok("user confirm --all userpass/ada --yes");
    admin.expect(STRICT, 0, CLEAR);
    let log = admin.ok("audit search --action person.confirm");
    assert!(log.contains("/secret/spare") && log.contains("harmless") && !log.contains("GONE"), "{log}");
}

#[test]
fn a_rotation_proves_nothing_about_a_supplied_value_that_is_gone() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let ada = hire(&admin, "ada");
    ada.piped("secret put typed", "issued elsewhere", 0, "");
    admin.ok("secret set typed --keep 0 --rotate-every 30d");
    admin.ok("secret rotate typed");
    assert_eq!(open(&admin), ["typed - unknown"]);
    admin.ok("secret set typed --keep 5");
    assert_eq!(open(&admin), ["typed - unknown"]);

    ada.ok("secret put made --kind automatic --rotate-every 30d");
    ada.ok("secret get made");
    for _ in 0..2 {
        admin.ok("secret rotate made");
        assert_eq!(open(&admin), ["typed - unknown"]);
    }
}

#[test]
fn a_harmless_value_keeps_no_other_key_in_use() {
    let vault = start();
    let admin = Cli::admin(&vault);
    store(&hire(&admin, "ada"), "app", "A=80 B=80 PORT=80");
    store(&admin, "app", "A=81 B=82 PORT=80");
    admin.ok("user confirm ada --key PORT --key A --harmless --yes");
    assert_eq!(open(&admin), ["app B changed"]);
    admin.expect("user confirm ada --all --yes", 0, CLEAR);
    admin.ok("user confirm ada --key PORT --undo");
    assert_eq!(open(&admin), ["app B elsewhere", "app PORT unchanged"]);
}

#[test]
fn a_confirmation_is_bound_to_the_person_and_the_versions() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let [ada, bob] = ["ada", "bob"].map(|name| hire(&admin, name));
    store(&admin, "shop/prod", "URL=old@one");
    admin.ok("project create shop --yes");
    ada.ok("secret get shop/prod");
    bob.ok("secret get shop/prod");
    store(&admin, "shop/prod", "URL=old@two");
    store(&admin, "shop/prod", "URL=new@two");
    admin.expect("user confirm ada shop/ --yes", 0, CLEAR);
    admin.expect("user offboard bob --yes --strict", 1, "changed");
    admin.ok("project rename shop store --yes");
    assert_eq!(open(&admin), [""; 0]);

    admin.ok("backup confirmed.backup");
    admin.expect("user confirm ada --all --undo", 0, "reopened: 1");
    admin.ok("restore confirmed.backup --yes");
    let ada = admin.log_in("auth/userpass/login/ada password", "password");
    assert_eq!(open(&admin), ["store/prod URL changed"]);
    for (who, line, verdict) in [
        (&admin, "secret rollback store/prod --to 2", "changed"),
        (&ada, "secret get store/prod --version 3", "changed"),
        (&admin, "secret rollback store/prod --to 1", "unchanged"),
    ] {
        admin.expect("user confirm ada --all --yes", 0, CLEAR);
        who.ok(line);
        assert_eq!(open(&admin), [format!("store/prod URL {verdict}")], "{line}");
    }
}

/// Regression test: after one gap, offboarding failed forever.
#[test]
fn an_acknowledged_gap_is_named_but_fails_no_report() {
    let source = start();
    let admin = Cli::admin(&source);
    hire(&admin, "ada");
    store(&admin, "app", "A=b");
    admin.ok("backup all.backup");
    let restore = format!("restore {} --other-cluster --yes", source.home().join("all.backup").display());
    let copy = start();
    let admin = Cli::admin(&copy);
    admin.expect("access gaps", 0, "no gap");
    admin.ok(&restore);
    admin.expect(STRICT, 1, "access gaps");
    let id = admin.json("access gaps")["gaps"][0]["id"].as_str().unwrap().to_owned();
    let acknowledge = format!("access gaps --acknowledge {id}");
    admin.expect("access gaps", 0, &acknowledge);
    admin.expect("access gaps --acknowledge typo", 1, "there is no gap typo");
    assert_eq!(admin.json(&acknowledge), admin.json(&acknowledge));
    assert!(!admin.expect(STRICT, 0, "acknowledged by bootstrap-admin").contains(CLEAR));
    admin.expect("access uses app", 0, "acknowledged by bootstrap-admin");
    assert_eq!(admin.json("access uses app")["items"][0]["state"], "not_recorded");

    admin.ok(&format!("access gaps --undo {id}"));
    admin.expect(STRICT, 1, "incomplete");
    admin.ok(&acknowledge);
    admin.ok(&restore);
    admin.expect(STRICT, 1, "incomplete");
}

#[test]
fn a_rotated_value_is_in_use_during_its_grace_period() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.ok("secret put made --kind automatic --rotate-every 30d --grace 1d");
    hire(&admin, "ada").ok("secret get made");
    admin.ok("secret rotate made");
    assert_eq!(open(&admin), ["made - unchanged"]);
    assert!(!admin.expect(STRICT, 1, "until its grace period ends").contains(CLEAR));
}

/// Regression test: the copies became `unknown` once a rotation had pruned the source's version.
#[test]
fn a_copy_is_in_use_after_the_version_that_they_read_is_gone() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.ok("secret put made --kind automatic --rotate-every 30d");
    admin.ok("secret cp made early");
    hire(&admin, "ada").ok("secret get made");
    admin.ok("secret cp --no-history made fixed");
    admin.ok("secret rotate made");
    admin.ok("secret cp --no-history made later");
    admin.ok("user confirm ada --all --yes");
    assert_eq!(open(&admin), ["early - unchanged", "fixed - unchanged"]);
    admin.ok("secret rotate early");
    admin.piped("secret put fixed", "new", 0, "");
    admin.ok("user confirm ada --all --yes");
    admin.expect(STRICT, 0, CLEAR);
}

/// Regression test: a key that had not changed hid the grace period of the others.
#[test]
fn a_replaced_key_is_in_use_during_its_grace_period() {
    let vault = start();
    let admin = Cli::admin(&vault);
    store(&admin, "app", "PORT=80 KEY=old");
    admin.ok("secret put app --keep-value --grace 1d");
    hire(&admin, "ada").ok("secret get app");
    store(&admin, "app", "PORT=80 KEY=new");
    admin.ok("user confirm ada app --key PORT --harmless --yes");
    admin.ok("user confirm ada --all --yes");
    assert_eq!(open(&admin), ["app KEY unchanged"]);
}

#[test]
fn a_copy_is_in_use_during_its_grace_period_although_its_current_version_is_deleted() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.ok("project create shop -e dev");
    store(&admin, "shop/seen", "KEY=old");
    store(&admin, "shop/copy", "KEY=old");
    admin.ok("secret put shop/copy --keep-value --grace 1d");
    hire(&admin, "ada").ok("secret get shop/seen");
    store(&admin, "shop/seen", "KEY=new");
    store(&admin, "shop/copy", "KEY=newer");
    admin.ok("delete secret/data/shop/copy --yes");
    admin.ok("user confirm ada --all --yes");
    assert_eq!(open(&admin), ["shop/copy KEY unchanged"]);
}

#[test]
fn a_plain_value_is_settled_during_its_grace_period() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.ok("project create shop -e dev");
    admin.piped("env set PORT --in shop -e dev", "8080", 0, "");
    admin.ok("env mark --in shop -e dev PORT --plain");
    admin.ok("secret put shop/dev --keep-value --grace 1d");
    hire(&admin, "ada").ok("env get PORT --in shop -e dev");
    admin.piped("env set OTHER --in shop -e dev", "other", 0, "");
    admin.expect(STRICT, 0, CLEAR);
}

/// Takes 6 s, because a seed that is written sooner could be the one that she saw.
#[tokio::test]
async fn an_overwritten_totp_seed_needs_a_confirmation() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let generate = "write totp/keys/registrar generate=true issuer=a account_name=b";
    admin.ok("mount create totp --type totp");
    hire(&admin, "ada").ok(generate);
    tokio::time::sleep(std::time::Duration::from_millis(6_100)).await;
    admin.ok(generate);
    assert_eq!(open(&admin), ["/totp/keys/registrar - changed"]);
    admin.expect("user confirm ada --all --yes", 0, CLEAR);
    admin.ok("write totp/keys/registrar/rollback version=1");
    assert_eq!(open(&admin), ["/totp/keys/registrar - unchanged"]);
}

#[test]
fn a_plain_value_is_settled_for_everyone() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let ada = hire(&admin, "ada");
    store(&admin, "shop/prod", "KEY=k PORT=80 REUSED=password ZONE=eu");
    admin.ok("project create shop --yes");
    ada.ok("secret get shop/prod");
    store(&admin, "shop/prod", "KEY=k PORT=80 REUSED=public ZONE=eu");
    admin.ok("env mark --in shop -e prod PORT REUSED --plain");
    admin.expect("user confirm ada --key ZONE --harmless --mark --yes", 0, "as plain, for everyone");
    assert_eq!(open(&admin), ["shop/prod KEY unchanged", "shop/prod REUSED changed"]);
    admin.expect("user confirm ada --key ZONE --undo --mark", 0, "as secret, for everyone");
    assert_eq!(open(&admin).last().unwrap(), "shop/prod ZONE unchanged");
    admin.ok("user confirm ada --key ZONE --harmless --yes");
    assert_eq!(open(&admin).len(), 2);
    let listed = admin.json("env list --in shop -e prod");
    assert_eq!(listed.as_array().unwrap().iter().filter(|row| row["value"].is_string()).count(), 2);

    // A new mark does not cover what she saw under one that was taken back.
    store(&admin, "shop/prod", "KEY=k PORT=pasted REUSED=public ZONE=eu");
    ada.ok("secret get shop/prod");
    admin.expect("env mark --in shop -e prod PORT --secret", 0, "marked as secret PORT");
    store(&admin, "shop/prod", "KEY=k PORT=80 REUSED=public ZONE=eu");
    admin.ok("env mark --in shop -e prod PORT --plain");
    assert!(open(&admin).contains(&"shop/prod PORT changed".to_owned()));
}
