//! A program written against the client of release a866e8d. **Never change it:** if it stops compiling or fails, so do
//! users' programs. It covers the additions since `143b66b.rs`.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use hyperion_vault_api::backup::{ScheduledBackupInfo, ScheduledBackups};
use hyperion_vault_api::client::{
    Client, ClientConfig, ClientError, Credentials, LoginSource, LoginStep, RestoreOptions,
};
use hyperion_vault_api::cluster::{ClusterHealth, TimeRewind};
use hyperion_vault_api::history::{Material, PutOptions};
use hyperion_vault_api::kms::{BranchKeyStatus, BranchKeyUse};
use hyperion_vault_api::roles::Permission;
use hyperion_vault_api::row_keys::BranchKeyInfo;
use hyperion_vault_api::text::SecretText;
use serde_json::{Value, json};
use zeroize::Zeroizing;

/// The name of the program's auth method and role.
const OWN: &str = "fifth-program";
const KEY: &str = "fifth-program/key";
const COPY: &str = "fifth-program/copy";
const PASSWORD: &str = "a password, for tests only";

fn secret(text: &str) -> SecretText {
    SecretText::new(Zeroizing::new(text.to_owned()))
}

fn connect(address: &str, token: Option<SecretText>) -> Client {
    let addresses = vec![address.to_owned()];
    let try_for = Duration::from_secs(30);
    Client::new(ClientConfig { addresses, token, authorities: None, identity: None, try_for }).unwrap()
}

fn is_refused<T>(result: Result<T, ClientError>) -> bool {
    matches!(result.err(), Some(ClientError::Refused { status: 400..500, message: _, request_id: _ }))
}

/// Connects to a closed port.
#[allow(dead_code, reason = "tests that have a server call `run`")]
pub(crate) async fn expect_unreachable() {
    let client = connect("http://127.0.0.1:1", None).reaching_within(Duration::ZERO);
    assert!(matches!(client.cluster_health().await, Err(ClientError::Unreachable(_))));
    assert_eq!(client.last_address(), "http://127.0.0.1:1");
}

/// Needs an admin token, and a single node without branch keys or scheduled backups.
#[allow(dead_code, reason = "tests that have no server call `expect_unreachable`")]
pub(crate) async fn run(address: &str, token: &str) {
    let admin = connect(address, Some(secret(token)));
    copy_and_rotate(&admin).await.unwrap();
    edit_role(&admin).await.unwrap();
    log_in_and_out(&admin, address).await.unwrap();
    read_time(&admin).await.unwrap();
    read_branch_keys(&admin).await.unwrap();
    find_backups(&admin).await;
}

async fn copy_and_rotate(admin: &Client) -> Result<(), ClientError> {
    let value = Material::Text(secret("typed"));
    admin.create_material(KEY, &value, &PutOptions::default()).await?;
    admin.create_material_from(KEY, COPY, &value, &PutOptions::default()).await?;
    for interval in [Some(86_400), None] {
        let changed = admin.update_material(KEY, None, &PutOptions::default().rotation(interval)).await?;
        assert_eq!(changed.rotation_interval_secs, interval);
    }
    Ok(())
}

async fn edit_role(admin: &Client) -> Result<(), ClientError> {
    let rule = |path: &str| [Permission { action: "read".to_owned(), path: path.to_owned() }];
    let role = admin.create_role_with_paths(OWN, None, false, &rule(KEY)).await?;
    admin.edit_rules(&role, &rule(COPY)).await?;
    assert!(is_refused(admin.edit_rules(&role, &rule("*")).await));
    Ok(())
}

struct PasswordLogin;

type PendingLogin<'a> =
    Pin<Box<dyn Future<Output = Result<Result<LoginStep, ClientError>, String>> + Send + 'a>>;

impl LoginSource for PasswordLogin {
    fn log_in<'a>(&'a self, client: &'a Client) -> PendingLogin<'a> {
        let credentials = Credentials::Password { username: "job".to_owned(), password: secret(PASSWORD) };
        Box::pin(async move { Ok(client.begin_login(OWN, &credentials).await) })
    }
}

async fn log_in_and_out(admin: &Client, address: &str) -> Result<(), ClientError> {
    admin.write_path::<Value>("sys/auth/fifth-program", &json!({"type": "userpass"})).await?;
    let user = json!({"password": PASSWORD, "token_roles": [OWN]});
    admin.write_path::<Value>("auth/fifth-program/users/job", &user).await?;
    let job = connect(address, None).logging_in_with(Box::new(PasswordLogin));
    job.read_material(COPY, None).await?;
    let own: Value = job.read_path("auth/token/lookup-self", &[]).await?;
    let accessor = json!({"accessor": own["data"]["accessor"]});
    admin.write_path::<Value>("auth/token/lookup-accessor", &accessor).await?;
    job.log_out().await?;
    assert!(is_refused(admin.write_path::<Value>("auth/token/lookup-accessor", &accessor).await));
    Ok(())
}

async fn read_time(admin: &Client) -> Result<(), ClientError> {
    let ClusterHealth { report, nodes_without_kms, time_ahead_ms, .. } = admin.cluster_health().await?;
    assert!(nodes_without_kms.is_empty());
    assert_eq!(ClusterHealth::from(report).time_ahead_ms, time_ahead_ms);
    let TimeRewind { ahead_ms, named_tokens, leases, wrong_after, .. } = admin.preview_time_rewind().await?;
    assert_eq!((ahead_ms, named_tokens.len(), leases, wrong_after), (0, 0, 0, None));
    assert!(is_refused(admin.rewind_time().await));
    Ok(())
}

async fn read_branch_keys(admin: &Client) -> Result<(), ClientError> {
    let status = admin.kms_status().await?;
    assert!(status.not_rewrapped.is_empty());
    let BranchKeyStatus { enabled, active_key_id, keys, versions_to_convert, .. } = status.branch_keys;
    assert_eq!((enabled, active_key_id, versions_to_convert), (false, None, 0));
    assert_eq!(keys, Vec::<BranchKeyUse>::new());
    assert_eq!(admin.row_keys().await?.branch_key, None::<BranchKeyInfo>);
    assert!(is_refused(admin.replace_branch_key().await));
    Ok(())
}

async fn find_backups(admin: &Client) {
    let listed: Result<ScheduledBackups, ClientError> = admin.scheduled_backups().await;
    let backups: Result<Vec<ScheduledBackupInfo>, ClientError> = listed.map(|listed| listed.backups);
    assert!(is_refused(backups));
    let options = RestoreOptions::default();
    assert!(is_refused(admin.effects_of_scheduled_restore("missing", &options).await));
    assert!(is_refused::<Vec<String>>(admin.restore_scheduled("missing", &options).await));
}
