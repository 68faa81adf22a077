//! A drive, a clock and a supervisor that restarts the server whenever it exits.

use std::fmt::Display;
use std::sync::{Arc, Weak};
use std::time::Duration;

use hyperion_vault_core::ports::Entropy;
use hyperion_vault_kms::CacheConfig;
use hyperion_vault_raft::{DataDirError, Fault, Node, NodeConfig, RANDOM_ID_BYTES, RandomIds, StartError};
use parking_lot::Mutex;
use tokio::time::sleep;

use super::keys::KeySettings;
use super::server::Server;
use crate::world::World;
use crate::world::aws::AwsAccount;
use crate::world::clock::WallClock;
use crate::world::database::DatabaseServer;
use crate::world::disk::{Drive, Mount};
use crate::world::kms::Kms;
use crate::world::network::Network;
use crate::world::process::Process;

pub(crate) struct Machine {
    pub(crate) id: u64,
    pub(crate) drive: Arc<Mutex<Drive>>,
    pub(crate) clock: Arc<WallClock>,
    /// `VAULT_KMS_BRANCH_KEYS` for the next start. `None` draws it at each start.
    pub(crate) branch_keys: Mutex<Option<bool>>,
    /// The limits of the key cache for the next start. `None` draws them at each start.
    pub(crate) key_cache: Mutex<Option<CacheConfig>>,
    /// The highest level of the release that the machine runs from its next start.
    pub(crate) feature_level: Mutex<u32>,
    world: Arc<World>,
    database: Arc<DatabaseServer>,
    aws: Arc<AwsAccount>,
    kms: Arc<Kms>,
    config: NodeConfig,
    process: Mutex<Arc<Process>>,
    server: Mutex<Weak<Server>>,
}

impl Machine {
    pub(super) fn new(
        world: &Arc<World>,
        database: &Arc<DatabaseServer>,
        aws: &Arc<AwsAccount>,
        kms: &Arc<Kms>,
        config: NodeConfig,
    ) -> Arc<Machine> {
        Arc::new(Machine {
            id: config.node_id,
            drive: Arc::default(),
            clock: Arc::new(WallClock::new()),
            branch_keys: Mutex::new(Some(false)),
            key_cache: Mutex::default(),
            feature_level: Mutex::new(config.feature_level),
            world: Arc::clone(world),
            database: Arc::clone(database),
            aws: Arc::clone(aws),
            kms: Arc::clone(kms),
            process: Mutex::new(Process::new(world, config.node_id)),
            server: Mutex::default(),
            config,
        })
    }

    /// The latest process, which may be dead.
    pub(crate) fn process(&self) -> Arc<Process> {
        Arc::clone(&self.process.lock())
    }

    /// `None` while the machine is down or starting.
    pub(crate) fn server(&self) -> Option<Arc<Server>> {
        self.server.lock().upgrade().filter(|_| self.process().is_alive())
    }

    /// Returns the server and hides it from clients.
    pub(crate) fn stop_listening(&self) -> Option<Arc<Server>> {
        self.server().inspect(|_| *self.server.lock() = Weak::new())
    }

    pub(crate) fn lose_power(&self) {
        self.process().kill();
        self.drive.lock().lose_power(&self.world.random);
    }

    pub(crate) fn lose_disk(&self) {
        self.process().kill();
        self.drive.lock().erase();
    }

    pub(super) async fn supervise(self: Arc<Self>, network: Arc<Network>) {
        let random = &self.world.random;
        loop {
            let process = self.process();
            let mut ids = [0; RANDOM_ID_BYTES];
            random.fill(&mut ids);
            let random_ids = RandomIds::from_bytes(ids);
            let network = Some(network.endpoint(&process));
            let feature_level = *self.feature_level.lock();
            let config = NodeConfig { random_ids, network, feature_level, ..self.config.clone() };
            process.spawn(Arc::clone(&self).serve(config));
            process.ended().await;
            sleep(random.millis(if random.percent(25) { 500..2_500 } else { 5..300 })).await;
            *self.server.lock() = Weak::new();
            *self.process.lock() = Process::new(&self.world, self.id);
            let mut drive = self.drive.lock();
            (drive.has_failed, drive.has_damaged_row) = (false, false);
        }
    }

    async fn serve(self: Arc<Self>, config: NodeConfig) {
        let disk = Arc::new(Mount { drive: Arc::clone(&self.drive), process: self.process() });
        let halting = Arc::clone(&disk);
        let on_fault = Arc::new(move |fault: &Fault| exit(&halting, "halted", fault));
        let node = match Node::start(config, disk.clone(), self.clock.clone(), on_fault).await {
            Ok(node) => Arc::new(node),
            Err(error) => {
                // A damaged header can look like a newer or foreign file, which only an operator may discard.
                let needs_operator = matches!(
                    error,
                    StartError::DataDir(DataDirError::Newer { .. } | DataDirError::Foreign { .. })
                );
                exit(&disk, "refused to start", error);
                if needs_operator {
                    self.world.trace.event("disk: replaced after a refusal", self.id);
                    self.drive.lock().erase();
                }
                return;
            }
        };
        self.world.trace.event("node: started", self.id);
        // Lets consensus publish its first status.
        sleep(Duration::from_millis(1)).await;
        let required = self.drive.lock().required_index.take();
        let last = node.status().last_log_index;
        if last < required {
            self.world.trace.violation(format!(
                "node {} lost synced entries: its log ends at {last:?}, not {required:?}",
                self.id
            ));
        }
        let uses_branch_keys = self.branch_keys.lock().unwrap_or_else(|| self.world.random.percent(50));
        let cache = *self.key_cache.lock();
        let keys = KeySettings { endpoint: self.kms.endpoint(self.id), uses_branch_keys, cache };
        let (server, tasks) = Server::new(
            self.world.clone(),
            node,
            self.database.clone(),
            self.aws.clone(),
            self.world.receiver.clone(),
            keys,
            self.world.random.seed(),
        );
        *self.server.lock() = Arc::downgrade(&server);
        tasks.into_iter().for_each(|task| disk.process.spawn(task));
        // This task owns the server.
        disk.process.ended().await;
    }
}

/// Ends the process, as the server does after a fault. Only a faulty drive justifies that.
fn exit(disk: &Mount, how: &str, reason: impl Display) {
    let process = &disk.process;
    if !process.is_alive() {
        return;
    }
    if !disk.drive.lock().is_faulty() {
        process.world.trace.violation(format!("node {} {how} on a healthy disk: {reason}", process.node_id));
    }
    process.world.trace.event(&format!("node: {how}"), reason);
    process.kill();
}
