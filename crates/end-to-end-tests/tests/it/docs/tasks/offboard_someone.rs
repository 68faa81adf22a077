//! Runs "Offboard someone" as an admin, and checks which tokens still work.

use crate::docs::{document, run_in_demo_directory};
use crate::vault::{ADMIN, Vault};

/// The runner fills in the empty exports. Standard input answers the page's only prompt, for the new key.
const PREREQUISITES: &str = r#"
```sh
export PATH=
export DEMO=
export VAULT_ADDR=
export VAULT_TOKEN=
cd "$DEMO"
export HOME="$DEMO"
hyperion-vault project create shop -e dev,prod
echo old-key | hyperion-vault env set API_KEY --in shop -e prod
echo 8080 | hyperion-vault env set PORT --in shop -e prod
hyperion-vault user create ada --generate > ada.password
hyperion-vault login --method userpass --username ada --as ada < ada.password
hyperion-vault project edit shop --add-owner ada
hyperion-vault project grant shop ada --read prod
hyperion-vault env export --in shop -e prod --vault ada
hyperion-vault token create web --in shop --read prod --out web.token --vault ada
echo new-key > typed
exec < typed
```
"#;

const OUTCOME: &str = r#"
```sh
unset VAULT_TOKEN
VAULT_TOKEN_FILE=web-2.token hyperion-vault run --in shop -e prod -- printenv API_KEY
VAULT_TOKEN_FILE=web.token hyperion-vault env export --in shop -e prod || echo "old token: $?"
hyperion-vault env export --in shop -e prod --vault ada || echo "her token: $?"
hyperion-vault login --method userpass --username ada < ada.password || echo "her password: $?"
```
```text
new-key
old token: 4
her token: 4
her password: 4
```
"#;

#[test]
fn the_leaver_is_locked_out_and_the_service_gets_the_new_key() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let address = format!("http://{}", vault.address());
    // The end of the token's name is random.
    let page = document("docs/tasks/offboard-someone.md").replace("c4a7fad50a", "…");
    run_in_demo_directory(
        &format!("{PREREQUISITES}{page}{OUTCOME}"),
        "",
        &[("VAULT_ADDR", &address), ("VAULT_TOKEN", ADMIN)],
    );
}
