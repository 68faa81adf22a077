//! `database`, `lease` and `run --lease`, with a real PostgreSQL server.

mod run;
mod urls;

use hyperion_vault_fixtures::postgres_server::{SUPERUSER, SUPERUSER_PASSWORD, Server};
use serde_json::json;

use super::{Cli, start};
use crate::terminal::run_in_pty;

const CREATION_SQL: &str =
    r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}';"#;

/// Takes several seconds, because it waits for leases to be renewed and to reach their maximum lifetime.
#[tokio::test]
async fn issues_renews_and_revokes_accounts() {
    let (mut vault, postgres) = (start(), Server::start());
    let cli = Cli::admin(&vault);
    configures(&cli, &postgres);
    checks_the_set_up(&cli, &postgres);
    manages_leases(&cli, &postgres);
    rotates_a_static_role(&cli, &postgres);
    run::revokes_on_every_exit(&cli, &postgres).await;
    run::applies_on_rotate_at_the_maximum_lifetime(&cli, &postgres).await;
    run::catches_up_after_a_suspend(&cli, &postgres).await;
    run::renews_after_an_outage(&mut vault, &postgres).await;

    let cli = Cli::admin(&vault);
    cli.ok("database connection rotate shop --yes");
    assert!(!postgres.can_log_in(SUPERUSER, SUPERUSER_PASSWORD));
    cli.expect("database role delete app --yes", 0, "deleted role app");
    cli.expect("database creds app", 3, "role app does not exist");
    cli.expect("database connection delete shop --yes", 0, "deleted connection shop");
    cli.expect("database connection delete shop --yes", 3, "connection shop does not exist");
}

/// The number of dynamic accounts in the database.
fn accounts(postgres: &Server) -> String {
    postgres.sql("SELECT count(*) FROM pg_roles WHERE rolname LIKE 'v-%'")
}

fn configures(cli: &Cli<'_>, postgres: &Server) {
    cli.ok("mount create database --type database");
    let url = format!(
        "postgresql://{{{{username}}}}:{{{{password}}}}@{}/postgres?sslmode=disable",
        postgres.host()
    );
    let set =
        format!("database connection set shop --plugin postgresql --username {SUPERUSER} --allowed-roles *");
    let literal = url.replace("{{password}}", "literal");
    cli.expect(&format!("{set} --url {literal}"), 1, "--url contains a password");
    cli.expect(&format!("{set} connection_url={literal}"), 1, "connection_url=@FILE");
    cli.expect(&format!("{set} password=literal"), 1, "password=@FILE");
    let set = format!("{set} --url {url}");
    cli.expect(&set, 1, "standard input is empty");
    cli.piped(&set, "wrong", 1, "verifying connection");
    cli.once("database/config/shop", "create").piped(&set, SUPERUSER_PASSWORD, 0, "saved connection shop");
    cli.ok("database connection set shop --allowed-roles app,short,outage,reporting");
    let shown =
        cli.once("database/config/shop", "read").expect("database connection show shop", 0, "app, short");
    assert!(!shown.contains(SUPERUSER_PASSWORD));

    cli.save("app.sql", CREATION_SQL);
    cli.expect("database role set app", 1, "nothing to change");
    cli.once("database/roles/app", "create")
        .ok("database role set app --connection shop --creation-sql @app.sql");
    cli.ok("database role set app --default-ttl 1h --max-ttl 2h");
    let role = cli.json("database role show app");
    assert_eq!((&role["creation_statements"], &role["max_ttl"]), (&json!([CREATION_SQL]), &json!(7_200)));
    assert_eq!(cli.once("database/roles/", "list").json("database role list"), json!(["app"]));
}

fn checks_the_set_up(cli: &Cli<'_>, postgres: &Server) {
    cli.once("database/roles/app", "update").expect("database role check app", 4, "");
    cli.expect("database role check app", 0, "passed    End its open session");
    assert_eq!((accounts(postgres).as_str(), cli.json("lease list")), ("0", json!([])));
    cli.expect("database role check absent", 3, "role absent does not exist");
    cli.once("database/config/shop/check", "update").expect("database connection check shop", 0, "passed");
    cli.expect("database connection check shop --username absent", 1, "the check found a problem");
}

fn manages_leases(cli: &Cli<'_>, postgres: &Server) {
    let issued = cli.json("database creds app");
    let (id, account) = (issued["lease_id"].as_str().unwrap(), &issued["data"]);
    let can_log_in =
        || postgres.can_log_in(account["username"].as_str().unwrap(), account["password"].as_str().unwrap());
    assert!(can_log_in());
    let mut ids = [id.to_owned(), cli.ok("database creds app --field lease_id")];
    ids.sort();
    assert_eq!(cli.json("lease list"), json!(ids));
    assert_eq!(
        cli.once("sys/leases/lookup/database/creds/app/", "list,sudo").json("lease list database/creds/app"),
        json!(ids)
    );
    cli.once("sys/leases/lookup", "update").expect(&format!("lease show {id}"), 0, "expire_time");
    assert_eq!(cli.json(&format!("lease show {id}"))["username"], account["username"]);
    cli.once("sys/leases/renew", "update").expect(
        &format!("lease renew {id} --increment 90m"),
        0,
        "expires in 90m",
    );
    cli.once("sys/leases/status", "read").expect("lease status --json", 0, r#""lease_count":2"#);
    cli.once("sys/leases/revoke/database/creds/app/*", "update").ok(&format!("lease revoke {id}"));
    assert!(!can_log_in());
    cli.expect(&format!("lease show {id}"), 3, "does not exist");
    cli.expect(&format!("lease renew {id}"), 3, "does not exist");
    cli.expect("lease revoke database --prefix", 1, "confirmation required");
    cli.once("sys/leases/revoke-prefix/database/*", "update,sudo")
        .ok("lease revoke database/creds --prefix --yes");
    cli.ok("database creds app");
    cli.ok("lease revoke database --prefix --force --yes");
    assert_eq!((accounts(postgres).as_str(), cli.json("lease list")), ("0", json!([])));
    cli.once("sys/leases/resume", "update,sudo").expect("lease resume --yes", 0, "resumed");
}

fn rotates_a_static_role(cli: &Cli<'_>, postgres: &Server) {
    postgres.sql("CREATE ROLE reporting LOGIN");
    cli.ok("database static-role set reporting --connection shop --username reporting --rotate-every 1d");
    let read = "database creds reporting --static --field password";
    let first = cli.once("database/static-creds/reporting", "read").ok(read);
    cli.once("database/rotate-role/reporting", "update").ok("database static-role rotate reporting");
    let second = cli.ok(read);
    assert!(postgres.can_log_in("reporting", &second) && !postgres.can_log_in("reporting", &first));
    let (code, transcript) = run_in_pty(cli.vault, &["database", "creds", "reporting", "--static"], &[]);
    assert!(
        code == Some(0) && transcript.contains("--reveal") && !transcript.contains(&second),
        "{transcript}"
    );
    cli.expect("database static-role show reporting", 0, "1d");
    cli.ok("database static-role delete reporting --yes");
    assert_eq!(cli.json("database static-role list"), json!([]));
}
