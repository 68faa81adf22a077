//! `policy`.

use serde_json::json;

use super::{Cli, start, utf_16};
use crate::terminal::{command, expect_code, run_in_pty, shell_in_pty, shell_line};
use crate::vault::ADMIN;

const POLICY: &str = "# old\r\npath \"secret/data/a\" {\r\n\tcapabilities = [\"read\"]\r\n}\r\n";

#[test]
fn manages_policies() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.save("shop.hcl", utf_16(POLICY));
    cli.expect("policy edit shop shop.hcl", 3, "policy shop does not exist");
    cli.expect("policy create shop", 1, "standard input is empty");
    cli.piped("policy create shop", "path {", 1, "line 1");
    cli.expect("policy create shop shop.hcl", 0, "created policy shop");
    for name in ["SHOP", "default", "root"] {
        cli.expect(&format!("policy create {name} shop.hcl"), 1, "already exists");
    }
    assert_eq!(cli.ok("policy show shop"), POLICY);
    assert_eq!(cli.json("policy list"), json!(["shop", "default", "root"]));
    cli.piped("policy edit shop", POLICY, 1, "standard input would be ignored");
    detects_concurrent_edit(&cli);

    cli.piped("policy edit shop -", format!("# \u{1b}[2J\n{POLICY}"), 0, "updated policy shop");
    let (_, screen) = run_in_pty(&vault, &["policy", "show", "shop"], &[]);
    assert!(screen.contains("\tcapabilities") && !screen.contains('\u{1b}'), "{screen}");
    cli.expect("policy delete shop", 1, "confirmation required");
    cli.expect("policy delete shop --yes", 0, "deleted policy shop");
    cli.expect("policy show shop", 3, "does not exist");
}

fn detects_concurrent_edit(cli: &Cli<'_>) {
    let edit =
        |editor| command(cli.vault, &["policy", "edit", "shop"]).env("EDITOR", editor).output().unwrap();
    expect_code(&edit("true"), 0, "nothing was changed");
    expect_code(&edit("sed -i s/old/new/"), 0, "updated policy shop");
    assert_eq!(cli.ok("policy show shop"), POLICY.replace("old", "new"));

    // Someone else saves the policy when the editor first opens.
    let other = format!("VAULT_TOKEN={ADMIN} {}", shell_line(&["policy", "edit", "shop", "shop.hcl"]));
    cli.save(
        "editor",
        format!("[ -e once ] || {{ touch once; {other}; }}\nsed -i 's/# .../# own/' \"$1\"\n"),
    );
    expect_code(&edit("sh ./editor"), 1, "changed by someone else");
    assert_eq!(cli.ok("policy show shop"), POLICY);

    cli.save("shop.hcl", POLICY.replace("old", "theirs"));
    let line = format!("rm once; EDITOR='sh ./editor' {}", shell_line(&["policy", "edit", "shop"]));
    let (code, screen) = shell_in_pty(cli.vault, &line, &[("to cancel: ", "")]);
    assert!(code == Some(0) && screen.contains("  # theirs"), "{screen}");
    assert_eq!(cli.ok("policy show shop"), POLICY.replace("old", "own"));
}
