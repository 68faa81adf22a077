//! Tests for policies, service tokens and cluster settings.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod bearers;
mod chosen_ids;
mod cluster_settings;
mod engines;
mod golden;
mod identities;
mod login_source;
mod mounts;
mod one_time;
mod policies;
mod quotas;
mod record_owners;
mod rewind;
mod rights;
mod sealed;
mod service_tokens;
mod usage;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use super::tests::fingerprint;
use super::*;
use crate::grant::GrantMac;
use crate::limits::SWEPT_ACCESS_MAX;
use crate::name::{RoleName, TokenName};
use crate::policy_name::{PolicyName, PolicyNames};
use crate::service_token::{Accessor, ServiceToken, TokenGrant, TokenMetadata, TokenParent, TokenText};
use crate::state::content::{self, ContentRecord};
use crate::state::slot::OTHER_SLOT;
use crate::state::table::Tag;
use crate::state::{
    Authenticated, BearerRefusal, Effect, FEATURE_LEVEL, Outcome, Refusal, Slot, StateFault, apply,
    authenticate, table,
};
use crate::token::TokenFingerprint;

type Table = BTreeMap<Vec<u8>, Vec<u8>>;

const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 7));
const MAC: GrantMac = GrantMac::from_bytes([9; 32]);

/// A vault with the admin token `bootstrap-admin`, whose fingerprint is derived from 0.
#[derive(Clone)]
struct Vault {
    rows: Table,
    now_ms: u64,
}

impl Vault {
    fn new() -> Vault {
        let mut vault = Vault { rows: Table::new(), now_ms: 1_000_000 };
        vault.run(Command::InitializeCluster(InitializeCluster { cluster_id: [1; 16] })).unwrap();
        vault.run(Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FEATURE_LEVEL })).unwrap();
        vault.run(Command::Bootstrap(Bootstrap { fingerprint: fingerprint(0), mac: Some(MAC) })).unwrap();
        vault
    }

    fn run(&mut self, command: Command) -> Result<Effect, Refusal> {
        let proposal = Proposal { stamp: self.now(), command, origin: None };
        let decoded = Proposal::decode(&proposal.encode().unwrap()).unwrap();
        assert_eq!(decoded, proposal);
        match apply(&decoded, &mut self.rows).unwrap() {
            Outcome::Applied(effect) => Ok(effect),
            Outcome::Refused(refusal) => Err(refusal),
        }
    }

    fn issue(&mut self, grant: TokenGrant) -> Result<ServiceToken, Refusal> {
        self.service_token(Command::IssueServiceToken(IssueServiceToken {
            grant,
            mac: MAC,
            entity_change: None,
            charge: None,
        }))
    }

    fn revoke(&mut self, accessor: Accessor) -> Result<ServiceToken, Refusal> {
        self.service_token(Command::RevokeServiceToken(RevokeServiceToken::new(accessor)))
    }

    fn renew(&mut self, accessor: Accessor, expires_at: Timestamp) -> Result<ServiceToken, Refusal> {
        let renew = RenewServiceToken { accessor, expires_at, mac: MAC };
        self.service_token(Command::RenewServiceToken(renew))
    }

    fn use_once(&mut self, accessor: Accessor) -> Result<ServiceToken, Refusal> {
        self.service_token(Command::UseServiceToken(UseServiceToken { accessor }))
    }

    fn service_token(&mut self, command: Command) -> Result<ServiceToken, Refusal> {
        match self.run(command)? {
            Effect::ServiceToken(token) => Ok(*token),
            other => panic!("{other:?}"),
        }
    }

    fn backup(&self) -> Vec<ContentRecord> {
        let mut records = Vec::new();
        content::walk(&self.visible_rows(), &mut |record| {
            records.push(record);
            Ok::<(), StateFault>(())
        })
        .unwrap();
        records
    }

    /// Runs a full restore as `caller`.
    fn restore(
        &mut self,
        records: Vec<ContentRecord>,
        revive_tokens: bool,
        caller: TokenFingerprint,
    ) -> Result<Effect, Refusal> {
        let id = [1; 16];
        self.run(Command::BeginRestore(BeginRestore { id, prefix: None, revive_tokens, is_exact: None }))
            .unwrap();
        self.run(Command::StageRecords(StageRecords { id, chunk: 0, records })).unwrap();
        let switched =
            self.run(Command::SwitchRestore(SwitchRestore { id, chunks: 1, caller, merges_with: None }));
        self.run(Command::SweepRestore(SweepRestore {})).unwrap();
        switched
    }

    /// Issues the admin token `name`.
    fn named(&mut self, name: &str, byte: u8) -> TokenParent {
        let fingerprint = fingerprint(byte);
        self.run(Command::IssueToken(IssueToken {
            name: TokenName::parse(name).unwrap(),
            permissions: RoleName::parse("admin").unwrap().into(),
            fingerprint,
            allowed_ips: None,
            expires_at: None,
            mac: Some(MAC),
        }))
        .unwrap();
        TokenParent::Named(fingerprint)
    }

    fn revoke_named(&mut self, name: &str) {
        self.run(Command::RevokeToken(RevokeToken { name: TokenName::parse(name).unwrap() })).unwrap();
    }

    /// Sweeps until nothing is due and returns the total swept.
    fn sweep(&mut self) -> u64 {
        let mut swept = 0;
        loop {
            match self.run(Command::SweepAccess(SweepAccess {})) {
                Ok(Effect::Swept(count)) if count < SWEPT_ACCESS_MAX as u64 => return swept + count,
                Ok(Effect::Swept(count)) => swept += count,
                other => panic!("{other:?}"),
            }
        }
    }

    fn authenticate(&self, fingerprint: TokenFingerprint) -> Result<Authenticated, BearerRefusal> {
        authenticate(&self.visible_rows(), &fingerprint, CLIENT, self.now()).unwrap()
    }

    fn counts(&self, token: Accessor) -> bool {
        self.authenticate(fingerprint_for(token)).is_ok()
    }

    /// The rows of policies, logins and their tokens.
    fn access_rows(&self) -> Table {
        let mut rows = self.visible_rows();
        rows.retain(|key, _| (Tag::AccessCounts as u8..OTHER_SLOT).contains(&key[0]));
        rows
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_unix_ms(self.now_ms)
    }

    /// Returns the logical rows.
    fn visible_rows(&self) -> Table {
        let active_slot = Slot::in_use(&self.rows).unwrap();
        active_slot.visible_rows(self.rows.clone().into_iter().collect()).into_iter().collect()
    }
}

fn accessor(byte: u8) -> Accessor {
    Accessor::from_bytes([byte; 16])
}

/// Derives a test token's fingerprint from its accessor.
fn fingerprint_for(accessor: Accessor) -> TokenFingerprint {
    TokenFingerprint::of(accessor.as_bytes())
}

fn text(text: &str) -> TokenText {
    TokenText::parse(text).unwrap()
}

/// Returns the grant of a non-expiring orphan token.
fn grant(accessor: Accessor) -> TokenGrant {
    TokenGrant {
        accessor,
        fingerprint: fingerprint_for(accessor),
        policies: PolicyNames::new(["app", "default"].map(policy_name)).unwrap(),
        roles: vec![],
        created_at: Timestamp::from_unix_ms(1_000_000),
        path: text("auth/token/create"),
        identity: text("token"),
        display_name: text("token"),
        metadata: TokenMetadata::default(),
        is_login: false,
        is_renewable: true,
        expires_at: None,
        ttl: None,
        explicit_max_ttl: None,
        period: None,
        uses_max: None,
        parent: None,
        allowed_ips: None,
        token_role: None,
        groups: None,
        unmapped_groups: None,
        batch: None,
        chosen_id: None,
        secret_id: None,
        has_second_factor: None,
        claims: None,
        certificates: None,
        sealed: None,
        entity: None,
        max_ttl: None,
    }
}

fn policy_name(text: &str) -> PolicyName {
    PolicyName::parse(text).unwrap()
}
