//! Which changes restart a program.

use std::time::Duration;

use serde_json::json;

use super::gateway::Gateway;
use super::layers::{cli, create, stdout};
use super::run_piped;
use super::running::Running;
use crate::callers::token_with_permissions;
use crate::vault::{ADMIN, Vault};

const KEYS: usize = 8;
/// The numbers of variables with each value.
const COUNTS: &str = "$(env | grep -c =old$) $(env | grep -c =new$)";

fn entries(prefix: &str, value: &str) -> String {
    (0..KEYS).map(|number| format!("{prefix}_{number}={value}\n")).collect()
}

fn import(vault: &Vault, folder: &str, text: &str) {
    stdout(run_piped(vault, &["secret", "import", "-", "--each", "--yes", "--into", folder], text));
}

/// Regression test: a program was restarted in the middle of a slow bulk change. This waits for the default pause.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn restarts_once_after_a_slow_bulk_change() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let token = token_with_permissions(&vault, "app", &[("read", "app/*")]).await;
    std::fs::write(vault.home().join("new.env"), entries("A", "new")).unwrap();
    for folder in ["copied", "moved", "app/3/sub"] {
        import(&vault, folder, &entries("B", "new"));
    }
    stdout(cli(&vault, "secret delete app/3/sub/ --yes"));
    let changes = [
        ("import new.env --each --yes --into app/0", "--poll 1h", "0 8"),
        ("cp copied/ app/1/", "--poll 1s --no-watch", "8 8"),
        ("mv moved/ app/2/", "--poll 1h", "8 8"),
        ("undelete app/3/sub/ --all", "--poll 1h", "8 8"),
    ];
    let mut cases = Vec::new();
    for (number, (change, options, expected)) in changes.into_iter().enumerate() {
        import(&vault, &format!("app/{number}"), &entries("A", "old"));
        let options = format!("--all app/{number}/ --on-rotate restart {options}");
        let program = Running::start(&vault, &token, &options, COUNTS).await;
        let gateway = Gateway::start(&vault, Duration::from_millis(400)).await;
        let mut writer = super::command(&vault, &["secret", "--address", &gateway.address]);
        cases.push((program, writer.args(change.split(' ')).spawn().unwrap(), expected));
    }
    for (program, mut writer, expected) in cases {
        assert!(writer.wait().unwrap().success());
        assert_eq!(program.states(2).await, ["8 0", expected]);
    }
}

/// Regression test: moving a folder restarted a program with a part of its variables.
#[tokio::test]
async fn keeps_values_whose_secrets_disappear() {
    let vault = Vault::start(&[]);
    import(&vault, "base", "HOST=default\nURL='${HOST}:${PORT}'\n");
    import(&vault, "prod", "HOST=db\nPORT=1\nKEY=one\n");
    let options = "--layer base --layer prod --expand --on-rotate restart --settle 0";
    let program = Running::start(&vault, ADMIN, options, "$URL $KEY").await;
    // As if a move and a deletion of the folder were interrupted.
    stdout(cli(&vault, "secret mv prod/HOST elsewhere/"));
    stdout(cli(&vault, "secret delete prod/PORT --yes"));
    program.wait_for("the secrets of HOST, PORT are gone").await;
    stdout(run_piped(&vault, &["secret", "put", "prod/KEY"], "two"));
    assert_eq!(program.states(2).await, ["db:1 one", "db:1 two"]);

    stdout(cli(&vault, "secret mv prod/ elsewhere/"));
    program.wait_for("no such folder").await;
    create(&vault, "prod/db/port", json!("2")).await;
    assert_eq!(program.states(3).await[2..], ["db:2 two"]);
}

/// Regression test: a change to an overridden default restarted the program.
#[tokio::test]
async fn restarts_only_for_its_own_variables_and_names_them() {
    let vault = Vault::start(&[]);
    create(&vault, "base", json!({"HOST": "default", "KEY": "one"})).await;
    create(&vault, "prod", json!({"HOST": "db"})).await;
    let options = "--layer base --layer prod --on-rotate restart --settle 0";
    let program = Running::start(&vault, ADMIN, options, "$HOST ${#KEY}").await;
    let put =
        |field, value: &str| stdout(run_piped(&vault, &["secret", "put", "base", "--field", field], value));
    put("HOST", "another default");
    hyperion_vault_fixtures::wait::until("the new default was read", async || {
        let records = crate::audit_log::records(&vault);
        records.iter().any(|record| record["action"] == "secret.read" && record["version"] == 2).then_some(())
    })
    .await;
    put("KEY", "walnut");
    assert_eq!(program.states(2).await, ["db 3", "db 6"]);
    let output = program.output();
    assert!(
        output.contains("KEY changed; restarting") && !output.contains("HOST") && !output.contains("walnut")
    );
}
