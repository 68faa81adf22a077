//! Commands don't report more than they did or saw.

use super::{Cli, start};
use crate::terminal::command;

#[test]
fn reports_partial_and_ineffective_results() {
    let vault = start();
    let cli = Cli::admin(&vault);
    for (name, value) in [("one/a", "same"), ("two/a", "same"), ("one/b", "x"), ("two/b", "y")] {
        cli.piped(&format!("secret put {name}"), value, 0, "created");
    }
    cli.create_policy("some", &[("secret/metadata/*", "list"), ("secret/data/+/a", "read")]);
    let limited = Cli { token: cli.ok("write auth/token/create policies=some --field token"), ..cli.clone() };
    let diff = limited.expect("secret diff one two", 0, "one/b was not compared");
    assert_eq!(diff, "no difference in the secrets that this token can read\n");

    cli.ok("role create boss --admin");
    cli.expect("role set boss --nothing", 1, "always has full access");

    cli.ok("backup before.backup");
    cli.piped("user create ada", "password", 0, "created");
    cli.ok("user disable ada");
    cli.expect("restore before.backup --dry-run", 0, "offboard them again: userpass/ada");

    for arguments in [
        &["user", "reset-password", "ada", "hunter2"][..],
        &["session", "revoke", "hunter2"],
        &["user", "create", "ada", "--generate=hunter2"],
        &["user", "hvt_hunter2"],
    ] {
        let stderr = String::from_utf8(command(&vault, arguments).output().unwrap().stderr).unwrap();
        assert!(stderr.contains("(not shown)") && !stderr.contains("hunter2"), "{stderr}");
    }
}
