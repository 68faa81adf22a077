//! Logins: each method gives a token to those whom its role is for, in one change, and says why to others.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use hyperion_vault_app::auth_settings::AuthSettings;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::logins::{
    AppRoleInput, IdentityProvider, KubernetesApi, KubernetesConfigInput, KubernetesRoleInput, LoginError,
    Logins, Mounted, Origin, ProviderError, ProviderQuestion, SecretIdInput, SettingInput,
    TokenSettingsInput, UserInput,
};
use hyperion_vault_app::mounts::Mounts;
use hyperion_vault_app::policies::Policies;
use hyperion_vault_app::ports::Consensus;
use hyperion_vault_app::sealing::Sealing;
use hyperion_vault_app::service_tokens::{ServiceTokens, Which};
use hyperion_vault_app::worker::Job;
use hyperion_vault_audit::Actor;
use hyperion_vault_core::auth::{
    AppRoleSecretId, AuthMethod, AuthMount, AuthName, AuthSetting, MethodSetting, SettingName, User,
};
use hyperion_vault_core::policy::call::{self, NewSecretId, SecretIdPath, SecretIdSelector, TokenSelector};
use hyperion_vault_core::policy::{Acl, ApiCall, Permit, Principal, Role};
use hyperion_vault_core::policy_name::PolicyName;
use hyperion_vault_core::service_token::{Accessor, TokenText};
use hyperion_vault_core::state::command::{PutAuthSetting, RaiseFeatureLevel};
use hyperion_vault_core::state::table::auth_settings::StoredSetting;
use hyperion_vault_core::state::table::policies::StoredPolicy;
use hyperion_vault_core::state::{Command, FEATURE_LEVEL, Outcome};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_fixtures::entropy::TestEntropy;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::disk_fixture::{edit, record};
use crate::grants_fixture::{CLIENT, Node, World, token};

/// Kubernetes, which answers what it is told, and keeps what it was asked.
#[derive(Default)]
struct Kubernetes {
    asked: Mutex<Vec<Value>>,
    answer: Mutex<Value>,
}

#[async_trait]
impl IdentityProvider for Kubernetes {
    async fn document(&self, _: &str, _: Option<&str>) -> Result<Vec<u8>, ProviderError> {
        Err(ProviderError::Unavailable("no issuer".to_owned()))
    }

    async fn ask(&self, _: ProviderQuestion<'_>) -> Result<Zeroizing<Vec<u8>>, ProviderError> {
        Err(ProviderError::Refused)
    }

    async fn review_token(
        &self,
        api: KubernetesApi<'_>,
        review: Zeroizing<Vec<u8>>,
    ) -> Result<Vec<u8>, ProviderError> {
        let asked = json!({"asked": serde_json::from_slice::<Value>(&review).unwrap(), "by": api.reviewer});
        self.asked.lock().unwrap().push(asked);
        Ok(serde_json::to_vec(&*self.answer.lock().unwrap()).unwrap())
    }
}

struct Scene {
    world: World,
    node: Node,
    logins: Logins,
    kubernetes: Arc<Kubernetes>,
    settings: Arc<AuthSettings>,
}

impl Scene {
    async fn new() -> Scene {
        let world = World::new();
        let node = world.started().await;
        world.disk.apply(Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL }));
        let kubernetes = Arc::new(Kubernetes::default());
        let settings = Arc::new(AuthSettings::new(Arc::clone(&node.replica), Arc::clone(&node.grants)));
        let sealing = Arc::new(Sealing::new(Arc::clone(&world.kms) as Arc<_>, Arc::new(TestEntropy)));
        let logins = Logins::new(
            Arc::clone(&node.replica),
            Arc::clone(&node.grants),
            Arc::clone(&settings),
            sealing,
            Arc::new(TestEntropy),
            Arc::clone(&kubernetes) as Arc<_>,
        );
        Scene { world, node, logins, kubernetes, settings }
    }

    /// A method at the path that is called as it.
    fn enabled(&self, name: &str, method: AuthMethod) -> Mounted {
        let accessor = Accessor::from_bytes([1; 16]);
        let mount = AuthMount {
            method,
            accessor,
            description: TokenText::default(),
            default_ttl: None,
            max_ttl: None,
        };
        let mac = self.node.grants.mac(&[]).unwrap();
        let (mount_name, setting) = (auth_name(name), AuthSetting::Mount(mount));
        let mut put =
            PutAuthSetting { mount: mount_name, name: AuthName::default(), setting, mac, replaces: None };
        put.mac = self.node.grants.mac(&put.granted().unwrap()).unwrap();
        assert!(matches!(self.world.disk.apply(Command::PutAuthSetting(put)), Outcome::Applied(_)));
        self.logins.mounted(name).unwrap().unwrap()
    }

    fn is_admitted(&self, token: &str) -> bool {
        self.node.authenticate(token).is_ok()
    }
}

fn named<S: MethodSetting>(mounted: &Mounted, name: &str) -> SettingName<S> {
    SettingName::parse(mounted.name().clone(), name).unwrap()
}

fn write<S: MethodSetting>(mounted: &Mounted, name: &str) -> Permit<call::WriteSetting<S>> {
    permit(call::WriteSetting(named(mounted, name)))
}

fn permit<C: ApiCall>(call: C) -> Permit<C> {
    let role = Role::built_in(Timestamp::from_unix_ms(0)).unwrap();
    let acl = Arc::new(Acl::of_role(&role));
    let fingerprint = TokenFingerprint::from_bytes([0; 32]);
    let admin = Principal { token: token("test"), fingerprint, role: Some(role.name), acl };
    admin.permit(call).unwrap()
}

fn auth_name(text: &str) -> AuthName {
    AuthName::parse(text).unwrap()
}

fn from(path: &str, client: IpAddr) -> Origin<'_> {
    Origin { path, client, session_max: None }
}

fn secret(text: &str) -> Zeroizing<String> {
    Zeroizing::new(text.to_owned())
}

fn is_wrong<T>(login: &Result<T, LoginError>) -> bool {
    matches!(login, Err(LoginError::WrongCredentials(_)))
}

#[tokio::test]
async fn a_secret_id_logs_in_as_often_as_it_may() {
    let scene = Scene::new().await;
    let (mounted, name) = (scene.enabled("approle", AuthMethod::AppRole), "shop");
    let audit = || scene.node.audit_context();
    let input = AppRoleInput {
        role_id: Some("shop-id".to_owned()),
        secret_id_uses_max: Some(2),
        token: TokenSettingsInput { ttl: Some(Seconds::new(60)), ..TokenSettingsInput::default() },
        ..AppRoleInput::default()
    };
    scene.logins.write_app_role(&write(&mounted, name), &input, &mut audit()).await.unwrap();
    let metadata = vec![("host".to_owned(), "a".to_owned())];
    let made = SecretIdInput { metadata, ..SecretIdInput::default() };
    let create = permit(call::CreateSecretId(NewSecretId { role: named(&mounted, name), custom: None }));
    let made = scene.logins.make_secret_id(&create, made, &mut audit()).await;
    let made = made.unwrap().unwrap();
    let origin = from("auth/approle/login", CLIENT);
    // As a program reads it from a file.
    let line = format!("{}\n", *made.secret_id);
    for secret_id in [made.secret_id.as_str(), &line] {
        let before = scene.world.disk.applied_index();
        let shown = ("shop-id", secret_id);
        let login = scene.logins.log_in_by_app_role(&mounted, shown, origin, &mut audit()).await.unwrap();
        assert_eq!(scene.world.disk.applied_index(), before + 1, "a login is one change");
        assert!(scene.is_admitted(&login.token));
        let metadata: Vec<_> = login.row.grant.metadata.iter().collect();
        assert_eq!(metadata, [("host", "a"), ("role_name", "shop")]);
        assert_eq!(login.row.grant.ttl, Some(Seconds::new(60)));
    }
    for wrong in [("shop-id", made.secret_id.as_str()), ("other-id", &made.secret_id), ("shop-id", "wrong")] {
        assert!(is_wrong(&scene.logins.log_in_by_app_role(&mounted, wrong, origin, &mut audit()).await));
    }
    let path =
        SecretIdPath { role: named(&mounted, name), selector: SecretIdSelector::SecretId(&made.secret_id) };
    assert!(scene.logins.find_secret_id(&permit(call::LookUpSecretId(path))).unwrap().is_none());
}

#[tokio::test]
async fn a_password_logs_in_and_the_record_says_who_it_was() {
    let scene = Scene::new().await;
    let (mounted, name) = (scene.enabled("people", AuthMethod::UserPass), "Ada");
    let audit = || scene.node.audit_context();
    let input = UserInput { password: Some(secret("right")), ..UserInput::default() };
    scene.logins.write_user(&write(&mounted, name), input, &mut audit()).await.unwrap();
    let origin = from("auth/people/login/ada", CLIENT);
    let login = |name, password| {
        let mut audit = audit();
        let (scene, mounted) = (&scene, &mounted);
        async move { scene.logins.log_in_by_password(mounted, (name, secret(password)), origin, &mut audit).await }
    };
    let given = login("ADA", "right").await.unwrap();
    assert!(scene.is_admitted(&given.token));
    let record = scene.world.records().pop().unwrap();
    assert_eq!(record.actor, Actor::Token("people/ada".to_owned()).into_text());
    assert_eq!(record.name, Some(given.row.grant.accessor.to_string()));
    for wrong in [("ada", "wrong"), ("eve", "right"), ("", ""), ("a\n", "right")] {
        assert!(is_wrong(&login(wrong.0, wrong.1).await), "{wrong:?}");
    }
    let renamed = UserInput { password: Some(secret("new")), ..UserInput::default() };
    scene.logins.write_user(&write(&mounted, name), renamed, &mut audit()).await.unwrap();
    assert!(is_wrong(&login("ada", "right").await) && login("ada", "new").await.is_ok());
}

/// A user who was deleted went on reading, and renewed the token again and again; so did everybody after the method was disabled.
#[tokio::test]
async fn a_token_ends_with_its_user_and_with_its_method() {
    let scene = Scene::new().await;
    let mounted = scene.enabled("people", AuthMethod::UserPass);
    let mut audit = scene.node.audit_context();
    let mut given = Vec::new();
    for name in ["ada", "eve"] {
        let token = TokenSettingsInput { period: Some(Seconds::new(10)), ..TokenSettingsInput::default() };
        let input = UserInput { password: Some(secret("right")), token };
        scene.logins.write_user(&write(&mounted, name), input, &mut audit).await.unwrap();
        let path = format!("auth/people/login/{name}");
        let shown = (name, secret("right"));
        let made = scene.logins.log_in_by_password(&mounted, shown, from(&path, CLIENT), &mut audit).await;
        given.push(made.unwrap().token);
    }
    let (replica, grants) = (Arc::clone(&scene.node.replica), Arc::clone(&scene.node.grants));
    let sealing = Arc::new(Sealing::new(Arc::clone(&scene.world.kms) as Arc<_>, Arc::new(TestEntropy)));
    let settings = Arc::new(AuthSettings::new(Arc::clone(&replica), Arc::clone(&grants)));
    let mounts = Mounts::new(Arc::clone(&replica), Arc::clone(&settings), Arc::new(TestEntropy));
    let tokens = ServiceTokens::new(replica, grants, sealing, Arc::new(TestEntropy), settings);
    let [ada, eve] =
        [&given[0], &given[1]].map(|token| permit(call::RenewToken(TokenSelector::Token(token))));
    assert!(tokens.renew(&eve, None, &[], &mut audit).await.is_ok());

    scene
        .settings
        .delete::<User>(&permit(call::DeleteSetting(named(&mounted, "eve"))), &mut audit)
        .await
        .unwrap();
    assert!(!scene.is_admitted(&given[1]) && scene.is_admitted(&given[0]));
    assert!(tokens.renew(&eve, None, &[], &mut audit).await.is_err());
    assert!(tokens.renew(&ada, None, &[], &mut audit).await.is_ok());
    assert_eq!(tokens.accessors(&permit(call::ListAccessors(()))).unwrap().len(), 1);

    mounts.disable(&permit(call::DisableAuthMethod(auth_name("people"))), &mut audit).await.unwrap();
    assert!(
        !scene.is_admitted(&given[0]) && tokens.find(&Which::Token(given[0].as_bytes())).unwrap().is_none()
    );
}

/// A service account's token, which nobody has signed: whether it is right, Kubernetes says.
fn account_token(account: &str) -> String {
    use base64::Engine as _;
    let part = |json: Value| base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(json.to_string());
    let claims = json!({"sub": format!("system:serviceaccount:prod:{account}")});
    format!("{}.{}.AAAA", part(json!({"alg": "RS256"})), part(claims))
}

#[tokio::test]
async fn kubernetes_is_asked_by_the_reviewer_s_token_about_accounts_that_a_role_has() {
    let scene = Scene::new().await;
    let (mounted, name) = (scene.enabled("kubernetes", AuthMethod::Kubernetes), "shop");
    let audit = || scene.node.audit_context();
    let config = KubernetesConfigInput {
        host: "https://kubernetes.example".to_owned(),
        reviewer_jwt: Some(secret("eyJ-of-the-reviewer")),
        ..KubernetesConfigInput::default()
    };
    let configure = permit(call::WriteSetting(SettingName::of_mount(mounted.name().clone())));
    scene.logins.write_kubernetes_config(&configure, &config, &mut audit()).await.unwrap();
    let rows = scene.world.disk.rows();
    let is_in_a_row =
        |text: &str| rows.values().any(|row| row.windows(text.len()).any(|part| part == text.as_bytes()));
    assert!(is_in_a_row("kubernetes.example") && !is_in_a_row("eyJ-of-the-reviewer"));
    let role = KubernetesRoleInput {
        service_accounts: Some(vec!["app".to_owned()]),
        namespaces: Some(vec!["prod".to_owned()]),
        audience: Some("vault".to_owned()),
        ..KubernetesRoleInput::default()
    };
    scene.settings.write(&write(&mounted, name), &mut audit(), |old| role.apply(old)).await.unwrap();
    let user = json!({"username": "system:serviceaccount:prod:app", "uid": "7"});
    let origin = from("auth/kubernetes/login", CLIENT);
    let login = |jwt: String| {
        let mut audit = audit();
        let (scene, mounted) = (&scene, &mounted);
        async move { scene.logins.log_in_by_kubernetes(mounted, ("shop", &jwt), origin, &mut audit).await }
    };
    for (status, is_let_in) in [
        (json!({"authenticated": true, "user": user, "audiences": ["vault"]}), true),
        (json!({"authenticated": true, "user": user, "audiences": ["other"]}), false),
        (json!({"authenticated": true, "user": user}), false),
        (json!({"authenticated": false, "error": "expired"}), false),
    ] {
        *scene.kubernetes.answer.lock().unwrap() = json!({"status": status});
        assert_eq!(login(account_token("app")).await.is_ok(), is_let_in, "{status}");
    }
    let asked = std::mem::take(&mut *scene.kubernetes.asked.lock().unwrap());
    assert_eq!(asked.len(), 4);
    assert_eq!(asked[0]["by"], "eyJ-of-the-reviewer");
    assert_eq!(asked[0]["asked"]["spec"], json!({"token": account_token("app"), "audiences": ["vault"]}));
    // Whatever the answer would be.
    assert!(login(account_token("other")).await.is_err() && login("no token".to_owned()).await.is_err());
    assert!(scene.kubernetes.asked.lock().unwrap().is_empty());
}

/// Who can write a node's disk, and knows the format, gives somebody else's account a password of their own.
#[tokio::test]
async fn a_user_whose_row_was_altered_can_t_log_in() {
    let scene = Scene::new().await;
    let mounted = scene.enabled("people", AuthMethod::UserPass);
    let mut audit = scene.node.audit_context();
    for (name, password) in [("ada", "right"), ("eve", "own")] {
        let input = UserInput { password: Some(secret(password)), ..UserInput::default() };
        scene.logins.write_user(&write(&mounted, name), input, &mut audit).await.unwrap();
    }
    let mut rows = scene.world.disk.rows();
    let key_of = |name: &str| rows.keys().find(|key| key.ends_with(name.as_bytes())).unwrap().clone();
    let (ada, eve) = (key_of("ada"), key_of("eve"));
    let own: StoredSetting = record(&rows, &eve);
    edit(&mut rows, &ada, |row: &mut StoredSetting| row.setting = own.setting);
    scene.world.disk.overwrite(rows);
    let origin = from("auth/people/login/ada", CLIENT);
    for password in ["own", "right"] {
        let shown = ("ada", secret(password));
        assert!(scene.logins.log_in_by_password(&mounted, shown, origin, &mut audit).await.is_err());
    }
    let eve = ("eve", secret("own"));
    assert!(scene.logins.log_in_by_password(&mounted, eve, origin, &mut audit).await.is_ok());
}

/// An altered policy was displayed, so an admin who saved an edit signed the altered text.
#[tokio::test]
async fn an_altered_policy_is_withheld_and_can_be_replaced() {
    let scene = Scene::new().await;
    let policies = Policies::new(Arc::clone(&scene.node.replica), Arc::clone(&scene.node.grants));
    let path = || PolicyName::parse("shop").unwrap().into();
    let (read, write) = (permit(call::ReadPolicy(path())), permit(call::WritePolicy(path())));
    let text = r#"path "secret/data/shop" { capabilities = ["read"] }"#;
    policies.write(&write, text, false, &mut scene.node.audit_context()).await.unwrap();
    let mut rows = scene.world.disk.rows();
    let key = rows.keys().find(|key| key.ends_with(b"shop")).unwrap().clone();
    edit(&mut rows, &key, |row: &mut StoredPolicy| row.text = text.replace("shop", "*"));
    scene.world.disk.overwrite(rows);
    assert_eq!(policies.read(&read), Err(AppError::internal("altered policy row")));
    policies.write(&write, text, false, &mut scene.node.audit_context()).await.unwrap();
    assert_eq!(policies.read(&read).unwrap().as_deref(), Some(text));
}

/// The background scan skipped secret IDs.
#[tokio::test]
async fn the_mac_scan_finds_an_altered_secret_id() {
    let scene = Scene::new().await;
    let mounted = scene.enabled("approle", AuthMethod::AppRole);
    let mut audit = scene.node.audit_context();
    scene
        .logins
        .write_app_role(&write(&mounted, "shop"), &AppRoleInput::default(), &mut audit)
        .await
        .unwrap();
    let create = permit(call::CreateSecretId(NewSecretId { role: named(&mounted, "shop"), custom: None }));
    let input = SecretIdInput { uses_max: Some(1), ..SecretIdInput::default() };
    let made = scene.logins.make_secret_id(&create, input, &mut audit).await.unwrap().unwrap();
    let mut rows = scene.world.disk.rows();
    let key = rows.keys().find(|key| key.ends_with(made.grant.accessor.as_bytes())).unwrap().clone();
    edit(&mut rows, &key, |row: &mut AppRoleSecretId| row.grant.uses_max = None);
    scene.world.disk.overwrite(rows);
    scene.node.check.round().await;
    assert_eq!(scene.world.records().pop().unwrap().name, Some(format!("secret id {}", made.grant.accessor)));
}
