//! Static roles and leases in the connection URLs of `run`.

use std::time::Duration;

use hyperion_vault_fixtures::postgres_server::Server;
use hyperion_vault_fixtures::wait;
use percent_encoding::percent_decode_str;
use reqwest::Url;

use super::{Cli, accounts, configures, start};
use crate::terminal::program::{self, signal};

const SCRIPT: &str = "trap 'exit 0' TERM; echo \"$URL\"; while :; do sleep 0.05; done";
const STATIC: &str = "/database/static-creds/reporting";

/// Takes several seconds, because it waits for polls and for the end of a lease.
#[tokio::test]
async fn urls_follow_static_roles_and_leases() {
    let (vault, postgres) = (start(), Server::start());
    let cli = Cli::admin(&vault);
    configures(&cli, &postgres);
    let policy = "length = 30\nrule \"charset\" {\n charset = \"@/:#?%&+\"\n}";
    cli.piped("write sys/policies/password/symbols policy=-", policy, 0, "");
    cli.ok("database connection set shop password_policy=symbols");
    postgres.sql("CREATE ROLE reporting LOGIN");
    cli.ok("database static-role set reporting --connection shop --username reporting --rotate-every 1d");
    cli.piped("secret put a", "watched", 0, "");

    let once = || cli.once("database/static-creds/reporting", "read");
    let password = once().ok(&format!("secret get {STATIC}"));
    assert!(postgres.can_log_in("reporting", &password) && !password.contains(char::is_alphanumeric));
    assert_eq!(once().ok(&format!("database creds {STATIC} --field password")), password);
    let printed = once().ok(&format!("run --env U={STATIC}#username --env P={STATIC} -- printenv U P"));
    assert_eq!(printed, format!("reporting\n{password}\n"));
    cli.expect("run --env P=/database/creds/app -- true", 1, "--lease");
    assert_eq!(accounts(&postgres), "0");

    let template = "URL=postgres://${REPORTING_USERNAME}:${REPORTING_PASSWORD|url}@db/shop";
    let options = ["--all", STATIC, "--template", template, "--on-rotate", "restart", "--poll", "1s"];
    let mut run = program::start(&vault, &options, SCRIPT);
    assert_eq!(login(&cli, 0).await.1, password);
    // The TTL differs in each response, which must not restart the program.
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    cli.ok("database static-role rotate /database/static-roles/reporting");
    let (username, rotated) = login(&cli, 1).await;
    assert!(rotated != password && postgres.can_log_in(&username, &rotated));
    signal(&run, "TERM");
    run.wait().unwrap();

    cli.ok("database role set short --connection shop --creation-sql @app.sql --default-ttl 4s --max-ttl 4s");
    cli.piped("secret put env --field URL", "postgres://${DB_USERNAME}:${DB_PASSWORD}@db/shop", 0, "");
    let options =
        ["--all", "env", "--expand", "--lease", "DB=/database/creds/short", "--on-rotate", "restart"];
    let mut run = program::start(&vault, &options, SCRIPT);
    let (first, second) = (login(&cli, 0).await, login(&cli, 1).await);
    assert!(first.0 != second.0 && postgres.can_log_in(&second.0, &second.1));
    signal(&run, "TERM");
    run.wait().unwrap();
}

/// Waits for a start of the program, and returns the username and password in its URL.
async fn login(cli: &Cli<'_>, start: usize) -> (String, String) {
    let url = wait::until("the program has started", async || {
        let printed = std::fs::read_to_string(cli.vault.home().join("out")).unwrap();
        printed
            .lines()
            .filter(|line| line.starts_with("postgres:"))
            .nth(start)
            .map(|line| Url::parse(line).unwrap())
    })
    .await;
    assert_eq!((url.host_str(), url.path()), (Some("db"), "/shop"));
    let decode = |text| percent_decode_str(text).decode_utf8().unwrap().into_owned();
    (decode(url.username()), decode(url.password().unwrap()))
}
