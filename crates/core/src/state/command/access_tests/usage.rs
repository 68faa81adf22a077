//! Tests for owners and their quotas.

use super::login_source::user;
use super::one_time::response;
use super::*;
use crate::auth::{AuthMethod, AuthName, SettingKind};
use crate::identity::IdentityId;
use crate::limits::{ADMIN_EXTRA_TOKENS, ADMIN_RESERVE_TOKENS, CHARGED_BYTES_MIN, SERVICE_TOKENS_MAX};
use crate::mount::MountId;
use crate::secret::{SecretFormat, SecretId, SecretKind};
use crate::state::command::tests::{sealed, secret_name};
use crate::state::held::{self, Item};
use crate::state::table::one_time::OneTimeResponse;
use crate::state::table::{access_counts, holdings, meta};
use crate::state::{OWNERS_SINCE, owners};
use crate::time::Seconds;
use crate::usage::{Owner, Ownership, Quotas, Resource};

fn issue(number: u64, owner: &str, purpose: TokenPurpose) -> Command {
    let grant = grant(Accessor::from_bytes(u128::from(number).to_be_bytes()));
    let ownership = Ownership { owner: Owner::parse(owner).unwrap(), creates_for: None };
    let charge = Some(TokenCharge { ownership, purpose });
    Command::IssueServiceToken(IssueServiceToken { grant, mac: MAC, entity_change: None, charge })
}

fn wrap(code: u8) -> Command {
    let response = OneTimeResponse { owner: Some(Owner::anonymous()), ..response(code) };
    Command::PutOneTime(PutOneTime { response, replaces: None })
}

fn cubbyhole_write(token: Accessor) -> Command {
    Command::CreateSecret(CreateSecret {
        name: secret_name("a").in_mount(Some(MountId::Cubbyhole(fingerprint_for(token)))),
        id: SecretId::from_bytes([7; 16]),
        kind: SecretKind::Manual,
        format: SecretFormat::Map,
        description: None,
        rotation_interval: None,
        grace_period: Seconds::ZERO,
        sealed: sealed(1),
        target: None,
        generator: None,
        author: None,
        history: None,
        is_supplied: None,
    })
}

fn set_token_quota(tokens: u64) -> Command {
    Command::Usage(UsageCommand::SetQuotas(Quotas { tokens, ..Quotas::default() }))
}

impl Vault {
    fn holders(&self, resource: Resource) -> Vec<String> {
        let found = holdings::largest(&self.visible_rows(), resource, 10).unwrap();
        found.iter().map(|(owner, amount)| format!("{owner} {amount}")).collect()
    }

    /// Runs a command on all items of all resources.
    fn run_on_items(&mut self, command: fn(Vec<Item>) -> UsageCommand) -> Effect {
        let pages = Resource::ALL.map(|resource| held::page(&self.visible_rows(), resource, None).unwrap());
        self.run(Command::Usage(command(pages.concat().into_iter().map(|(item, _)| item).collect()))).unwrap()
    }

    /// Issues token 1 for a login as `ada`, and its child 2 with the `root` policy. Neither has an owner.
    fn log_in_with_child(&mut self) {
        self.enable("people", AuthMethod::UserPass);
        self.put_setting("people", "ada", user());
        self.issue_to(1, "auth/people/login/ada", ("username", "ada"));
        let policies = PolicyNames::new([policy_name("root")]).unwrap();
        self.issue(TokenGrant {
            parent: Some(TokenParent::Service(accessor(1))),
            policies,
            ..grant(accessor(2))
        })
        .unwrap();
    }
}

#[test]
fn admin_logins_exceed_a_quota_by_a_bounded_amount() {
    let mut vault = Vault::new();
    vault.run(set_token_quota(1)).unwrap();
    let mut numbers = 0..;
    let mut accepted = |owner, purpose| {
        numbers
            .by_ref()
            .take(2_000)
            .take_while(|number| vault.run(issue(*number, owner, purpose)).is_ok())
            .count() as u64
    };
    assert_eq!(accepted("login:oidc/staff", TokenPurpose::Login), 1);
    assert_eq!(accepted("login:oidc/staff", TokenPurpose::Delegation), 0);
    assert_eq!(accepted("login:oidc/staff", TokenPurpose::AdminLogin), ADMIN_EXTRA_TOKENS);
    assert_eq!(accepted("login:a/other", TokenPurpose::Login), 1);
    assert_eq!(vault.holders(Resource::Tokens), ["login:oidc/staff 1001", "login:a/other 1"]);
    assert_eq!(holdings::largest(&vault.rows, Resource::Tokens, 1).unwrap()[0].1, 1_001);
}

#[test]
fn last_tokens_are_reserved_for_admin_logins() {
    let mut vault = Vault::new();
    for (number, (free, purpose, is_issued)) in (0..).zip([
        (ADMIN_RESERVE_TOKENS + 1, TokenPurpose::Login, true),
        (ADMIN_RESERVE_TOKENS, TokenPurpose::Login, false),
        (ADMIN_RESERVE_TOKENS, TokenPurpose::Delegation, false),
        (1, TokenPurpose::AdminLogin, true),
        (0, TokenPurpose::AdminLogin, false),
    ]) {
        access_counts::change(&mut vault.rows, |counts| counts.service_tokens = SERVICE_TOKENS_MAX - free)
            .unwrap();
        let refusal = vault.run(issue(number, "token:a", purpose)).err();
        assert_eq!(refusal, (!is_issued).then_some(Refusal::TooManyServiceTokens), "{free} {purpose:?}");
    }
}

#[test]
fn clients_of_a_shared_role_own_what_they_create() {
    let (id, metadata) =
        (IdentityId::from_bytes([1; 16]), TokenMetadata::parse([("role", "staff")]).unwrap());
    let grant = TokenGrant { entity: Some(id), metadata, ..grant(accessor(1)) };
    let found = owners::of_login(&grant, &AuthName::parse("oidc").unwrap(), AuthMethod::Jwt);
    assert_eq!(
        (found.owner.as_str(), found.creates_for.unwrap().as_entity()),
        ("login:oidc/staff", Some(id))
    );
}

/// Older members ignore the new fields, so they must leave no trace until the level is raised.
#[test]
fn owners_are_ignored_before_an_upgrade_and_assigned_after_it() {
    let mut vault = Vault::new();
    let cluster =
        meta::Cluster { feature_level: OWNERS_SINCE - 1, ..meta::cluster(&vault.rows).unwrap().unwrap() };
    meta::put_cluster(&mut vault.rows, &cluster).unwrap();
    vault.log_in_with_child();
    vault.run(cubbyhole_write(accessor(2))).unwrap();
    let mut older = vault.clone();
    vault.run(issue(0, "token:a", TokenPurpose::Login)).unwrap();
    vault.run(wrap(1)).unwrap();
    older.issue(grant(accessor(0))).unwrap();
    older.wrap(response(1)).unwrap();
    assert_eq!(vault.rows, older.rows);
    assert!(vault.rows.keys().all(|key| key[0] < Tag::Holdings as u8));

    vault.run(Command::RaiseFeatureLevel(RaiseFeatureLevel { level: OWNERS_SINCE })).unwrap();
    vault.run(set_token_quota(1)).unwrap();
    for _ in 0..2 {
        vault.run_on_items(UsageCommand::Assign);
        assert_eq!(vault.holders(Resource::Tokens), ["login:people/ada 2", "unknown 1"]);
        assert_eq!(vault.holders(Resource::OneTime), [format!("unknown {CHARGED_BYTES_MIN}")]);
        assert_eq!(vault.holders(Resource::Cubbyhole), [format!("login:people/ada {CHARGED_BYTES_MIN}")]);
    }
    assert!(vault.counts(accessor(2)), "a token beyond the quota stays valid");
    assert_eq!(vault.run_on_items(UsageCommand::Free), Effect::Swept(5));
    assert!(vault.rows.keys().all(|key| key[0] < Tag::Holdings as u8));
}

#[test]
fn reclaims_only_dead_tokens() {
    let mut vault = Vault::new();
    vault.log_in_with_child();
    assert_eq!(vault.run_on_items(UsageCommand::Reclaim), Effect::Swept(0));
    vault.delete_setting("people", SettingKind::User, "ada");
    vault.put_setting("people", "ada", user());
    vault.issue_to(3, "auth/people/login/ada", ("username", "ada"));
    assert_eq!(vault.run_on_items(UsageCommand::Reclaim), Effect::Swept(2));
    assert!(vault.counts(accessor(3)));
}

#[test]
fn reclaim_spares_the_caller_of_a_recent_restore() {
    let mut vault = Vault::new();
    let backup = vault.backup();
    vault.log_in_with_child();
    vault.restore(backup, false, fingerprint_for(accessor(2))).unwrap();
    assert_eq!(vault.run_on_items(UsageCommand::Reclaim), Effect::Swept(0));
    vault.now_ms += 3_600_000;
    assert_eq!(vault.run_on_items(UsageCommand::Reclaim), Effect::Swept(2));
}

#[test]
fn small_sweep_stops_at_its_limit() {
    let mut vault = Vault::new();
    (0..3).for_each(|code| drop(vault.run(wrap(code)).unwrap()));
    vault.now_ms += 60_000;
    assert_eq!(vault.run(Command::Usage(UsageCommand::Sweep(2))), Ok(Effect::Swept(2)));
    assert_eq!(vault.holders(Resource::OneTime), [format!("anonymous {CHARGED_BYTES_MIN}")]);
}

#[test]
fn level_14_encoding_is_stable() {
    let items = || {
        vec![Item::Token(accessor(9)), Item::OneTime(fingerprint(9)), Item::CubbyholeSecret(secret_name("a"))]
    };
    let new = [
        UsageCommand::SetQuotas(Quotas::default()),
        UsageCommand::Assign(items()),
        UsageCommand::Reclaim(items()),
        UsageCommand::Free(items()),
        UsageCommand::Sweep(1),
    ]
    .map(Command::Usage);
    let (mut vault, mut lines) = (Vault::new(), Vec::new());
    for command in new.into_iter().chain([
        issue(0, "token:a", TokenPurpose::AdminLogin),
        wrap(1),
        cubbyhole_write(accessor(0)),
    ]) {
        lines.push(hex::encode(minicbor::to_vec(&command).unwrap()));
        vault.run(command).unwrap();
    }
    lines.extend(
        vault.access_rows().iter().map(|(key, row)| format!("{} {}", hex::encode(key), hex::encode(row))),
    );
    let expected = include_str!("../../../../tests/vectors/usage_level_14.txt");
    assert!(expected.lines().skip(1).eq(&lines), "\n{}\n", lines.join("\n"));
}
