//! A program written against the client of release 9e2d066. **Never change it:** if it stops compiling or fails, so do
//! users' programs. It covers the additions since `53bdfd7.rs`, and names every field of their exhaustive types.

use std::collections::BTreeMap;
use std::time::Duration;

use hyperion_vault_api::access::{
    AccessFinding, AccessReason, AccessReport, ChangePasswordRequest, KnownSecretInfo, OffboardingReport,
    PersonRequest, SetupReport, SetupRequest, ShareInfo, SubjectInfo, SubjectList,
};
use hyperion_vault_api::client::{
    Client, ClientConfig, ClientError, Credentials, NO_REASON, PathVerb, Watch,
};
use hyperion_vault_api::cluster::{ClusterInfo, TOKENLESS_READS_HEADER, WARNING_HEADER};
use hyperion_vault_api::history::{Material, PutOptions};
use hyperion_vault_api::import::{IMPORT_BYTES_MAX, ImportRequest, ImportVersion, Replaces};
use hyperion_vault_api::kms::{KmsStatus, RecoveryCoverage};
use hyperion_vault_api::secrets::SecretMetadata;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_api::watch::{EVENT_STREAM_MEDIA_TYPE, JSON_LINES_MEDIA_TYPE, WatchEvent, WatchProgress};
use serde_json::{Value, json};
use zeroize::Zeroizing;

/// The name of the program's KV mount, auth method and policy.
const OWN: &str = "third-program";
const PERSON: &str = "third-program/edsger";
const MAP: &str = "folder/map";
const PASSWORD: &str = "the first password, for tests only";

fn secret(text: &str) -> SecretText {
    SecretText::new(Zeroizing::new(text.to_owned()))
}

fn connect(address: &str, token: Option<SecretText>) -> Client {
    let (addresses, try_for) = (vec![address.to_owned()], Duration::from_secs(30));
    Client::new(ClientConfig { addresses, token, authorities: None, identity: None, try_for }).unwrap()
}

fn refusal<T>(result: Result<T, ClientError>) -> Option<u16> {
    result.err()?.status()
}

/// Connects to a closed port.
#[allow(dead_code, reason = "tests that have a server call `run`")]
pub(crate) async fn expect_unreachable() {
    let client = connect("http://127.0.0.1:1", None).reaching_within(Duration::ZERO);
    assert!(!client.has_credentials());
    assert!(matches!(client.watch(&[], None).await, Err(ClientError::Unreachable(_))));
}

/// Needs an admin token, and a single node that has a local master key and requires a token for reads.
#[allow(dead_code, reason = "tests that have no server call `expect_unreachable`")]
pub(crate) async fn run(address: &str, token: &str) {
    let admin = connect(address, Some(secret(token)));
    use_paths(&admin).await.unwrap();
    let mounted = admin.clone().in_mount(OWN);
    watch_conditional_writes(&mounted).await.unwrap();
    import(&mounted).await.unwrap();
    review_access(&mounted).await.unwrap();
    let credentials = Credentials::Password { username: "edsger".to_owned(), password: secret(PASSWORD) };
    let login = connect(address, None).log_in(OWN, &credentials).await.unwrap();
    offboard(&admin, &connect(address, Some(login.token)).in_mount(OWN)).await.unwrap();
    revoke_share(&admin).await.unwrap();
    set_up_login(&admin).await.unwrap();
    read_status(&admin).await.unwrap();
}

async fn use_paths(client: &Client) -> Result<(), ClientError> {
    assert!(client.has_credentials());
    let policy = r#"path "third-program/data/*" { capabilities = ["read"] }"#;
    for (path, body) in [
        ("sys/mounts/third-program", json!({"type": "kv-v2"})),
        ("sys/policies/acl/third-program", json!({"policy": policy})),
        ("sys/auth/third-program", json!({"type": "userpass"})),
        ("auth/third-program/users/edsger", json!({"password": PASSWORD, "token_policies": [OWN]})),
    ] {
        assert_eq!(client.write_path::<Value>(path, &body).await?, None, "{path}");
    }
    let (path, body) = ("third-program/data/raw", Zeroizing::new(br#"{"data":{"a":1}}"#.to_vec()));
    client.request_path(PathVerb::Write, path, &[], Some(body)).await?;
    let read: Value = client.read_path(path, &[("version", "1")]).await?;
    assert_eq!(read["data"]["data"], json!({"a": 1}));
    let deleted: Zeroizing<Vec<u8>> =
        client.request_path(PathVerb::Delete, "third-program/metadata/raw", &[], None).await?;
    assert!(deleted.is_empty());
    let missing = client.request_path(PathVerb::Read, path, &[], None).await;
    assert!(
        matches!(missing, Err(ClientError::Refused { status: 404, message, .. }) if message == NO_REASON)
    );
    Ok(())
}

async fn watch_conditional_writes(client: &Client) -> Result<(), ClientError> {
    let mut watch: Watch = client.watch(&["folder/"], None).await?;
    client.create_material(MAP, &Material::Map(secret(r#"{"a":1}"#)), &PutOptions::default()).await?;
    assert_eq!(client.list_folder("folder/").await?, ["map"]);
    let (read, patch) = (client.linearizable().read_material(MAP, None).await?, secret(r#"{"b":2}"#));
    assert!(read.etag.is_some());
    assert_eq!(client.if_unchanged(&read).patch_map(MAP, &patch).await?.version, 2);
    assert_eq!(refusal(client.if_version(1).patch_map(MAP, &patch).await), Some(412));

    let WatchEvent { cursor, time, name, version, event, .. } = watch.next().await?;
    assert_eq!((name.as_str(), version, event.as_str()), (MAP, 1, "created"));
    assert!(cursor == watch.cursor() && time.ends_with('Z'));
    watch.reconnect().await?;
    let updated = watch.next().await?;
    assert_eq!((updated.version, updated.event.as_str()), (2, "updated"));
    assert_eq!(client.watch(&[], Some(&cursor)).await?.next().await?, updated);
    Ok(())
}

async fn import(client: &Client) -> Result<(), ClientError> {
    let time = || "2020-01-02T03:04:05.678Z".to_owned();
    let data = Some(serde_json::from_str(r#"{"a":7}"#).unwrap());
    let mut request = ImportRequest {
        created_at: time(),
        updated_at: time(),
        versions_max: Some(5),
        cas_required: false,
        delete_after_secs: None,
        custom_metadata: Some(BTreeMap::from([("owner".to_owned(), "shop".to_owned())])),
        versions: vec![ImportVersion {
            version: 7,
            created_at: time(),
            deleted_at: None,
            destroyed: false,
            data,
        }],
        replaces: None,
    };
    assert!(request.to_json().unwrap().len() < IMPORT_BYTES_MAX);
    let imported: SecretMetadata = client.import_secret("imported", &request).await?;
    assert_eq!((imported.version, imported.created_at), (7, time()));
    request.replaces = Some(Replaces { version: 7, updated_at: imported.updated_at });
    request.versions[0].version = 8;
    assert_eq!(client.import_secret("imported", &request).await?.version, 8);
    Ok(())
}

async fn review_access(client: &Client) -> Result<(), ClientError> {
    let AccessReport { mut findings, partial } = client.review_access(Some(PERSON), "read", MAP).await?;
    let AccessFinding { subject, allowed, reasons } = findings.remove(0);
    assert!(allowed && !partial);
    assert!(reasons.iter().any(|AccessReason { verdict, text }| verdict == "allows" && text.contains(OWN)));
    let SubjectInfo { kind, name, description: _, disabled, roles, policies } = subject;
    assert_eq!((kind.as_str(), name.as_str(), disabled), ("person", PERSON, false));
    assert!(roles.is_empty() && policies == [OWN]);
    for (SubjectList { subjects, partial }, is_listed) in [
        (client.list_people().await?, true),
        (client.policy_holders(OWN).await?, true),
        (client.role_holders("admin").await?, false),
    ] {
        assert!(!partial && !subjects.is_empty());
        assert_eq!(subjects.iter().any(|subject| subject.name == PERSON), is_listed);
    }
    Ok(())
}

async fn offboard(admin: &Client, person: &Client) -> Result<(), ClientError> {
    admin.set_person_disabled(PERSON, true).await?;
    assert_eq!(refusal(person.read_material(MAP, None).await), Some(403));
    admin.set_person_disabled(PERSON, false).await?;
    person.read_material(MAP, None).await?;
    let new_password = secret("the second password, for tests only");
    person
        .change_password(&ChangePasswordRequest { current_password: secret(PASSWORD), new_password })
        .await?;

    let OffboardingReport {
        name,
        revoked_tokens,
        mut secrets,
        remaining_tokens,
        unreachable_nodes,
        partial: _,
    } = admin.offboard(PERSON).await?;
    assert_eq!((name.as_str(), revoked_tokens), (PERSON, 1));
    assert!(remaining_tokens.is_empty() && unreachable_nodes.is_empty());
    let KnownSecretInfo { mount, name, last_seen_at, missing } = secrets.remove(0);
    assert_eq!((mount.as_str(), name.as_str(), missing), (OWN, MAP, false));
    assert!(last_seen_at.ends_with('Z'));
    Ok(())
}

async fn revoke_share(client: &Client) -> Result<(), ClientError> {
    let share = client.share(&secret("never opened"), Some(900)).await?;
    let listed = client.list_shares().await?.into_iter().find(|info| info.expires_at == share.expires_at);
    let ShareInfo { id, created_by, created_at, expires_at } = listed.unwrap();
    assert!(!created_by.is_empty() && created_at < expires_at);
    client.revoke_share(&id).await?;
    assert_eq!(refusal(client.open_share(&secret(&share.code)).await), Some(404));
    Ok(())
}

async fn set_up_login(client: &Client) -> Result<(), ClientError> {
    let answers = [
        ("role", "third-program"),
        ("path", "third-program-pods"),
        ("host", "https://127.0.0.1:1"),
        ("namespace", "shop"),
        ("service_account", "app"),
        ("vault_url", "https://vault.example"),
    ];
    let answers = BTreeMap::from(answers.map(|(key, value)| (key.to_owned(), secret(value))));
    let SetupReport { created, instructions, snippet } =
        client.set_up_login("kubernetes", &SetupRequest { answers }).await?;
    assert!(!created.is_empty() && !instructions.is_empty() && snippet.contains("https://vault.example"));
    Ok(())
}

async fn read_status(client: &Client) -> Result<(), ClientError> {
    let (cluster, _): (ClusterInfo, Vec<String>) = client.cluster_with_warnings().await?;
    let (same, is_tokenless) = client.cluster_with_tokenless_reads().await?;
    assert_eq!((same.cluster_id, is_tokenless), (cluster.cluster_id, Some(false)));
    let KmsStatus {
        provider, key_id, integrity_key_id, versions_by_key, waiting_for_nodes, recovery, ..
    } = client.kms_status().await?;
    assert!(provider == "local" && integrity_key_id.is_some() && waiting_for_nodes.is_empty());
    assert!(versions_by_key[&key_id.unwrap()] > 0);
    let RecoveryCoverage {
        recipients,
        complete,
        total_versions,
        covered_versions,
        outdated_versions,
        integrity_key_covered,
        ..
    } = recovery;
    assert!(covered_versions + outdated_versions <= total_versions);
    assert_eq!(
        complete,
        !recipients.is_empty() && integrity_key_covered && covered_versions == total_versions
    );
    Ok(())
}

/// The wire types of programs that make their own requests.
#[allow(dead_code, reason = "only has to compile")]
fn compile_only(verb: PathVerb) {
    let _: &'static str = match verb {
        PathVerb::Read | PathVerb::List | PathVerb::Write | PathVerb::Delete => verb.as_str(),
    };
    let _ = (PersonRequest { name: String::new() }, WatchProgress { cursor: String::new() });
    let _ = (KmsStatus::default(), RecoveryCoverage::default());
    let _: [&str; 4] =
        [JSON_LINES_MEDIA_TYPE, EVENT_STREAM_MEDIA_TYPE, TOKENLESS_READS_HEADER, WARNING_HEADER];
}
