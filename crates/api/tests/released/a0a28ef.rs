//! A program written against the client of release a0a28ef. **Never change it:** if it stops compiling or fails, so do
//! users' programs. It covers the additions since `a866e8d.rs`.

use std::collections::BTreeMap;
use std::time::Duration;

use hyperion_vault_api::audit::{AuditMatches, AuditStatus};
use hyperion_vault_api::browser_login::{RedeemLoginRequest, RedeemedLogin};
use hyperion_vault_api::client::{Client, ClientConfig, ClientError, PinnedCa};
use hyperion_vault_api::cluster::ImpairedNode;
use hyperion_vault_api::error::ErrorCode;
use hyperion_vault_api::history::{Material, PutOptions, VersionKeys};
use hyperion_vault_api::invitations::{InvitationRequest, IssuedInvitation};
use hyperion_vault_api::notifications::{AddedDestination, DestinationRequest, DestinationTest};
use hyperion_vault_api::owners::{
    ProjectAccess, ProjectInvitationRequest, ProjectLoginRequest, ProjectTokenRequest, SetAccessRequest,
};
use hyperion_vault_api::people::LinkRequest;
use hyperion_vault_api::problems::{ProblemInfo, SilenceRequest, UnsilenceRequest};
use hyperion_vault_api::progress::Progress;
use hyperion_vault_api::projects::{
    DeleteProjectRequest, EnvironmentRequest, ProjectChange, ProjectOwnersRequest, PutProjectRequest,
    RenameProjectRequest,
};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_api::uses::UseReport;
use serde_json::{Value, json};
use tokio::net::TcpSocket;
use zeroize::Zeroizing;

/// The name of the program's project, group, auth method, MFA method and destination.
const OWN: &str = "sixth-program";
const DEV: &str = "sixth-program/dev";

fn secret(text: &str) -> SecretText {
    SecretText::new(Zeroizing::new(text.to_owned()))
}

fn connect(address: &str, token: Option<SecretText>) -> Client {
    let addresses = vec![address.to_owned()];
    let try_for = Duration::from_secs(30);
    let config = ClientConfig { addresses, token, authorities: None, identity: None, try_for };
    let client = Client::with_pin(config, None::<PinnedCa>).unwrap();
    client.on_notice(|_: &str| {}).on_progress(|_: Option<&Progress>| {})
}

fn is_refused<T>(result: Result<T, ClientError>) -> bool {
    matches!(result.err(), Some(ClientError::Refused { status: 400..500, message: _, request_id: _ }))
}

fn read_dev() -> BTreeMap<String, String> {
    BTreeMap::from([("dev".to_owned(), "read".to_owned())])
}

/// Connects to a port that is reserved, but on which nothing listens.
#[allow(dead_code, reason = "tests that have a server call `run`")]
pub(crate) async fn expect_unreachable() {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = format!("http://{}", socket.local_addr().unwrap());
    let client = connect(&address, None).reaching_within(Duration::ZERO);
    let error = client.problems().await.unwrap_err();
    assert!(matches!(error, ClientError::Unreachable(_)));
    assert_eq!(error.code(), None);
}

/// Needs an admin token, a single node with the ID 1, and the URL of a receiver that accepts webhooks.
#[allow(dead_code, reason = "tests that have no server call `expect_unreachable`")]
pub(crate) async fn run(address: &str, token: &str, webhook_url: &str) {
    let admin = connect(address, Some(secret(token)));
    create_project(&admin).await.unwrap();
    give_access(&admin, address).await.unwrap();
    change_keys(&admin).await.unwrap();
    find_uses(&admin).await.unwrap();
    invite(&admin).await.unwrap();
    name_missing_logins(&admin).await;
    delete_project(&admin).await.unwrap();
    silence(&admin).await.unwrap();
    notify(&admin, webhook_url).await.unwrap();
    inspect_node(&admin).await.unwrap();
    begin_login(address).await.unwrap();
}

async fn create_project(admin: &Client) -> Result<(), ClientError> {
    let variables = Some(secret(r#"{"A":"1","B":"1"}"#));
    let environments = vec![EnvironmentRequest { name: "dev".to_owned(), variables, from: None }];
    let request =
        PutProjectRequest { environments, adopt: false, from: None, names_only: false, dry_run: false };
    let ProjectChange { project, .. } = admin.put_project(OWN, &request).await?;
    assert_eq!(project.unwrap().environments[0].path, DEV);
    admin.write_path::<Value>("identity/group", &json!({"name": OWN})).await?;
    let owners = ProjectOwnersRequest { add_groups: vec![OWN.to_owned()], ..Default::default() };
    admin.set_project_owners(OWN, &owners).await?;
    let project = admin.read_project(OWN).await?;
    assert_eq!(project.owners[0].name, OWN);
    assert!(admin.list_projects().await?.contains(&project));
    Ok(())
}

async fn give_access(admin: &Client, address: &str) -> Result<(), ClientError> {
    let grant = SetAccessRequest { kind: "group".to_owned(), name: OWN.to_owned(), access: read_dev() };
    admin.set_project_access(OWN, &grant).await?;
    let request = ProjectTokenRequest {
        name: "job".to_owned(),
        environment: "dev".to_owned(),
        level: "read".to_owned(),
        expires_in_secs: Some(3_600),
        allowed_ips: None,
    };
    let job = connect(address, Some(admin.issue_project_token(OWN, &request).await?.token));
    job.read_material(DEV, None).await?;
    let ProjectAccess { members, credentials } = admin.project_access(OWN).await?;
    assert_eq!([&members[0].name, &credentials[0].name], [OWN, "job"]);
    admin.revoke_project_credential(OWN, "job").await?;
    assert!(is_refused(job.read_material(DEV, None).await));
    Ok(())
}

async fn change_keys(admin: &Client) -> Result<(), ClientError> {
    let changed = Material::Map(secret(r#"{"A":"2","B":"2"}"#));
    let options = PutOptions::default().expires("B", Some("2020-01-01"));
    admin.update_material(DEV, Some(&changed), &options).await?;
    admin.roll_back_key(DEV, "A", 1).await?;
    let history = admin.history_with_keys(DEV).await?;
    let keys: VersionKeys = history.into_iter().find(|entry| entry.version == 3).unwrap().keys.unwrap();
    assert_eq!(Vec::from_iter(keys.all()), ["A"]);
    let _: Vec<ProblemInfo> = admin.project_problems(OWN).await?;
    Ok(())
}

async fn find_uses(admin: &Client) -> Result<(), ClientError> {
    let names_job = |report: UseReport| {
        let item = report.items.iter().find(|item| item.id.ends_with(DEV)).unwrap();
        item.readers.iter().any(|reader| reader.name.contains("job") && reader.version == Some(1))
    };
    assert!(names_job(admin.secret_readers(DEV).await?));
    assert!(names_job(admin.project_readers(OWN).await?));
    let _: UseReport = admin.list_outdated().await?;
    assert!(admin.list_unused(3_600).await?.items.iter().all(|item| !item.id.ends_with(DEV)));
    assert!(!admin.project_audit(OWN, &[("limit", "100")]).await?.records.is_empty());
    Ok(())
}

async fn invite(admin: &Client) -> Result<(), ClientError> {
    admin.write_path::<Value>("sys/auth/sixth-program", &json!({"type": "userpass"})).await?;
    admin
        .write_path::<Value>("identity/mfa/method/totp", &json!({"issuer": OWN, "method_name": OWN}))
        .await?;
    let method = Some(OWN.to_owned());
    let request = InvitationRequest {
        name: "Guest".to_owned(),
        method: method.clone(),
        mfa_method: Some(OWN.to_owned()),
        ..Default::default()
    };
    assert_eq!(admin.invite(&request).await?.unwrap().name, "guest");
    let request = ProjectInvitationRequest {
        name: "member".to_owned(),
        method,
        access: read_dev(),
        expires_in_secs: None,
    };
    let IssuedInvitation { code, ca_fingerprint, .. } = admin.invite_to_project(OWN, &request).await?;
    assert!(!code.expose().is_empty() && ca_fingerprint.is_none());
    Ok(())
}

async fn name_missing_logins(admin: &Client) {
    let login = ProjectLoginRequest { provider: "missing".to_owned(), ..Default::default() };
    assert!(is_refused(admin.add_project_login(OWN, &login).await));
    let mut link = LinkRequest::default();
    link.name = "missing/one".to_owned();
    link.other = "missing/other".to_owned();
    assert!(is_refused(admin.link_people(&link).await));
}

async fn delete_project(admin: &Client) -> Result<(), ClientError> {
    let rename =
        RenameProjectRequest { environment: Some("dev".to_owned()), to: "test".to_owned(), dry_run: false };
    assert_eq!(admin.rename_project(OWN, &rename).await?.project.unwrap().environments[0].name, "test");
    let delete = DeleteProjectRequest { environment: None, keep_secrets: false, dry_run: false };
    assert_eq!(admin.delete_project(OWN, &delete).await?.project, None);
    assert!(admin.read_project(OWN).await.unwrap_err().has_code(ErrorCode::ProjectNotFound));
    Ok(())
}

async fn silence(admin: &Client) -> Result<(), ClientError> {
    let code = "backup_failing".to_owned();
    let request =
        SilenceRequest { code: code.clone(), subject: None, duration_secs: Some(3_600), reason: None };
    let silence = admin.silence_problem(&request).await?;
    assert!(admin.problems().await?.silences.contains(&silence));
    admin.unsilence_problem(&UnsilenceRequest { code, subject: None }).await
}

async fn notify(admin: &Client, url: &str) -> Result<(), ClientError> {
    let request = DestinationRequest {
        url: secret(url),
        format: None,
        problems: None,
        changes: Some("/".to_owned()),
        delay_secs: None,
        interval_secs: None,
        replace: false,
    };
    let AddedDestination { signing_key } = admin.add_destination(OWN, &request).await?;
    assert!(signing_key.unwrap().expose().starts_with("whsec_"));
    assert_eq!(admin.test_destination(OWN).await?, DestinationTest { delivered: true, cause: None });
    assert!(admin.list_destinations().await?.iter().any(|listed| listed.name == OWN));
    admin.remove_destination(OWN).await
}

async fn inspect_node(admin: &Client) -> Result<(), ClientError> {
    let AuditMatches { records, next, .. } = admin.search_audit(&[("limit", "1")]).await?;
    assert!(records.len() == 1 && next.is_some());
    let AuditStatus { nodes, .. } = admin.audit_status().await?;
    assert_eq!(nodes[0].node_id, 1);
    assert_eq!(admin.cluster_health().await?.impaired_nodes, Vec::<ImpairedNode>::new());
    assert!(is_refused(admin.add_expected_node(2, "not an address").await));
    Ok(())
}

async fn begin_login(address: &str) -> Result<(), ClientError> {
    let client = connect(address, None);
    let random = "A".repeat(43);
    let page = client.begin_browser_login(8_250, &random, &random).await?;
    assert!(page.starts_with(&format!("{address}/ui/cli-login?")));
    let unapproved = RedeemLoginRequest { code: secret(&random), code_verifier: secret(&random) };
    assert!(is_refused::<RedeemedLogin>(client.redeem_login(&unapproved).await));
    Ok(())
}
