//! TCP proxies that add latency to the links between nodes and limit their bandwidth.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::{Cluster, RAFT_PORT};

const CHUNK_BYTES: usize = 8 * 1024;
const CHUNKS_IN_TRANSIT_MAX: usize = 1_024;
/// A connection stops reading while the link has more than this queued.
const QUEUE_MAX: Duration = Duration::from_millis(20);

#[derive(Clone, Copy)]
pub(super) struct Speed {
    pub(super) round_trip: Duration,
    pub(super) megabits_per_second: u64,
}

impl Speed {
    pub(super) const FAST: Speed = Speed { round_trip: Duration::ZERO, megabits_per_second: 10_000 };
}

/// One proxy from each node to each other node. Dropping this closes them.
pub(super) struct Proxies {
    speed: watch::Sender<Speed>,
    _listeners: JoinSet<()>,
}

impl Proxies {
    /// The nodes must not have started yet.
    pub(super) async fn between_nodes(cluster: &Cluster, speed: Speed) -> Proxies {
        let (speed, mut listeners) = (watch::Sender::new(speed), JoinSet::new());
        for &from in cluster.nodes.keys() {
            for to in cluster.others(&[from]) {
                let listener = TcpListener::bind((cluster.network.test_host(), 0)).await.unwrap();
                cluster.network.divert(from, to, listener.local_addr().unwrap());
                let direction =
                    || Direction { speed: speed.subscribe(), idle_at: Mutex::new(Instant::now()) };
                let target = format!("{}:{RAFT_PORT}", cluster.network.api_host(to));
                listeners.spawn(
                    Arc::new(Link { target, requests: direction(), responses: direction() }).serve(listener),
                );
            }
        }
        Proxies { speed, _listeners: listeners }
    }

    pub(super) fn set_speed(&self, speed: Speed) {
        self.speed.send_replace(speed);
    }
}

struct Link {
    target: String,
    requests: Direction,
    responses: Direction,
}

impl Link {
    async fn serve(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            connections.spawn(Arc::clone(&self).relay(listener.accept().await.unwrap().0));
        }
    }

    async fn relay(self: Arc<Self>, mut client: TcpStream) -> io::Result<()> {
        // Stands for the TCP handshake.
        let round_trip = self.requests.speed.borrow().round_trip;
        tokio::time::sleep(round_trip).await;
        let mut server = TcpStream::connect(&self.target).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
        tokio::try_join!(
            self.requests.carry(from_client, to_server),
            self.responses.carry(from_server, to_client)
        )
        .map(drop)
    }
}

/// All connections of a link share the bandwidth in each direction.
struct Direction {
    speed: watch::Receiver<Speed>,
    idle_at: Mutex<Instant>,
}

impl Direction {
    async fn carry(&self, mut source: ReadHalf<'_>, mut sink: WriteHalf<'_>) -> io::Result<()> {
        let (sender, mut in_transit) = mpsc::channel::<(Instant, Vec<u8>)>(CHUNKS_IN_TRANSIT_MAX);
        let take = async move {
            let mut chunk = vec![0; CHUNK_BYTES];
            while let length @ 1.. = source.read(&mut chunk).await? {
                let (departure, arrival) = self.schedule(length);
                sender.send((arrival, chunk[..length].to_vec())).await.map_err(io::Error::other)?;
                sleep_until(departure - QUEUE_MAX).await;
            }
            io::Result::Ok(())
        };
        let deliver = async {
            while let Some((arrival, chunk)) = in_transit.recv().await {
                sleep_until(arrival).await;
                sink.write_all(&chunk).await?;
            }
            sink.shutdown().await
        };
        tokio::try_join!(take, deliver).map(drop)
    }

    /// Returns when a chunk leaves and when it arrives.
    fn schedule(&self, bytes: usize) -> (Instant, Instant) {
        let (speed, mut idle_at) = (*self.speed.borrow(), self.idle_at.lock());
        *idle_at = Instant::now().max(*idle_at)
            + Duration::from_micros(bytes as u64 * 8 / speed.megabits_per_second);
        (*idle_at, *idle_at + speed.round_trip / 2)
    }
}
