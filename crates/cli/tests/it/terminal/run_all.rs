//! `run --all`, which exports a whole folder or map as environment variables.

use super::{expect_code, piped, run, typed};
use crate::vault::Vault;

#[tokio::test]
async fn a_program_has_all_of_a_folder_or_a_map() {
    let vault = Vault::start(&[]);
    piped(&vault, &["secret", "import", "-", "--into", "app/staging", "--yes"], "HOST=db\nhttp_proxy=p\n");
    let words = ["run", "--all", "app/staging", "--", "sh", "-c", "echo \"$HOST|$http_proxy\""];
    let (code, shown) = typed(&vault, &words, &[]);
    assert!(code == Some(0) && shown.contains("db|p"), "{shown}");

    piped(&vault, &["secret", "put", "shop/api-key"], "of the shop");
    piped(&vault, &["secret", "put", "shop/db", "--username", "u"], "p");
    let script = "echo \"$API_KEY|$DB_USERNAME|$DB_PASSWORD|$HOST\"";
    let words = ["run", "--all", "shop", "--env", "HOST=app/staging#HOST", "--", "sh", "-c", script];
    expect_code(&run(&vault, &words), 0, "of the shop|u|p|db");
}

/// Regression test: `a#b` was always parsed as field `b` of secret `a`.
#[tokio::test]
async fn a_name_with_a_hash_is_found_and_a_zero_byte_told() {
    let vault = Vault::start(&[]);
    piped(&vault, &["secret", "put", "a#b"], "of the whole name");
    let words = ["run", "--env", "X=a#b", "--", "sh", "-c", "echo \"$X\""];
    expect_code(&run(&vault, &words), 0, "of the whole name");
    piped(&vault, &["secret", "put", "a"], "of a");
    expect_code(&run(&vault, &words), 0, "of the whole name");
    piped(&vault, &["secret", "put", "bytes", "--binary"], [0, 0xff]);
    let refused = run(&vault, &["run", "--env", "X=bytes", "--", "true"]);
    expect_code(&refused, 1, "bytes holds a zero byte, which X can't");
}

#[tokio::test]
async fn clashes_and_names_that_no_variable_has_are_told() {
    let vault = Vault::start(&[]);
    for name in ["a/b/port", "a/c/port", "a/1st"] {
        piped(&vault, &["secret", "put", name], "v");
    }
    let refused = run(&vault, &["run", "--all", "a/", "--", "true"]);
    expect_code(&refused, 1, "a/b/port and a/c/port are both PORT");
    expect_code(&refused, 1, "a/1st makes no name of a variable");
    expect_code(&run(&vault, &["run", "--", "true"]), 2, "--env");
}
