//! Purging of deleted secrets and staged copies, and their feature level gate.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::jobs::Job;
use hyperion_vault_app::keys::envelope::Envelopes;
use hyperion_vault_app::ports::Consensus;
use hyperion_vault_app::secrets::purge::Purge;
use hyperion_vault_app::secrets::{NewSecret, NewSecretValue, Secrets};
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_audit::{Action as AuditAction, AuditConfig, AuditContext, AuditLog};
use hyperion_vault_core::name::{SecretName, TokenName};
use hyperion_vault_core::policy::{Action, Operation, Principal, Role, SecretPermit};
use hyperion_vault_core::secret::{Secret, SecretId, SecretKind};
use hyperion_vault_core::state::command::StageCopy;
use hyperion_vault_core::state::table::{purge_due, secrets};
use hyperion_vault_core::state::{Command, Effect, FEATURE_LEVEL, Outcome};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_crypto::Plaintext;
use hyperion_vault_fixtures::clock::{MockClock, START_MS};
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_kms::LocalProvider;
use hyperion_vault_telemetry::request_id::RequestIds;
use tempfile::TempDir;

use crate::audit_fixture::{log_path, open, records};
use crate::fixtures::consensus::Member;

const NAME: &str = "db/password";

struct Node {
    member: Arc<Member>,
    secrets: Secrets,
    purge: Purge,
    audit: Arc<AuditLog>,
    audit_path: PathBuf,
    _dir: TempDir,
}

impl Node {
    /// Creates a single-node cluster with one secret and no retention of deleted secrets.
    async fn new() -> Node {
        let (dir, member) = (TempDir::new().unwrap(), Arc::new(Member::at_level(FEATURE_LEVEL)));
        let audit_path = log_path(dir.path());
        let audit = Arc::new(open(&AuditConfig::at(&audit_path)));
        // Purging follows the clock, and the member dates each command a millisecond after the last.
        let replica = Arc::new(Replica::new(member.clone(), MockClock::at(START_MS + 1_000)));
        let entropy = Arc::new(TestEntropy);
        let envelopes = Envelopes::new(Arc::new(LocalProvider::ephemeral(entropy.clone())), entropy.clone());
        let purge = Purge {
            replica: Arc::clone(&replica),
            audit_log: Arc::clone(&audit),
            request_ids: RequestIds::new(entropy),
        };
        let secrets = Secrets::new(replica, Arc::new(envelopes), true).with_deleted_retention(Seconds::ZERO);
        let node = Node { member, secrets, purge, audit, audit_path, _dir: dir };
        let payload = NewSecretValue::parse(Some(Plaintext::from(b"v".as_slice())), None, None).unwrap();
        let new = NewSecret::parse(SecretKind::Manual, payload, None, None, None).unwrap();
        let created = node.secrets.create(permit(Action::Create, NAME), new, &mut node.audit_context()).await;
        created.map(drop).unwrap();
        node
    }

    fn audit_context(&self) -> AuditContext {
        AuditContext::for_request(Arc::clone(&self.audit), "request".to_owned(), IpAddr::from([127, 0, 0, 1]))
    }

    fn secret(&self) -> Option<Secret> {
        secrets::get(&*self.member.view(), &name(NAME)).unwrap()
    }

    async fn delete(&self) -> Result<(), AppError> {
        let (permit, mut audit) = (permit(Operation::Hide, NAME), self.audit_context());
        self.secrets.delete_recoverably(permit, None, None, &mut audit).await
    }

    /// Returns the secret names in the purge audit records.
    fn purged(&self) -> Vec<Option<String>> {
        let records = records(&self.audit_path).into_iter();
        records.filter(|record| record.action == AuditAction::SecretPurge).map(|record| record.name).collect()
    }
}

fn name(text: &str) -> SecretName {
    SecretName::parse(text).unwrap()
}

fn permit(action: impl Into<Operation>, secret: &str) -> SecretPermit {
    let role = Role::built_in(Timestamp::EPOCH).unwrap();
    let token = TokenName::parse("tester").unwrap();
    Principal::from_role(token, TokenFingerprint::of(b"tester"), &role)
        .authorize(action, &name(secret))
        .unwrap()
}

#[tokio::test]
async fn purges_and_audits_deleted_secret() {
    let node = Node::new().await;
    node.delete().await.unwrap();
    assert_eq!(node.secret(), None);
    assert_eq!(purge_due::first(&*node.member.view(), 9).unwrap().len(), 1);
    node.purge.round().await;
    assert_eq!(purge_due::first(&*node.member.view(), 9).unwrap(), []);
    assert_eq!(node.purged(), [Some(NAME.to_owned())]);
}

#[tokio::test]
async fn purges_abandoned_copy() {
    let node = Node::new().await;
    let staged = node.member.apply(Command::StageCopy(StageCopy {
        source: name(NAME),
        source_id: node.secret().unwrap().id,
        to: name("db/copy"),
        id: SecretId::from_bytes([7; 16]),
        keep_for: Seconds::ZERO,
        versions: Vec::new(),
        is_import: None,
    }));
    assert_eq!(staged, Outcome::Applied(Effect::Done));
    assert_eq!(purge_due::first(&*node.member.view(), 9).unwrap().len(), 1);
    node.purge.round().await;
    assert_eq!(purge_due::first(&*node.member.view(), 9).unwrap(), []);
    assert_eq!(node.purged(), [], "a staged copy should not be audited as a secret");
    assert!(node.secret().is_some());
}
