use hyperion_vault_core::time::Seconds;
use hyperion_vault_web::view::{
    Content, Deletion, Difference, DifferenceRow, Field, Frame, Holds, Later, Made, Part, Plaintext, Reader,
    Reads, Relocate, Relocation, Reveal, Rotation, Secret, SecretRead, SecretReads, SecretRights, Shown,
    Value, ValueOf, Version, VersionState,
};

use super::{
    DAY, HOUR, MINUTE, Sample, Text, ago, ahead, all_of, frame, plain, readers_frame, sample, toast,
};

const LONG_KEY: &str = "CARRIER_LABEL_RENDERING_SERVICE_FALLBACK_ACCOUNT_OAUTH_CLIENT_SECRET_EU_CENTRAL_1";
const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\nMIIBkTCCATegAwIBAgIUK3v0H1dY8QnMZ2p7mJx4bT9cWqAwCgYIKoZIzj0EAwIw\n-----END CERTIFICATE-----";
const EVERYTHING: SecretRights = SecretRights {
    reveal: Reveal::Allowed,
    update: true,
    rotate: true,
    edit: true,
    history: true,
    delete: true,
    restore: true,
    relocate: true,
};
const NOTHING: SecretRights = SecretRights {
    reveal: Reveal::NotGranted,
    update: false,
    rotate: false,
    edit: false,
    history: true,
    delete: false,
    restore: false,
    relocate: false,
};

pub(super) fn samples(text: Text) -> Vec<Sample> {
    let open = || Content::One(Shown::Open(plain(text, "whsec_made-up_pTz4XhQ8sNc1YbJ6kV7")));
    let reason = text("the database at reporting-db.internal:5432 doesn’t answer");
    let failing = Rotation::Failing { since: ago(3 * HOUR), reason, next_attempt_at: ahead(14 * MINUTE) };
    let deletion =
        Deletion { id: text("7f3a"), at: ago(DAY), by: text("orders-release"), gone_at: ahead(29 * DAY) };
    let bytes = Content::One(Shown::Open(Plaintext::new(vec![0, 159, 146, 150, 7].into())));
    let relocate = |relocation| Relocate {
        frame: frame(text),
        name: text("orders-api/prod/env"),
        relocation,
        to: Field::wrong(text("orders-api/staging/env"), text("There is a secret of this name already.")),
        folders: all_of(text, &["orders-api/dev", "orders-api/staging"]),
    };
    vec![
        sample("03-secret", signing_key(text)),
        sample(
            "03-secret-open",
            Secret {
                content: open(),
                frame: Frame { toast: toast(text, "Rolled back to version 12"), ..frame(text) },
                ..signing_key(text)
            },
        ),
        sample("03-secret-bytes", Secret { content: bytes, rotation: Rotation::ByHand, ..signing_key(text) }),
        sample("03-secret-failing", Secret { rotation: failing, has_target: true, ..login(text) }),
        sample("03-secret-login", login(text)),
        sample("03-secret-pairs", pairs(text)),
        sample("03-secret-deleted", Secret { deletion: Some(deletion), ..signing_key(text) }),
        sample(
            "03-secret-not-granted",
            Secret {
                frame: readers_frame(text),
                may: NOTHING,
                readers: None,
                reads: Later::Hidden,
                ..pairs(text)
            },
        ),
        sample(
            "03-secret-not-from-here",
            Secret { may: SecretRights { reveal: Reveal::NotFromHere, ..EVERYTHING }, ..signing_key(text) },
        ),
        sample("03-secret-move", relocate(Relocation::Move)),
        sample("03-secret-copy", relocate(Relocation::Copy)),
        sample("03-fragment-value", ValueOf { frame: frame(text), content: open() }),
        sample(
            "03-fragment-reads",
            SecretReads { frame: frame(text), name: text("shop/db"), reads: reads(text) },
        ),
    ]
}

fn signing_key(text: Text) -> Secret {
    let version = |number, made, days, by: &str, state| Version {
        number,
        made,
        made_at: ago(days * DAY),
        made_by: text(by),
        state,
    };
    let long = "fulfilment-release-automation-for-all-carriers-in-the-eu-central-region-and-beyond";
    Secret {
        frame: frame(text),
        name: text("orders-api/prod/webhook-signing-key"),
        description: text("Signs the callbacks that shops get about their orders."),
        holds: Holds::One,
        content: Content::One(Shown::Sealed),
        rotation: Rotation::Next { last_at: ago(DAY), at: ahead(6 * DAY) },
        grace: Seconds::new(2 * DAY),
        has_target: false,
        versions: vec![
            version(14, Made::Rotated, 1, "system:rotation", VersionState::Current),
            version(13, Made::Rotated, 8, "system:rotation", VersionState::InGrace { until: ahead(DAY) }),
            version(12, Made::RolledBack { to: 10 }, 9, "platform-oncall", VersionState::Past),
            version(11, Made::Changed, 9, long, VersionState::Past),
            version(
                10,
                Made::CopiedFrom { name: text("orders-api/staging/webhook-signing-key") },
                14,
                "system:rotation",
                VersionState::Destroyed,
            ),
        ],
        past_versions_max: 5,
        difference: None,
        may: EVERYTHING,
        readers: Some(vec![
            Reader::Anybody,
            Reader::Role { name: text("orders-service"), path: Some(text("orders-api/prod/*")) },
            Reader::Role {
                name: text("webhook-dispatcher"),
                path: Some(text("orders-api/prod/webhook-signing-key")),
            },
            Reader::Role { name: text("admin"), path: None },
            Reader::Policy { name: text("ci/deploy") },
            Reader::Others,
        ]),
        reads: Later::Here(reads(text)),
        deletion: None,
        deleted_current: None,
    }
}

fn reads(text: Text) -> Reads {
    let read = |reader: &str, seconds, from: &str| SecretRead {
        reader: text(reader),
        at: ago(seconds),
        from: text(from),
        former_name: (seconds > DAY).then(|| text("orders-api/prod/signing-key")),
    };
    Reads {
        last: vec![
            read("orders-api", 240, "10.4.1.17"),
            read("webhook-dispatcher", 660, "10.4.2.5"),
            read("platform-oncall", 9 * DAY, "10.9.0.14"),
        ],
        records: 212,
    }
}

fn login(text: Text) -> Secret {
    let value = |key: &str| Value { key: text(key), shown: Shown::Sealed };
    Secret {
        name: text("orders-api/prod/orders-db-reporting"),
        description: text(""),
        holds: Holds::Login,
        content: Content::Several(vec![value("username"), value("password")]),
        reads: Later::Asked,
        ..signing_key(text)
    }
}

fn pairs(text: Text) -> Secret {
    let value = |key: &str, shown| Value { key: text(key), shown };
    let open = |value: &str| Shown::Open(plain(text, value));
    let row = |key: &str, part| DifferenceRow { key: text(key), part };
    let changed = Part::Changed { was: open("16"), is: open("24") };
    let rows = vec![
        row("LEGACY_IMPORT_PASSWORD", Part::Removed(Shown::Sealed)),
        row("DATABASE_POOL_SIZE", changed),
        row("DATABASE_URL", Part::Changed { was: Shown::Sealed, is: Shown::Sealed }),
        row("SENTRY_DSN", Part::Added(Shown::Sealed)),
    ];
    let version = |number, made, days, by: &str, state| Version {
        number,
        made,
        made_at: ago(days * DAY),
        made_by: text(by),
        state,
    };
    Secret {
        name: text("orders-api/prod/env"),
        description: text("Environment of the orders service."),
        holds: Holds::Pairs,
        content: Content::Several(vec![
            value("DATABASE_POOL_SIZE", open("24")),
            value("DATABASE_URL", Shown::Sealed),
            value(LONG_KEY, Shown::Sealed),
            value("ORDERS_TLS_CERTIFICATE", open(CERTIFICATE)),
            value("SENTRY_DSN", Shown::Sealed),
        ]),
        rotation: Rotation::ByHand,
        grace: Seconds::ZERO,
        versions: vec![
            version(8, Made::Changed, 1, "ci/deploy", VersionState::Current),
            version(7, Made::Changed, 30, "payments-lead", VersionState::Past),
            version(6, Made::Created, 311, "platform-oncall", VersionState::Past),
        ],
        past_versions_max: 10,
        difference: Some(Difference { from: 7, to: 8, rows, same: 4, may_reveal: true }),
        ..signing_key(text)
    }
}
