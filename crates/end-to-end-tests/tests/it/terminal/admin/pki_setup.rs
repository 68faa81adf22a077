//! `setup pki`, checked with OpenSSL.

use hyperion_vault_fixtures::prerequisite::command;
use serde_json::json;

use super::{Cli, start};
use crate::terminal::shell_in_pty;
use crate::validators::run_captured;
use crate::vault::Vault;

#[test]
fn creates_a_chain_that_openssl_accepts() {
    let (mut openssl, vault) = (command("openssl"), start());
    let cli = Cli::admin(&vault);
    for (options, cause) in [
        ("--role web", "--domains is required"),
        ("--domains *.example.com", "must be a DNS name"),
        ("--domains example.com --ttl 400d", "365 days"),
        ("--domains example.com --root-mount secret", "already exists"),
    ] {
        cli.expect(&format!("setup pki {options}"), 1, cause);
    }
    assert!(!cli.ok("mount list").contains("pki"));
    let root =
        cli.expect("setup pki --domains example.com --role web --ttl 90d", 0, "created an intermediate CA");
    cli.save("root.pem", &root);
    cli.save("chain.pem", cli.ok("read /pki/issuer/default --field certificate"));

    let service =
        Cli { token: cli.ok("write auth/token/create policies=pki-web --field token"), ..cli.clone() };
    cli.save("leaf.pem", service.ok("write /pki/issue/web common_name=shop.example.com --field certificate"));
    for names in ["example.org", "localhost", "*.example.com", "example.com ip_sans=10.0.0.1"] {
        service.expect(&format!("write /pki/issue/web common_name={names}"), 1, "allow");
    }
    let verify = "verify -x509_strict -crl_check -crl_download -purpose sslserver -verify_hostname shop.example.com \
                  -CAfile root.pem -untrusted chain.pem leaf.pem";
    let (is_valid, output) =
        run_captured(openssl.current_dir(vault.home()).env("no_proxy", "127.0.0.1").args(verify.split(' ')));
    assert!(is_valid, "{output}");

    cli.ok("write /pki/config/cluster aia_path=http://crl.test/pki");
    cli.save("leaf.pem", service.ok("write /pki/issue/web alt_names=shop.example.com --field certificate"));
    let (_, text) =
        run_captured(command("openssl").current_dir(vault.home()).args(["x509", "-text", "-in", "leaf.pem"]));
    assert_eq!(text.matches("URI:http://crl.test/pki/").count(), 3, "{text}");

    assert_eq!(cli.json("setup pki --domains example.com --role web --ttl 90d")["created"], json!([]));
    cli.expect("setup pki --domains example.org --role web", 1, "already exists with other settings");
    assert_eq!(cli.ok("setup pki --domains example.org --mount second"), root);
    let line = crate::terminal::shell_line(&["setup", "pki", "--role", "asked"]);
    let (code, screen) = shell_in_pty(&vault, &line, &[("Domains: ", "a.test, b.test\n")]);
    assert!(code == Some(0) && screen.contains("/pki/issue/asked:app.a.test"), "{screen}");
}

/// Runs OpenSSL in the server's directory. Returns whether it succeeded, and its output.
pub(super) fn openssl(vault: &Vault, line: &str) -> (bool, String) {
    run_captured(
        command("openssl").current_dir(vault.home()).env("no_proxy", "127.0.0.1").args(line.split(' ')),
    )
}

/// Regression test: certificates named the API's `https://` address, which nginx and OpenSSL don't fetch.
#[test]
fn openssl_checks_revocations_through_the_plain_listener() {
    let vault = Vault::start(&[("VAULT_CA_LISTEN", "127.0.0.1:0")]);
    let cli = Cli::admin(&vault);
    let setup = "setup pki --domains example.com --key-type rsa";
    cli.expect(&format!("{setup} --ca-url https://ca.test"), 1, "must begin with http://");
    cli.expect(&format!("{setup} --vault-url https://127.0.0.2"), 1, "accepts no connection");
    assert!(!cli.ok("mount list").contains("pki"));
    // Nothing listens at this address.
    cli.save("root.pem", cli.ok(&format!("{setup} --vault-url https://127.0.0.1:1")));
    cli.save("chain.pem", cli.ok("read /pki/issuer/default --field certificate"));
    cli.save("leaf.pem", cli.ok("write /pki/issue/default common_name=example.com --field certificate"));
    for (file, bits) in [("root.pem", 3_072), ("chain.pem", 3_072), ("leaf.pem", 2_048)] {
        let (_, text) = openssl(&vault, &format!("x509 -text -in {file}"));
        assert!(text.contains(&format!("({bits} bit)")) && !text.contains("https:"), "{text}");
    }

    let (_, responder) = openssl(&vault, "x509 -noout -ocsp_uri -in leaf.pem");
    let ocsp = format!("ocsp -CAfile root.pem -issuer chain.pem -cert leaf.pem -url {}", responder.trim());
    let verify = "verify -crl_check -crl_download -CAfile root.pem -untrusted chain.pem leaf.pem";
    let expect = |line: &str, words: &[&str]| {
        let (_, output) = openssl(&vault, line);
        assert!(words.iter().all(|words| output.contains(words)), "{output}");
    };
    expect("verify -crl_check -crl_download -CAfile root.pem chain.pem", &["chain.pem: OK"]);
    expect(verify, &["leaf.pem: OK"]);
    expect(&ocsp, &["Response verify OK", "leaf.pem: good"]);
    cli.ok("write /pki/revoke certificate=@leaf.pem");
    expect(verify, &["certificate revoked"]);
    expect(&ocsp, &["Response verify OK", "leaf.pem: revoked"]);
}

#[test]
fn says_what_is_missing_without_the_listener_and_adds_it_later() {
    let vault = start();
    let cli = Cli::admin(&vault);
    let setup = "setup pki --domains example.com --vault-url https://127.0.0.1:1";
    cli.expect(setup, 0, "set VAULT_CA_LISTEN");
    cli.expect(&format!("{setup} --ca-url http://ca.test/"), 0, "http://ca.test/v1/pki for new certificates");
    assert_eq!(cli.ok("read /pki-root/config/cluster --field aia_path").trim(), "http://ca.test/v1/pki-root");
    cli.expect(&format!("{setup} --ca-url http://other.test"), 0, "keeps its address http://ca.test/v1/pki");
}
