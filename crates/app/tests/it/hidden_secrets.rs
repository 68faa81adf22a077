//! Secrets that are kept out of sight: what the leader's worker makes of them, and what a cluster says that knows none yet.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::ports::Consensus;
use hyperion_vault_app::replica::Replica;
use hyperion_vault_app::sealing::Sealing;
use hyperion_vault_app::secrets::{MoveCopyPermits, NewMaterial, NewSecret, Secrets};
use hyperion_vault_app::worker::{Job, Purge};
use hyperion_vault_audit::{Action as Recorded, AuditConfig, AuditContext, AuditLog};
use hyperion_vault_core::name::{SecretName, TokenName};
use hyperion_vault_core::policy::{Action, Operation, Principal, Role, SecretPermit};
use hyperion_vault_core::secret::{Secret, SecretId, SecretKind};
use hyperion_vault_core::state::command::{InitializeCluster, RaiseFeatureLevel, StageCopy};
use hyperion_vault_core::state::table::{purge_due, secrets};
use hyperion_vault_core::state::{Command, Effect, FEATURE_LEVEL, HISTORY_SINCE, Outcome};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_crypto::Plaintext;
use hyperion_vault_fixtures::clock::SetClock;
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_kms::LocalProvider;
use hyperion_vault_telemetry::request_id::RequestIds;
use tempfile::TempDir;

use crate::audit_fixture::{log_path, open, records};
use crate::consensus_fixture::Member;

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
    /// A cluster of one at this level, with one secret. What is deleted is kept for no time at all.
    async fn at_level(level: u32) -> Node {
        let (dir, member) = (TempDir::new().unwrap(), Arc::new(Member::default()));
        member.apply(Command::InitializeCluster(InitializeCluster { cluster_id: [1; 16] }));
        member.apply(Command::RaiseFeatureLevel(RaiseFeatureLevel { level }));
        let audit_path = log_path(dir.path());
        let audit = Arc::new(open(&AuditConfig::at(&audit_path)));
        let replica = Arc::new(Replica::new(member.clone(), SetClock::new()));
        let entropy = Arc::new(TestEntropy);
        let sealing = Sealing::new(Arc::new(LocalProvider::ephemeral(entropy.clone())), entropy.clone());
        let purge = Purge {
            replica: Arc::clone(&replica),
            audit_log: Arc::clone(&audit),
            request_ids: RequestIds::new(entropy),
        };
        let secrets = Secrets::new(replica, Arc::new(sealing), true).keeping_deleted_for(Seconds::ZERO);
        let node = Node { member, secrets, purge, audit, audit_path, _dir: dir };
        let material = NewMaterial::parse(Some(Plaintext::from(b"v".as_slice())), None, None).unwrap();
        let new = NewSecret::parse(SecretKind::Manual, material, None, None, None).unwrap();
        let created = node.secrets.create(permit(Action::Create, NAME), new, &mut node.audit_context()).await;
        created.map(drop).unwrap();
        node
    }

    fn audit_context(&self) -> AuditContext {
        AuditContext::of_request(Arc::clone(&self.audit), "request".to_owned(), IpAddr::from([127, 0, 0, 1]))
    }

    fn secret(&self) -> Option<Secret> {
        secrets::get(&*self.member.view(), &name(NAME)).unwrap()
    }

    async fn delete(&self) -> Result<(), AppError> {
        let (permit, mut audit) = (permit(Operation::Hide, NAME), self.audit_context());
        self.secrets.delete_recoverably(permit, None, None, &mut audit).await
    }

    /// The names of the secrets that the worker says it removed.
    fn purged(&self) -> Vec<Option<String>> {
        let records = records(&self.audit_path).into_iter();
        records.filter(|record| record.action == Recorded::SecretPurge).map(|record| record.name).collect()
    }
}

fn name(text: &str) -> SecretName {
    SecretName::parse(text).unwrap()
}

fn permit(action: impl Into<Operation>, secret: &str) -> SecretPermit {
    let role = Role::built_in(Timestamp::EPOCH).unwrap();
    let token = TokenName::parse("tester").unwrap();
    Principal::of_role(token, TokenFingerprint::of(b"tester"), &role)
        .authorize(action, &name(secret))
        .unwrap()
}

#[tokio::test]
async fn below_its_level_a_cluster_says_that_all_nodes_must_run_this_version_first() {
    let node = Node::at_level(HISTORY_SINCE - 1).await;
    // It waits a little for the level to rise.
    tokio::time::pause();
    let permits = MoveCopyPermits {
        read: permit(Action::Read, NAME),
        delete: None,
        undelete: None,
        create: permit(Action::Create, "db/copy"),
    };
    let copied = node.secrets.relocate(&permits, None, &mut node.audit_context()).await.map(drop);
    for refused in [node.delete().await, copied] {
        let Err(AppError::Conflict(message)) = refused else { panic!("{refused:?}") };
        assert!(message.starts_with("all nodes must run this version first"), "{message}");
    }
    assert!(node.secret().is_some());
}

#[tokio::test]
async fn a_deleted_secret_is_removed_in_its_time_with_a_record() {
    let node = Node::at_level(FEATURE_LEVEL).await;
    node.delete().await.unwrap();
    assert_eq!(node.secret(), None);
    assert_eq!(purge_due::first(&*node.member.view(), 9).unwrap().len(), 1);
    node.purge.round().await;
    assert_eq!(purge_due::first(&*node.member.view(), 9).unwrap(), []);
    assert_eq!(node.purged(), [Some(NAME.to_owned())]);
}

#[tokio::test]
async fn a_copy_that_nobody_finishes_disappears() {
    let node = Node::at_level(FEATURE_LEVEL).await;
    let staged = node.member.apply(Command::StageCopy(StageCopy {
        source: name(NAME),
        source_id: node.secret().unwrap().id,
        to: name("db/copy"),
        id: SecretId::from_bytes([7; 16]),
        keep_for: Seconds::ZERO,
        versions: Vec::new(),
    }));
    assert_eq!(staged, Outcome::Applied(Effect::Done));
    assert_eq!(purge_due::first(&*node.member.view(), 9).unwrap().len(), 1);
    node.purge.round().await;
    assert_eq!(purge_due::first(&*node.member.view(), 9).unwrap(), []);
    assert_eq!(node.purged(), [], "it was nobody's secret");
    assert!(node.secret().is_some());
}
