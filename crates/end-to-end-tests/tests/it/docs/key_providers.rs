//! Runs the guides for PKCS#11, Transit, moving between providers and the recovery key.

use hyperion_vault_fixtures::openbao::{OpenBao, ROOT_TOKEN};
use hyperion_vault_fixtures::softhsm::{CONFIG_VARIABLE, SoftHsm};

use super::{document, free_port, path, run_in_demo_directory};

/// Runs a page after exporting `variables`.
fn run_page(page: &str, variables: &[(&str, String)]) {
    let exports: String =
        variables.iter().map(|(name, value)| format!("export {name}='{value}'\n")).collect();
    let path = format!("{}:{}", OpenBao::program().parent().unwrap().display(), path());
    let address = format!("127.0.0.1:{}", free_port());
    let page = format!("```sh\n{exports}```\n{}", document(page));
    run_in_demo_directory(&page, "", &[("PATH", &path), ("VAULT_API_LISTEN", &address)]);
}

#[test]
fn provider_examples_work() {
    let (hsm, bao) = (SoftHsm::without_token(), OpenBao::without_engine());
    let variables = [
        (CONFIG_VARIABLE, hsm.config().display().to_string()),
        ("BAO_ADDR", bao.address()),
        ("BAO_CACERT", bao.ca_file().display().to_string()),
        ("BAO_TOKEN", ROOT_TOKEN.to_owned()),
    ];
    run_page("docs/operations/key-providers.md", &variables);
}

#[test]
fn recovery_key_examples_work() {
    run_page("docs/operations/recovery-key.md", &[]);
}
