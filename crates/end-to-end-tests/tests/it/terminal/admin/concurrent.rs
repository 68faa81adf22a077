//! Simultaneous edits of one record.

use super::{Cli, start};
use crate::terminal::command;

#[test]
fn an_acknowledged_edit_is_never_lost() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.piped("user create ada", "password", 0, "created");
    cli.ok("group create ops");
    for (record, path) in
        [(["user", "ada"], "auth/userpass/users/ada"), (["group", "ops"], "identity/group/name/ops")]
    {
        let policies = ["one", "two", "three", "four"].map(|name| format!("policy-{name}"));
        let edit = |policy: &String| command(&vault, &[record[0], "edit", record[1], "--add-policy", policy]);
        let outputs = std::thread::scope(|scope| {
            let running =
                policies.each_ref().map(edit).map(|mut edit| scope.spawn(move || edit.output().unwrap()));
            running.map(|thread| thread.join().unwrap())
        });
        let stored = cli.ok(&format!("read {path}"));
        for (policy, output) in policies.iter().zip(&outputs) {
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert_eq!(stored.contains(policy), output.status.success(), "{policy}: {stderr}{stored}");
            assert!(output.status.success() || stderr.contains("nothing was saved"), "{stderr}");
        }
        assert!(outputs.iter().any(|output| output.status.success()));
    }
}
