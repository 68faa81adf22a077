//! Runs "Run a program and change its variables".

use crate::docs::{document, run_in_demo_directory};
use crate::vault::{ADMIN, Vault};

/// The IDs and times in the page's output.
const VARYING: [&str; 4] =
    ["861532f7e4ade819", "ca6159b7d2d79846", "2027-01-10T09:21:41Z", "2027-01-10T09:24:42Z"];

/// Creates the admin and the repository.
const PREREQUISITES: &str = r#"```sh
export PATH=
export DEMO=
export VAULT_ADDR=
export VAULT_TOKEN=
cd "$DEMO"
hyperion-vault user create admin --role admin --generate > password
unset VAULT_ADDR VAULT_TOKEN
mkdir shop
cd shop
printf 'API_KEY=sk-test-1234\nPORT=3000\n' > .env
printf 'API_KEY=sk-live-5678\nPORT=8080\n' > .env.prod
```
"#;

const READ_WITH_LEAST_PRIVILEGE: &str = r"```sh
rm .env .env.prod
hyperion-vault token create web --in shop --read prod --out ../token > /dev/null
VAULT_TOKEN_FILE=../token hyperion-vault run --address https://vault.example.com:8200 -e prod -- printenv API_KEY PORT
```
```text
sk-live-5678
8080
```
";

#[test]
fn variables_are_imported_changed_and_restored() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let address = format!("http://{}", vault.address());
    let page = document("docs/tasks/run-and-change-variables.md");
    let page = VARYING.iter().fold(page, |page, text| page.replace(text, "…"));
    // Without a terminal, `login` does not ask for the method or the username.
    let page =
        page.replace("login --address", "login --method userpass --username admin < ../password --address");
    let page = format!("{PREREQUISITES}{page}{READ_WITH_LEAST_PRIVILEGE}")
        .replace("https://vault.example.com:8200", &address);
    run_in_demo_directory(&page, "", &[("VAULT_ADDR", &address), ("VAULT_TOKEN", ADMIN)]);
}
