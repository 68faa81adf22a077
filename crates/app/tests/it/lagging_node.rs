//! A node whose view is behind what was acknowledged elsewhere refuses nothing for that, and records what happened.
//!
//! Two nodes share a log. One of them sees what the other changed only when it has to: by a barrier, or by having a
//! change of its own applied.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::grants::GrantVerifier;
use hyperion_vault_app::replica::Replica;
use hyperion_vault_app::roles::{NewRole, Roles};
use hyperion_vault_app::sealing::Sealing;
use hyperion_vault_app::secrets::{
    ExpectedVersion, NewMaterial, NewSecret, OpenedSecret, SecretChange, Secrets,
};
use hyperion_vault_app::tokens::{NewToken, Tokens};
use hyperion_vault_audit::{AuditConfig, AuditContext, AuditLog, Completion, Outcome as Recorded, Record};
use hyperion_vault_core::history::VersionState;
use hyperion_vault_core::name::{RoleName, SecretName, TokenName};
use hyperion_vault_core::policy::{Action, Operation, Principal, Role, SecretPermit};
use hyperion_vault_core::secret::{SecretKind, VersionNumber};
use hyperion_vault_core::state::command::{InitializeCluster, RaiseFeatureLevel};
use hyperion_vault_core::state::{Command, FEATURE_LEVEL};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_crypto::{DataKey, IntegrityKey, MasterKey, Material, Plaintext};
use hyperion_vault_fixtures::clock::SetClock;
use hyperion_vault_fixtures::entropy::TestEntropy;
use hyperion_vault_kms::LocalProvider;
use tempfile::TempDir;

use crate::audit_fixture::{log_path, open, records};
use crate::consensus_fixture::Member;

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
    fn of(member: Member) -> Node {
        let dir = TempDir::new().unwrap();
        let audit_path = log_path(dir.path());
        let member = Arc::new(member.lagging());
        let entropy = Arc::new(TestEntropy);
        let keys = LocalProvider::new(MasterKey::from_bytes(&[3; 32]), Vec::new(), entropy.clone());
        let sealing = Arc::new(Sealing::new(Arc::new(keys), entropy));
        let replica = Arc::new(Replica::new(member.clone(), SetClock::new()));
        let grants = Arc::new(GrantVerifier::default());
        grants.open(IntegrityKey::from_data_key(&DataKey::filled_by(|key| key.fill(5))));
        Node {
            secrets: Secrets::new(Arc::clone(&replica), Arc::clone(&sealing), true),
            roles: Roles::new(Arc::clone(&replica), Arc::clone(&grants)),
            tokens: Tokens::new(replica, sealing, grants),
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
        AuditContext::of_request(Arc::clone(&self.audit), "request".to_owned(), IpAddr::from([127, 0, 0, 1]))
    }

    /// As the last step of a request does.
    async fn end<T>(
        &self,
        mut audit_context: AuditContext,
        answered: Result<T, AppError>,
    ) -> Result<T, AppError> {
        let outcome = if answered.is_ok() { Recorded::Ok } else { Recorded::Conflict };
        audit_context.finish(Completion { status: None, outcome }).await.unwrap();
        answered
    }

    fn last_record(&self) -> Record {
        records(&self.audit_path).pop().unwrap()
    }

    async fn create(&self, kind: SecretKind, value: &str) -> Result<OpenedSecret, AppError> {
        let interval = (kind == SecretKind::Automatic).then_some(Seconds::new(60));
        let new = NewSecret::parse(kind, Some(material(value)), None, interval, None).unwrap();
        let mut audit_context = self.audit_context();
        let created = self.secrets.create(permit(Action::Create), new, &mut audit_context).await;
        self.end(audit_context, created).await
    }

    async fn update(&self, value: &str, if_match: Option<u64>) -> Result<u64, AppError> {
        let if_match =
            if_match.map(|version| ExpectedVersion::OneOf(vec![VersionNumber::new(version).into()]));
        let change = SecretChange::parse(Some(material(value)), None, None, None, if_match).unwrap();
        let mut audit_context = self.audit_context();
        let updated = self.secrets.update(permit(Action::Update), change, &mut audit_context).await;
        self.end(audit_context, updated.map(|secret| secret.current.get())).await
    }

    async fn rotate(&self) -> Result<u64, AppError> {
        let mut audit_context = self.audit_context();
        let rotated = self.secrets.rotate(permit(Action::Rotate), None, &mut audit_context).await;
        self.end(audit_context, rotated.map(|opened| opened.version.get())).await
    }

    async fn delete(&self) -> Result<(), AppError> {
        let mut audit_context = self.audit_context();
        let deleted = self.secrets.delete(permit(Action::Delete), None, &mut audit_context).await;
        self.end(audit_context, deleted).await
    }

    async fn value(&self) -> String {
        let opened = self.secrets.read(permit(Action::Read), None).await.unwrap();
        let Material::Opaque(value) = &opened.material else { panic!("an opaque secret") };
        String::from_utf8(value.expose().to_vec()).unwrap()
    }
}

/// Two nodes that have seen the same, and follow.
fn two_nodes() -> (Node, Node) {
    let leader = Member::default();
    leader.apply(Command::InitializeCluster(InitializeCluster { cluster_id: [1; 16] }));
    (Node::of(leader.peer(2)), Node::of(leader.peer(3)))
}

fn principal() -> Principal {
    let role = Role::built_in(Timestamp::EPOCH).unwrap();
    Principal::of_role(TokenName::parse("tester").unwrap(), TokenFingerprint::of(b"tester"), &role)
}

fn permit(action: Action) -> SecretPermit {
    principal().authorize(action, &SecretName::parse(NAME).unwrap()).unwrap()
}

fn material(value: &str) -> NewMaterial {
    NewMaterial::parse(Some(Plaintext::from(value.as_bytes())), None, None).unwrap().unwrap()
}

#[tokio::test]
async fn a_yes_costs_no_round_and_a_no_costs_one() {
    let (node, _) = two_nodes();
    node.create(SecretKind::Manual, "a").await.unwrap();
    node.update("b", Some(1)).await.unwrap();
    assert_eq!(node.barriers(), 0);
    let refused = node.create(SecretKind::Manual, "c").await;
    assert!(matches!(refused, Err(AppError::Conflict(_))));
    assert_eq!(node.barriers(), 1);
}

#[tokio::test]
async fn a_secret_that_was_made_elsewhere_is_there_to_be_changed() {
    let (here, elsewhere) = two_nodes();
    elsewhere.create(SecretKind::Manual, "a").await.unwrap();
    assert_eq!(here.update("b", None).await, Ok(2));

    let (here, elsewhere) = two_nodes();
    elsewhere.create(SecretKind::Automatic, "a").await.unwrap();
    assert_eq!(here.rotate().await, Ok(2));

    let (here, elsewhere) = two_nodes();
    elsewhere.create(SecretKind::Manual, "a").await.unwrap();
    assert_eq!(here.delete().await, Ok(()));
}

#[tokio::test]
async fn a_name_that_was_freed_elsewhere_can_be_taken() {
    let (here, elsewhere) = two_nodes();
    here.create(SecretKind::Manual, "old").await.unwrap();
    elsewhere.delete().await.unwrap();
    here.create(SecretKind::Manual, "new").await.unwrap();
    assert_eq!(here.value().await, "new");
}

#[tokio::test]
async fn a_name_that_was_taken_elsewhere_is_refused_and_the_trail_ends_with_it() {
    let (here, elsewhere) = two_nodes();
    elsewhere.create(SecretKind::Manual, "theirs").await.unwrap();
    let refused = here.create(SecretKind::Manual, "ours").await;
    assert!(matches!(refused, Err(AppError::Conflict(_))));
    assert_eq!(here.value().await, "theirs");
    assert_eq!(here.last_record().outcome, Recorded::Conflict);
}

#[tokio::test]
async fn a_change_is_made_again_on_top_of_one_that_came_first() {
    let (here, elsewhere) = two_nodes();
    here.create(SecretKind::Automatic, "a").await.unwrap();
    elsewhere.update("b", None).await.unwrap();
    assert_eq!(here.update("c", None).await, Ok(3));
    assert_eq!(here.value().await, "c");
    let last = here.last_record();
    assert_eq!((last.outcome, last.version), (Recorded::Ok, Some(3)));

    assert_eq!(elsewhere.rotate().await, Ok(4));
    assert_eq!(here.rotate().await, Ok(5));
    assert_eq!(here.last_record().version, Some(5));
}

#[tokio::test]
async fn a_version_seen_elsewhere_is_one_to_build_on() {
    let (here, elsewhere) = two_nodes();
    here.create(SecretKind::Manual, "a").await.unwrap();
    elsewhere.update("b", Some(1)).await.unwrap();
    assert_eq!(here.update("c", Some(2)).await, Ok(3));
    elsewhere.update("d", None).await.unwrap();
    assert_eq!(here.update("e", Some(3)).await, Err(AppError::OtherVersion { current: 4 }));
}

#[tokio::test]
async fn a_version_that_gave_way_elsewhere_is_neither_rotated_nor_deleted() {
    let (here, elsewhere) = two_nodes();
    here.create(SecretKind::Automatic, "a").await.unwrap();
    elsewhere.update("b", None).await.unwrap();
    let seen = |version: u64| ExpectedVersion::OneOf(vec![VersionNumber::new(version).into()]);
    let mut audit_context = here.audit_context();
    let rotated = here.secrets.rotate(permit(Action::Rotate), Some(&seen(1)), &mut audit_context).await;
    let rotated = here.end(audit_context, rotated.map(|opened| opened.version.get())).await;
    assert_eq!(rotated, Err(AppError::OtherVersion { current: 2 }));

    elsewhere.update("c", None).await.unwrap();
    let mut audit_context = here.audit_context();
    let deleted = here.secrets.delete(permit(Action::Delete), Some(&seen(2)), &mut audit_context).await;
    assert_eq!(here.end(audit_context, deleted).await, Err(AppError::OtherVersion { current: 3 }));
    assert_eq!(here.value().await, "c");
}

#[tokio::test]
async fn a_secret_that_was_made_anew_elsewhere_is_changed_as_the_new_one() {
    let (here, elsewhere) = two_nodes();
    here.create(SecretKind::Manual, "first life").await.unwrap();
    here.update("first life 2", None).await.unwrap();
    elsewhere.delete().await.unwrap();
    elsewhere.create(SecretKind::Automatic, "second life").await.unwrap();
    assert_eq!(here.update("changed", None).await, Ok(2));
    assert_eq!(here.value().await, "changed");

    elsewhere.delete().await.unwrap();
    elsewhere.create(SecretKind::Automatic, "third life").await.unwrap();
    assert_eq!(here.rotate().await, Ok(2));
}

#[tokio::test]
async fn the_trail_of_a_deletion_has_the_version_that_was_deleted() {
    let (here, elsewhere) = two_nodes();
    here.create(SecretKind::Manual, "a").await.unwrap();
    elsewhere.update("b", None).await.unwrap();
    here.delete().await.unwrap();
    let last = here.last_record();
    assert_eq!((last.outcome, last.version), (Recorded::Ok, Some(2)));
}

/// It was refused as the current one.
#[tokio::test]
async fn a_version_that_gave_way_elsewhere_can_be_destroyed() {
    let (here, elsewhere) = two_nodes();
    here.member.apply(Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL }));
    here.create(SecretKind::Manual, "pasted by mistake").await.unwrap();
    elsewhere.update("b", None).await.unwrap();
    let name = SecretName::parse(NAME).unwrap();
    let permit = principal().authorize(Operation::DestroyVersions, &name).unwrap();
    let mut audit_context = here.audit_context();
    let destroyed = here.secrets.destroy_version(permit, VersionNumber::new(1), &mut audit_context).await;
    assert_eq!(here.end(audit_context, destroyed).await, Ok(()));
    let states: Vec<_> = here.secrets.versions(&name).unwrap().iter().map(|version| version.state).collect();
    assert_eq!(states, [VersionState::Destroyed, VersionState::Current]);
}

#[tokio::test]
async fn a_role_made_elsewhere_can_be_given_to_a_token() {
    let (here, elsewhere) = two_nodes();
    let name = || RoleName::parse("ops").unwrap();
    let admin = || principal().authorize_admin().unwrap();
    let new = NewRole { name: name(), description: None, is_admin: false, rules: Vec::new() };
    elsewhere.roles.create(admin(), new, &mut elsewhere.audit_context()).await.unwrap();
    let new = NewToken::parse(TokenName::parse("t").unwrap(), name(), None, None).unwrap();
    here.tokens.issue(admin(), new, &mut here.audit_context()).await.unwrap();
    let refused = elsewhere.roles.delete(admin(), name(), &mut elsewhere.audit_context()).await;
    assert!(matches!(refused, Err(AppError::Conflict(_))), "its token was issued elsewhere: {refused:?}");
}

/// What a MAC is over is a whole role. Rules for one that is gone must not be vouched for as those of its namesake.
#[tokio::test]
async fn rules_are_set_for_the_role_that_is_there_and_not_for_the_one_before() {
    let (here, elsewhere) = two_nodes();
    let name = || RoleName::parse("ops").unwrap();
    let admin = || principal().authorize_admin().unwrap();
    let new = |is_admin| NewRole { name: name(), description: None, is_admin, rules: Vec::new() };
    here.roles.create(admin(), new(false), &mut here.audit_context()).await.unwrap();
    elsewhere.roles.delete(admin(), name(), &mut elsewhere.audit_context()).await.unwrap();
    elsewhere.roles.create(admin(), new(true), &mut elsewhere.audit_context()).await.unwrap();
    let changed = here.roles.set_rules(admin(), name(), Vec::new(), &mut here.audit_context()).await.unwrap();
    assert!(changed.is_admin);
    assert!(
        elsewhere.roles.read(admin(), &name(), &mut elsewhere.audit_context()).is_ok(),
        "its MAC is over the new role"
    );
}

#[tokio::test]
async fn a_no_that_nobody_confirms_is_no_answer() {
    let (node, _) = two_nodes();
    node.member.has_quorum(false);
    for answered in
        [node.update("a", None).await.map(|_| ()), node.delete().await, node.rotate().await.map(|_| ())]
    {
        assert!(matches!(answered, Err(AppError::Unavailable { .. })), "{answered:?}");
    }
}

#[tokio::test]
async fn a_change_is_taken_back_in_the_trail_only_if_it_stands_there() {
    let (node, _) = two_nodes();
    node.audit_context().take_back(Recorded::Conflict).await.unwrap();
    assert_eq!(records(&node.audit_path).len(), 0);
    let mut audit_context = node.audit_context();
    audit_context.record_before_change().await.unwrap();
    audit_context.take_back(Recorded::Conflict).await.unwrap();
    let outcomes: Vec<_> = records(&node.audit_path).iter().map(|record| record.outcome).collect();
    assert_eq!(outcomes, [Recorded::Ok, Recorded::Conflict]);
}
