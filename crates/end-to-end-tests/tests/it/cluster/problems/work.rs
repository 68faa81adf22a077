//! Scheduled work that is not done in time.

use std::fs;

use hyperion_vault_app::problem::Code;
use hyperion_vault_fixtures::faketime;
use serde_json::{Value, json};

use super::stage::Stage;
use crate::engines::{mount, superuser_connection};
use crate::rotation;

const DAY_SECS: u64 = 86_400;

/// Five days pass while the database is down and the disk for backups hangs. Then the clock turns out to be wrong.
pub(super) async fn missed_deadlines() -> Stage {
    let mut postgres = rotation::server();
    let mut stage = Stage::prepare(1);
    let backups = stage.vault().home().canonicalize().unwrap().join("backups");
    fs::create_dir(&backups).unwrap();
    stage.set("VAULT_BACKUP_DIR", backups.to_str().unwrap());
    stage.set("VAULT_ROTATION_POLL_SECS", "1");
    stage.cluster.allow_hung_disks();
    stage.start().await;
    stage.call("POST secrets", rotation::secret(&postgres, DAY_SECS)).await;
    stage
        .call("POST tokens", json!({"name": "deploy", "role": "admin", "expires_in_secs": 6 * DAY_SECS}))
        .await;
    mount(stage.vault(), "db", "database").await;
    stage.call("POST db/config/main", superuser_connection(&postgres)).await;
    postgres.sql("CREATE ROLE reports LOGIN");
    let role = json!({"db_name": "main", "username": "reports", "rotation_period": "24h"});
    stage.call("POST db/static-roles/reports", role).await;
    let statements = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#;
    stage
        .call(
            "POST db/roles/short",
            json!({"db_name": "main", "creation_statements": statements, "default_ttl": "1h"}),
        )
        .await;
    stage.call("GET db/creds/short", Value::Null).await;
    stage.vault().wait_for_log("scheduled backup completed").await;
    stage.keep_backup().await;

    postgres.kill();
    stage.cluster.terminate(1).await;
    let disk = stage.cluster.hang_disk(1, backups.to_str().unwrap());
    stage.set_clock(1, "+5d");
    let [(_, clock_library), ..] = faketime::environment("").unwrap();
    stage.set(
        "LD_PRELOAD",
        &format!("{clock_library} {}", stage.vault().home().join("hung_disk.so").display()),
    );
    stage.cluster.start_node(1).await;
    let problems = [
        (Code::RotationFailing, "/secret/db/app"),
        (Code::RotationOverdue, "/db/static-roles/reports"),
        (Code::RevocationOverdue, "/db"),
        (Code::BackupOverdue, "backups"),
        (Code::TokenExpiring, "deploy"),
    ];
    stage.begins(&problems).await;
    stage.outlasts(&problems.map(|(code, _)| code)).await;

    drop(disk);
    stage.advises(Code::RevocationOverdue, "Remove the cause");
    postgres.restart();
    stage.run_fix(Code::RotationFailing, "");
    // If the leader's retry comes first, this waits up to 15 s for the statements of the failed attempts to expire.
    stage.run_fix(Code::RotationOverdue, "");
    stage.run_fix(Code::TokenExpiring, "--yes");
    stage.ends(&problems.map(|(code, _)| code)).await;

    stage.set_clock(1, "+0");
    stage.restart(1).await;
    stage.begins(&[(Code::TimeAhead, "cluster")]).await;
    stage.outlasts(&[Code::TimeAhead]).await;
    stage.run_fix(Code::TimeAhead, "--yes");
    stage.issue_token().await;
    stage.ends(&[Code::TimeAhead]).await;
    stage
}
