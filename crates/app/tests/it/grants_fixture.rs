//! A vault with roles and tokens, a writable disk and a fake KMS.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use hyperion_vault_app::authentication::{Authenticator, PresentedToken, ReadAuth, TokenUses};
use hyperion_vault_app::bootstrap::ClusterBootstrap;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::grants::GrantVerifier;
use hyperion_vault_app::readiness::Readiness;
use hyperion_vault_app::replica::Replica;
use hyperion_vault_app::roles::{NewRole, Roles};
use hyperion_vault_app::sealing::Sealing;
use hyperion_vault_app::tokens::{NewToken, Tokens};
use hyperion_vault_app::worker::GrantCheck;
use hyperion_vault_audit::{AuditConfig, AuditContext, AuditLog, Record};
use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::name::{RoleName, SecretName, TokenName};
use hyperion_vault_core::policy::{Action as Right, AdminPermit, PathPattern, Principal, Role, Rule};
use hyperion_vault_core::state::command::RaiseFeatureLevel;
use hyperion_vault_core::state::{Command, FEATURE_LEVEL, Outcome};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_crypto::{DataKey, EncryptionContext, MasterKey};
use hyperion_vault_fixtures::clock::MockClock;
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_kms::{
    CurrentKey, GeneratedDataKey, KeyProvider, KmsError, LocalProvider, Outage, WrappedDataKey,
};
use hyperion_vault_telemetry::request_id::RequestIds;
use tempfile::TempDir;

use crate::audit_fixture::{log_path, open, records};
use crate::disk_fixture::Disk;

/// The bootstrap token.
pub(crate) const ADMIN: &str = "hvt_the-bootstrap-token-of-the-tests";
pub(crate) const CLIENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(127, 0, 0, 1));

/// A KMS whose master key and availability are controlled by the test.
pub(crate) struct FakeKms {
    provider: Mutex<Arc<LocalProvider>>,
    failure: Mutex<Option<KmsError>>,
}

impl FakeKms {
    /// Derives the master key from `number`.
    pub(crate) fn with_master_key(number: u8) -> Arc<FakeKms> {
        let kms = FakeKms { provider: Mutex::new(Arc::new(provider(number))), failure: Mutex::default() };
        Arc::new(kms)
    }

    pub(crate) fn use_master_key(&self, number: u8) {
        *self.provider.lock().unwrap() = Arc::new(provider(number));
    }

    pub(crate) fn start_outage(&self) {
        let detail = "connection refused".to_owned();
        *self.failure.lock().unwrap() = Some(KmsError::Unavailable { outage: Outage::Unreachable, detail });
    }

    pub(crate) fn end_outage(&self) {
        *self.failure.lock().unwrap() = None;
    }

    fn available_provider(&self) -> Result<Arc<LocalProvider>, KmsError> {
        match &*self.failure.lock().unwrap() {
            Some(error) => Err(error.clone()),
            None => Ok(Arc::clone(&self.provider.lock().unwrap())),
        }
    }
}

fn provider(number: u8) -> LocalProvider {
    LocalProvider::new(MasterKey::from_bytes(&[number; 32]), Arc::new(TestEntropy))
}

#[async_trait]
impl KeyProvider for FakeKms {
    async fn generate_data_key(&self, context: &EncryptionContext) -> Result<GeneratedDataKey, KmsError> {
        self.available_provider()?.generate_data_key(context).await
    }

    async fn unwrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<DataKey, KmsError> {
        self.available_provider()?.unwrap_data_key(wrapped, context).await
    }

    async fn rewrap_data_key(
        &self,
        wrapped: &WrappedDataKey,
        context: &EncryptionContext,
    ) -> Result<WrappedDataKey, KmsError> {
        self.available_provider()?.rewrap_data_key(wrapped, context).await
    }

    async fn current_key(&self) -> Result<CurrentKey, KmsError> {
        self.available_provider()?.current_key().await
    }

    async fn health(&self) -> Result<(), KmsError> {
        self.available_provider().map(|_| ())
    }
}

/// The storage and KMS that persist across node restarts.
pub(crate) struct TestEnv {
    pub(crate) disk: Arc<Disk>,
    pub(crate) kms: Arc<FakeKms>,
    pub(crate) audit: Arc<AuditLog>,
    audit_path: PathBuf,
    _dir: TempDir,
}

impl TestEnv {
    pub(crate) fn new() -> TestEnv {
        let dir = TempDir::new().unwrap();
        let audit_path = log_path(dir.path());
        TestEnv {
            disk: Arc::new(Disk::default()),
            kms: FakeKms::with_master_key(1),
            audit: Arc::new(open(&AuditConfig::at(&audit_path))),
            audit_path,
            _dir: dir,
        }
    }

    /// Simulates a process start, without bootstrapping.
    pub(crate) fn node(&self) -> Node {
        let (disk, keys) = (Arc::clone(&self.disk), Arc::clone(&self.kms) as Arc<dyn KeyProvider>);
        let replica = Arc::new(Replica::new(disk, MockClock::new()));
        let (grants, request_ids) =
            (Arc::new(GrantVerifier::default()), RequestIds::new(Arc::new(TestEntropy)));
        let sealing = Arc::new(Sealing::new(Arc::clone(&keys), Arc::new(TestEntropy)));
        let audit = || Arc::clone(&self.audit);
        let access = |read_auth| {
            let readers = Allowlist::parse("127.0.0.0/8").unwrap();
            let uses = Arc::new(TokenUses::default());
            Authenticator::new(
                Arc::clone(&replica),
                Arc::clone(&grants),
                readers,
                Allowlist::default(),
                read_auth,
                uses,
            )
        };
        Node {
            access: access(ReadAuth::None),
            access_by_token: access(ReadAuth::Token),
            roles: Roles::new(Arc::clone(&replica), Arc::clone(&grants)),
            tokens: Tokens::new(Arc::clone(&replica), Arc::clone(&sealing), Arc::clone(&grants)),
            check: GrantCheck::new(Arc::clone(&replica), Arc::clone(&grants), audit(), request_ids.clone()),
            readiness: Readiness::new(Arc::clone(&replica), Arc::clone(&grants), sealing, audit()),
            audit: audit(),
            keys,
            request_ids,
            admin_recovery_file: self.audit_path.with_extension("order"),
            replica,
            grants,
        }
    }

    /// Starts and bootstraps a node.
    pub(crate) async fn started(&self) -> Node {
        let node = self.node();
        // A real leader raises the level once the cluster is initialized, and the first start waits for that.
        let raise_level = until("the cluster is initialized", async || {
            let raise = Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL });
            matches!(self.disk.apply(raise), Outcome::Applied(_)).then_some(())
        });
        tokio::join!(async { node.bootstrap().run().await.unwrap() }, raise_level);
        node
    }

    pub(crate) fn records(&self) -> Vec<Record> {
        records(&self.audit_path)
    }
}

pub(crate) struct Node {
    pub(crate) replica: Arc<Replica>,
    pub(crate) grants: Arc<GrantVerifier>,
    pub(crate) access: Authenticator,
    /// Configured with `VAULT_READ_AUTH=token`.
    pub(crate) access_by_token: Authenticator,
    pub(crate) roles: Roles,
    pub(crate) tokens: Tokens,
    pub(crate) check: GrantCheck,
    pub(crate) readiness: Readiness,
    audit: Arc<AuditLog>,
    keys: Arc<dyn KeyProvider>,
    request_ids: RequestIds,
    admin_recovery_file: PathBuf,
}

impl Node {
    pub(crate) fn bootstrap(&self) -> ClusterBootstrap {
        ClusterBootstrap {
            replica: Arc::clone(&self.replica),
            grants: Arc::clone(&self.grants),
            keys: Arc::clone(&self.keys),
            audit_log: Arc::clone(&self.audit),
            request_ids: self.request_ids.clone(),
            entropy: Arc::new(TestEntropy),
            bootstrap_token: Some(TokenFingerprint::of(ADMIN.as_bytes())),
            admin_recovery_file: self.admin_recovery_file.clone(),
            ephemeral_master_key: false,
            tracks_rotations: false,
        }
    }

    pub(crate) fn audit_context(&self) -> AuditContext {
        AuditContext::for_request(Arc::clone(&self.audit), "request".to_owned(), CLIENT)
    }

    pub(crate) fn authenticate(&self, token: &str) -> Result<Principal, AppError> {
        self.access.authenticate(
            Some(&PresentedToken::new(token.as_bytes())),
            CLIENT,
            &mut self.audit_context(),
        )
    }

    /// Returns whether `token` has `right` on `secret`.
    pub(crate) fn may(&self, token: &str, right: Right, secret: &str) -> bool {
        let secret = SecretName::parse(secret).unwrap();
        self.authenticate(token).is_ok_and(|principal| principal.authorize(right, &secret).is_ok())
    }

    pub(crate) async fn create_role(&self, name: &str, is_admin: bool, rules: Vec<Rule>) {
        let new = NewRole { name: role(name), description: None, is_admin, rules };
        self.roles.create(permit(), new, &mut self.audit_context()).await.unwrap();
    }

    /// Issues a one-hour token restricted to the loopback address.
    pub(crate) async fn issue(&self, name: &str, role_name: &str) -> String {
        let (lifetime, addresses) = (Some(Seconds::new(3_600)), Some(vec!["127.0.0.1".to_owned()]));
        let new = NewToken::parse(token(name), role(role_name), lifetime, addresses).unwrap();
        self.tokens.issue(permit(), new, &mut self.audit_context()).await.unwrap().to_string()
    }
}

pub(crate) fn permit() -> AdminPermit {
    let role = Role::built_in(Timestamp::EPOCH).unwrap();
    Principal::from_role(token("tester"), TokenFingerprint::of(b"tester"), &role).authorize_admin().unwrap()
}

pub(crate) fn role(name: &str) -> RoleName {
    RoleName::parse(name).unwrap()
}

pub(crate) fn token(name: &str) -> TokenName {
    TokenName::parse(name).unwrap()
}

pub(crate) fn rule(action: Right, path: &str) -> Rule {
    Rule { action, path: PathPattern::parse(path).unwrap() }
}
