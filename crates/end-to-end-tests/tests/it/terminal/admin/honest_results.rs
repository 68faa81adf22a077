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
    for line in ["secret diff one two", "secret export one", "run --all one -- env", "secret cp one/ three/"]
    {
        assert_eq!(limited.expect(line, 4, "incomplete, because this token cannot read one/b"), "");
    }
    limited.expect("compose up --from one secrets", 4, "this token cannot read one/b");
    cli.ok("role create part --allow read:one/a");
    let part = Cli { token: cli.ok("token create part --role part").trim().to_owned(), ..cli.clone() };
    part.expect("run --all one -- env", 4, "this token cannot list all of one/");

    cli.ok("role create boss --admin");
    cli.expect("role set boss --nothing", 1, "always has full access");

    cli.ok("backup before.backup");
    cli.piped("user create ada", "password", 0, "created");
    cli.ok("user disable ada");
    cli.expect("restore before.backup --dry-run", 0, "and stay so: ada");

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

#[test]
fn reports_conditions_counts_and_steps() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.create_policy("own", &[("sys/policies/acl/{{identity.entity.name}}", "read")]);
    cli.expect("access check policy:own read /sys/policies/acl/ada", 0, "depends: policy own");
    cli.expect("access check policy:own read sys/mounts", 4, "sys/mounts is taken to mean /sys/mounts");

    cli.piped("user create ada --role admin", "password", 0, "created");
    let token = cli.piped("write auth/userpass/login/ada password=- --field token", "password", 0, "");
    let ada = Cli { token: token.trim().to_owned(), ..cli.clone() };
    let left = Cli {
        token: ada.ok("write auth/token/create-orphan policies=default ttl=1h --field token"),
        ..cli.clone()
    };
    cli.ok("backup before.backup");
    cli.expect("restore before.backup --dry-run", 0, "service tokens: 0 added, 0 changed, 1 removed");
    cli.expect("lease revoke auth/userpass --prefix --yes", 0, "revoked 1 token below auth/userpass");
    cli.expect("lease revoke nowhere --prefix --yes", 0, "revoked 0 leases below nowhere");

    cli.expect("user offboard ada --yes", 0, "user clean-up userpass/ada");
    cli.expect("user clean-up ada --dry-run", 0, "revoke [1]");
    cli.expect("user clean-up ada", 1, "confirmation required");
    left.ok("read auth/token/lookup-self");
    cli.expect("user clean-up ada --yes", 0, "revoked token:");
    left.expect("read auth/token/lookup-self", 4, "");
}
