//! A script that insists on deleting a layer.

use hyperion_vault_app::problem::Code;

use super::stage::Stage;
use crate::terminal::{expect_code, run};

pub(super) async fn deleted_layer() -> Stage {
    let mut stage = Stage::prepare(1);
    stage.start().await;
    for line in [
        "project create shop -e base,prod",
        "project layer shop -e prod --add base --yes",
        "secret delete shop/base --yes --allow-broken",
    ] {
        expect_code(&run(stage.vault(), &Vec::from_iter(line.split(' '))), 0, "");
    }
    stage
        .begins(&["/secret/shop/base", "/secret/shop/prod"].map(|name| (Code::EnvironmentBroken, name)))
        .await;
    stage.outlasts(&[Code::EnvironmentBroken]).await;

    expect_code(&run(stage.vault(), &["secret", "undelete", "shop/base"]), 0, "");
    stage.ends(&[Code::EnvironmentBroken]).await;
    stage.run_fix(Code::EnvironmentBroken, "");
    stage
}
