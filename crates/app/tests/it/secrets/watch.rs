//! Watches whose consumers are slow or too many.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::secrets::watch::{Watch, WatchLimits, WatchQuery, Watches};
use hyperion_vault_app::state::grants::GrantVerifier;
use hyperion_vault_app::state::replica::Replica;
use hyperion_vault_core::mount::Mount;
use hyperion_vault_core::name::{SecretName, TokenName};
use hyperion_vault_core::policy::{Principal, Role, Watcher};
use hyperion_vault_core::secret::SecretId;
use hyperion_vault_core::state::command::{KeepChanges, SetHistory};
use hyperion_vault_core::state::{Command, FEATURE_LEVEL};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_core::token::TokenFingerprint;
use hyperion_vault_fixtures::clock::MockClock;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::fixtures::consensus::Member;

/// More than a node holds in memory.
const KEEP: u64 = 1_200;

fn start() -> (Arc<Member>, Arc<Watches>) {
    let member = Arc::new(Member::at_level(FEATURE_LEVEL));
    member.apply(Command::KeepChanges(KeepChanges { keep: KEEP }));
    let replica = Arc::new(Replica::new(Arc::clone(&member) as Arc<_>, MockClock::new()));
    let limits = WatchLimits { watches_max: 4, keep_alive: Duration::from_secs(10) };
    let grants = Arc::new(GrantVerifier::new(&[]));
    let watches = Arc::new(Watches::new(replica, grants, limits, CancellationToken::new()));
    tokio::spawn(Arc::clone(&watches).follow());
    (member, watches)
}

async fn open(watches: &Arc<Watches>) -> Result<Watch, AppError> {
    open_from(watches, "10.0.0.1").await
}

async fn open_from(watches: &Arc<Watches>, client: &str) -> Result<Watch, AppError> {
    let role = Role::built_in(Timestamp::EPOCH).unwrap();
    let admin = Principal::from_role(TokenName::parse("t").unwrap(), TokenFingerprint::of(b"t"), &role);
    let watcher = Watcher { principal: Some(admin), reads_by_address: None };
    let query = WatchQuery { mount: Mount::default(), prefixes: Vec::new(), after: None };
    watches.open(client.parse().unwrap(), query, Box::new(move || Ok(watcher.clone()))).await
}

async fn create(member: &Member, numbers: Range<u64>) {
    for number in numbers {
        member.apply(Command::SetHistory(SetHistory {
            name: SecretName::parse(&number.to_string()).unwrap(),
            id: SecretId::from_bytes(u128::from(number).to_be_bytes()),
            creates: true,
            versions_max: None,
            requires_check_and_set: None,
            delete_after: None,
            custom_metadata: None,
        }));
    }
    sleep(Duration::from_secs(1)).await;
}

async fn expect_names(watch: &mut Watch, mut numbers: Range<u64>) {
    while !numbers.is_empty() {
        for notice in watch.next().await.unwrap() {
            assert_eq!(notice.change.unwrap().name.to_string(), numbers.next().unwrap().to_string());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn slow_consumer_catches_up_until_its_changes_are_removed() {
    let (member, watches) = start();
    let (mut slow, mut stalled) = (open(&watches).await.unwrap(), open(&watches).await.unwrap());
    create(&member, 0..KEEP).await;
    expect_names(&mut slow, 0..KEEP).await;
    create(&member, KEEP..KEEP + 1).await;
    expect_names(&mut slow, KEEP..KEEP + 1).await;
    assert!(matches!(stalled.next().await, Err(AppError::Gone(_))));
}

#[tokio::test(start_paused = true)]
async fn one_address_cannot_take_all_watches() {
    let (_member, watches) = start();
    let refusal = async |client| open_from(&watches, client).await.err().unwrap().to_string();
    let mut fleet = Vec::new();
    for client in ["2001:db8::1", "2001:db8::1", "2001:db8::2"] {
        fleet.push(open_from(&watches, client).await.unwrap());
    }
    assert!(refusal("2001:db8::3").await.contains("too many open watches from this address;"));
    let _other = open_from(&watches, "10.0.0.1").await.unwrap();
    assert!(refusal("10.0.0.2").await.contains("too many open watches;"));
    fleet.pop();
    assert!(open_from(&watches, "2001:db8::3").await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn shedding_ends_only_the_open_watches() {
    let (member, watches) = start();
    let mut before = open(&watches).await.unwrap();
    let (ended, ()) = tokio::join!(before.next(), async { watches.shed() });
    assert!(ended.unwrap_err().is_unavailability());
    let mut after = open(&watches).await.unwrap();
    create(&member, 0..1).await;
    expect_names(&mut after, 0..1).await;
}
