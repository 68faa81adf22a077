//! A recovery kit that falls behind the settings of a node without a settings file.

use std::fs;
use std::process::Command;

use hyperion_vault_app::problem::Code;
use hyperion_vault_fixtures::age::AgeKey;

use super::stage::Stage;
use crate::terminal::expect_code;

const KIT: &str = "hyperion-vault-kit.txt";

pub(super) async fn changed_networks() -> Stage {
    let mut stage = Stage::prepare(1);
    let key = AgeKey::generate(&stage.vault().home().join(KIT));
    stage.set("VAULT_RECOVERY_RECIPIENTS", &key.recipient);
    stage.start().await;
    stage.set("VAULT_FORM_CLUSTER", "false");
    stage.restart(1).await;
    stage.begins(&[(Code::KitUnknown, "cluster")]).await;
    stage.outlasts(&[Code::KitUnknown]).await;
    renew(&stage, Code::KitUnknown);

    stage.keep_backup().await;
    stage.set("VAULT_ALLOWED_IPS", "127.0.0.0/8,10.8.0.0/16");
    stage.restart(1).await;
    stage.begins(&[(Code::KitOutdated, "VAULT_ALLOWED_IPS")]).await;
    stage.ends(&[Code::KitUnknown]).await;
    stage.outlasts(&[Code::KitOutdated]).await;
    renew(&stage, Code::KitOutdated);
    stage.ends(&[Code::KitOutdated]).await;
    stage
}

/// Runs the command with the server's variables.
fn renew(stage: &Stage, code: Code) {
    stage.advises(code, "write a new kit");
    let vault = stage.vault();
    let mut command = Command::new(&vault.program);
    command.args(["server", "init", "--identity", KIT, "--save-kit", "new", "--name", "localhost"]);
    command
        .env_clear()
        .envs(&vault.settings)
        .env("VAULT_DATA_DIR", vault.data_dir())
        .current_dir(vault.home());
    expect_code(&command.output().unwrap(), 0, "Move the recovery kit");
    fs::rename(vault.home().join("new"), vault.home().join(KIT)).unwrap();
}
