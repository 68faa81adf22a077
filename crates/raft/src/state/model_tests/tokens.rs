//! The index of service tokens agrees with a scan, in the current view and in all earlier ones.

use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::service_token::{Accessor, TokenGrant, TokenParent};
use hyperion_vault_core::state::command::{
    IssueServiceToken, OrphanTokens, OrphanedToken, RevokeServiceToken,
};
use hyperion_vault_core::state::table::service_tokens;
use hyperion_vault_core::state::token_index::{TokenGroups, TokenProfile};
use hyperion_vault_core::state::{StateFault, content};
use hyperion_vault_core::token_limits::TokenLimits;

use super::*;

const MAC: GrantMac = GrantMac::from_bytes([9; 32]);

fn accessor(number: u8) -> Accessor {
    Accessor::from_bytes([number; 16])
}

fn issue(number: u8, parent: Option<u8>) -> Command {
    let limits = TokenLimits {
        expires_at: None,
        capped_from: None,
        max_ttl: None,
        explicit_max_ttl: None,
        period: None,
        uses_max: None,
    };
    let mut grant =
        TokenGrant::new(accessor(number), TokenFingerprint::of(&[number]), Timestamp::EPOCH, &limits);
    grant.parent = parent.map(|parent| TokenParent::Service(accessor(parent)));
    Command::IssueServiceToken(IssueServiceToken { grant, mac: MAC, entity_change: None, charge: None })
}

fn revoke(number: u8) -> Command {
    Command::RevokeServiceToken(RevokeServiceToken::new(accessor(number)))
}

fn restore(number: u8, records: Vec<ContentRecord>) -> Vec<Command> {
    let id = [number; 16];
    vec![
        Command::BeginRestore(BeginRestore { id, prefix: None, revive_tokens: true, is_exact: None }),
        Command::StageRecords(StageRecords { id, chunk: 0, records }),
        Command::SwitchRestore(SwitchRestore {
            id,
            chunks: 1,
            caller: TokenFingerprint::of(b"a"),
            merges_with: None,
        }),
        Command::SweepRestore(SweepRestore {}),
    ]
}

fn batch(commands: Vec<Command>) -> Step {
    Step::Apply(commands.into_iter().map(|command| (1, command)).collect())
}

async fn with_tokens(commands: Vec<Command>) -> Run {
    let start = vec![
        Command::InitializeCluster(InitializeCluster { cluster_id: [1; 16] }),
        Command::Bootstrap(Bootstrap { fingerprint: TokenFingerprint::of(b"a"), mac: None }),
    ];
    Run::new().step(batch([start, commands].concat())).await
}

fn assert_finds(view: &StateView, expected: &[u8]) {
    let mut found = Vec::new();
    for group in TokenGroups::read(view).unwrap().iter() {
        for token in group.tokens(view).map(Result::unwrap) {
            assert_eq!(TokenProfile::of(&token.grant), group.profile);
            found.push(token);
        }
    }
    found.sort_by_key(|token| token.grant.accessor);
    assert_eq!(found, service_tokens::page(view, None, usize::MAX).unwrap());
    assert_eq!(Vec::from_iter(found.iter().map(|token| token.grant.accessor.as_bytes()[0])), expected);
}

#[tokio::test]
async fn every_view_finds_its_tokens_across_changes_and_restores() {
    let mut run = with_tokens(vec![issue(1, None), issue(2, Some(1))]).await;
    let mut backup = Vec::new();
    let mut keep = |record| {
        backup.push(record);
        Ok::<(), StateFault>(())
    };
    content::walk(&*run.store.state.view(), &mut keep).unwrap();
    let tokens = vec![OrphanedToken { accessor: accessor(2), replaces: MAC, mac: MAC }];
    let mut views = Vec::new();
    for (step, expected) in [
        (batch(vec![issue(3, None)]), vec![1, 2, 3]),
        (batch(vec![Command::OrphanTokens(OrphanTokens { tokens })]), vec![1, 2, 3]),
        (Step::Checkpoint, vec![1, 2, 3]),
        (batch(vec![revoke(1), issue(4, None), revoke(4)]), vec![2, 3]),
        (batch(restore(1, backup.clone())), vec![1, 2]),
        (batch(vec![issue(5, Some(1)), revoke(2)]), vec![1, 5]),
        // The batch ends in the slot in which it began.
        (batch([restore(2, backup.clone()), restore(3, backup)].concat()), vec![1, 2]),
    ] {
        run = run.step(step).await;
        assert!(run.store.state.view().token_index().is_some());
        views.push((run.store.state.view(), expected));
        views.iter().for_each(|(view, expected)| assert_finds(view, expected));
    }
}

#[tokio::test]
async fn snapshots_and_restarts_rebuild_the_index() {
    let mut run = with_tokens(vec![issue(1, None), issue(2, Some(1))]).await;
    for step in [Step::Crash, Step::Restart] {
        run = run.step(step).await;
        assert!(run.store.state.view().token_index().is_some());
        assert_finds(&run.store.state.view(), &[1, 2]);
    }
    let mut follower = with_tokens(vec![issue(3, None)]).await.store;
    let snapshot = run.store.machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    follower.machine.install_snapshot(&snapshot.meta, snapshot.snapshot).await.unwrap();
    assert!(follower.state.view().token_index().is_some());
    assert_finds(&follower.state.view(), &[1, 2]);
}
