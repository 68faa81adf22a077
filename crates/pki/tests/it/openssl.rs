//! Runs `openssl` in a temporary directory.

use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_fixtures::prerequisite::command;
use serde_json::Value;
use tempfile::TempDir;

use crate::mount::{Mount, text};

pub(crate) const EC: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";

pub(crate) struct Openssl(TempDir);

impl Openssl {
    pub(crate) fn new() -> Openssl {
        Openssl(TempDir::new().unwrap())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.path(name), content).unwrap();
    }

    pub(crate) fn try_run(&self, arguments: &str) -> Result<String, String> {
        let output = command("openssl")
            .args(arguments.split_whitespace())
            .current_dir(self.0.path())
            .output()
            .unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        if output.status.success() { Ok(stdout) } else { Err(stdout + &stderr) }
    }

    pub(crate) fn run(&self, arguments: &str) -> String {
        self.try_run(arguments).unwrap_or_else(|error| panic!("{arguments}: {error}"))
    }

    pub(crate) fn csr(&self, arguments: &str) -> String {
        self.run(&format!("req -new -nodes -keyout csr.key {arguments}"))
    }

    /// Writes `leaf.pem`, `issuer.pem`, `chain.pem` and `root.pem`.
    pub(crate) fn save(&self, issued: &Value) {
        let chain = Vec::from_iter(issued["ca_chain"].as_array().unwrap().iter().map(text));
        self.write("leaf.pem", text(&issued["certificate"]));
        self.write("issuer.pem", text(&issued["issuing_ca"]));
        self.write("chain.pem", chain.join("\n"));
        self.write("root.pem", chain.last().unwrap());
    }

    pub(crate) fn verify(&self, issued: &Value, options: &str) -> Result<String, String> {
        self.save(issued);
        self.try_run(&format!(
            "verify -x509_strict -trusted root.pem -untrusted chain.pem {options} leaf.pem"
        ))
    }

    pub(crate) fn describe(&self, issued: &Value) -> String {
        self.verify(issued, "").unwrap();
        self.run("x509 -in leaf.pem -noout -text -nameopt RFC2253")
    }

    /// Asks about a certificate of the saved issuer, verifies the response and its nonce, and returns its text.
    pub(crate) async fn ocsp(&self, mount: &Mount, subject: &str) -> Result<String, String> {
        self.run(&format!("ocsp -issuer issuer.pem {subject} -reqout request.der"));
        let request = STANDARD.encode(std::fs::read(self.path("request.der")).unwrap());
        self.write("response.der", mount.raw(&format!("ocsp/{request}")).await);
        self.try_run("ocsp -reqin request.der -respin response.der -CAfile chain.pem -verify_other chain.pem -resp_text")
    }
}
