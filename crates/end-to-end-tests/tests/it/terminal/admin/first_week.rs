//! A team's first week, with nothing but the CLI.

use std::process::Stdio;

use hyperion_vault_fixtures::port::free_port;
use tempfile::TempDir;

use super::{Cli, command, start};
use crate::jwt_issuer::JwtIssuer;
use crate::rotation::{FIRST, server};
use crate::terminal::installed;
use crate::validators::root;
use crate::vault::Vault;
use crate::web_ui::issuer::Issuer;
use crate::web_ui::login::signed_in;

#[tokio::test]
async fn first_week() {
    work_through_week(start(), TempDir::new().unwrap()).await;
}

#[tokio::test]
#[ignore = "needs the client-only build: cargo xtask soak client"]
async fn first_week_with_installed_client() {
    let (vault, home) = (start(), TempDir::new().unwrap());
    installed::install(&vault, &root().join("target/client/package"));
    installed::give_to_user(home.path());
    let admin = Cli::admin(&vault);
    admin.expect("--version", 0, "(client only)");
    assert!(!admin.ok("--help").contains("\n  server "));
    for line in
        ["server --dev", "kms check", "audit verify", "cluster check --data-dir data", "backup verify a -i b"]
    {
        admin.expect(line, 1, "is not in the client-only build");
    }
    admin.save("period.jsonl", admin.ok("audit export --since 1h"));
    admin.expect("audit verify --path period.jsonl", 0, "a complete export");
    admin.expect("backup laptop/vault.jsonl", 0, "OK");
    admin.expect("path-help database", 0, "static-creds");
    admin.piped("secret put probe", "value", 0, "");
    assert_ne!(admin.ok("run --env PROBE=probe -- id -u").trim(), "0");
    work_through_week(vault, home).await;
}

async fn work_through_week(vault: Vault, home: TempDir) {
    let (admin, database) = (Cli::admin(&vault), server());

    // A rotating database password.
    admin.save(
        "target.json",
        format!(r#"{{"type": "postgres", "hosts": ["{}"], "sslmode": "disable"}}"#, database.host()),
    );
    admin.piped(
        "secret put shop/db --kind automatic --username app --rotate-every 30d --target target.json",
        FIRST,
        0,
        "",
    );
    admin.ok("secret rotate shop/db");
    admin.piped("secret put billing/key", "k", 0, "");

    // Single sign-on.
    let port = free_port().to_string();
    let provider = Issuer::start(&[format!("http://localhost:{port}/oidc/callback")]);
    let setup = format!(
        "setup sso --issuer {} --client-id vault --role shop --user-claim sub --scopes groups",
        provider.address
    );
    admin.expect(&format!("{setup} --group ops"), 1, "--client-secret-file is required");
    admin.piped(&format!("{setup} --group ops --client-secret-file -"), "a:secret/+%\n", 0, "/ui/signed-in");
    let mut login = command(&vault, &["login", "--method", "oidc", "--port", &port]);
    login.env_remove("VAULT_TOKEN");
    signed_in(login, &home, Stdio::piped(), Stdio::null()).await;
    admin.expect("access check ada read shop/db", 0, "yes: person oidc/ada");

    // A limited colleague.
    let password = admin.ok("user create grace --role shop --generate");
    let grace = admin.log_in("auth/userpass/login/grace password", &password);
    grace.save("current", &password);
    grace.piped(
        "user passwd --current-file current --new-file -",
        "her very own\n",
        0,
        "changed your password",
    );
    let known = grace.ok("secret get shop/db --field password");
    assert!(database.can_log_in("app", known.trim()) && !database.can_log_in("app", FIRST));
    grace.expect("secret get billing/key", 4, "");
    grace.expect("access who-can read shop/db", 4, "");
    admin.expect("access check grace read billing/key", 4, "the role shop has no matching rule");
    grace.ok("secret share shop/db --field password");
    let share = admin.json("share list")[0]["id"].take();
    admin.expect(&format!("share revoke {} --yes", share.as_str().unwrap()), 0, "revoked share");

    // A CI login.
    let github = JwtIssuer::generate();
    let (issuer, address) = (github.serve(), format!("http://{}", vault.address()));
    admin.expect(
        &format!("setup github --repository org/shop --role shop --issuer {issuer}"),
        0,
        "id-token: write",
    );
    let again = admin.json(&format!("setup github --repository org/shop --role shop --issuer {issuer}"));
    assert!(again["instructions"].as_str().unwrap().contains("IP allowlist, VAULT_ALLOWED_IPS"), "{again}");
    assert!(again.to_string().contains("revoke-self keep_shares=true"), "{again}");
    let job = admin.log_in("auth/github/login role=shop jwt", &github.github_token(&issuer, &address));
    job.ok("run --all shop -- true");
    let session = admin.json("session list github/")[0]["accessor"].take();
    admin.ok(&format!("session revoke {} --yes", session.as_str().unwrap()));
    job.expect("run --all shop -- true", 4, "");
    for holder in ["oidc/ada", "userpass/grace", "oidc/ops", "github/shop"] {
        admin.expect("access who-can read shop/db", 0, holder);
        admin.expect("role delete shop", 1, holder);
    }

    // Offboarding.
    admin.expect("user offboard grace --yes", 0, "shop/db");
    grace.expect("secret get shop/db", 4, "");
    admin.piped("write auth/userpass/login/grace password=-", "her very own", 4, "disabled");
    admin.ok("secret rotate shop/db");
    admin.expect("user offboard grace --yes", 0, "no secret to change");
    assert!(!database.can_log_in("app", known.trim()));
}
