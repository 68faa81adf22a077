//! `run --all`, which exports a whole folder or map as environment variables.

use super::{expect_code, run, run_in_pty, run_piped};
use crate::vault::Vault;

#[tokio::test]
async fn exports_folder_or_map() {
    let vault = Vault::start(&[]);
    run_piped(
        &vault,
        &["secret", "import", "-", "--into", "app/staging", "--yes"],
        "HOST=db\nhttp_proxy=p\n",
    );
    let words = ["run", "--all", "app/staging", "--", "sh", "-c", "echo \"$HOST|$http_proxy\""];
    let (code, transcript) = run_in_pty(&vault, &words, &[]);
    assert!(code == Some(0) && transcript.contains("db|p"), "{transcript}");

    run_piped(&vault, &["secret", "put", "shop/api-key"], "of the shop");
    run_piped(&vault, &["secret", "put", "shop/db", "--username", "u"], "p");
    let script = "echo \"$API_KEY|$DB_USERNAME|$DB_PASSWORD|$HOST\"";
    let words = ["run", "--all", "shop", "--env", "HOST=app/staging#HOST", "--", "sh", "-c", script];
    expect_code(&run(&vault, &words), 0, "of the shop|u|p|db");
}

/// Regression test: `a#b` was always parsed as field `b` of secret `a`.
#[tokio::test]
async fn resolves_hash_in_name_and_rejects_nul() {
    let vault = Vault::start(&[]);
    run_piped(&vault, &["secret", "put", "a#b"], "of the whole name");
    let words = ["run", "--env", "X=a#b", "--", "sh", "-c", "echo \"$X\""];
    expect_code(&run(&vault, &words), 0, "of the whole name");
    run_piped(&vault, &["secret", "put", "a"], "of a");
    expect_code(&run(&vault, &words), 0, "of the whole name");
    run_piped(&vault, &["secret", "put", "bytes", "--binary"], [0, 0xff]);
    let refused = run(&vault, &["run", "--env", "X=bytes", "--", "true"]);
    expect_code(&refused, 1, "bytes contains a NUL byte and cannot be assigned to X");
}

#[tokio::test]
async fn reports_conflicting_and_invalid_names() {
    let vault = Vault::start(&[]);
    for name in ["a/b/port", "a/c/port", "a/1st"] {
        run_piped(&vault, &["secret", "put", name], "v");
    }
    let refused = run(&vault, &["run", "--all", "a/", "--", "true"]);
    expect_code(&refused, 1, "a/b/port and a/c/port both map to PORT");
    expect_code(&refused, 1, "a/1st does not map to a valid variable name");
    expect_code(&run(&vault, &["run", "--", "true"]), 2, "--env");
}
