use hyperion_vault_core::time::Seconds;
use hyperion_vault_web::view::{
    Alphabet, Compare, Comparison, ComparisonFilter, ComparisonRow, DiffStatus, Edit, Entry, EnvLine,
    ExistingSecret, Field, Format, Frame, Generated, Generator, ImportEffect, Pair,
};

use super::{DAY, Sample, Text, frame, plain, sample, strings, toast};

const ENV: &str = "# orders-api, production\nDATABASE_POOL_SIZE=32\nSENTRY_DSN=\"https://0f3a@errors.internal/41\"\nexport QUEUE_URL=amqps://queue.internal/orders\nWORKERS 8\nSTRIPE_RESTRICTED_KEY=rk_made_up";
const LONG_KEY: &str = "CARRIER_LABEL_RENDERING_SERVICE_FALLBACK_ACCOUNT_OAUTH_CLIENT_SECRET_EU_CENTRAL_1";

pub(super) fn samples(text: Text) -> Vec<Sample> {
    let entry =
        |value: &str, error: &str| Entry::Input { text: plain(text, value), error: Some(text(error)) };
    let login = Edit {
        problem: Some(text("Version 9 was saved by ci/deploy while you were editing.")),
        name: Field::with_error(text("orders-api//smtp"), text("Name must not contain an empty segment.")),
        format: Format::Login,
        username: entry("relay", "A username has at most 65,536 bytes."),
        password: entry("", "A password can’t be empty."),
        description: Field::with_error(text("Mail"), text("A description has at most 1,024 characters.")),
        interval: Seconds::new(14 * DAY),
        ..new(text)
    };
    let edited = ExistingSecret {
        name: text("orders-api/prod/orders-db"),
        version: 3,
        keys: Vec::new(),
        changes: 0,
        has_target: true,
        may_open: true,
    };
    let with_target =
        Edit { edited: Some(edited), format: Format::Login, interval: Seconds::new(DAY), ..new(text) };
    vec![
        sample("04-new", new(text)),
        sample("04-new-refused", login),
        sample("04-edit", edit(text)),
        sample("04-edit-target", with_target),
        sample("05-compare", compare(text, Some(comparison(text)))),
        sample("05-compare-nothing-asked", compare(text, None)),
        sample(
            "05-compare-same",
            compare(text, Some(Comparison { rows: Vec::new(), after: None, ..comparison(text) })),
        ),
    ]
}

fn new(text: Text) -> Edit {
    Edit {
        frame: frame(text),
        edited: None,
        problem: None,
        name: Field::new(text("orders-api/prod/")),
        format: Format::One,
        value: Entry::blank(),
        username: Entry::blank(),
        password: Entry::blank(),
        pairs: vec![Pair { key: Field::default(), value: Entry::blank() }],
        env: None,
        env_error: None,
        env_lines: Vec::new(),
        generator: Generator {
            target_field: text("value"),
            length: Field::new(text("43")),
            alphabet: Alphabet::UrlSafe,
            generated: None,
        },
        description: Field::default(),
        interval: Seconds::ZERO,
        versions_max: Field::new(text("10")),
        grace: Seconds::ZERO,
    }
}

fn edit(text: Text) -> Edit {
    let kept =
        |key: &str| Pair { key: Field::new(text(key)), value: Entry::Unchanged { reference: text(key) } };
    let typed = |key: &str, value: &str| Pair {
        key: Field::new(text(key)),
        value: Entry::Input { text: plain(text, value), error: None },
    };
    let line = |key: &str, effect| EnvLine { key: text(key), effect };
    let twice = Field::with_error(text("SENTRY_DSN"), text("Duplicate key."));
    let generated =
        Generated { value: plain(text, "tJ0v-mDq3_Wk8RzX1pYcB7hNfLs5GuEa9iToQ2xVd4K"), entropy_bits: 258 };
    Edit {
        edited: Some(ExistingSecret {
            name: text("orders-api/prod/env"),
            version: 8,
            keys: strings(text, &["DATABASE_URL"]),
            changes: 2,
            has_target: false,
            may_open: true,
        }),
        name: Field::new(text("orders-api/prod/env")),
        format: Format::Pairs,
        pairs: vec![
            kept("DATABASE_URL"),
            typed("DATABASE_POOL_SIZE", "24"),
            kept(LONG_KEY),
            kept("SENTRY_DSN"),
            Pair { key: twice, value: Entry::blank() },
        ],
        env: Some(plain(text, ENV)),
        env_error: Some(text("Line 5: expected = after the key. Nothing was imported.")),
        env_lines: vec![
            line("QUEUE_URL", ImportEffect::New),
            line("DATABASE_POOL_SIZE", ImportEffect::Changed),
            line("SENTRY_DSN", ImportEffect::Same),
        ],
        generator: Generator { generated: Some(generated), target_field: text("new"), ..new(text).generator },
        description: Field::new(text("Environment of the orders service")),
        grace: Seconds::new(5_400),
        ..new(text)
    }
}

fn compare(text: Text, comparison: Option<Comparison>) -> Compare {
    Compare {
        frame: Frame { toast: toast(text, "PRICE_GUARD_TOKEN copied to prod"), ..frame(text) },
        left: Field::new(text("orders-api/staging")),
        right: if comparison.is_some() {
            Field::new(text("orders-api/prod"))
        } else {
            Field::with_error(text("orders-api/pord"), text("There is no such folder."))
        },
        folders: strings(text, &["orders-api/dev", "orders-api/staging", "orders-api/prod"]),
        comparison,
    }
}

fn comparison(text: Text) -> Comparison {
    let row = |(name, compared): (&str, DiffStatus)| {
        let (name, key) = name.split_once('#').unwrap_or((name, ""));
        ComparisonRow {
            name: text(name),
            key: if key.is_empty() { String::new() } else { text(key) },
            compared,
        }
    };
    let rows = [
        ("QUEUE_PREFETCH", DiffStatus::OnlyLeft),
        (
            "RETURNS_PORTAL_FALLBACK_CARRIER_ACCOUNT_OAUTH_CLIENT_SECRET_FOR_EU_CENTRAL_1",
            DiffStatus::OnlyLeft,
        ),
        ("LEGACY_IMPORT_PASSWORD", DiffStatus::OnlyRight),
        ("tls/orders.internal.pem", DiffStatus::OnlyRight),
        ("ANALYTICS_WRITE_KEY", DiffStatus::Different),
        ("orders-db", DiffStatus::Different),
        ("env#DATABASE_URL", DiffStatus::Different),
        ("env#SENTRY_DSN", DiffStatus::OnlyLeft),
        ("smtp-relay", DiffStatus::Same),
    ];
    Comparison {
        shown: ComparisonFilter::Unequal,
        only_left: 2,
        only_right: 2,
        different: 2,
        same: 46,
        rows: rows.into_iter().map(row).collect(),
        after: Some(text("smtp-relay")),
        may_copy: true,
    }
}
