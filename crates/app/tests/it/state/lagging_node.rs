//! A lagging node must not reject requests because of stale state, and must audit the actual outcome.
//!
//! Two nodes share a log. Each sees the other's writes only after a read barrier or a write of its own.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use hyperion_vault_app::access::roles::{NewRole, Roles};
use hyperion_vault_app::access::tokens::{NewToken, Tokens};
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::keys::envelope::Envelopes;
use hyperion_vault_app::secrets::{
    ExpectedVersion, NewSecret, NewSecretValue, OpenedSecret, SecretChange, Secrets,
};
use hyperion_vault_app::state::grants::GrantVerifier;
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_audit::{
    AuditConfig, AuditContext, AuditLog, Completion, Outcome as AuditOutcome, Record,
};
use hyperion_vault_core::history::VersionState;
use hyperion_vault_core::name::{RoleName, SecretName, TokenName};
use hyperion_vault_core::policy::{Action, Operation, Principal, Role, SecretPermit};
use hyperion_vault_core::secret::{SecretKind, VersionNumber};
use hyperion_vault_core::state::FEATURE_LEVEL;
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_crypto::{DataKey, IntegrityKey, MasterKey, Plaintext, SecretPayload};
use hyperion_vault_fixtures::clock::MockClock;
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_kms::LocalProvider;
use tempfile::TempDir;

use crate::audit_fixture::{log_path, open, records};
use crate::fixtures::consensus::Member;

const NAME: &str = "db/password";

struct Node {
    member: Arc<Member>,
    secrets: Secrets,
    roles: Roles,
    tokens: Tokens,
    audit: Arc<AuditLog>,
    audit_path: PathBuf,
    _dir: TempDir,
}

impl Node {
    fn new(member: Member) -> Node {
        let dir = TempDir::new().unwrap();
        let audit_path = log_path(dir.path());
        let member = Arc::new(member.lagging());
        let entropy = Arc::new(TestEntropy);
        let keys = LocalProvider::new(MasterKey::from_bytes(&[3; 32]), entropy.clone());
        let envelopes = Arc::new(Envelopes::new(Arc::new(keys), entropy));
        let replica = Arc::new(Replica::new(member.clone(), MockClock::new()));
        let grants = Arc::new(GrantVerifier::new(&hyperion_vault_auth_methods::DECLARATIONS));
        grants.open(IntegrityKey::from_data_key(&DataKey::init_with(|key| key.fill(5))));
        Node {
            secrets: Secrets::new(Arc::clone(&replica), Arc::clone(&envelopes), true),
            roles: Roles::new(Arc::clone(&replica), Arc::clone(&grants)),
            tokens: Tokens::new(replica, envelopes, grants),
            audit: Arc::new(open(&AuditConfig::at(&audit_path))),
            member,
            audit_path,
            _dir: dir,
        }
    }

    fn barriers(&self) -> u64 {
        self.member.barriers()
    }

    fn audit_context(&self) -> AuditContext {
        AuditContext::for_request(Arc::clone(&self.audit), "request".to_owned(), IpAddr::from([127, 0, 0, 1]))
    }

    /// Completes the audit record, as the request pipeline does.
    async fn finish<T>(
        &self,
        mut audit_context: AuditContext,
        result: Result<T, AppError>,
    ) -> Result<T, AppError> {
        let outcome = if result.is_ok() { AuditOutcome::Ok } else { AuditOutcome::Conflict };
        audit_context.finish(Completion { status: None, outcome }).await.unwrap();
        result
    }

    fn last_record(&self) -> Record {
        records(&self.audit_path).pop().unwrap()
    }

    async fn create(&self, kind: SecretKind, value: &str) -> Result<OpenedSecret, AppError> {
        let interval = (kind == SecretKind::Automatic).then_some(Seconds::new(60));
        let new = NewSecret::parse(kind, Some(payload(value)), None, interval, None).unwrap();
        let mut audit_context = self.audit_context();
        let created = self.secrets.create(permit(Action::Create), new, &mut audit_context).await;
        self.finish(audit_context, created).await
    }

    async fn update(&self, value: &str, if_match: Option<u64>) -> Result<u64, AppError> {
        let if_match =
            if_match.map(|version| ExpectedVersion::OneOf(vec![VersionNumber::new(version).into()]));
        let change = SecretChange::parse(Some(payload(value)), None, None, None, if_match).unwrap();
        let mut audit_context = self.audit_context();
        let updated = self.secrets.update(permit(Action::Update), change, &mut audit_context).await;
        self.finish(audit_context, updated.map(|secret| secret.current.get())).await
    }

    async fn rotate(&self) -> Result<u64, AppError> {
        let mut audit_context = self.audit_context();
        let rotated = self.secrets.rotate(permit(Action::Rotate), None, &mut audit_context).await;
        self.finish(audit_context, rotated.map(|opened| opened.version.get())).await
    }

    async fn delete(&self) -> Result<(), AppError> {
        let mut audit_context = self.audit_context();
        let deleted = self.secrets.delete(permit(Action::Delete), None, &mut audit_context).await;
        self.finish(audit_context, deleted).await
    }

    async fn value(&self) -> String {
        let opened = self.secrets.read(permit(Action::Read), None).await.unwrap();
        let SecretPayload::Opaque(value) = &opened.payload else { panic!("expected an opaque secret") };
        String::from_utf8(value.expose().to_vec()).unwrap()
    }
}

/// Returns two followers with the same state.
fn two_nodes() -> (Node, Node) {
    let leader = Member::at_level(FEATURE_LEVEL);
    (Node::new(leader.peer(2)), Node::new(leader.peer(3)))
}

fn principal() -> Principal {
    let role = Role::built_in(Timestamp::EPOCH).unwrap();
    Principal::from_role(TokenName::parse("tester").unwrap(), TokenFingerprint::of(b"tester"), &role)
}

fn permit(action: Action) -> SecretPermit {
    principal().authorize(action, &SecretName::parse(NAME).unwrap()).unwrap()
}

fn payload(value: &str) -> NewSecretValue {
    NewSecretValue::parse(Some(Plaintext::from(value.as_bytes())), None, None).unwrap().unwrap()
}

#[tokio::test]
async fn only_rejections_need_read_barrier() {
    let (node, _) = two_nodes();
    node.create(SecretKind::Manual, "a").await.unwrap();
    node.update("b", Some(1)).await.unwrap();
    assert_eq!(node.barriers(), 0);
    let result = node.create(SecretKind::Manual, "c").await;
    assert!(matches!(result, Err(AppError::Conflict(_))));
    assert_eq!(node.barriers(), 1);
}

#[tokio::test]
async fn modifies_remotely_created_secret() {
    let (local, remote) = two_nodes();
    remote.create(SecretKind::Manual, "a").await.unwrap();
    assert_eq!(local.update("b", None).await, Ok(2));

    let (local, remote) = two_nodes();
    remote.create(SecretKind::Automatic, "a").await.unwrap();
    assert_eq!(local.rotate().await, Ok(2));

    let (local, remote) = two_nodes();
    remote.create(SecretKind::Manual, "a").await.unwrap();
    assert_eq!(local.delete().await, Ok(()));
}

#[tokio::test]
async fn reuses_remotely_deleted_name() {
    let (local, remote) = two_nodes();
    local.create(SecretKind::Manual, "old").await.unwrap();
    remote.delete().await.unwrap();
    local.create(SecretKind::Manual, "new").await.unwrap();
    assert_eq!(local.value().await, "new");
}

#[tokio::test]
async fn rejects_and_audits_name_conflict() {
    let (local, remote) = two_nodes();
    remote.create(SecretKind::Manual, "theirs").await.unwrap();
    let result = local.create(SecretKind::Manual, "ours").await;
    assert!(matches!(result, Err(AppError::Conflict(_))));
    assert_eq!(local.value().await, "theirs");
    assert_eq!(local.last_record().outcome, AuditOutcome::Conflict);
}

#[tokio::test]
async fn retries_on_top_of_concurrent_write() {
    let (local, remote) = two_nodes();
    local.create(SecretKind::Automatic, "a").await.unwrap();
    remote.update("b", None).await.unwrap();
    assert_eq!(local.update("c", None).await, Ok(3));
    assert_eq!(local.value().await, "c");
    let last = local.last_record();
    assert_eq!((last.outcome, last.version), (AuditOutcome::Ok, Some(3)));

    assert_eq!(remote.rotate().await, Ok(4));
    assert_eq!(local.rotate().await, Ok(5));
    assert_eq!(local.last_record().version, Some(5));
}

#[tokio::test]
async fn checks_precondition_against_latest_version() {
    let (local, remote) = two_nodes();
    local.create(SecretKind::Manual, "a").await.unwrap();
    remote.update("b", Some(1)).await.unwrap();
    assert_eq!(local.update("c", Some(2)).await, Ok(3));
    remote.update("d", None).await.unwrap();
    assert_eq!(local.update("e", Some(3)).await, Err(AppError::OtherVersion { current: 4 }));
}

#[tokio::test]
async fn rejects_rotate_and_delete_of_superseded_version() {
    let (local, remote) = two_nodes();
    local.create(SecretKind::Automatic, "a").await.unwrap();
    remote.update("b", None).await.unwrap();
    let expected = |version: u64| ExpectedVersion::OneOf(vec![VersionNumber::new(version).into()]);
    let mut audit_context = local.audit_context();
    let rotated = local.secrets.rotate(permit(Action::Rotate), Some(&expected(1)), &mut audit_context).await;
    let rotated = local.finish(audit_context, rotated.map(|opened| opened.version.get())).await;
    assert_eq!(rotated, Err(AppError::OtherVersion { current: 2 }));

    remote.update("c", None).await.unwrap();
    let mut audit_context = local.audit_context();
    let deleted = local.secrets.delete(permit(Action::Delete), Some(&expected(2)), &mut audit_context).await;
    assert_eq!(local.finish(audit_context, deleted).await, Err(AppError::OtherVersion { current: 3 }));
    assert_eq!(local.value().await, "c");
}

#[tokio::test]
async fn modifies_remotely_recreated_secret() {
    let (local, remote) = two_nodes();
    local.create(SecretKind::Manual, "first life").await.unwrap();
    local.update("first life 2", None).await.unwrap();
    remote.delete().await.unwrap();
    remote.create(SecretKind::Automatic, "second life").await.unwrap();
    assert_eq!(local.update("changed", None).await, Ok(2));
    assert_eq!(local.value().await, "changed");

    remote.delete().await.unwrap();
    remote.create(SecretKind::Automatic, "third life").await.unwrap();
    assert_eq!(local.rotate().await, Ok(2));
}

#[tokio::test]
async fn audits_actual_deleted_version() {
    let (local, remote) = two_nodes();
    local.create(SecretKind::Manual, "a").await.unwrap();
    remote.update("b", None).await.unwrap();
    local.delete().await.unwrap();
    let last = local.last_record();
    assert_eq!((last.outcome, last.version), (AuditOutcome::Ok, Some(2)));
}

/// Regression: the request was rejected because the version still appeared to be current.
#[tokio::test]
async fn destroys_remotely_superseded_version() {
    let (local, remote) = two_nodes();
    local.create(SecretKind::Manual, "pasted by mistake").await.unwrap();
    remote.update("b", None).await.unwrap();
    let name = SecretName::parse(NAME).unwrap();
    let permit = principal().authorize(Operation::DestroyVersions, &name).unwrap();
    let mut audit_context = local.audit_context();
    let destroyed =
        local.secrets.destroy_version(permit, VersionNumber::new(1), None, &mut audit_context).await;
    assert_eq!(local.finish(audit_context, destroyed).await, Ok(()));
    let states: Vec<_> = local.secrets.versions(&name).unwrap().iter().map(|version| version.state).collect();
    assert_eq!(states, [VersionState::Destroyed, VersionState::Current]);
}

#[tokio::test]
async fn issues_token_for_remotely_created_role() {
    let (local, remote) = two_nodes();
    let name = || RoleName::parse("ops").unwrap();
    let admin = || principal().authorize_admin().unwrap();
    let new = NewRole { name: name(), description: None, is_admin: false, rules: Vec::new() };
    remote.roles.create(admin(), new, &mut remote.audit_context()).await.unwrap();
    let new = NewToken::parse(TokenName::parse("t").unwrap(), name(), None, None).unwrap();
    local.tokens.issue(admin(), new, &mut local.audit_context()).await.unwrap();
    let result = remote.roles.delete(admin(), name(), &mut remote.audit_context()).await;
    assert!(matches!(result, Err(AppError::Conflict(_))), "its token was issued elsewhere: {result:?}");
}

/// The MAC covers the entire role, so it must be recomputed if the role was recreated.
#[tokio::test]
async fn sets_rules_on_recreated_role() {
    let (local, remote) = two_nodes();
    let name = || RoleName::parse("ops").unwrap();
    let admin = || principal().authorize_admin().unwrap();
    let new = |is_admin| NewRole { name: name(), description: None, is_admin, rules: Vec::new() };
    local.roles.create(admin(), new(false), &mut local.audit_context()).await.unwrap();
    remote.roles.delete(admin(), name(), &mut remote.audit_context()).await.unwrap();
    remote.roles.create(admin(), new(true), &mut remote.audit_context()).await.unwrap();
    let changed =
        local.roles.set_rules(admin(), name(), Vec::new(), &mut local.audit_context()).await.unwrap();
    assert!(changed.is_admin);
    assert!(
        remote.roles.read(admin(), &name(), &mut remote.audit_context()).is_ok(),
        "the MAC should cover the new role"
    );
}

#[tokio::test]
async fn unconfirmed_rejection_is_unavailable() {
    let (node, _) = two_nodes();
    node.member.set_quorum(false);
    for result in
        [node.update("a", None).await.map(|_| ()), node.delete().await, node.rotate().await.map(|_| ())]
    {
        assert!(matches!(result, Err(AppError::Unavailable { .. })), "{result:?}");
    }
}

#[tokio::test]
async fn retracts_only_recorded_change() {
    let (node, _) = two_nodes();
    node.audit_context().retract(AuditOutcome::Conflict).await.unwrap();
    assert_eq!(records(&node.audit_path).len(), 0);
    let mut audit_context = node.audit_context();
    audit_context.record_before_change().await.unwrap();
    audit_context.retract(AuditOutcome::Conflict).await.unwrap();
    let outcomes: Vec<_> = records(&node.audit_path).iter().map(|record| record.outcome).collect();
    assert_eq!(outcomes, [AuditOutcome::Ok, AuditOutcome::Conflict]);
}
