//! An Azure key that nears its expiry date.

use hyperion_vault_app::problem::Code;
use hyperion_vault_fixtures::azure::{Azure, KEY};

use super::stage::Stage;
use crate::backup::put;

pub(super) async fn expiring_master_key() -> Stage {
    let azure = Azure::start();
    let first = azure.newest_version(KEY);
    let mut stage = Stage::prepare(1);
    stage.cluster.unset(1, "VAULT_LOCAL_MASTER_KEY");
    azure.settings().iter().for_each(|(name, value)| stage.set(name, value));
    stage.start().await;
    azure.change_version(KEY, &first, |version| version.expire_in(5 * 86_400));
    let second = azure.rotate(KEY);
    azure.change_version(KEY, &second, |version| version.activate_in(86_400));
    put(stage.vault(), "a", "v").await;
    stage.begins(&[(Code::MasterKeyExpiring, "cluster")]).await;
    stage.outlasts(&[Code::MasterKeyExpiring]).await;

    stage.advises(Code::MasterKeyExpiring, "Rotate the key");
    azure.change_version(KEY, &second, |version| version.activate_in(-60));
    put(stage.vault(), "b", "v").await;
    stage.ends(&[Code::MasterKeyExpiring]).await;
    stage
}
