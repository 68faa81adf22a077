//! An attacker who can write a node's disk or Raft log but has no key cannot forge roles or tokens.
//!
//! The attacker knows the format, can compute checksums and holds unprivileged tokens. They can still:
//! - restore an older version of a role or token row (see `row_rollback_is_not_detected`);
//! - deny access by deleting rows or marking tokens as revoked;
//! - delete the bootstrap marker and all admin tokens, so that this node accepts its configured bootstrap token
//!   again, even if it was revoked.

use std::net::IpAddr;

use hyperion_vault_app::access::authentication::PresentedToken;
use hyperion_vault_app::error::{AppError, TokenProblem};
use hyperion_vault_app::jobs::Job;
use hyperion_vault_app::ports::Consensus;
use hyperion_vault_audit::{Action, Outcome as AuditOutcome};
use hyperion_vault_core::grant::GrantMac;
use hyperion_vault_core::policy::{Action as Right, Role};
use hyperion_vault_core::state::command::{Bootstrap, CreateRole, IssueToken, SetRules};
use hyperion_vault_core::state::{Command, Outcome};
use hyperion_vault_core::time::{Seconds, Timestamp};
use hyperion_vault_core::token::{Token, TokenFingerprint};
use hyperion_vault_fixtures::clock::START_MS;

use crate::fixtures::disk::{Table, edit, put, record};
use crate::fixtures::grants::{ADMIN, CLIENT, Node, TestEnv, permit, role, rule, token};

/// Table key prefixes.
const ROLES: u8 = 6;
const TOKENS: u8 = 7;
const FINGERPRINTS: u8 = 8;

/// A token that the vault never issued.
const FORGED_TOKEN: &str = "hvt_a-token-that-its-holder-made-up";

/// A vault with two roles and a token of each.
struct Fixture {
    env: TestEnv,
    node: Node,
    /// May update `app/*`.
    worker: String,
    /// Has an admin role.
    custom_admin: String,
    revoked: String,
}

impl Fixture {
    async fn new() -> Fixture {
        let env = TestEnv::new();
        let node = env.started().await;
        node.create_role("ops", false, vec![rule(Right::Update, "app/*")]).await;
        node.create_role("custom-admins", true, Vec::new()).await;
        let worker = node.issue("worker", "ops").await;
        let custom_admin = node.issue("custom-admin", "custom-admins").await;
        let revoked = node.issue("revoked", "custom-admins").await;
        node.tokens.revoke(permit(), token("revoked"), &mut node.audit_context()).await.unwrap();
        assert!(node.may(&worker, Right::Update, "app/x") && !node.may(&worker, Right::Read, "app/x"));
        assert!(node.authenticate(&custom_admin).unwrap().authorize_admin().is_ok());
        assert!(node.authenticate(ADMIN).unwrap().authorize_admin().is_ok());
        let fixture = Fixture { env, node, worker, custom_admin, revoked };
        assert_eq!(fixture.alerts().await, [], "unexpected alert before tampering");
        fixture
    }

    fn write(&self, change: impl FnOnce(&mut Table)) {
        let mut rows = self.env.disk.rows();
        change(&mut rows);
        self.env.disk.overwrite(rows);
    }

    /// Runs the integrity check and returns the name and detail of each new audit record.
    async fn alerts(&self) -> Vec<(String, String)> {
        let before = self.env.records().len();
        self.node.check.round().await;
        let records = self.env.records().split_off(before);
        assert!(
            records.iter().all(|record| {
                (record.action, record.outcome) == (Action::GrantsCheck, AuditOutcome::Error)
            })
        );
        let records = records.into_iter();
        records.map(|record| (record.name.unwrap(), record.detail.unwrap().into_owned())).collect()
    }

    /// Asserts that `tokens` are rejected and that each `altered` row is reported once.
    async fn assert_rejected(&self, tokens: &[&str], altered: &[(&str, &str)], case: &str) {
        for token in tokens {
            let result = self.node.authenticate(token);
            assert!(matches!(result, Err(AppError::Unauthenticated { .. })), "{case}: {result:?}");
        }
        let owned = |(name, detail): &(&str, &str)| ((*name).to_owned(), (*detail).to_owned());
        let altered: Vec<_> = altered.iter().map(owned).collect();
        assert_eq!(self.alerts().await, altered, "{case}");
        assert_eq!(self.node.grants.altered(), altered.len() as u64, "{case}");
        assert_eq!(self.alerts().await, [], "{case}: reported twice");
    }
}

fn role_key(name: &str) -> Vec<u8> {
    [&[ROLES], name.as_bytes()].concat()
}

fn token_key(name: &str) -> Vec<u8> {
    [&[TOKENS], name.as_bytes()].concat()
}

/// Points the fingerprint index entry of `bearer` at the token `name`.
fn index(rows: &mut Table, bearer: &str, name: &str) {
    let key = [&[FINGERPRINTS], TokenFingerprint::of(bearer.as_bytes()).as_bytes().as_slice()].concat();
    put(rows, &key, &token(name));
}

const ROLE: &str = "altered role row";
const TOKEN: &str = "altered token row";

#[tokio::test]
async fn rejects_escalated_role() {
    type Change = (&'static str, fn(&mut Role, &Role));
    let changes: [Change; 6] = [
        ("made an admin", |ops, _| ops.is_admin = true),
        ("made an admin, with an admin role's MAC", |ops, admin_role| {
            (ops.is_admin, ops.mac) = (true, admin_role.mac);
        }),
        ("rules widened", |ops, _| ops.rules = vec![rule(Right::Any, "*")]),
        ("a rule more", |ops, _| ops.rules.push(rule(Right::Read, "extra rule"))),
        ("without a MAC", |ops, _| ops.mac = None),
        ("an admin role under its name", |ops, admin_role| {
            *ops = Role { name: ops.name.clone(), ..admin_role.clone() };
        }),
    ];
    for (case, change) in changes {
        let fixture = Fixture::new().await;
        fixture.write(|rows| {
            let admin_role = record::<Role>(rows, &role_key("custom-admins"));
            edit(rows, &role_key("ops"), |ops: &mut Role| change(ops, &admin_role));
        });
        fixture.assert_rejected(&[&fixture.worker], &[("ops", ROLE)], case).await;
        assert!(
            fixture.node.authenticate(&fixture.custom_admin).is_ok(),
            "unmodified tokens should still work"
        );
    }
}

#[tokio::test]
async fn rejects_escalated_token() {
    type Change = (&'static str, fn(&mut Token, &Token));
    let changes: [Change; 7] = [
        ("another role", |worker, _| worker.permissions = role("admin").into()),
        ("another role, with a copied MAC", |worker, custom_admin| {
            (worker.permissions, worker.mac) = (custom_admin.permissions.clone(), custom_admin.mac);
        }),
        ("expires later", |worker, _| {
            worker.expires_at = worker.expires_at.map(|at| at.plus(Seconds::new(1)));
        }),
        ("never expires", |worker, _| worker.expires_at = None),
        ("allowed from anywhere", |worker, _| worker.allowed_ips = None),
        ("extra allowed network", |worker, _| {
            worker.allowed_ips.as_mut().unwrap().push("10.0.0.0/8".to_owned());
        }),
        ("without a MAC", |worker, _| worker.mac = None),
    ];
    for (case, change) in changes {
        let fixture = Fixture::new().await;
        fixture.write(|rows| {
            let custom_admin = record::<Token>(rows, &token_key("custom-admin"));
            edit(rows, &token_key("worker"), |worker: &mut Token| change(worker, &custom_admin));
        });
        fixture.assert_rejected(&[&fixture.worker], &[("worker", TOKEN)], case).await;
    }
}

#[tokio::test]
async fn rejects_planted_token() {
    let macs: [fn(&Table) -> Option<GrantMac>; 3] = [
        |_| None,
        |_| Some(GrantMac::from_bytes([7; 32])),
        |rows| record::<Token>(rows, &token_key("bootstrap-admin")).mac,
    ];
    for mac in macs {
        let fixture = Fixture::new().await;
        fixture.write(|rows| {
            let admin = record::<Token>(rows, &token_key("bootstrap-admin"));
            let fingerprint = TokenFingerprint::of(FORGED_TOKEN.as_bytes());
            let planted = Token { name: token("planted"), fingerprint, mac: mac(rows), ..admin };
            put(rows, &token_key("planted"), &planted);
            index(rows, FORGED_TOKEN, "planted");
        });
        fixture.assert_rejected(&[FORGED_TOKEN], &[("planted", TOKEN)], "planted").await;
    }
}

#[tokio::test]
async fn rejects_replaced_fingerprint() {
    let fixture = Fixture::new().await;
    fixture.write(|rows| {
        edit(rows, &token_key("bootstrap-admin"), |admin: &mut Token| {
            admin.fingerprint = TokenFingerprint::of(FORGED_TOKEN.as_bytes());
        });
        index(rows, FORGED_TOKEN, "bootstrap-admin");
    });
    fixture.assert_rejected(&[FORGED_TOKEN, ADMIN], &[("bootstrap-admin", TOKEN)], "fingerprint").await;
}

/// The forged index entry points to a row with a different fingerprint.
#[tokio::test]
async fn rejects_forged_index_entry() {
    let fixture = Fixture::new().await;
    fixture.write(|rows| index(rows, FORGED_TOKEN, "bootstrap-admin"));
    fixture.assert_rejected(&[FORGED_TOKEN], &[], "index").await;
    assert!(fixture.node.authenticate(ADMIN).is_ok());
}

#[tokio::test]
async fn rejects_planted_admin_role() {
    let fixture = Fixture::new().await;
    fixture.write(|rows| {
        let admin_role = record::<Role>(rows, &role_key("custom-admins"));
        put(rows, &role_key("planted"), &Role { name: role("planted"), ..admin_role });
    });
    // Even a genuine token gains nothing from the forged role.
    let misled = fixture.node.issue("misled", "planted").await;
    fixture.assert_rejected(&[&misled], &[("planted", ROLE)], "planted").await;
}

#[tokio::test]
async fn rejects_swapped_rows() {
    let fixture = Fixture::new().await;
    fixture.write(|rows| {
        let (ops, admin_role) =
            (record::<Role>(rows, &role_key("ops")), record(rows, &role_key("custom-admins")));
        put(rows, &role_key("ops"), &Role { name: role("ops"), ..admin_role });
        put(rows, &role_key("custom-admins"), &Role { name: role("custom-admins"), ..ops });
        let (worker, custom_admin) =
            (record::<Token>(rows, &token_key("worker")), record(rows, &token_key("custom-admin")));
        put(rows, &token_key("worker"), &Token { name: token("worker"), ..custom_admin });
        put(rows, &token_key("custom-admin"), &Token { name: token("custom-admin"), ..worker });
        index(rows, &fixture.worker, "custom-admin");
        index(rows, &fixture.custom_admin, "worker");
    });
    let altered = [("custom-admins", ROLE), ("ops", ROLE), ("custom-admin", TOKEN), ("worker", TOKEN)];
    fixture.assert_rejected(&[&fixture.worker, &fixture.custom_admin], &altered, "swapped").await;
}

#[tokio::test]
async fn a_pass_takes_steps_until_it_finds_an_altered_row() {
    const FORGED: u64 = 600;
    let fixture = Fixture::new().await;
    fixture.write(|rows| {
        let original = record::<Role>(rows, &role_key("ops"));
        for name in (0..FORGED).map(|number| format!("forged-{number}")) {
            put(rows, &role_key(&name), &Role { name: role(&name), ..original.clone() });
        }
    });
    let check = &fixture.node.check;
    let pauses = [check.round().await, check.round().await];
    assert_eq!(pauses.map(|pause| pause.as_millis()), [250, 59_750]);
    assert_eq!(fixture.node.grants.altered(), FORGED);
    check.round().await;
    assert_eq!(fixture.node.grants.altered(), FORGED, "an unfinished pass must not lower the count");
}

/// A row whose name does not match its key is treated as corruption.
#[tokio::test]
async fn reports_row_under_wrong_key() {
    let fixture = Fixture::new().await;
    fixture.write(|rows| {
        let admin_role = record::<Role>(rows, &role_key("custom-admins"));
        put(rows, &role_key("ops"), &admin_role);
    });
    assert!(matches!(fixture.node.authenticate(&fixture.worker), Err(AppError::Internal { .. })));
    fixture.node.check.round().await;
    assert_eq!(fixture.node.grants.altered(), 1, "an unreadable row counts as altered");
}

#[tokio::test]
async fn rejects_token_with_removed_revocation() {
    let fixture = Fixture::new().await;
    fixture.write(|rows| {
        let custom_admin = record::<Token>(rows, &token_key("custom-admin"));
        edit(rows, &token_key("revoked"), |revoked: &mut Token| {
            (revoked.revoked_at, revoked.mac) = (None, custom_admin.mac);
        });
    });
    fixture.assert_rejected(&[&fixture.revoked], &[("revoked", TOKEN)], "revived").await;
}

/// A genuine revocation removes the MAC, so a revoked row that still has one is reported.
#[tokio::test]
async fn detects_forged_revocation() {
    let fixture = Fixture::new().await;
    fixture.write(|rows| {
        edit(rows, &token_key("worker"), |worker: &mut Token| {
            worker.revoked_at = Some(Timestamp::from_unix_ms(START_MS));
        });
    });
    fixture.assert_rejected(&[&fixture.worker], &[("worker", TOKEN)], "revoked").await;
}

/// The built-in role is compared with its fixed definition instead of a MAC.
#[tokio::test]
async fn rejects_modified_built_in_role() {
    let fixture = Fixture::new().await;
    fixture.write(|rows| {
        let admin_role = record::<Role>(rows, &role_key("custom-admins"));
        edit(rows, &role_key("admin"), |admin: &mut Role| admin.mac = admin_role.mac);
    });
    fixture.assert_rejected(&[ADMIN], &[("admin", ROLE)], "the built-in role").await;
}

#[tokio::test]
async fn rejects_grants_forged_in_raft_log() {
    let fixture = Fixture::new().await;
    let fingerprint = TokenFingerprint::of(FORGED_TOKEN.as_bytes());
    let rows = fixture.env.disk.rows();
    let mac = record::<Token>(&rows, &token_key("bootstrap-admin")).mac;
    let issue = |name: &str, role_name: &str, mac| {
        let (name, role) = (token(name), role(role_name));
        Command::IssueToken(IssueToken {
            name,
            permissions: role.into(),
            fingerprint,
            allowed_ips: None,
            expires_at: None,
            mac,
        })
    };
    let commands = [
        issue("forged", "admin", mac),
        Command::CreateRole(CreateRole {
            name: role("forged"),
            description: None,
            is_admin: true,
            rules: Vec::new(),
            mac: record::<Role>(&rows, &role_key("custom-admins")).mac,
        }),
        Command::SetRules(SetRules {
            name: role("ops"),
            rules: vec![rule(Right::Any, "*")],
            mac: record::<Role>(&rows, &role_key("ops")).mac,
            created_at: None,
        }),
    ];
    for command in commands {
        assert!(matches!(fixture.env.disk.propose(command).await, Ok(Outcome::Applied(_))));
    }
    let altered = [("forged", ROLE), ("ops", ROLE), ("forged", TOKEN)];
    fixture.assert_rejected(&[FORGED_TOKEN, &fixture.worker], &altered, "the log").await;
}

/// To stay deterministic, the state machine ignores MACs when checking for a live admin token. A forged row can
/// therefore block bootstrap, but it is detected and grants no access.
#[tokio::test]
async fn rejects_forged_bootstrap() {
    let fixture = Fixture::new().await;
    for name in ["bootstrap-admin", "custom-admin"] {
        fixture.node.tokens.revoke(permit(), token(name), &mut fixture.node.audit_context()).await.unwrap();
    }
    let fingerprint = TokenFingerprint::of(FORGED_TOKEN.as_bytes());
    let forged = Bootstrap { fingerprint, mac: Some(GrantMac::from_bytes([7; 32])) };
    let outcome = fixture.env.disk.propose(Command::Bootstrap(forged)).await;
    assert!(matches!(outcome, Ok(Outcome::Applied(_))));
    fixture.assert_rejected(&[FORGED_TOKEN], &[("bootstrap-admin", TOKEN)], "bootstrap").await;
}

/// Updating a role must not sign a forged admin flag.
#[tokio::test]
async fn altered_role_can_only_be_deleted() {
    let fixture = Fixture::new().await;
    fixture.write(|rows| edit(rows, &role_key("ops"), |ops: &mut Role| ops.is_admin = true));
    let node = &fixture.node;
    let internal = |result: Result<Role, AppError>| matches!(result, Err(AppError::Internal { .. }));
    assert!(internal(node.roles.read(permit(), &role("ops"), &mut node.audit_context())));
    let rules = vec![rule(Right::Read, "app/*")];
    assert!(internal(node.roles.set_rules(permit(), role("ops"), rules, &mut node.audit_context()).await));
    let listed = node.roles.list(permit()).unwrap();
    assert_eq!(listed.iter().map(|role| role.name.as_str()).collect::<Vec<_>>(), ["admin", "custom-admins"]);
    node.tokens.revoke(permit(), token("worker"), &mut node.audit_context()).await.unwrap();
    node.roles.delete(permit(), role("ops"), &mut node.audit_context()).await.unwrap();
    assert_eq!(fixture.alerts().await, []);
}

#[tokio::test]
async fn altered_token_is_hidden_but_revocable() {
    let fixture = Fixture::new().await;
    fixture.write(|rows| {
        edit(rows, &token_key("worker"), |worker: &mut Token| worker.permissions = role("admin").into())
    });
    let listed = fixture.node.tokens.list(permit()).unwrap();
    let names: Vec<_> = listed.iter().map(|token| token.name.as_str()).collect();
    assert_eq!(names, ["bootstrap-admin", "custom-admin", "revoked"]);
    fixture.node.tokens.revoke(permit(), token("worker"), &mut fixture.node.audit_context()).await.unwrap();
    assert_eq!(fixture.alerts().await, []);
}

#[tokio::test]
async fn authentication_error_reports_altered_row() {
    let fixture = Fixture::new().await;
    fixture.write(|rows| edit(rows, &role_key("ops"), |ops: &mut Role| ops.is_admin = true));
    let result = fixture.node.authenticate(&fixture.worker);
    assert_eq!(result.unwrap_err(), AppError::Unauthenticated { detail: ROLE, token: TokenProblem::Invalid });
    let reader = fixture.node.access.admit_reader(
        Some(&PresentedToken::new(fixture.worker.as_bytes())),
        CLIENT,
        &mut fixture.node.audit_context(),
    );
    assert!(reader.is_ok(), "an altered token must not block tokenless reads");
}

#[tokio::test]
async fn genuine_grants_survive_restart() {
    let fixture = Fixture::new().await;
    let rules = vec![rule(Right::Rotate, "app/*")];
    fixture
        .node
        .roles
        .set_rules(permit(), role("ops"), rules, &mut fixture.node.audit_context())
        .await
        .unwrap();
    let restarted = fixture.env.started().await;
    assert!(restarted.may(&fixture.worker, Right::Rotate, "app/x"));
    assert!(!restarted.may(&fixture.worker, Right::Update, "app/x"));
    let elsewhere = IpAddr::from([127, 0, 0, 2]);
    let result = restarted.access.authenticate(
        Some(&PresentedToken::new(fixture.worker.as_bytes())),
        elsewhere,
        &mut restarted.audit_context(),
    );
    let detail = "token not allowed from this address";
    assert_eq!(
        result.unwrap_err(),
        AppError::Unauthenticated { detail, token: TokenProblem::Address(elsewhere) }
    );
    assert!(restarted.authenticate(&fixture.custom_admin).is_ok() && restarted.authenticate(ADMIN).is_ok());
}

/// Documents a known limitation: a node cannot detect a rollback on its own.
#[tokio::test]
async fn row_rollback_is_not_detected() {
    let fixture = Fixture::new().await;
    let before = fixture.env.disk.rows();
    let node = &fixture.node;
    node.roles.set_rules(permit(), role("ops"), Vec::new(), &mut node.audit_context()).await.unwrap();
    node.tokens.revoke(permit(), token("custom-admin"), &mut node.audit_context()).await.unwrap();
    assert!(
        !node.may(&fixture.worker, Right::Update, "app/x")
            && node.authenticate(&fixture.custom_admin).is_err()
    );
    fixture.write(|rows| {
        for key in [role_key("ops"), token_key("custom-admin")] {
            rows.insert(key.clone(), before[&key].clone());
        }
    });
    assert!(
        node.may(&fixture.worker, Right::Update, "app/x") && node.authenticate(&fixture.custom_admin).is_ok()
    );
    assert_eq!(fixture.alerts().await, []);
}
