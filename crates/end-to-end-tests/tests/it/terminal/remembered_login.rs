//! `login` remembers the auth method and the username.

use reqwest::Method;
use serde_json::json;

use super::{expect_code, run, run_in_pty, run_piped, shell_in_pty, shell_line};
use crate::vault::{ADMIN, Vault};

#[tokio::test]
async fn expired_login_says_how_to_continue_or_asks() {
    let vault = Vault::start(&[]);
    let user = "/v1/auth/staff/users/ada";
    vault.expect(Method::POST, "/v1/sys/auth/staff", json!({"type": "userpass"}), 204).await;
    vault.expect(Method::POST, user, json!({"password": "walnut", "token_ttl": 1}), 204).await;
    let on_terminal = |line: &str, replies: &[(&str, &str)], text: &str| {
        let (status, screen) = run_in_pty(&vault, &Vec::from_iter(line.split(' ')), replies);
        assert!(status == Some(0) && screen.contains(text) && !screen.contains("walnut"), "{screen}");
    };
    let password = ("Password: ", "walnut");
    on_terminal(
        "login --as work --method userpass --mount staff",
        &[("Username: ", "ada"), password],
        "saved",
    );
    vault.expect(Method::POST, user, json!({"token_ttl": 600}), 204).await;
    let ended = (0..1_000)
        .map(|_| run(&vault, &["whoami", "--vault", "work"]))
        .find(|output| !output.status.success());
    let hint = "`hyperion-vault login --as work --method userpass --mount staff --username ada`";
    expect_code(&ended.unwrap(), 4, hint);
    expect_code(&run(&vault, &["secret", "list", "--vault", "work"]), 4, hint);

    // Regression tests: commands asked without owning the terminal, and parallel ones split the password.
    let whoami = format!("timeout --foreground 30 {}", shell_line(&["whoami", "--vault", "work"]));
    for line in [format!("{whoami} | cat"), format!("set -m; {whoami} & wait")] {
        let (_, screen) = shell_in_pty(&vault, &line, &[]);
        assert!(screen.contains(hint) && !screen.contains("Password: "), "{screen}");
    }
    let (_, screen) = shell_in_pty(&vault, &format!("exec 3<&0; {whoami} <&3 & {whoami}; wait"), &[password]);
    assert_eq!(screen.matches("Password: ").count(), 1, "{screen}");
    assert!(screen.matches("staff-ada").count() >= 2 && !screen.contains(hint), "{screen}");
    assert!(!screen.contains("walnut"), "{screen}");
    on_terminal("whoami --vault work", &[], "staff-ada");
    on_terminal("login --as work", &[password], "as ada");
    let again = ["login", "--as", "work", "--method", "userpass"];
    expect_code(&run_piped(&vault, &again, "walnut"), 0, "logged in");
    let other = format!("http://{}", vault.address().replace("127.0.0.1", "localhost"));
    expect_code(&run(&vault, &[&again[..], &["--address", &other]].concat()), 1, "--username is required");
    on_terminal("login --as work --with-token", &[("Token: ", ADMIN)], "saved");
}
