//! `mfa`, and `login` with a second factor.

use super::{Cli, start};
use crate::authenticator::code;
use crate::terminal::run_in_pty;

const LOGIN: &str = "login --method userpass --username ada --from password";

#[test]
fn requires_enrolls_replaces_and_resets() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.save("password", "correct horse");
    cli.ok("write sys/auth/userpass type=userpass");
    cli.ok("user create ada --password-file password");
    let ada = cli.log_in("auth/userpass/login/ada password", "correct horse");
    cli.ok("mfa require people --auth userpass");
    cli.expect("mfa require people --auth userpass", 1, "already exists");
    cli.expect("mfa list", 0, "auth_userpass_");
    cli.expect(LOGIN, 1, "must enroll");
    let words = Vec::from_iter(LOGIN.split(' '));
    let (_, screen) = run_in_pty(&vault, &words, &[("MFA code: ", "1"); 3]);
    assert!(screen.contains("█▀▀▀▀▀█") && screen.matches("is wrong").count() == 3, "{screen}");

    cli.ok("user create bob --password-file password");
    let unenrolled = || cli.ok("access people").matches("not enrolled").count();
    assert_eq!(unenrolled(), 2);
    let key = cli.ok("mfa enroll ada");
    assert_eq!(unenrolled(), 1);
    cli.expect(LOGIN, 1, "--code-file");
    let right = code(key.lines().nth(1).unwrap(), 0);
    let (status, screen) = run_in_pty(&vault, &words, &[("MFA code: ", "1"), ("MFA code: ", &right)]);
    assert!(status == Some(0) && screen.contains("logged in"), "{screen}");
    let key = ada.piped("mfa replace", key.lines().last().unwrap(), 0, "otpauth://");
    cli.save("code", key.lines().nth(3).unwrap());
    cli.expect(&format!("{LOGIN} --code-file code"), 0, "unused recovery codes: 9");
    cli.ok("mfa reset ada --yes");
    cli.expect(LOGIN, 1, "must enroll");
    cli.ok("mfa delete people --yes");
    cli.expect(LOGIN, 0, "logged in");
}
