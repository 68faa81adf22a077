//! Runs "Give access" as an admin, and then uses the invitation as the colleague.

use crate::docs::{document, run_in_demo_directory};
use crate::vault::{ADMIN, Vault};

/// The runner fills in the empty exports.
const PREREQUISITES: &str = r#"
```sh
export PATH=
export DEMO=
export VAULT_ADDR=
export VAULT_TOKEN=
cd "$DEMO"
hyperion-vault project create shop -e dev,prod
```
"#;

/// Ada leaves `invited-users`, so that she needs no second factor, which the tests of invitations cover.
const AS_ADA: &str = r#"
```sh
link=$(cat link)
password=correct-horse-9
curl -fsS -o /dev/null -H 'sec-fetch-site: same-origin' -d "code=${link#*#}&password=$password&repeated=$password" "${link%#*}"
hyperion-vault group edit invited-users --remove-member ada
unset VAULT_TOKEN
echo $password | hyperion-vault login --method userpass --username ada
echo from-ada | hyperion-vault env set API_KEY --in shop -e dev
```
```sh
hyperion-vault env export --in shop -e dev
hyperion-vault env export --in shop -e prod || echo "exit $?"
hyperion-vault project grant shop --group developers --read prod
hyperion-vault env export --in shop -e prod
```
```text
API_KEY=from-ada
exit 4
set the access of developers to shop/prod: read
```
"#;

#[test]
fn the_colleague_gets_only_what_the_page_gives() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let address = format!("http://{}", vault.address());
    let page = document("docs/tasks/give-access.md")
        .replace("https://vault.example.com:8200", &address)
        .replace("invite ada --in shop --write dev\n", "invite ada --in shop --write dev | tee link\n");
    run_in_demo_directory(
        &format!("{PREREQUISITES}{page}{AS_ADA}"),
        "",
        &[("VAULT_ADDR", &address), ("VAULT_TOKEN", ADMIN)],
    );
}
