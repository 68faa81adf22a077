//! `project grant --for`, and the cache of `run`.

use super::projects::user;
use super::{Cli, start};

#[test]
fn run_caches_only_what_lasting_access_reads() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let bob = user(&admin, "bob");
    admin.ok("project create shop -e dev,prod");
    for environment in ["dev", "prod"] {
        admin.piped(&format!("env set KEY --in shop -e {environment}"), environment, 0, "updated");
    }
    let entries_after = |sources: &str, words: &str| {
        bob.expect(&format!("run {sources} --cache 12h --cache-dir cache -- /bin/sh -c true"), 0, words);
        std::fs::read_dir(vault.home().join("cache")).unwrap().count()
    };
    admin.ok("project grant shop bob --read dev");
    admin.expect(
        "project grant shop bob --read dev,prod --for 4h --reason INC-7",
        0,
        "bob has read access to dev with no end",
    );
    assert_eq!(entries_after("--all shop/prod", "temporary access"), 0);
    assert_eq!(entries_after("--layer shop/dev --layer /secret/shop/prod", "temporary access"), 0);
    admin.expect("access holders --role shop-prod-read", 0, "shop-dev-read shop-prod-read (until ");
    assert_eq!(entries_after("--all shop/dev", ""), 1);
    admin.ok("project grant shop bob --read prod");
    assert_eq!(entries_after("--all shop/prod", ""), 2);
    admin.ok("project grant shop bob --none prod");
    let given = admin.json("project grant shop bob --read prod --for 1h");
    assert_eq!(entries_after("--all shop/prod", "temporary access"), 1);

    admin.expect("project grant shop bob --end prod", 0, "ended the temporary read access");
    bob.expect("secret get shop/prod", 4, "");
    admin.ok("user delete bob --yes");
    admin.expect("project grant shop bob --end dev", 0, "ended the temporary read access");
    admin.expect("project show shop", 0, "INC-7");
    let reads = admin.ok(&format!("audit search --in shop --grant {}", given[0]["id"].as_str().unwrap()));
    assert!(reads.contains("shop/prod") && !reads.contains("shop/dev"), "{reads}");
    for flags in ["--read prod --reason x", "--none prod --for 1h", "--read dev --end prod"] {
        admin.expect(&format!("project grant shop bob {flags}"), 2, "");
    }
}
