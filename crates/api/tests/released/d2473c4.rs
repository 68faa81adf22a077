//! A program written against the client of release d2473c4. **Never change it:** if it stops compiling or fails, so do
//! users' programs. It covers the additions since `a0a28ef.rs`, and names every field of the structs that are exhaustive.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hyperion_vault_api::access::{ProjectAccessListing, SubjectListing};
use hyperion_vault_api::client::{Client, ClientConfig, ClientError, Credentials};
use hyperion_vault_api::history::Material;
use hyperion_vault_api::kept::{KeptAccess, KeptAccessRequest, KeptInProjectRequest, KeptItem};
use hyperion_vault_api::kms::RewrapDetails;
use hyperion_vault_api::layers::{
    EffectiveAccess, EnvironmentLayers, LAYERS_HEADER, LayerInfo, LayersRequest, ProjectDetails,
};
use hyperion_vault_api::offboarding::{
    AcknowledgeRequest, ConfirmReport, ConfirmRequest, GapList, KeyVerdict, RecordGap, SignOff,
};
use hyperion_vault_api::previews::{PreviewInfo, PreviewRequest};
use hyperion_vault_api::problems::{CredentialRepair, CredentialRepairRequest};
use hyperion_vault_api::projects::{
    EnvironmentRename, EnvironmentRequest, PROJECT_ADVICE, PutProjectRequest,
};
use hyperion_vault_api::temporary::{TEMPORARY_HEADER, TemporaryAccess, TemporaryAccessRequest};
use hyperion_vault_api::text::SecretText;
use serde_json::{Value, json};
use tokio::net::TcpSocket;
use zeroize::Zeroizing;

/// The name of the program's project and auth method.
const OWN: &str = "seventh-program";
const BASE: &str = "seventh-program/base";
const DEV: &str = "seventh-program/dev";
const READ_ROLE: &str = "seventh-program-dev-read";
const VISITOR: &str = "seventh-program/visitor";
const PASSWORD: &str = "for tests only";

fn secret(text: &str) -> SecretText {
    SecretText::new(Zeroizing::new(text.to_owned()))
}

fn connect(address: &str, token: Option<SecretText>) -> Client {
    let addresses = vec![address.to_owned()];
    let try_for = Duration::from_secs(30);
    Client::new(ClientConfig { addresses, token, authorities: None, identity: None, try_for }).unwrap()
}

fn is_refused<T>(result: Result<T, ClientError>) -> bool {
    matches!(result.err(), Some(ClientError::Refused { status: 400..500, .. }))
}

fn in_dev(level: &str) -> BTreeMap<String, String> {
    BTreeMap::from([("dev".to_owned(), level.to_owned())])
}

/// Connects to a port that is reserved, but on which nothing listens.
#[allow(dead_code, reason = "tests that have a server call `run`")]
pub(crate) async fn expect_unreachable() {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = format!("http://{}", socket.local_addr().unwrap());
    let client = connect(&address, None).reaching_within(Duration::ZERO);
    assert!(matches!(client.list_gaps().await, Err(ClientError::Unreachable(_))));
    assert_eq!([LAYERS_HEADER, TEMPORARY_HEADER], ["x-vault-layers", "x-vault-temporary-access"]);
    assert_eq!(PROJECT_ADVICE, "in the project ");
    let rename = json!({"at": "2027-01-01T00:00:00Z", "from": BASE, "to": DEV});
    let EnvironmentRename { at: _, from, to } = serde_json::from_value(rename).unwrap();
    assert_eq!([from, to], [BASE, DEV]);
    let repair = json!({"path": "/database/static-roles/shop", "outcome": "works"});
    let CredentialRepair { path: _, outcome, advice, command } = serde_json::from_value(repair).unwrap();
    assert!(outcome == "works" && advice.is_none() && command.is_none());
}

/// Needs an admin token, and a server with `VAULT_ROTATION_ENABLED=false`.
#[allow(dead_code, reason = "tests that have no server call `expect_unreachable`")]
pub(crate) async fn run(address: &str, token: &str) {
    let admin = connect(address, Some(secret(token)));
    add_layer(&admin).await.unwrap();
    give_temporary_access(&admin).await.unwrap();
    visit(address).await.unwrap();
    review(&admin).await.unwrap();
    end_kept_access(&admin).await.unwrap();
    sign_off(&admin).await.unwrap();
    ask_for_previews(&admin).await.unwrap();
    inspect_credentials(&admin).await.unwrap();
}

fn layers() -> Vec<LayerInfo> {
    vec![LayerInfo { path: BASE.to_owned(), is_folder: false, is_lost: false }]
}

async fn add_layer(admin: &Client) -> Result<(), ClientError> {
    let environment = |name: &str| EnvironmentRequest {
        name: name.to_owned(),
        variables: Some(secret(r#"{"A":"1"}"#)),
        from: None,
    };
    let environments = vec![environment("base"), environment("dev")];
    let request =
        PutProjectRequest { environments, adopt: false, from: None, names_only: false, dry_run: false };
    admin.put_project(OWN, &request).await?;
    let request = LayersRequest {
        environments: vec!["dev".to_owned()],
        add: vec!["base".to_owned()],
        remove: Vec::new(),
        share_with: Vec::new(),
        withdraw_from: Vec::new(),
        dry_run: false,
    };
    let project = admin.change_layers(OWN, &request).await?.project.unwrap();
    let ProjectDetails { layers: recorded, shares, offered, inherited, .. } =
        admin.read_project_details(OWN).await?;
    assert_eq!(recorded["dev"], layers());
    assert!(shares.is_empty() && offered.is_empty() && inherited == ["base"]);
    assert_eq!(ProjectDetails::from(project).project.name, OWN);
    let Material::Map(keys) = admin.read_keys(DEV).await?.material else { panic!("{DEV} is not a map") };
    assert_eq!(keys.expose(), r#"{"A":""}"#);
    Ok(())
}

async fn give_temporary_access(admin: &Client) -> Result<(), ClientError> {
    admin.write_path::<Value>("sys/auth/seventh-program", &json!({"type": "userpass"})).await?;
    admin.write_path::<Value>("auth/seventh-program/users/visitor", &json!({"password": PASSWORD})).await?;
    let request = TemporaryAccessRequest {
        kind: "person".to_owned(),
        name: VISITOR.to_owned(),
        access: in_dev("read"),
        duration_secs: Some(3_600),
        reason: "an incident".to_owned(),
    };
    let mut given = admin.set_temporary_access(OWN, &request).await?;
    assert_eq!(admin.temporary_access(OWN).await?, given);
    let TemporaryAccess { id, kind, name, environment, level, given_by, reason, given_at, ends_at, active } =
        given.remove(0);
    assert_eq!([kind, name, environment, level, reason], ["person", VISITOR, "dev", "read", "an incident"]);
    assert!(active && given_at < ends_at && !id.is_empty() && !given_by.is_empty());
    Ok(())
}

async fn visit(address: &str) -> Result<(), ClientError> {
    let credentials = Credentials::Password { username: "visitor".to_owned(), password: secret(PASSWORD) };
    let token = connect(address, None).log_in(OWN, &credentials).await?.token;
    let is_temporary = Arc::new(AtomicBool::new(false));
    let has_layers = Arc::new(AtomicBool::new(false));
    let on_temporary_read = {
        let is_temporary = Arc::clone(&is_temporary);
        move || is_temporary.store(true, Ordering::Relaxed)
    };
    let on_layers = {
        let has_layers = Arc::clone(&has_layers);
        let expected =
            EnvironmentLayers { project: OWN.to_owned(), environment: "dev".to_owned(), layers: layers() };
        move |found: Result<EnvironmentLayers, ClientError>| {
            has_layers.store(found.unwrap() == expected, Ordering::Relaxed);
        }
    };
    let visitor = connect(address, Some(token)).on_temporary_read(on_temporary_read).on_layers(on_layers);
    visitor.read_material(DEV, None).await?;
    assert!(is_temporary.load(Ordering::Relaxed) && has_layers.load(Ordering::Relaxed));
    Ok(())
}

async fn review(admin: &Client) -> Result<(), ClientError> {
    let ProjectAccessListing { access, known_as, mut effective, tokenless_reads, .. } =
        admin.project_members(OWN).await?;
    assert!(access.members.is_empty() && known_as.is_empty() && !tokenless_reads);
    effective.retain(|access| access.name == VISITOR && access.environment == "base");
    let EffectiveAccess { kind, name: _, environment: _, level, through } = effective.remove(0);
    assert!(kind == "person" && level == "read" && !through.is_empty());
    let SubjectListing { list, old_tokens, temporary, .. } = admin.holders("role", READ_ROLE).await?;
    assert!(old_tokens.is_empty() && temporary[VISITOR].contains_key(READ_ROLE));
    assert_eq!(SubjectListing::from(list).list.subjects[0].name, VISITOR);
    assert!(admin.people().await?.list.subjects.iter().any(|person| person.name == VISITOR));
    assert_eq!(admin.find_given_tokens("SEVENTH-PROGRAM/").await?[0].identity, VISITOR);
    Ok(())
}

async fn end_kept_access(admin: &Client) -> Result<(), ClientError> {
    let request = KeptAccessRequest {
        kind: "person".to_owned(),
        name: VISITOR.to_owned(),
        roles: vec![READ_ROLE.to_owned()],
        policies: Vec::new(),
        groups: Vec::new(),
        given: Vec::new(),
        end: Vec::new(),
    };
    let KeptAccess { mut kept, ended, partial } = admin.kept_access(&request).await?;
    assert!(ended.is_empty() && !partial);
    let KeptItem { id, holder, access: _, through: _, endable, wider } = kept.remove(0);
    assert!(holder == VISITOR && endable && !wider);
    let request =
        KeptInProjectRequest { kind: request.kind, name: holder, access: in_dev("none"), end: vec![id] };
    assert_eq!(admin.kept_in_project(OWN, &request).await?.ended.len(), 1);
    assert!(!admin.temporary_access(OWN).await?[0].active);
    Ok(())
}

async fn sign_off(admin: &Client) -> Result<(), ClientError> {
    let mut request = ConfirmRequest::default();
    request.name = VISITOR.to_owned();
    request.keys = vec!["A".to_owned()];
    request.harmless = true;
    let ConfirmReport { selected, plan, .. } = admin.confirm_verdicts(&request).await?;
    assert_eq!(selected[0].verdict, "unchanged");
    request.confirm = plan;
    let exposure = admin.confirm_verdicts(&request).await?.exposure;
    let KeyVerdict { key, settled, confirmed, .. } = exposure.verdicts.unwrap().remove(0);
    let SignOff { by, at, .. } = confirmed.unwrap();
    assert!(settled && key.as_deref() == Some("A") && !by.is_empty() && !at.is_empty());

    let GapList { gaps, .. } = admin.list_gaps().await?;
    assert!(gaps.iter().all(|gap: &RecordGap| gap.acknowledged.is_none()));
    assert!(exposure.acknowledged_gaps.is_empty());
    let mut request = AcknowledgeRequest::default();
    request.ids = vec!["missing".to_owned()];
    assert!(is_refused(admin.acknowledge_gaps(&request).await));
    Ok(())
}

/// Only the job of a pull request gets a preview.
async fn ask_for_previews(admin: &Client) -> Result<(), ClientError> {
    let request = PreviewRequest { environment: "dev".to_owned(), name: "pr-1".to_owned(), dry_run: false };
    assert!(is_refused(admin.create_preview(OWN, &request).await));
    assert!(is_refused(admin.delete_preview(OWN, &request).await));
    assert_eq!(admin.list_previews(OWN).await?, Vec::<PreviewInfo>::new());
    Ok(())
}

async fn inspect_credentials(admin: &Client) -> Result<(), ClientError> {
    let request = CredentialRepairRequest { path: Some(format!("/secret/{OWN}/")) };
    assert_eq!(admin.repair_credentials(&request).await.unwrap_err().status(), Some(409));
    let RewrapDetails { status, pending_unknown, .. } = admin.rewrap_details().await?;
    assert_eq!(pending_unknown, None);
    assert!(RewrapDetails::from(status).status.total_versions > 0);
    Ok(())
}
