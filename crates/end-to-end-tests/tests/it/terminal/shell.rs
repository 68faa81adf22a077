//! Shell completions, tested in a real bash.

use std::fs;
use std::path::Path;

use hyperion_vault_fixtures::executable;

use super::{run, run_piped, shell_in_pty};
use crate::vault::Vault;

/// Regression test: mismatched state names in the script made bash complete file names instead.
#[tokio::test]
async fn bash_completes_subcommands() {
    let vault = Vault::start(&[]);
    fs::write(vault.home().join("completions"), run(&vault, &["completions", "bash"]).stdout).unwrap();
    let start = "PS1='ready> '\nsource completions\nbind 'set show-all-if-ambiguous on'\n";
    fs::write(vault.home().join("start"), start).unwrap();
    let keys = [
        ("ready> ", "hyperion-vault secret \t"),
        ("ready> ", "hyperion-vault cluster step\t"),
        ("ready> ", "exit 0"),
    ];
    let (_, transcript) = shell_in_pty(&vault, "exec bash --rcfile start -i", &keys);
    for word in ["put", "get", "rotate", "versions"] {
        assert!(transcript.split_whitespace().any(|transcript| transcript == word), "{word}: {transcript}");
    }
    assert!(transcript.contains("hyperion-vault cluster step-down"), "{transcript}");
}

#[tokio::test]
async fn bash_completes_secret_names() {
    let vault = Vault::start(&[]);
    for name in ["app/staging/db", "app/staging/api-key"] {
        run_piped(&vault, &["secret", "put", name], "v");
    }
    fs::write(vault.home().join("completions"), run(&vault, &["completions", "bash"]).stdout).unwrap();
    let programs = Path::new(executable::path()).parent().unwrap().display();
    let start = format!("PS1='ready> '\nPATH={programs}:$PATH\nsource completions\n");
    fs::write(vault.home().join("start"), start).unwrap();
    run_piped(&vault, &["secret", "put", "old/one"], "v");
    run(&vault, &["secret", "rm", "old/one", "--yes"]);
    let keys = [
        ("ready> ", "hyperion-vault secret get a\ts\ta\t --reveal"),
        ("ready> ", "hyperion-vault secret undelete o\to\t"),
        ("ready> ", "exit 0"),
    ];
    let (_, transcript) = shell_in_pty(&vault, "exec bash --rcfile start -i", &keys);
    assert!(transcript.contains("name      app/staging/api-key"), "{transcript}");
    assert!(transcript.contains("restored old/one (version"), "{transcript}");
}
