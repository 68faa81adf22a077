//! Runs "Deploy a service". Shell functions stand in for systemd and Docker, and run the commands of the page's unit
//! and Dockerfile.

use crate::docs::{document, run_in_demo_directory};
use crate::vault::{ADMIN, Vault};

/// `UNIT_COMMAND` and `IMAGE_COMMAND` are replaced with the page's commands.
const PREREQUISITES: &str = r#"```sh
export PATH=
export DEMO=
export VAULT_ADDR=
export VAULT_TOKEN=
cd "$DEMO"
hyperion-vault user create admin --role admin --generate > password
unset VAULT_TOKEN
hyperion-vault login --method userpass --username admin < password
hyperion-vault project create shop -e dev,prod --yes
for name in dev prod; do
  echo "key-for-$name" | hyperion-vault env set --in shop -e $name API_KEY
  hyperion-vault env get --in shop -e $name API_KEY
done
sudo() { "$@"; }
systemctl() { VAULT_TOKEN_FILE=/etc/shop/token UNIT_COMMAND > unit.log; }
docker() { [ "$1" = build ] || VAULT_TOKEN_FILE=/etc/shop/token IMAGE_COMMAND printenv API_KEY > container.log; }
```
"#;

/// Both programs got the value, the container's log masks it, and the revoked token is refused.
const OUTCOME: &str = r#"```sh
cat unit.log container.log
systemctl || echo "exit code $?"
```
```text
key-for-prod
***
exit code 4
```
"#;

#[test]
fn a_service_starts_with_its_token_until_that_is_revoked() {
    let page = document("docs/tasks/deploy-a-service.md");
    let after = |start: &str| page.lines().find_map(|line| line.strip_prefix(start)).unwrap();
    let unit_command = after("ExecStart=").replace("/opt/shop/server", "printenv API_KEY");
    let entrypoint: Vec<String> = serde_json::from_str(after("ENTRYPOINT ")).unwrap();
    let script = format!("{PREREQUISITES}{page}{OUTCOME}")
        .replace("UNIT_COMMAND", &unit_command)
        .replace("IMAGE_COMMAND", &entrypoint.join(" "))
        .replace("b1f1c94a68", "…")
        .replace("3        3        2027-01-10T09:30:48Z", "…")
        .replace("/etc/shop/", "etc/shop/");
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let address = format!("http://{}", vault.address());
    run_in_demo_directory(&script, "", &[("VAULT_ADDR", &address), ("VAULT_TOKEN", ADMIN)]);
}
