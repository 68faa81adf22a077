//! pkilint finds no error in the default output. This takes several seconds, most of them to start Python.

use std::process::Command;

use hyperion_vault_fixtures::tools;
use serde_json::json;

use crate::mount::{Mount, leaf, text};
use crate::openssl::Openssl;

/// Runs each argument as a command of pkilint, in one interpreter.
const RUN_ALL: &str = "import importlib, sys
commands = [line.split() for line in sys.argv[1:]]
failed = [c for c in commands if importlib.import_module('pkilint.bin.' + c[0]).main(['lint', '-s', 'ERROR', *c[1:]])]
sys.exit(str(failed) if failed else 0)";

#[tokio::test]
async fn default_output_has_no_errors() {
    let (python, openssl, mut commands) =
        (tools::installed("pkilint").join("bin/python"), Openssl::new(), Vec::new());
    for kind in ["rsa", "ec", "ed25519"] {
        let mount = Mount::with_root(json!({"common_name": "Example Root", "key_type": kind})).await;
        mount.post("config/cluster", json!({"path": "http://vault.example.com/v1/pki"})).await;
        mount.post("roles/web", json!({"key_type": kind, "allow_any_name": true})).await;
        let issued = mount.post("issue/web", leaf(json!({"ip_sans": "10.0.0.1"}))).await;
        let intermediate = Mount::new().await.add_intermediate(&mount, json!({"format": "pem"})).await;
        let mut lint = |command: &str, name: &str, content: &[u8]| {
            openssl.write(&format!("{kind}.{name}"), content);
            commands.push(format!("{command} {kind}.{name}"));
        };
        lint("lint_pkix_cert", "root", &mount.raw("ca").await);
        for (name, signed) in [("leaf", &issued), ("intermediate", &intermediate)] {
            for command in ["lint_pkix_cert", &format!("lint_pkix_signer_signee_cert_chain {kind}.root")] {
                lint(command, name, text(&signed["certificate"]).as_bytes());
            }
        }
        openssl.save(&issued);
        for state in ["good", "revoked"] {
            lint("lint_crl -t CRL -p PKIX", &format!("{state}.crl"), &mount.raw("crl").await);
            openssl.ocsp(&mount, "-cert leaf.pem").await.unwrap();
            lint("lint_ocsp_response", state, &std::fs::read(openssl.path("response.der")).unwrap());
            mount.revoke(&issued).await;
        }
    }
    let output = Command::new(python)
        .args(["-c", RUN_ALL])
        .args(commands)
        .current_dir(openssl.path(""))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
