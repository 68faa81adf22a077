//! `mount`.

use serde_json::json;

use super::{Cli, start};
use crate::agreement::caller::Caller;
use crate::vault::ADMIN;
use crate::web_ui::tab::Tab;

#[test]
fn manages_mounts() {
    let vault = start();
    let cli = Cli::admin(&vault);
    creates_and_edits(&cli);
    moves_disables_and_restores(&cli);
}

fn creates_and_edits(cli: &Cli<'_>) {
    cli.expect("mount create team/kv/ --description A --max-versions 5", 0, "created mount team/kv");
    cli.expect("mount create team/kv", 1, "already in use");
    cli.expect("mount create secret", 1, "already exists");
    cli.expect("mount create team/kv/tune --description B", 1, "tune");
    cli.expect("mount create big --max-versions 9999", 1, "mount big was created with default settings");
    cli.expect("mount show none", 3, "mount none does not exist");
    cli.expect("mount edit none --description B", 3, "mount none does not exist");
    cli.ok("mount edit team/kv --delete-version-after 1d");
    let expected = json!({
        "path": "team/kv", "type": "kv", "version": 2, "description": "A",
        "max_versions": 5, "cas_required": false, "delete_version_after": "24h0m0s",
    });
    assert_eq!(cli.json("mount show team/kv"), expected);

    cli.ok("mount create legacy --kv-version 1");
    cli.expect("mount edit legacy --cas-required true", 1, "version 1");
    assert_eq!(cli.ok("list legacy"), "", "the setting must not become a secret named config");
    cli.piped("write legacy/db password=-", "kept", 0, "");
    cli.expect("mount edit legacy --upgrade", 1, "confirmation required");
    cli.ok("mount edit legacy --upgrade --cas-required true --yes");
    assert_eq!(cli.json("mount show legacy")["cas_required"], true);
}

fn moves_disables_and_restores(cli: &Cli<'_>) {
    cli.expect("mount move legacy old --yes", 0, "moved mount legacy to old");
    cli.expect("mount disable legacy --yes", 3, "does not exist");
    cli.expect("mount disable secret --yes", 1, "built-in");
    cli.expect("mount edit secret --kv-version 1", 1, "confirmation required");
    cli.ok("mount edit secret --kv-version 1 --yes");
    assert_eq!(cli.json("mount show secret")["version"], 1);
    cli.ok("mount edit secret --kv-version 2 --yes");
    cli.expect("mount delete old --yes", 1, "disable it first");
    cli.expect("mount disable old", 1, "confirmation required");
    cli.ok("mount disable old --yes");
    let first = cli.json("mount list --disabled")[0]["id"].as_str().unwrap().to_owned();
    cli.ok("mount create old");
    cli.ok("mount disable old --yes");
    cli.expect("mount restore old", 1, &first);
    cli.expect(&format!("mount restore {first} --to back"), 0, "restored mount back");
    assert_eq!(cli.ok("read back/data/db --field password"), "kept");
    cli.expect("mount delete old --yes", 0, "deleted disabled mount old");
    cli.expect("mount restore old", 3, "does not exist");
    let listed = cli.ok("mount list");
    let paths: Vec<_> = listed.lines().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(paths, ["PATH", "back", "big", "secret", "team/kv"]);
}

/// Regression test: a policy's `deny` stayed at the old path, so its wider rule granted the secret at the new one.
#[tokio::test]
async fn a_change_of_paths_lifts_no_deny() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.ok("mount create pay --kv-version 1");
    cli.ok("write sys/auth/staff type=userpass");
    cli.piped("write pay/card number=-", "4111", 0, "");
    let mut rules = vec![("*", "read"), ("pay/card", "deny"), ("auth/staff/users/*", "deny")];
    cli.create_policy("wide", &rules);
    let reader = Cli { token: cli.ok("write auth/token/create policies=wide --field token"), ..cli.clone() };

    let mut tab = Tab::admin(&vault).await;
    for (page, button, field, value) in [
        ("kv-mount?path=pay", "move", "path", "hr"),
        ("kv-mount?path=pay", "save", "version", "2"),
        ("auth-method?path=staff", "move", "path", "people"),
    ] {
        tab.open(&format!("/ui/{page}")).await.press(button, &[(field, value)]).await.expect(400, ": wide;");
    }
    cli.ok("mount disable pay --yes");
    cli.expect("mount restore pay --to hr", 1, "in pay/ but not in hr/: wide;");
    cli.ok("mount restore pay");
    for (line, added, secret) in [
        ("auth move staff people --yes", "auth/people/users/*", "/pay/card"),
        ("mount move pay hr --yes", "hr/card", "/hr/card"),
        ("mount edit hr --upgrade --yes", "hr/data/card", "/hr/card"),
    ] {
        cli.expect(line, 1, ": wide; add the same rules");
        rules.push((added, "deny"));
        let text =
            rules.iter().map(|(path, granted)| format!("path {path:?} {{ capabilities = [{granted:?}] }}\n"));
        cli.piped("write sys/policies/acl/wide policy=-", text.collect::<String>(), 0, "");
        cli.ok(line);
        reader.expect(&format!("secret get {secret}"), 4, "denied");
    }
    // Regression test: Vault's clients were not stopped.
    cli.expect("write sys/remount from=hr to=money", 1, "in hr/ but not in money/: wide;");
    // Terraform and hvac repeat the version with every tune.
    let unchanged = r#"POST /v1/sys/mounts/hr/tune {"options":{"version":"2"},"description":"people"}"#;
    Caller::sign_in(&vault, ADMIN).await.expect(unchanged, 204).await;
}

/// Regression test: after the upgrade, the broader rule allowed writing what had been read-only.
#[tokio::test]
async fn an_upgrade_lifts_no_narrower_rule() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.ok("mount create kv --kv-version 1");
    cli.create_policy("dev", &[("kv/*", "read,update"), ("kv/prod/*", "read")]);
    cli.expect("mount edit kv --upgrade --yes", 1, "in kv/ but not in kv/data/: dev;");
    let api = Caller::sign_in(&vault, ADMIN).await;
    let refused = api.expect(r#"POST /v1/sys/mounts/kv/tune {"options":{"version":"2"}}"#, 400).await;
    assert!(refused.contains("in kv/ but not in kv/data/: dev;"), "{refused}");
}
