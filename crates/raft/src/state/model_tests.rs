//! Compares the state store with a map across checkpoints, crashes and snapshots.

mod tokens;

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;

use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::secret::{SealedVersion, SecretFormat, SecretId, SecretKind, VersionNumber};
use hyperion_vault_core::state::command::{
    BeginRestore, Bootstrap, CreateSecret, DeleteSecret, InitializeCluster, StageRecords, SweepRestore,
    SwitchRestore, UpdateSecret,
};
use hyperion_vault_core::state::content::{ContentRecord, UsedBootstrapToken};
use hyperion_vault_core::state::{self, Command, Outcome, Proposal, Rows, Slot};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::TokenFingerprint;
use openraft::storage::{RaftSnapshotBuilder, RaftStateMachine};
use proptest::prelude::*;
use tempfile::TempDir;

use super::*;
use crate::config::NodeConfig;
use crate::disk::DataDir;
use crate::disk::os_file_system;
use crate::fault::FaultLatch;
use crate::snapshot::SnapshotFile;
use crate::stats::StorageStats;
use crate::storage::Storage;
use crate::types::{CommittedLeaderId, EncodedProposal, Entry, EntryPayload, LogId};

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

/// A state store in a temporary directory.
struct TestStore {
    directory: TempDir,
    state: StateHandle,
    machine: StateMachine,
    writer: StateWriter,
    stats: Arc<StorageStats>,
}

fn open(directory: TempDir) -> TestStore {
    let disk = DataDir::open(directory.path()).unwrap();
    let stats = Arc::new(StorageStats::default());
    let storage = Storage::open(&disk, &NodeConfig::new(1, [7; 40]), &stats).unwrap();
    let latch = FaultLatch::new(Arc::new(|_| {}));
    let policy = FlushPolicy { changes_bytes_max: usize::MAX };
    let (state, writer) =
        StateWriter::start(storage.state, policy, Arc::clone(&stats), Arc::clone(&latch)).unwrap();
    let (snapshots, pending) = (storage.snapshots, PendingProposals::new(1, 1));
    let machine = StateMachine::new(state.clone(), snapshots, Arc::clone(&stats), latch, pending);
    TestStore { directory, state, machine, writer, stats }
}

impl TestStore {
    fn fresh() -> TestStore {
        open(tempfile::tempdir().unwrap())
    }

    fn rows(&self) -> Model {
        self.state.view().scan(&[], None, usize::MAX).unwrap().into_iter().collect()
    }

    /// Checks that no row which differs from `before` is reported as unchanged since `revision`.
    fn assert_changes_are_reported(&self, before: &Model, revision: u64) {
        let view = self.state.view();
        let after = self.rows();
        for key in before.keys().chain(after.keys()).filter(|key| before.get(*key) != after.get(*key)) {
            assert!(!view.table_revisions().unwrap().is_row_unchanged(key, revision), "{key:?}");
        }
    }

    /// Reopens a copy of the files, as `kill -9` would leave them.
    fn crash(self) -> TestStore {
        let after = tempfile::tempdir().unwrap();
        for name in ["vault.raft.log", "vault.redb"] {
            fs::copy(self.directory.path().join(name), after.path().join(name)).unwrap();
        }
        open(after)
    }

    async fn stop(self) -> TempDir {
        let TestStore { directory, writer, .. } = self;
        writer.stop().await.unwrap();
        directory
    }
}

fn name(number: u8) -> SecretName {
    SecretName::parse(&format!("model/{number}")).unwrap()
}

fn sealed(byte: u8) -> SealedVersion {
    SealedVersion {
        envelope_format: 1,
        kms_key_id: "local".to_owned(),
        wrapped_data_key: vec![byte; 40],
        nonce: [byte; 24],
        ciphertext: vec![byte; usize::from(byte) * 8],
        wrapped_rotation_at: None,
        recovery: None,
    }
}

fn create(number: u8, byte: u8) -> Command {
    Command::CreateSecret(CreateSecret {
        name: name(number),
        id: SecretId::from_bytes([number; 16]),
        kind: SecretKind::Manual,
        format: SecretFormat::Opaque,
        description: None,
        rotation_interval: None,
        grace_period: Seconds::new(u64::from(byte)),
        sealed: sealed(byte),
        target: None,
        generator: None,
        author: None,
        history: None,
        is_supplied: None,
    })
}

fn update(number: u8, expected: u64, byte: u8) -> Command {
    Command::UpdateSecret(UpdateSecret {
        name: name(number),
        id: SecretId::from_bytes([number; 16]),
        expected: VersionNumber::new(expected),
        description: None,
        rotation_interval: None,
        grace_period: None,
        sealed: Some(sealed(byte)),
        target: None,
        generator: None,
        is_applied: None,
        author: None,
        versions_max: None,
        kind: None,
    })
}

fn any_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        4 => (0..12_u8, any::<u8>()).prop_map(|(number, byte)| create(number, byte)),
        4 => (0..12_u8, 1..4_u64, any::<u8>()).prop_map(|(number, version, byte)| update(number, version, byte)),
        2 => (0..12_u8).prop_map(|number| Command::DeleteSecret(DeleteSecret { name: name(number) })),
        1 => any::<[u8; 16]>().prop_map(|cluster_id| Command::InitializeCluster(InitializeCluster { cluster_id })),
        1 => Just(Command::Bootstrap(Bootstrap { fingerprint: TokenFingerprint::of(b"a"), mac: None })),
        5 => any_restore_command(),
    ]
}

/// Uses two restore IDs, so that commands can match or conflict.
fn any_restore_command() -> impl Strategy<Value = Command> {
    let begin = BeginRestore { id: [0; 16], prefix: None, revive_tokens: true, is_exact: None };
    prop_oneof![
        2 => (0..2_u8).prop_map(move |id| Command::BeginRestore(BeginRestore { id: [id; 16], ..begin.clone() })),
        1 => (0..2_u8, any::<u8>()).prop_map(|(id, byte)| {
            let taken = UsedBootstrapToken { fingerprint: TokenFingerprint::of(&[byte]), at: Timestamp::EPOCH };
            let records = vec![ContentRecord::Bootstrap(taken)];
            Command::StageRecords(StageRecords { id: [id; 16], chunk: 0, records })
        }),
        3 => (0..2_u8, 0..2_u64).prop_map(|(id, chunks)| {
            let caller = TokenFingerprint::of(b"a");
            Command::SwitchRestore(SwitchRestore { id: [id; 16], chunks, caller, merges_with: None })
        }),
        2 => Just(Command::SweepRestore(SweepRestore {})),
    ]
}

#[derive(Debug, Clone)]
enum Step {
    Apply(Vec<(u64, Command)>),
    Checkpoint,
    /// Everything since the last checkpoint is lost and replayed from the log.
    Crash,
    Restart,
    /// Installs a snapshot in a new directory and continues there.
    Move,
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => prop::collection::vec((0..100_000_u64, any_command()), 1..12).prop_map(Step::Apply),
        1 => Just(Step::Checkpoint),
        1 => Just(Step::Crash),
        1 => Just(Step::Restart),
        1 => Just(Step::Move),
    ]
}

/// The store under test, its model, and the log with each entry's expected outcome.
struct Run {
    store: TestStore,
    model: Model,
    log: Vec<Entry>,
    outcomes: Vec<Outcome>,
}

impl Run {
    fn new() -> Run {
        Run { store: TestStore::fresh(), model: Model::new(), log: Vec::new(), outcomes: Vec::new() }
    }

    fn append(&mut self, stamp: u64, command: Command) {
        let proposal = Proposal { stamp: Timestamp::from_unix_ms(stamp), command, origin: None };
        self.outcomes.push(state::apply(&proposal, &mut self.model).unwrap());
        let leader_id = CommittedLeaderId { term: 1, node_id: 1 };
        let log_id = LogId { leader_id, index: self.log.len() as u64 };
        let payload = EntryPayload::Normal(EncodedProposal(proposal.encode().unwrap().into()));
        self.log.push(Entry { log_id, payload });
    }

    /// Applies the missing entries. A partially applied entry would produce a different outcome.
    async fn catch_up(&mut self) {
        let applied = self.store.state.view().applied_index();
        let from = applied.map_or(0, |index| usize::try_from(index).unwrap() + 1);
        if from == self.log.len() {
            return;
        }
        let responses = self.store.state.apply(self.log[from..].to_vec()).await.unwrap();
        let outcomes: Vec<_> =
            responses.into_iter().map(|response| response.proposal.unwrap().outcome).collect();
        assert_eq!(outcomes, self.outcomes[from..]);
    }

    async fn step(mut self, step: Step) -> Run {
        let before = self.store.rows();
        let revision = self.log.len() as u64;
        match step {
            Step::Apply(commands) => {
                for (stamp, command) in commands {
                    self.append(stamp, command);
                }
                self.catch_up().await;
            }
            Step::Checkpoint => drop(self.store.state.checkpoint().await.unwrap()),
            Step::Crash => {
                self.store = self.store.crash();
                self.catch_up().await;
            }
            Step::Restart => self.store = open(self.store.stop().await),
            Step::Move => self.store = transfer_snapshot(self.store).await,
        }
        let slot = Slot::in_use(&self.model).unwrap();
        let model: Model = slot.visible_rows(self.model.clone().into_iter().collect()).into_iter().collect();
        assert_eq!(self.store.rows(), model);
        self.store.assert_changes_are_reported(&before, revision);
        self
    }
}

async fn transfer_snapshot(mut from: TestStore) -> TestStore {
    let snapshot = from.machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    let mut to = TestStore::fresh();
    to.state.apply(vec![blank(0)]).await.unwrap();
    to.machine.install_snapshot(&snapshot.meta, snapshot.snapshot).await.unwrap();
    let current = to.machine.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(current.meta, snapshot.meta);
    // Installation must be durable without a checkpoint.
    to.crash()
}

fn blank(index: u64) -> Entry {
    let log_id = LogId { leader_id: CommittedLeaderId { term: 1, node_id: 1 }, index };
    Entry { log_id, payload: EntryPayload::Blank }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn state_matches_model(steps in prop::collection::vec(any_step(), 1..20)) {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let mut run = Run::new();
            for step in steps {
                run = run.step(step).await;
            }
        });
    }
}

async fn with_some_rows() -> TestStore {
    let mut run = Run::new();
    for number in 0..10 {
        run.append(1, create(number, number));
    }
    run.catch_up().await;
    run.store
}

#[tokio::test]
async fn corrupt_snapshot_leaves_state_unchanged() {
    let mut from = with_some_rows().await;
    let snapshot = from.machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    let file =
        fs::read_dir(from.directory.path().join("vault.snapshots")).unwrap().next().unwrap().unwrap().path();
    let whole = fs::read(&file).unwrap();

    let mut to = TestStore::fresh();
    to.state.apply(vec![blank(0)]).await.unwrap();
    let before = to.rows();
    for byte in (0..whole.len()).step_by(97) {
        let mut damaged = whole.clone();
        damaged[byte] ^= 0x20;
        let path = to.directory.path().join("received");
        fs::write(&path, damaged).unwrap();
        let received = SnapshotFile::open(os_file_system(), &path).unwrap();
        assert!(to.machine.install_snapshot(&snapshot.meta, received).await.is_err(), "byte {byte}");
        assert_eq!(to.rows(), before);
        assert!(to.machine.get_current_snapshot().await.unwrap().is_none());
    }
}

#[tokio::test]
async fn table_revisions_survive_a_flush_but_not_a_snapshot() {
    let mut from = with_some_rows().await;
    let snapshot = from.machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    let mut to = TestStore::fresh();
    to.state.apply(vec![blank(0), blank(1)]).await.unwrap();
    to.state.checkpoint().await.unwrap();
    assert!(to.state.view().table_revisions().unwrap().is_row_unchanged(b"\x02", 1));
    to.machine.install_snapshot(&snapshot.meta, snapshot.snapshot).await.unwrap();
    to.assert_changes_are_reported(&Model::new(), 2);
}

#[tokio::test]
async fn restore_changes_the_revisions_of_its_tables() {
    let id = [0; 16];
    let caller = TokenFingerprint::of(b"a");
    let mut run = Run::new();
    for command in [
        Command::InitializeCluster(InitializeCluster { cluster_id: [1; 16] }),
        Command::Bootstrap(Bootstrap { fingerprint: caller, mac: None }),
        create(1, 1),
        Command::BeginRestore(BeginRestore { id, prefix: None, revive_tokens: true, is_exact: None }),
        Command::SwitchRestore(SwitchRestore { id, chunks: 0, caller, merges_with: None }),
    ] {
        run = run.step(Step::Apply(vec![(1, command)])).await;
    }
    assert_eq!(Slot::in_use(&run.model), Ok(Slot::Second), "{:?}", run.outcomes);
}

#[tokio::test]
async fn rejects_snapshot_with_mismatched_metadata() {
    let mut from = with_some_rows().await;
    let snapshot = from.machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    let mut announced = snapshot.meta.clone();
    announced.last_log_id = Some(blank(99).log_id);
    let mut to = TestStore::fresh();
    assert!(to.machine.install_snapshot(&announced, snapshot.snapshot).await.is_err());
    assert_eq!(to.rows(), Model::new());
}

#[tokio::test]
async fn postpones_snapshot_without_free_space() {
    // Regression: the snapshot filled the disk and halted the node.
    let mut store = with_some_rows().await;
    let state_bytes = store.stats.state_file_bytes.get();
    store.stats.state_file_bytes.set(u64::MAX / 2);
    assert!(store.machine.try_create_snapshot_builder(false).await.is_none());
    assert!(store.machine.try_create_snapshot_builder(true).await.is_some());
    store.stats.state_file_bytes.set(state_bytes);
    assert!(store.machine.try_create_snapshot_builder(false).await.is_some());
}

#[tokio::test]
async fn view_is_isolated_from_later_writes() {
    let store = with_some_rows().await;
    let (view, before) = (store.state.view(), store.rows());
    let delete = Command::DeleteSecret(DeleteSecret { name: name(3) });
    let proposal = Proposal { stamp: Timestamp::from_unix_ms(2), command: delete, origin: None };
    let payload = EntryPayload::Normal(EncodedProposal(proposal.encode().unwrap().into()));
    store.state.apply(vec![Entry { log_id: blank(10).log_id, payload }]).await.unwrap();
    store.state.checkpoint().await.unwrap();

    let seen: Model = view.scan(&[], None, usize::MAX).unwrap().into_iter().collect();
    assert_eq!(seen, before);
    assert_ne!(store.rows(), before);
}

#[tokio::test]
async fn entry_is_not_applied_twice() {
    let store = TestStore::fresh();
    store.state.apply(vec![blank(0), blank(1)]).await.unwrap();
    assert!(store.state.apply(vec![blank(1)]).await.is_err());
}

#[tokio::test]
async fn unknown_command_halts_node() {
    let store = with_some_rows().await;
    let before = store.rows();
    let unknown = EntryPayload::Normal(EncodedProposal(b"\x82\x00\x82\x19\xff\xff\x80".as_slice().into()));
    let entries = vec![Entry { log_id: blank(10).log_id, payload: unknown }, blank(11)];
    assert!(store.state.apply(entries).await.is_err());
    assert_eq!(store.rows(), before);
    assert_eq!(store.state.view().applied_index(), Some(9));
}

#[tokio::test]
async fn reads_fail_after_close() {
    let store = with_some_rows().await;
    let state = store.state.clone();
    store.stop().await;
    assert!(state.view().get(b"x").is_err());
    assert_eq!(state.view().applied_index(), Some(9));
}
