//! The `secret find`, `cp` and `mv` commands.

use super::{expect_code, piped, run, typed, value_of};
use crate::vault::Vault;

#[tokio::test]
async fn secrets_and_folders_are_found_copied_and_moved() {
    let vault = Vault::start(&[]);
    for (name, value) in [("app/staging/db", "one"), ("app/staging/api-key", "two"), ("shop", "three")] {
        piped(&vault, &["secret", "put", name], value);
    }
    let (code, shown) = typed(&vault, &["secret", "find", "aging/d"], &[]);
    assert!(code == Some(0) && shown.contains("app/staging/db") && !shown.contains("api-key"), "{shown}");

    expect_code(&run(&vault, &["secret", "find", "API"]), 0, "app/staging/api-key");
    expect_code(&run(&vault, &["secret", "find", "STRIPE_KEY"]), 0, "the keys of maps aren't searched");

    let copy = ["secret", "cp", "app/staging", "app/production"];
    expect_code(&run(&vault, &copy), 0, "2 secrets are copied");
    assert_eq!(value_of(&vault, "app/production/db").await, "one");
    expect_code(&run(&vault, &copy), 1, "is there already");
    piped(&vault, &["secret", "put", "app/staging/new"], "four");
    let rest = run(&vault, &["secret", "cp", "--no-clobber", "app/staging", "app/production"]);
    expect_code(&rest, 0, "2 of them are there already\n1 secret is copied");
    expect_code(&run(&vault, &["secret", "mv", "shop", "app/"]), 0, "shop is now app/shop");
    assert_eq!(value_of(&vault, "app/shop").await, "three");
    expect_code(&run(&vault, &["secret", "mv", "no/such", "a"]), 3, "no such secret");
}
