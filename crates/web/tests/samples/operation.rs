use hyperion_vault_app::problem::{Cause, Code, FixCommand, Problem, Subject};
use hyperion_vault_core::mount::BUILT_IN_MOUNT;
use hyperion_vault_web::view::{
    Alert, Attention, Audit, AuditFilter, AuditOutcome, AuditRecord, AuditResource, Field, Findings, Health,
    Integrity, KmsStatus, Lockout, Node, NodeState, RecoveryKey, Rewrapping, Rotations, SilenceRow, Trail,
};

use super::{DAY, HOUR, MINUTE, Sample, Text, ago, ahead, frame, sample};

pub(super) fn samples(text: Text) -> Vec<Sample> {
    let filter = AuditFilter {
        name: text("db"),
        path: text("/secret/shop/db"),
        actor: text("ci/deploy"),
        person: text("ada"),
        action: text("read"),
        outcome: text("done"),
        since: text("week"),
    };
    let healthy = Health {
        findings: Findings::default(),
        lockouts: Vec::new(),
        rotations: Rotations::default(),
        leases: None,
        last_backup: None,
        ..health(text)
    };
    let adding = Health {
        new_node_id: Field::with_error(text("3"), text("Node 3 already exists.")),
        keys: KmsStatus {
            recovery: RecoveryKey::Complete,
            master_key: text("local"),
            rewrapping: Rewrapping::Done { at: Some(ago(9 * DAY)) },
        },
        ..health(text)
    };
    vec![
        sample("07-audit", audit(text, 50)),
        sample(
            "07-audit-none",
            Audit {
                records: Vec::new(),
                before: None,
                filter,
                integrity: Integrity::Unconfirmed,
                ..audit(text, 0)
            },
        ),
        sample("07-audit-broken", Audit { integrity: Integrity::Broken { node: 3 }, ..audit(text, 6) }),
        sample("07-audit-silent", Audit { unreachable: vec![2, 3], ..audit(text, 6) }),
        sample("08-health", health(text)),
        sample("08-health-well", healthy),
        sample("08-health-bad", Health { findings: findings(text), ..health(text) }),
        sample("08-health-adding", adding),
        sample("08-fragment-attention", Attention { frame: frame(text), findings: findings(text) }),
    ]
}

fn audit(text: Text, count: usize) -> Audit {
    let trail = |node, first, last, head: &str| Trail {
        node,
        is_this_node: node == 1,
        first,
        last,
        since: (node != 2).then(|| ago(1_000_000)),
        archived_since: (node == 3).then(|| ago(30_000_000)),
        confirmed_at: (node != 3).then(|| ago(9)),
        head: text(head),
    };
    Audit {
        frame: frame(text),
        integrity: Integrity::Anchored { up_to: 412_903, at: ago(12) },
        trails: vec![
            trail(1, 1, 412_903, "9f2c 41d0 77ab e3b8"),
            trail(2, 1, 398_117, "04be c95a 1f60 2d7e"),
            trail(3, 88_001, 401_554, "d81e 6b3f a402 95cc"),
        ],
        filter: AuditFilter::default(),
        records: (0..count as u64).map(|number| record(text, number)).collect(),
        unreachable: Vec::new(),
        before: Some(text("1.412853-2.398100")),
    }
}

fn record(text: Text, number: u64) -> AuditRecord {
    let secret = |name: &str, version: Option<u64>| AuditResource::Secret {
        mount: BUILT_IN_MOUNT.into(),
        name: text(name),
        version,
        exists: version.is_some(),
    };
    let refused = |reason: &str| AuditOutcome::Rejected { reason: text(reason) };
    let (actor, action, about, outcome, from) = match number % 8 {
        0 => (
            "orders-api",
            "secret.read",
            secret("orders-api/prod/orders-db", Some(14)),
            AuditOutcome::Succeeded,
            "10.4.1.17",
        ),
        1 => (
            "support-tier2",
            "secret.read",
            secret("payments/prod/STRIPE_SECRET_KEY", None),
            refused("no rule grants it"),
            "10.9.3.2",
        ),
        2 => (
            "ci/deploy",
            "secret.update",
            secret("orders-api/prod/env", Some(8)),
            AuditOutcome::Succeeded,
            "10.7.0.12",
        ),
        3 => (
            "anonymous",
            "secret.read",
            secret("admin/password", None),
            refused("address not allowed"),
            "192.0.2.77",
        ),
        4 => (
            "system:rotation",
            "secret.rotate",
            secret("orders-api/prod/orders-db-reporting", None),
            AuditOutcome::Failed { reason: text("the database is unreachable") },
            "",
        ),
        5 => (
            "platform-oncall",
            "token.issue",
            AuditResource::Other { name: text("backup-nightly") },
            AuditOutcome::Succeeded,
            "10.9.0.14",
        ),
        6 => (
            "data-platform-scheduler",
            "secret.read",
            secret(
                "data-platform/airflow/connections/read-only-replica-for-quarterly-finance-exports",
                Some(3),
            ),
            AuditOutcome::Succeeded,
            "2001:db8:4:17:0:12ff:fe34:5678",
        ),
        _ => ("platform-oncall", "audit.read", AuditResource::Nothing, AuditOutcome::Succeeded, "10.9.0.14"),
    };
    AuditRecord {
        at: ago(number * 23 * MINUTE + 38),
        actor: text(actor),
        action: text(action),
        about,
        notes: Vec::from_iter((action == "token.issue").then(|| text("token deploy gained role payroll"))),
        outcome,
        from: text(from),
    }
}

fn findings(text: Text) -> Findings {
    let alert = |code, subject, cause, fix, command: Option<&'static str>| {
        let since = ago(3 * HOUR + 30 * MINUTE);
        let command = command.map(text).map(FixCommand::Literal);
        let cause = Cause::Sentences(text(cause));
        Alert {
            problem: Problem {
                code,
                subject,
                since,
                deadline: None,
                memo: Vec::new(),
                trail: None,
                cause,
                fix: text(fix),
                command,
            },
        }
    };
    let name = text("orders-api/prod/orders-db-reporting");
    let alerts = vec![
        alert(
            Code::RotationFailing,
            Subject::Secret { mount: BUILT_IN_MOUNT.into(), name, key: None },
            "The database at reporting-db.internal:5432 is unreachable.",
            "Repair the database, then rotate the secret.",
            Some("hyperion-vault secret rotate /secret/orders-api/prod/orders-db-reporting"),
        ),
        alert(Code::NodeUnreachable, Subject::Node(2), "It has not responded.", "Start the node.", None),
        alert(
            Code::RevocationOverdue,
            Subject::Cluster,
            "1,204 leases have ended.",
            "Repair the database.",
            None,
        ),
        alert(
            Code::EnginesPaused,
            Subject::Cluster,
            "This cluster was restored.",
            "Stop the original.",
            None,
        ),
        alert(
            Code::TokenExpiring,
            Subject::Token(text("dispatcher")),
            "It expires in 2 days.",
            "Replace it.",
            None,
        ),
    ];
    let accepted = SilenceRow {
        code: Code::TokenlessReads.to_string(),
        subject: None,
        until: None,
        by: text("platform-oncall"),
        reason: Some(text("The network is private.")),
    };
    let silenced = SilenceRow {
        code: Code::SlowLink.to_string(),
        subject: Some(text("node 3")),
        until: Some(ahead(2 * DAY)),
        reason: None,
        ..accepted.clone()
    };
    Findings { alerts, omitted: 1_204, silences: vec![accepted, silenced], may_resume: true }
}

fn health(text: Text) -> Health {
    let node = |id, state, clock_skew_ms| Node {
        id,
        address: text(
            [
                "vault-0.internal:8201",
                "vault-1.internal:8201",
                "vault-2.internal:8201",
                "vault-3.eu-central-1.production.internal:8201",
            ][id as usize],
        ),
        state,
        behind: (state != NodeState::Unreachable).then_some(id - 1),
        round_trip_ms: (state != NodeState::Unreachable).then_some((id - 1) * 35),
        clock_skew_ms,
        version: Some(text("1.4.0")),
        last_contact_at: Some(ago(if state == NodeState::Unreachable { HOUR } else { 0 })),
    };
    let mut alerts = findings(text).alerts;
    alerts.truncate(2);
    Health {
        frame: frame(text),
        problem: None,
        findings: Findings { alerts, ..Findings::default() },
        is_committing: true,
        nodes: vec![
            node(1, NodeState::Leader, Some(2)),
            node(2, NodeState::Unreachable, None),
            node(3, NodeState::Learner, Some(-11)),
        ],
        new_node_id: Field::default(),
        new_node_address: Field::default(),
        rotations: Rotations {
            secrets: 631,
            last: Some((text("orders-api/prod/orders-db"), ago(2 * HOUR))),
            next: Some((text("storefront/prod/cache-auth"), ahead(14 * MINUTE))),
        },
        leases: Some(18_310),
        last_backup: Some(ago(6 * HOUR)),
        keys: KmsStatus {
            recovery: RecoveryKey::Partial { covered: 120, versions: 4_000 },
            master_key: text("alias/vault-production"),
            rewrapping: Rewrapping::Pending { done: 6_420, versions: 9_874, is_running: false },
        },
        lockouts: vec![
            Lockout { address: text("192.0.2.77"), blocks: text("userpass/ada"), until: ahead(9 * MINUTE) },
            Lockout {
                address: text("2001:db8:4:17::/64"),
                blocks: text("address"),
                until: ahead(2 * MINUTE),
            },
        ],
    }
}
