//! Follows `docs/tasks/upgrade.md` on a cluster of the release, and then takes both ways back. A service logs in with a policy,
//! Terraform writes an environment that has a layer, and a job takes backups with the release's CLI.

use std::path::Path;

use hyperion_vault_core::state::FEATURE_LEVEL;
use hyperion_vault_fixtures::{executable, tools};
use tempfile::TempDir;

use super::{downgrade, start_released, upgrade};
use crate::cluster::Cluster;
use crate::docs::document;
use crate::docs::examples::{examples, run};
use crate::test_env;
use crate::vault::ADMIN;

const SHELL: &str = r#"
```sh
export PATH=
export VAULT_ADDR=
export VAULT_TOKEN=
export RELEASED=
export PLUGINS=
export HOME=$PWD CHECKPOINT_DISABLE=1 TF_CLI_ARGS=-no-color
allow() { for name; do echo "path \"secret/data/shop/$name\" { capabilities = [\"read\"] }"; done | vault policy write web -; }
serve() {
  token=$(vault write -field=token auth/approle/login role_id=web secret_id=of-the-web-service)
  VAULT_TOKEN=$token vault read -format=json secret/data/shop/prod | jq -cS .data.data
}
apply() { VAULT_TOKEN=$(cat terraform.token) TF_VAR_port=$1 terraform apply -auto-approve >&2; }
nightly() { rm -f nightly.jsonl; $RELEASED backup nightly.jsonl >&2; }
```
"#;

const TERRAFORM: &str = r#"
terraform {
  required_providers {
    vault = { source = "hashicorp/vault" }
  }
}
variable "port" { type = string }
provider "vault" {
  skip_child_token = true
  # headers
}
resource "vault_kv_secret_v2" "prod" {
  mount     = "secret"
  name      = "shop/prod"
  data_json = jsonencode({ PORT = var.port })
}
"#;
const HEADERS: &str = "headers {\n name = \"X-Vault-Layers\"\n value = \"stored\"\n }";

const SET_UP: &str = r#"
```sh
$RELEASED status --accept no_recovery_key
$RELEASED project create shop -e base,prod
echo db | $RELEASED env set HOST --in shop -e base
$RELEASED project layer shop -e prod --add base --yes
$RELEASED project create worker -e prod
$RELEASED project share shop -e prod --with worker --yes
$RELEASED project layer worker -e prod --add shop/prod --yes
$RELEASED project create mail -e prod
echo of-the-mailer | $RELEASED secret put mail/smtp --username mailer
$RELEASED project layer mail -e prod --add mail/smtp --as SMTP --yes
$RELEASED project edit mail --expand true
echo '{"data": {"LINK": "${NOWHERE}"}}' | vault write secret/data/mail/prod -
$RELEASED token create unaffected --in shop --read prod --out unaffected.token
vault auth enable approle
allow prod
vault write auth/approle/role/web token_policies=web role_id=web
vault write auth/approle/role/web/custom-secret-id secret_id=of-the-web-service
$RELEASED token create terraform --role admin --out terraform.token
terraform init -plugin-dir="$PLUGINS"
apply 1
nightly
```
```sh
serve
hyperion-vault status --upgrade --json > found.json || echo "exit $?"
jq -r '.findings[] | select(.must_fix) | .object + " " + (.client // "-")' found.json
```
```text
{"PORT":"1"}
exit 1
/secret/mail/prod -
/secret/shop/prod login … of …
/secret/shop/prod login-role approle/web
/secret/worker/prod -
```
"#;

const FIX: &str = r#"
```sh
$RELEASED env unset LINK --in mail -e prod
echo 'path "secret/data/shop/base" { capabilities = ["read"] }' | vault policy write base -
vault write auth/approle/role/web token_policies=web,base
hyperion-vault status --upgrade | grep 'login .* of '
allow prod base
$RELEASED project share shop -e base --with worker --yes
$RELEASED project layer worker -e prod --remove shop/prod --add shop/base,shop/prod --yes
hyperion-vault status --upgrade
```
"#;

struct Team(TempDir);

impl Team {
    fn run(&self, cluster: &Cluster, blocks: &str) {
        let programs = tools::installed("programs");
        let own = Path::new(executable::path()).parent().unwrap();
        let path = format!("{}:{}/bin:/usr/bin:/bin", own.display(), programs.display());
        let variables = [
            ("PATH", path.as_str()),
            ("VAULT_ADDR", &cluster.url(1)),
            ("VAULT_TOKEN", ADMIN),
            ("RELEASED", &test_env::released_binary()),
            ("PLUGINS", &format!("{}/plugins", programs.display())),
        ];
        run(&examples(&format!("{SHELL}{blocks}"), ""), self.0.path(), &variables);
    }

    /// Terraform sets the port, the service must read `expected`, and the backup job must succeed.
    fn work(&self, cluster: &Cluster, port: u16, expected: &str) {
        self.run(cluster, &format!("```sh\napply {port}\nnightly\nserve\n```\n```text\n{expected}\n```\n"));
    }

    fn write_terraform(&self, headers: &str) {
        std::fs::write(self.0.path().join("main.tf"), TERRAFORM.replace("# headers", headers)).unwrap();
    }
}

fn step(number: u8) -> String {
    let page = document("docs/tasks/upgrade.md");
    page.split("\n## ").find(|section| section.starts_with(&format!("{number}. "))).unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs VAULT_RELEASED_BINARY: cargo xtask soak"]
async fn a_team_upgrades_and_goes_back() {
    let mut cluster = start_released().await;
    let team = Team(TempDir::new().unwrap());
    team.write_terraform("");
    team.run(&cluster, SET_UP);
    team.run(&cluster, &step(1).replace("status --upgrade\n", "status --upgrade || [ $? = 1 ]\n"));
    team.write_terraform(HEADERS);
    team.run(&cluster, FIX);
    team.work(&cluster, 2, r#"{"PORT":"2"}"#);
    team.run(&cluster, &step(2));

    upgrade(&mut cluster, 1).await;
    team.work(&cluster, 3, r#"{"PORT":"3"}"#);
    downgrade(&mut cluster, 1).await;
    team.work(&cluster, 4, r#"{"PORT":"4"}"#);

    for id in 1..=3 {
        upgrade(&mut cluster, id).await;
    }
    cluster
        .wait_status("the level is raised", |status| status.feature_level() == Some(FEATURE_LEVEL.into()))
        .await;
    team.run(&cluster, &step(4));
    team.work(&cluster, 5, r#"{"HOST":"db","PORT":"5"}"#);
    team.run(
        &cluster,
        "```sh\n$RELEASED run --in worker -e prod -- printenv HOST PORT\n```\n```text\ndb\n5\n```\n",
    );

    drop(cluster);
    let cluster = start_released().await;
    let restore = "```sh\n$RELEASED restore before-upgrade.jsonl --yes >&2\nserve\n```\n```text\n{\"PORT\":\"2\"}\n```\n";
    team.run(&cluster, restore);
    team.work(&cluster, 6, r#"{"PORT":"6"}"#);
}
