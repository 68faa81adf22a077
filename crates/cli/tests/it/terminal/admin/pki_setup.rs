//! `setup pki`, checked with OpenSSL.

use hyperion_vault_fixtures::prerequisite::command;
use serde_json::json;

use super::{Cli, start};
use crate::terminal::shell_in_pty;
use crate::validators::run_captured;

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
