//! `transit`, and the other commands on a Transit mount.

use std::process::Command;

use hyperion_vault_fixtures::prerequisite::has;
use serde_json::json;

use super::{Cli, start};
use crate::terminal::{command, run_in_pty};

/// Not UTF-8, with a byte-order mark and a newline that text input would remove.
const BINARY: &[u8] = b"\xef\xbb\xbf\0\xff card\r\n";

#[test]
fn manages_keys_and_uses_them() {
    let vault = start();
    let cli = Cli::admin(&vault);
    manages_the_mount(&cli);
    encrypts_with_one_capability(&cli);
    rotates_and_rewraps(&cli);
    signs_and_verifies(&cli);
    keeps_data_out_of_arguments_and_terminals(&cli);
    cli.expect("transit key delete orders --yes", 1, "deletion is not allowed");
    cli.ok("transit key config orders --deletion-allowed true");
    cli.expect("transit key delete orders", 1, "confirmation required");
    cli.expect("transit key delete orders --yes", 0, "deleted key orders");
    cli.expect("transit key show orders", 3, "key orders does not exist");
    cli.expect("transit decrypt orders card.enc", 3, "key orders does not exist");
}

#[test]
fn restore_reports_paused_rotation() {
    let (vault, copy) = (start(), start());
    let (cli, copy_cli) = (Cli::admin(&vault), Cli::admin(&copy));
    cli.ok("mount create transit --type transit");
    cli.ok("write transit/keys/orders auto_rotate_period=1h");
    copy_cli.save("backup", cli.ok("backup -"));
    copy_cli.expect("restore backup --dry-run", 0, "scheduled rotation are paused after the restore");
    copy_cli.expect("restore backup --yes", 0, "run `hyperion-vault lease resume`");
}

fn manages_the_mount(cli: &Cli<'_>) {
    cli.expect("transit key list", 3, "mount create transit --type transit");
    cli.expect("mount create transit --type transit --max-versions 3", 1, "stores no secrets");
    cli.expect("mount create keys --type transit --max-ttl 1d", 0, "created mount keys");
    cli.ok("mount move keys transit --yes");
    cli.ok("mount edit transit --description Keys");
    cli.expect("mount edit transit --cas-required true", 1, "stores no secrets");
    let shown = cli.json("mount show transit");
    assert_eq!(
        (&shown["type"], &shown["max_lease_ttl"], shown.get("version")),
        (&json!("transit"), &json!(86_400), None)
    );
    let listed = cli.ok("mount list");
    assert!(
        listed.lines().any(|row| row.split_whitespace().eq(["transit", "transit", "-", "Keys"])),
        "{listed}"
    );
    cli.expect("secret list --mount transit", 1, "not a KV mount");
    cli.piped("secret put a --mount transit", "value", 1, "not a KV mount");
    cli.expect("database role list --mount transit", 1, "not a database mount");
}

fn encrypts_with_one_capability(cli: &Cli<'_>) {
    cli.expect("transit key create orders", 0, "created key orders");
    cli.expect("transit key create orders", 1, "key orders already exists");
    cli.expect("transit key create orders/rotate", 1, "single path segment");
    cli.save("card", BINARY);
    // A token for one request shows that the command sends no other.
    let encrypted =
        cli.once("transit/encrypt/orders", "update").piped("transit encrypt orders", BINARY, 0, "vault:v1:");
    cli.save("card.enc", encrypted);
    let reader = cli.once("transit/decrypt/orders", "update");
    let mut decrypt = command(cli.vault, &["transit", "decrypt", "orders", "card.enc"]);
    assert_eq!(decrypt.env("VAULT_TOKEN", &reader.token).output().unwrap().stdout, BINARY);
    cli.once("transit/encrypt/orders", "update").expect(
        "transit decrypt orders card.enc",
        4,
        "permission denied",
    );

    cli.expect("transit encrypt orders", 1, "standard input is empty");
    let empty = cli.ok("transit encrypt orders -");
    assert_eq!(cli.piped("transit decrypt orders", empty, 0, ""), "");

    cli.ok("transit key create tenants --derived");
    let bound = cli.piped("transit encrypt tenants --context a --associated-data row-1", "text", 0, "");
    cli.piped(
        "transit decrypt tenants --context b --associated-data row-1",
        &bound,
        1,
        "authentication failed",
    );
    cli.piped("transit decrypt tenants --context a", &bound, 1, "authentication failed");
    cli.piped(
        "transit decrypt tenants --context a --associated-data row-1 --json",
        &bound,
        0,
        r#"{"plaintext":"dGV4dA=="}"#,
    );
    assert_eq!(cli.once("transit/keys/", "list").json("transit key list"), json!(["orders", "tenants"]));
}

fn rotates_and_rewraps(cli: &Cli<'_>) {
    cli.once("transit/keys/orders/rotate", "update").expect("transit key rotate orders", 0, "to version 2");
    cli.expect("transit key rotate none", 3, "key none does not exist");
    let rewrapped =
        cli.once("transit/rewrap/orders", "update").expect("transit rewrap orders card.enc", 0, "vault:v2:");
    cli.expect("transit key config orders", 1, "nothing to change");
    cli.once("transit/keys/orders/config", "update")
        .ok("transit key config orders --min-decryption-version 2 --rotate-every 30d");
    cli.expect("transit decrypt orders card.enc", 1, "too old");
    cli.save("card.enc", rewrapped);
    assert_eq!(cli.json("transit decrypt orders card.enc")["plaintext"], "77u/AP8gY2FyZA0K");
    cli.once("transit/keys/orders", "read").expect("transit key show orders", 0, "30d");
}

fn signs_and_verifies(cli: &Cli<'_>) {
    cli.expect("transit key show orders --public-key", 1, "no public key");
    cli.once("transit/keys/releases", "update").ok("transit key create releases --type ecdsa-p256");
    cli.save("card.sig", cli.once("transit/sign/releases", "update").ok("transit sign releases card"));
    cli.save("public.pem", cli.ok("transit key show releases --public-key"));
    let verify = "transit verify releases --signature-file card.sig";
    cli.once("transit/verify/releases", "update").piped(verify, BINARY, 0, "the signature is valid");
    cli.piped(verify, "other", 1, "the signature is not valid");
    cli.expect("transit verify releases card --signature-file card", 1, "card does not contain a signature");
    if has("openssl") {
        let script = "cut -d: -f3 card.sig | base64 -d > card.der && openssl dgst -sha256 -binary card > digest && \
                      openssl dgst -sha256 -verify public.pem -signature card.der card";
        assert!(
            Command::new("sh").args(["-c", script]).current_dir(cli.vault.home()).status().unwrap().success()
        );
        cli.ok(&format!("{verify} digest --prehashed"));
    }
}

fn keeps_data_out_of_arguments_and_terminals(cli: &Cli<'_>) {
    for line in [
        "transit encrypt orders CANARY",
        "transit encrypt orders card CANARY",
        "write transit/encrypt/orders plaintext=CANARY",
    ] {
        let output = command(cli.vault, &line.split(' ').collect::<Vec<_>>()).output().unwrap();
        assert!(
            !output.status.success() && !String::from_utf8_lossy(&output.stderr).contains("CANARY"),
            "{line}"
        );
    }
    cli.expect("transit decrypt orders card", 1, "the input is not a ciphertext");
    cli.ok("write transit/keys/orders/config exportable=true");
    let (code, transcript) = run_in_pty(cli.vault, &["transit", "decrypt", "orders", "card.enc"], &[]);
    assert!(code == Some(1) && transcript.contains("--reveal"), "{transcript}");
    let (code, transcript) = run_in_pty(cli.vault, &["read", "transit/export/encryption-key/orders"], &[]);
    assert!(code == Some(0) && !transcript.contains('='), "{transcript}");
}
