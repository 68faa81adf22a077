//! Tests `Pkcs11Provider` with SoftHSM.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use cryptoki::context::Pkcs11;
use futures::future::join_all;
use hyperion_vault_fixtures::prerequisite::command;
use hyperion_vault_fixtures::softhsm::{
    CONFIG_VARIABLE, KEY_LABELS, MODULE, PIN, SoftHsm, TOKEN_LABEL, tokens_directory,
};
use hyperion_vault_kms::{KeyProvider, KmsError, Pkcs11Config, Pkcs11Provider};

use crate::fixture::{context, entropy};

/// Marks the subprocess, and holds its configuration file.
const SUBPROCESS_VARIABLE: &str = "VAULT_TEST_SOFTHSM";

/// The SoftHSM token of this process.
pub(crate) struct Hsm {
    tokens: PathBuf,
}

impl Hsm {
    /// SoftHSM is configured through the environment, so this runs `test` again in a subprocess. Returns `None` in the
    /// parent, after the subprocess has passed.
    pub(crate) fn in_subprocess(test: &str) -> Option<Hsm> {
        #[expect(clippy::disallowed_methods, reason = "configures the test, not the vault")]
        if let Some(config) = std::env::var_os(SUBPROCESS_VARIABLE) {
            return Some(Hsm { tokens: tokens_directory(config.as_ref()) });
        }
        let hsm = SoftHsm::create();
        let mut subprocess = Command::new(std::env::current_exe().unwrap());
        subprocess
            .args(["--exact", test])
            .envs([CONFIG_VARIABLE, SUBPROCESS_VARIABLE].map(|name| (name, hsm.config())));
        // The subprocess reports a skip on standard error.
        let output = subprocess.stderr(Stdio::inherit()).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && printed.contains(" 1 passed"), "{}: {printed}", output.status);
        None
    }

    pub(crate) fn provider(&self, key_label: &str) -> Pkcs11Provider {
        Pkcs11Provider::new(config(key_label), entropy())
    }

    /// Removes the token and closes its sessions, or puts it back.
    pub(crate) fn set_removed(&self, is_removed: bool) {
        let elsewhere = self.tokens.with_extension("removed");
        if is_removed {
            close_all_sessions();
            fs::rename(&self.tokens, elsewhere).unwrap();
            fs::create_dir(&self.tokens).unwrap();
        } else {
            fs::remove_dir_all(&self.tokens).unwrap();
            fs::rename(elsewhere, &self.tokens).unwrap();
        }
    }
}

fn config(key_label: &str) -> Pkcs11Config {
    let (token_label, pin) = (TOKEN_LABEL.to_owned(), PIN.to_owned().into());
    Pkcs11Config { module: MODULE.into(), token_label, pin, key_label: key_label.to_owned() }
}

/// The module's state is global to the process.
fn close_all_sessions() {
    Pkcs11::new(MODULE).unwrap().finalize().unwrap();
}

fn log_out() {
    let module = Pkcs11::new(MODULE).unwrap();
    let slot = module.get_slots_with_initialized_token().unwrap()[0];
    module.open_ro_session(slot).unwrap().logout().unwrap();
}

#[tokio::test]
async fn lost_session_fails_no_call() {
    let Some(hsm) = Hsm::in_subprocess("pkcs11::lost_session_fails_no_call") else { return };
    let (provider, context) = (hsm.provider(KEY_LABELS[0]), context("a", 1));
    let generated = provider.generate_data_key(&context).await.unwrap();
    for lose_session in [close_all_sessions, log_out, close_all_sessions] {
        lose_session();
        for unwrapped in
            join_all((0..40).map(|_| provider.unwrap_data_key(&generated.wrapped, &context))).await
        {
            assert_eq!(unwrapped.unwrap().expose(), generated.plaintext.expose());
        }
    }
}

#[tokio::test]
async fn wrong_settings_name_their_cause() {
    let Some(_hsm) = Hsm::in_subprocess("pkcs11::wrong_settings_name_their_cause") else { return };
    let valid = || config(KEY_LABELS[0]);
    for (config, cause) in [
        (Pkcs11Config { module: "/nonexistent.so".into(), ..valid() }, "VAULT_PKCS11_MODULE"),
        (Pkcs11Config { token_label: "other".to_owned(), ..valid() }, "VAULT_PKCS11_TOKEN_LABEL"),
        (Pkcs11Config { pin: "a-wrong-pin".to_owned().into(), ..valid() }, "VAULT_PKCS11_PIN"),
        (config("other"), "no AES key"),
    ] {
        let error = Pkcs11Provider::new(config, entropy()).health().await.unwrap_err().to_string();
        assert!(error.contains(cause) && !error.contains("-pin"), "{error}");
    }
}

#[tokio::test]
async fn rejected_pin_is_not_tried_again() {
    let Some(hsm) = Hsm::in_subprocess("pkcs11::rejected_pin_is_not_tried_again") else { return };
    let config = Pkcs11Config { pin: "a-wrong-pin".to_owned().into(), ..config(KEY_LABELS[0]) };
    let provider = Pkcs11Provider::new(config, entropy());
    let rejected = provider.health().await.unwrap_err();
    assert!(matches!(rejected, KmsError::Misconfigured { .. }), "{rejected}");
    // Another attempt would now report the missing token.
    hsm.set_removed(true);
    assert_eq!(provider.health().await, Err(rejected));
}

/// Returns a provider whose module is `hsm_shim.c` with `behavior`.
fn behind_shim(hsm: &Hsm, behavior: &str) -> Pkcs11Provider {
    let module = hsm.tokens.with_file_name(format!("{behavior}.so"));
    let mut compiler = command("cc");
    compiler.args(["-shared", "-fPIC", &format!("-D{behavior}"), &format!("-DMODULE={MODULE:?}")]);
    compiler.args([concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/hsm_shim.c"), "-ldl", "-o"]).arg(&module);
    assert!(compiler.status().unwrap().success());
    Pkcs11Provider::new(Pkcs11Config { module, ..config(KEY_LABELS[0]) }, entropy())
}

#[tokio::test]
async fn module_may_generate_the_iv() {
    let Some(hsm) = Hsm::in_subprocess("pkcs11::module_may_generate_the_iv") else { return };
    let (plain, other, context) = (hsm.provider(KEY_LABELS[0]), context("b", 1), context("a", 1));
    for (behavior, format) in [("OVERWRITES", 1), ("APPENDS", 2)] {
        let provider = behind_shim(&hsm, behavior);
        let first = provider.generate_data_key(&context).await.unwrap();
        let second = provider.rewrap_data_key(&first.wrapped, &context).await.unwrap();
        assert_eq!(second.bytes[0], format);
        assert_ne!(first.wrapped.bytes, second.bytes, "{behavior} repeated an IV");
        assert_eq!(
            plain.unwrap_data_key(&second, &context).await.unwrap().expose(),
            first.plaintext.expose()
        );
        assert!(matches!(provider.unwrap_data_key(&second, &other).await, Err(KmsError::Tampered { .. })));
    }
    let refused = behind_shim(&hsm, "KEEPS_ZEROS").health().await.unwrap_err();
    assert!(refused.to_string().contains("does not generate one"), "{refused}");
}
