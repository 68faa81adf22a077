//! A program written against the client of release 53bdfd7. **Never change it:** if it stops compiling or fails, so do
//! users' programs. It covers the additions since `a63a323.rs`, and names every field of their exhaustive types.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use hyperion_vault_api::backup::{RestoreEffects, RestorePreview, RestoredRotations};
use hyperion_vault_api::client::{
    Client, ClientConfig, ClientError, Credentials, GivenToken, Login, RestoreOptions, SignOn, TokenLife,
    Upload,
};
use hyperion_vault_api::error::ErrorList;
use hyperion_vault_api::history::{
    DeletedSecret, DescribedSecret, Material, OpenShareRequest, OpenedShare, PutOptions, RelocateRequest,
    RollbackRequest, SecretMaterial, ShareAnswer, ShareRequest, UndeleteRequest, VersionEntry, VersionState,
};
use hyperion_vault_api::rotation::GeneratorInfo;
use hyperion_vault_api::secrets::{Kind, SecretMetadata};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_api::tokens::GivenTokenInfo;
use zeroize::Zeroizing;

const MAP: &str = "second-program/map";

fn secret(text: &str) -> SecretText {
    SecretText::new(Zeroizing::new(text.to_owned()))
}

fn connect(address: &str, token: Option<SecretText>) -> Client {
    let (addresses, try_for) = (vec![address.to_owned()], Duration::from_secs(30));
    Client::new(ClientConfig { addresses, token, authorities: None, identity: None, try_for }).unwrap()
}

fn password() -> Credentials {
    Credentials::Password { username: "program".to_owned(), password: secret("for tests only") }
}

fn login() -> Login {
    Login { mount: "program".to_owned(), credentials: Box::new(|| Ok(password())) }
}

/// Connects to a closed port.
#[allow(dead_code, reason = "tests that have a server call `run`")]
pub(crate) async fn expect_unreachable() {
    let client = connect("http://127.0.0.1:1", None).reaching_within(Duration::ZERO);
    assert!(matches!(client.history(MAP).await, Err(ClientError::Unreachable(_))));
}

/// Needs an admin token, and a userpass mount `program` at which [`password`] grants reading every secret.
#[allow(dead_code, reason = "tests that have no server call `expect_unreachable`")]
pub(crate) async fn run(address: &str, token: &str) {
    let client = connect(address, Some(secret(token)));
    use_values(&client).await.unwrap();
    use_history(&client).await.unwrap();
    move_and_delete(&client).await.unwrap();
    share(&client).await.unwrap();
    log_in(address, &client).await.unwrap();
    preview_restore(&client).await.unwrap();
}

async fn read_map(client: &Client, name: &str, version: Option<u64>) -> Result<String, ClientError> {
    let Material::Map(json) = client.read_material(name, version).await?.material else {
        panic!("{name} is not a map")
    };
    Ok(json.expose().to_owned())
}

async fn use_values(client: &Client) -> Result<(), ClientError> {
    let labels = BTreeMap::from([("owner".to_owned(), "shop".to_owned())]);
    let options = PutOptions::default().description("a map").versions_max(5).custom_metadata(labels.clone());
    let created = client.create_material(MAP, &Material::Map(secret(r#"{"a":1}"#)), &options).await?;
    assert!(created.to_json().starts_with(b"{"));
    let SecretMaterial { name, kind, version, material: _, created_at: _, .. } = created;
    assert_eq!((name.as_str(), kind, version), (MAP, Kind::Manual, 1));
    for (name, material) in [
        ("second-program/text", Material::Text(secret("text"))),
        ("second-program/bytes", Material::Bytes(Zeroizing::new(vec![0, 0xff]))),
        ("second-program/user", Material::UserPass { username: secret("u"), password: secret("p") }),
    ] {
        client.create_material(name, &material, &PutOptions::default()).await?;
        let read = client.read_material(name, None).await?;
        let written = SecretMaterial::new(name.to_owned(), Kind::Manual, 1, material, read.created_at);
        assert_eq!(*read.to_json(), *written.to_json());
    }
    let found: Vec<SecretMetadata> = client.find_secrets("cond-program").await?;
    assert_eq!(found.len(), 4);
    let described = client.describe_secrets("second-program/", "map").await?.remove(0);
    assert!(described.is_readable());
    let DescribedSecret { metadata, versions_max, custom_metadata, readable: _, .. } = described;
    assert_eq!(
        (metadata.description.as_deref(), versions_max, custom_metadata),
        (Some("a map"), Some(5), labels)
    );
    Ok(())
}

async fn use_history(client: &Client) -> Result<(), ClientError> {
    let second = Material::Map(secret(r#"{"a":2}"#));
    assert_eq!(client.update_material(MAP, Some(&second), &PutOptions::default()).await?.version, 2);
    assert_eq!(client.patch_map(MAP, &secret(r#"{"b":3}"#)).await?.version, 3);
    assert_eq!(client.roll_back(MAP, 1).await?.version, 4);
    assert_eq!(read_map(client, MAP, Some(3)).await?, r#"{"a":2,"b":3}"#);
    let history = client.history(MAP).await?;
    assert_eq!(history.len(), 4);
    for VersionEntry { version, state, created_at, created_by, expires_at: _, deleted_at, .. } in history {
        assert_eq!(state, if version == 4 { VersionState::Current } else { VersionState::Past });
        assert!(!created_at.is_empty() && created_by.is_some() && deleted_at.is_none());
    }
    client.delete_version(MAP, 2).await?;
    assert_eq!(read_map(client, MAP, Some(2)).await.unwrap_err().status(), Some(404));
    Ok(())
}

async fn move_and_delete(client: &Client) -> Result<(), ClientError> {
    let copy: SecretMetadata = client.copy_secret(MAP, "second-program/copy").await?;
    let moved: SecretMetadata = client.move_secret(&copy.name, "second-program/moved").await?;
    client.delete_recoverably(&moved.name).await?;
    let DeletedSecret { name, id, version, deleted_at, deleted_by, kept_until } =
        client.deleted_secrets(&moved.name).await?.remove(0);
    assert!(version == 4 && deleted_by.is_some() && deleted_at < kept_until);
    assert_eq!(client.undelete(&name, Some(&id)).await?.version, 4);
    assert_eq!(read_map(client, &name, None).await?, r#"{"a":1}"#);
    Ok(())
}

async fn share(client: &Client) -> Result<(), ClientError> {
    let ShareAnswer { code, expires_at } = client.share(&secret("once"), Some(600)).await?;
    assert!(expires_at.ends_with('Z'));
    assert_eq!(client.open_share(&secret(&code)).await?.expose(), "once");
    assert_eq!(client.open_share(&secret(&code)).await.map(drop).unwrap_err().status(), Some(404));
    Ok(())
}

async fn log_in(address: &str, admin: &Client) -> Result<(), ClientError> {
    let GivenToken { token, accessor, policies, ttl_secs } =
        connect(address, None).log_in("program", &password()).await?;
    assert!(policies.contains(&"default".to_owned()) && ttl_secs > 0);
    let user = connect(address, Some(token));
    let TokenLife { ttl_secs: remaining, is_renewable, .. } = user.token_life().await?;
    assert!(remaining <= ttl_secs && is_renewable);
    assert_eq!(user.renew_token().await?.accessor, accessor);

    assert!(!admin.some_given_tokens().await?.is_empty());
    let listed = admin.list_given_tokens().await?.into_iter().find(|token| token.accessor == accessor);
    let GivenTokenInfo { identity, path, policies: _, roles, created_at, expires_at, .. } = listed.unwrap();
    assert!(identity.contains("program") && path.starts_with("auth/program/login"));
    assert!(roles.len() == 1 && Some(created_at) < expires_at);

    admin.revoke_token(&accessor).await?;
    assert_eq!(read_map(&user, MAP, None).await.unwrap_err().status(), Some(401));
    for client in [user.logging_in_once_refused(login()), connect(address, None).logging_in(login())] {
        assert_eq!(read_map(&client, MAP, None).await?, r#"{"a":1}"#);
    }
    Ok(())
}

async fn preview_restore(client: &Client) -> Result<(), ClientError> {
    let (mut download, mut backup) = (client.backup(false).await?, Vec::new());
    while let Some(chunk) = download.chunk().await? {
        backup.extend_from_slice(&chunk);
    }
    let backup = Bytes::from(backup);
    let open = move || -> Upload { Box::pin(futures::stream::iter([Ok(backup.clone())])) };
    let options =
        RestoreOptions { prefix: None, revive_tokens: false, unreadable: false, other_cluster: false };
    let RestorePreview { plan, rotations } = client.preview_restore(&options, &open).await?;
    let RestoredRotations { secrets, overdue, with_target, first_at: _, warnings: _ } = rotations.unwrap();
    assert!(overdue <= secrets && with_target <= secrets);
    let RestoreEffects { preview, policies, settings, .. } =
        client.effects_of_restore(&options, &open).await?;
    assert_eq!(preview.plan.backup, plan.backup);
    assert_eq!((policies.unwrap().removed.count, settings.unwrap().removed.count), (0, 0));
    Ok(())
}

/// Calls that need more setup, and the wire types of programs that make their own requests.
#[allow(dead_code, reason = "only has to compile")]
async fn compile_only(client: &Client, credentials: Credentials) -> Result<(), ClientError> {
    let sign_on =
        SignOn { mount: "oidc", role: None, redirect_uri: "http://localhost:8250", client_nonce: "n" };
    let _: String = client.begin_sign_on(&sign_on).await?;
    let _: GivenToken = client.finish_sign_on(&sign_on, "state=s&code=c").await?;
    let _: SecretMetadata = client.undelete_version(MAP, 1).await?;
    let _: (Option<String>, Option<SecretText>) = match credentials {
        Credentials::AppRole { role_id, secret_id } => (Some(role_id), secret_id),
        Credentials::Jwt { role, token } => (role, Some(token)),
        Credentials::Kubernetes { role, token } => (Some(role), Some(token)),
        Credentials::Certificate { role } => (role, None),
        Credentials::Password { username, password } => (Some(username), Some(password)),
    };
    let _ = [VersionState::Grace, VersionState::Deleted, VersionState::Destroyed];
    let _ =
        (RollbackRequest { version: 1 }, UndeleteRequest { id: None }, RelocateRequest { to: String::new() });
    let _ = ShareRequest { value: secret("v"), expires_in_secs: None };
    let _ = (OpenShareRequest { code: secret("c") }, OpenedShare { value: secret("v") });
    let _ = ErrorList { errors: Vec::new() };
    let _: GeneratorInfo = GeneratorInfo::new(20, None).requiring(["0123456789"]);
    Ok(())
}
