//! Reads that decide a change must be linearizable. Other reads must keep working without a quorum.

use super::command;
use super::login::mock_server;
use crate::vault::Vault;

#[tokio::test]
async fn only_writing_commands_request_linearizable_reads() {
    let vault = Vault::start(&[]);
    std::fs::write(vault.home().join(".env"), "KEY=value").unwrap();
    for (line, is_linearizable) in [
        ("secret edit a", true),
        ("secret import .env --into a --yes", true),
        ("secret import .env --into a --dry-run", true),
        ("secret put a --kind automatic", true),
        ("secret put a --generator 24", true),
        ("secret delete a/ --yes", true),
        ("secret undelete a/", true),
        ("secret mv a/ b/", true),
        ("secret cp --no-clobber a b", true),
        ("secret share a", true),
        ("token revoke a", true),
        ("secret get a", false),
        ("secret list", false),
        ("secret export a", false),
    ] {
        let (address, server) = mock_server();
        let output = command(&vault, &["--address", &address]).args(line.split(' ')).output().unwrap();
        assert!(matches!(output.status.code(), Some(1 | 4)), "{line}: {output:?}");
        let request = server.join().unwrap();
        assert_eq!(request.contains("consistency=linearizable"), is_linearizable, "{line}: {request}");
    }
}
