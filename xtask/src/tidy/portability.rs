//! Keeps the client-only build compiling on every platform, without building it.

use std::collections::BTreeSet;

use super::finding::Finding;
use super::tree::Tree;

/// The crates of the client-only build that may perform I/O, other than `platform`.
const CLIENT: [&str; 8] = ["admin", "api", "aws", "backup-format", "cli", "migrate", "outbound", "trust"];
const NODE_COMMANDS: [&str; 2] = ["crates/cli/src/node.rs", "crates/cli/src/node/"];
const UNAVAILABLE: [&[&str]; 11] = [
    &["std", "os"],
    &["tokio", "signal"],
    &["nix"],
    &["rustix"],
    &["hyperion_vault_app"],
    &["hyperion_vault_app_governance"],
    &["hyperion_vault_app_operations"],
    &["hyperion_vault_audit"],
    &["hyperion_vault_kms"],
    &["hyperion_vault_server"],
    &["hyperion_vault_telemetry"],
];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let files = tree.product().filter(|file| {
        CLIENT.iter().any(|name| file.path.starts_with(&format!("crates/{name}/")))
            && !NODE_COMMANDS.iter().any(|prefix| file.path.starts_with(prefix))
    });
    let message = "not available to every client: use `platform`, or move the command to `cli/src/node`";
    let findings = files.flat_map(|file| {
        let uses = file.named.iter().filter(|path| UNAVAILABLE.iter().any(|prefix| path.starts_with(prefix)));
        let lines: BTreeSet<_> = uses.map(|path| path.line).collect();
        lines.into_iter().map(|line| Finding::new(&file.path, line, message))
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_node_commands_use_the_server_or_unix() {
        for text in ["use std::os::unix::fs::MetadataExt;", "fn f() { hyperion_vault_server::engines() }"] {
            let count = |path| check(&Tree::from_files(&[(path, text)])).len();
            assert_eq!(
                (count("crates/cli/src/run.rs"), count("crates/cli/src/node/check.rs")),
                (1, 0),
                "{text}"
            );
        }
    }
}
