//! The generic commands on a TOTP mount, for which the CLI has no code of its own.

use std::process::Command;

use hyperion_vault_fixtures::prerequisite::has;

use super::{Cli, start};
use crate::terminal::{expect_code, run_piped};

const SEED: &str = "JBSWY3DPEHPK3PXP";

#[test]
fn help_and_secret_fields_follow_the_declarations() {
    if !has("oathtool") {
        return;
    }
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.expect("path-help", 0, "two-factor");
    cli.expect("path-help totp", 0, "write /totp/keys/NAME/rollback");
    cli.ok("mount create team/codes --type totp");
    cli.expect("path-help /team/codes/keys/mail", 0, "[SHA1, SHA256, SHA512; default: SHA1]");
    cli.expect("path-help /team/codes/nothing", 1, "no such path");
    cli.expect("path-help /secret/a", 1, "secret --help");
    cli.expect("write /team/codes/keys/mail url=otpauth://totp/a?secret=AA", 1, "url=-");
    let import = ["write", "/team/codes/keys/mail", "key=-", "issuer=Postbox"];
    expect_code(&run_piped(&vault, &import, format!("{SEED}\n")), 0, "wrote");
    let code = Command::new("oathtool").args(["--totp", "--base32", SEED]).output().unwrap().stdout;
    let validate = format!("write /team/codes/code/mail code={}", String::from_utf8(code).unwrap().trim());
    cli.expect(&validate, 0, "true");
    cli.expect(&validate, 1, "already used");
}
