//! `init`, `env` and `run -e`.

use std::os::unix::fs::PermissionsExt;

use serde_json::json;

use super::{Cli, start, utf_16};
use crate::terminal::{shell_in_pty, shell_line};
use crate::vault::Vault;

const FILE: &str = ".hyperion-vault.toml";

#[test]
fn init_checks_everything_first_and_overwrites_nothing() {
    let vault = Vault::start(&[]);
    let cli = Cli::admin(&vault);
    let init = "init --name wiki --yes";
    cli.expect("run -e prod -- true", 2, "hyperion-vault init");
    cli.save(".env", "\u{feff}export PORT='80'\r\nKEY=dev\r\n");
    cli.save(".env.prod", "KEY='unclosed\n");
    cli.expect(init, 1, ".env.prod: line 1");
    cli.save(".env.prod", "KEY=prod\n");
    cli.expect("init --name wiki --dry-run", 0, "nothing was changed");
    cli.expect("init --name wiki", 1, "--yes");
    cli.ok("role create wiki-dev --allow read:wiki/dev --allow read:wi*");
    cli.expect(init, 1, "not a role for wiki/dev alone");
    cli.ok("role delete wiki-dev --yes");
    assert_eq!(cli.json("secret list"), json!([]));
    assert!(!vault.home().join(FILE).exists());

    cli.ok("mount create team");
    cli.expect(&format!("{init} --shared --mount team"), 0, "created environments wiki/dev, wiki/prod");
    cli.expect("role list", 0, "/team/wiki/prod");
    cli.expect("init --yes --shared", 0, "wiki/prod already exists");
    cli.save(".env.prod", "KEY=stale\n");
    cli.expect("init --yes --shared", 1, "other variables");
    assert_eq!(cli.ok("run -e prod -- printenv KEY PORT"), "prod\n80\n");
}

#[test]
fn changes_variables_and_copies_no_history() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.save(".env.prod", utf_16("KEY=old\r\nOTHER=1\r\n"));
    cli.ok("init --name wiki --yes");
    cli.expect("run -- true", 2, "no default environment");
    cli.piped("env set -e prod KEY", "new\n", 0, "version 2");
    cli.piped("env set -e prd KEY", "new\n", 3, "wiki/prd");
    cli.expect("env set -e prod KEY=value", 2, "pass only the name");
    cli.expect("env set -e prod KEY value", 2, "`env set KEY` asks for it");
    cli.ok("env unset -e prod OTHER");
    cli.expect("env unset -e prod OTHER", 1, "has no variable");
    let edit = format!("EDITOR='sed -i s/new/edited/' {}", shell_line(&["env", "edit", "-e", "prod"]));
    assert_eq!(shell_in_pty(&vault, &edit, &[]).0, Some(0));
    assert_eq!(cli.json("env list -e prod"), json!([{"name": "KEY", "source": "wiki/prod"}]));

    cli.expect("env create demo --from prod", 1, "--yes");
    cli.expect("env create demo --from prod --yes", 0, "created role wiki-demo");
    cli.expect("env create demo", 1, "already exists");
    cli.ok("env create blank --from prod --names-only");
    cli.ok("secret cp wiki/prod wiki/copy");
    for (name, value) in [("demo", "edited"), ("copy", "edited"), ("blank", "")] {
        assert_eq!(cli.ok(&format!("env get KEY -e {name}")), value);
        assert_eq!(cli.json(&format!("secret history wiki/{name}")).as_array().unwrap().len(), 1);
    }
}

#[test]
fn personal_overrides_and_options_add_to_one_environment() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.save(".env", "KEY=dev\nPORT=80\n");
    cli.save(".env.prod", "KEY=prod\n");
    cli.save(".env.local", "KEY=mine\n");
    cli.ok("init --name wiki --yes");
    assert_eq!(cli.expect("run -- printenv KEY", 0, "using your personal KEY"), "mine\n");
    assert_eq!(cli.ok("run -e prod -- printenv KEY"), "prod\n");
    assert_eq!(cli.ok("secret export --format docker-env"), "KEY=dev\nPORT=80\n");
    cli.piped("env set KEY", "shared", 0, "still takes precedence");
    cli.piped("env set PORT --personal", "8080", 0, "");
    assert_eq!(cli.ok("run --env KEY=wiki/prod#KEY -- printenv KEY PORT"), "prod\n8080\n");
    cli.ok("env unset KEY --personal");
    assert_eq!(cli.ok("run -- printenv KEY PORT"), "shared\n8080\n");
    let folder = vault.home().join("config/hyperion-vault/personal");
    assert_eq!(folder.metadata().unwrap().permissions().mode() & 0o077, 0);

    cli.save(FILE, "layers = ['wiki/prod']");
    assert_eq!(cli.ok("env get KEY"), "prod");
    cli.expect("run -e dev -- true", 1, "has no environments");
    for (option, variable) in [
        ("--lease DB=/database/creds/app", "DB_PASSWORD"),
        ("--certificate TLS=/pki/issue/web:a.example", "TLS_KEY"),
    ] {
        assert!(cli.expect(&format!("run {option} --show-sources"), 0, variable).contains("wiki/prod"));
    }
}

#[test]
fn init_keeps_production_apart_and_names_what_is_not_shared() {
    let vault = start();
    let cli = Cli::admin(&vault);
    let init = "init --name wiki --yes";
    cli.save(".env.prod", "KEY=prod\n");
    cli.save(".env", "KEY=prod\n");
    cli.expect(init, 1, ".env equals .env.prod");
    cli.save(".env", "APP_ENV=production\n");
    cli.expect(init, 1, "APP_ENV marks .env as production");
    cli.save(".env", "KEY=prod\nPORT=80\n");
    cli.save(".env.prod.local", "SECRET=mine\n");
    cli.ok("role create wide --allow read:wiki/*");
    let shown = cli.ok(init);
    for words in [
        "same value as .env.prod for KEY",
        "SECRET will not be in the vault",
        "delete .env, .env.prod\n",
        "role wide can read wiki/dev, wiki/prod",
    ] {
        assert!(shown.contains(words), "{words}: {shown}");
    }
    cli.expect("init --file qa=.env --dry-run", 0, "wiki already has dev, prod");
}

#[test]
fn warns_of_leftover_roles_and_project_settings() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.save(".env.prod", "KEY=prod\n");
    cli.ok("init --name wiki --yes");
    cli.ok("role create wiki-demo --allow read:wiki/demo");
    cli.ok("token create visitor --role wiki-demo");
    cli.expect("env create demo --from prod", 1, "token visitor");
    cli.expect("env create Prod", 1, "differs only in case");
    cli.save(FILE, "project = 'wiki'\nexpand = true");
    cli.expect("run --all wiki/prod -- true", 0, "an owner records the setting");
    cli.piped("env set -e prod URL", "x${TYPO}", 1, "no source defines TYPO");
    cli.save(FILE, "project = 'wiki'\n[env]\nURL = 'wiki/prod#KEY'");
    cli.piped("env set -e prod URL", "other", 0, "from another source");
}

#[test]
fn offboarding_follows_copies_without_history() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.save(".env", "KEY=known-to-ada\n");
    cli.ok("init --name wiki --yes");
    cli.piped("user create ada --role wiki-dev", "password", 0, "created");
    cli.log_in("auth/userpass/login/ada password", "password").ok("run -- true");
    cli.ok("env create demo --from dev --yes");
    cli.ok("env create blank --from dev --names-only");
    cli.ok("secret cp wiki/dev wiki/copy");
    cli.ok("env create promoted --yes");
    cli.ok("env copy KEY --from dev --to promoted --yes");
    let report = cli.ok("user offboard ada --yes");
    assert_eq!(
        ["wiki/demo", "wiki/copy", "wiki/promoted", "wiki/blank"].map(|name| report.contains(name)),
        [true, true, true, false],
        "{report}"
    );

    cli.ok("secret cp wiki/dev archive/wiki");
    cli.ok("secret rm wiki/dev --yes --allow-broken");
    let report = cli.ok("user clean-up ada --dry-run");
    assert!(report.contains("archive/wiki"), "{report}");
}

/// Regression test: in a project, the source was omitted once another secret had the path of its deleted copy.
#[test]
fn offboarding_suspects_the_source_of_a_replaced_copy() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.save(".env", "KEY=known-to-ada\nHOST=original\n");
    cli.ok("init --name wiki --yes");
    cli.piped("secret put other --field HOST", "unrelated", 0, "");
    cli.ok("secret cp --history wiki/dev wiki/copy");
    cli.piped("secret put wiki/copy --field HOST", "edited", 0, "");
    cli.ok("role create visitor --allow read:wiki/copy");
    cli.piped("user create ada --role visitor", "password", 0, "created");
    cli.log_in("auth/userpass/login/ada password", "password").ok("secret get wiki/copy");
    cli.ok("secret delete wiki/copy --forever --yes");
    cli.ok("secret mv other wiki/copy");
    let report = cli.ok("user offboard ada --yes");
    assert!(report.contains("wiki/dev"), "{report}");
}
