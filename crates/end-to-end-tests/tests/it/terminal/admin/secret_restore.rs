//! Restoring exactly one secret, and what a prefix takes in.

use super::{Cli, start};

const NAMES: [&str; 4] = ["shop/db", "shop/db-reports", "shop/db/replica", "/pay/shop/db"];

#[test]
fn restores_one_secret_and_leaves_its_neighbors() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.ok("write sys/mounts/pay type=kv-v2");
    let put = |name: &str, value: &str| drop(admin.piped(&format!("secret put {name}"), value, 0, ""));
    let values = || NAMES.map(|name| admin.ok(&format!("secret get {name}")).trim().to_owned());
    for name in NAMES.into_iter().chain(["shop/reused"]) {
        put(name, "old");
    }
    admin.ok("secret delete shop/reused --yes");
    admin.ok("backup file");
    for name in NAMES.into_iter().chain(["shop/reused", "shop/db2", "/pay/shop/db2"]) {
        put(name, "new");
    }

    let preview = admin.ok("restore file --secret shop/db --dry-run");
    assert!(preview.contains("secrets: 0 added, 1 changed, 0 removed\n  ~ shop/db\n"), "{preview}");
    let preview = admin.ok("restore file --prefix /pay/shop/db --dry-run");
    assert!(preview.contains("secrets: 0 added, 1 changed, 0 removed\n  ~ pay:shop/db\n"), "{preview}");
    admin.expect("restore file --prefix shop/d --yes", 1, "only whole path segments");
    for mode in ["--dry-run", "--yes"] {
        for name in ["shop/d", "shop/db2", "shop/reused", "/pay/shop/db-reports"] {
            admin.expect(&format!("restore file --secret {name} {mode}"), 1, "no secret with this name");
        }
        admin.expect(&format!("restore file --secret /pay/ {mode}"), 1, "secret must not be empty");
    }
    assert_eq!(values(), ["new"; 4]);

    admin.expect("restore file --secret shop/db --yes", 0, "restored shop/db from file");
    assert_eq!(values(), ["old", "new", "new", "new"]);
    admin.ok("secret delete shop/db --yes");
    admin.ok("restore file --secret shop/db --yes");
    admin.ok("restore file --secret /pay/shop/db --yes");
    assert_eq!(values(), ["old", "new", "new", "old"]);
    admin.ok("secret get /pay/shop/db2");
    admin.ok("restore file --prefix shop/db --yes");
    assert_eq!(values(), ["old", "new", "old", "old"]);
    admin.ok("secret get shop/db2");
}
