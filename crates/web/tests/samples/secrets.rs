use hyperion_vault_core::time::Timestamp;
use hyperion_vault_web::view::{
    Branch, Content, Copied, DeletedSecret, DisplayValue, Field, Folder, FolderChange, Lazy, ListScope,
    RecentlyUsed, Restoration, Rotation, SecretFilter, SecretRow, Secrets, SecretsCounts, ValueFormat,
};

use super::{
    DAY, HOUR, MINUTE, Sample, Text, ago, ahead, frame, plain, readers_frame, sample, strings, toast,
};

/// Realistic secret names. The suffix `!` marks a failing rotation and `~` a scheduled one.
const NAMES: &str = "orders-db-reporting! address-lookup~ ANALYTICS_WRITE_KEY basket-db~ cache-auth~ CARRIER_API_KEY \
    CDN_PURGE_TOKEN checkout-signing-key~ CUSTOMS_API_CLIENT_SECRET env export-bucket~ \
    EXPORT_BUCKET_ACCESS_KEY FEATURE_FLAGS_SDK_KEY fraud-score-db~ GEOCODER_KEY INVOICE_RENDERER_TOKEN \
    ledger-db~ LEGACY_IMPORT_PASSWORD LOYALTY_API_KEY MAPS_STATIC_KEY metrics-push~ orders-db~ \
    PARTNER_FEED_HMAC PICKUP_POINTS_KEY PRICE_GUARD_TOKEN queue-consumer~ queue-publisher~ \
    RECOMMENDER_TOKEN refunds-signing-key~ RETURNS_PORTAL_SECRET SEARCH_INDEX_KEY SENTRY_DSN \
    session-cookie-key~ shipping-quotes-db~ SMS_GATEWAY_TOKEN smtp-relay STRIPE_PUBLISHABLE_KEY \
    STRIPE_RESTRICTED_KEY tax-rates-db~ TRACKING_PIXEL_KEY VAT_CHECK_TOKEN VOUCHER_HMAC warehouse-api~ \
    WAREHOUSE_SFTP_KEY webhook-signing-key~ WEATHER_API_KEY WISHLIST_HMAC ZONE_PRICING_KEY zip-lookup~ \
    zones-db~";
const LONG: &str = "read-only-replica-for-quarterly-finance-exports-and-reconciliation-of-all-carriers";
const AUTHORS: [&str; 4] = ["ci/deploy", "platform-oncall", "orders-release", "payments-lead"];

pub(super) fn samples(text: Text) -> Vec<Sample> {
    let prod = || text("orders-api/prod");
    let search = |query: &str, secrets: Vec<SecretRow>| Secrets {
        scope: ListScope::Search(text(query)),
        total: secrets.len() as u64,
        secrets,
        ..empty_list(text)
    };
    let few: Vec<_> = rows(text, "storefront/", 5).into_iter().chain(rows(text, "", 2)).collect();
    let long: Vec<_> =
        (0..40).map(|number| row(text, &[LONG, "-", &number.to_string()].concat(), number)).collect();
    vec![
        sample("02-secrets-empty", empty_list(text)),
        sample("02-secrets-none-for-you", Secrets { frame: readers_frame(text), ..empty_list(text) }),
        sample("02-secrets-few", Secrets { visible_count: 7, total: 7, secrets: few, ..empty_list(text) }),
        sample(
            "02-secrets-root",
            Secrets { recently_used: Lazy::Loaded(rows(text, "orders-api/prod/", 4)), ..root(text) },
        ),
        sample("02-secrets-root-asking", Secrets { recently_used: Lazy::Pending, ..root(text) }),
        sample("02-secrets", folder(text, prod(), rows(text, "orders-api/prod/", 50))),
        sample("02-secrets-long-names", folder(text, prod(), long)),
        sample("02-secrets-search", search("db", rows(text, "orders-api/prod/", 5))),
        sample("02-secrets-search-none", search("no-such", Vec::new())),
        sample("02-secrets-deleted", deleted(text)),
        sample("02-secrets-copied", copied(text)),
        sample("02-folder-move", folder_change(text, Some(Field::new(prod())))),
        sample("02-folder-delete", folder_change(text, None)),
        sample(
            "02-fragment-used-last",
            RecentlyUsed { frame: frame(text), recently_used: rows(text, "shared/", 3) },
        ),
    ]
}

fn empty_list(text: Text) -> Secrets {
    Secrets {
        frame: frame(text),
        scope: ListScope::Everything,
        links: Vec::new(),
        problem: None,
        tree: Vec::new(),
        visible_count: 0,
        recently_used: Lazy::Hidden,
        folders: Vec::new(),
        counts: None,
        secrets: Vec::new(),
        deleted: Vec::new(),
        total: 0,
        after: None,
        copied: None,
        may_download: true,
        may_move: true,
        may_delete: true,
    }
}

fn root(text: Text) -> Secrets {
    let folders = tree(text).into_iter().filter(|branch| !branch.path.contains("orders-api/"));
    let folders = folders.zip(1..).map(|(branch, number)| Folder {
        path: branch.path,
        changed_at: ago(number * 2 * HOUR),
        secrets: branch.secrets,
        next_rotation_at: (number % 4 != 0).then(|| ahead(number * 14 * MINUTE)),
        failing: branch.failing,
    });
    Secrets { tree: tree(text), visible_count: 5_012, folders: folders.collect(), ..empty_list(text) }
}

fn folder(text: Text, path: String, secrets: Vec<SecretRow>) -> Secrets {
    let counts =
        SecretsCounts { shown: SecretFilter::All, all: 54, failing: 1, soon: 4, today: 3, deleted: 2 };
    Secrets {
        scope: ListScope::Folder(path),
        tree: tree(text),
        visible_count: 5_012,
        counts: Some(counts),
        secrets,
        total: 54,
        after: Some(text("zones-db")),
        ..empty_list(text)
    }
}

fn deleted(text: Text) -> Secrets {
    let secret = |name: &str, days: u64| DeletedSecret {
        id: text("7f3a"),
        name: text(name),
        deleted_at: ago(days * DAY),
        deleted_by: text("orders-release"),
        purge_at: ahead((30 - days) * DAY),
        restoration: if days.is_multiple_of(2) { Restoration::NameInUse } else { Restoration::Possible },
    };
    let mut folder = folder(text, text("orders-api/prod"), Vec::new());
    folder.deleted =
        vec![secret("orders-api/prod/LEGACY_QUEUE_PASSWORD", 3), secret("orders-api/prod/old-cache", 12)];
    folder.counts = folder.counts.map(|counts| SecretsCounts { shown: SecretFilter::Deleted, ..counts });
    folder.frame.toast = toast(text, "LEGACY_QUEUE_PASSWORD deleted");
    Secrets { after: None, ..folder }
}

fn folder_change(text: Text, to: Option<Field>) -> FolderChange {
    FolderChange {
        frame: frame(text),
        path: text("orders-api/prod"),
        to,
        seen: text("9f2c41d0"),
        problem: None,
        is_possible: true,
        names: strings(text, &["env", "rotator", "tls/orders.internal.pem", LONG]),
        total: 54,
        dependents: strings(text, &["reporting/db"]),
        layer_warning: Some(text("Programs that inherit orders-api/prod/ will fail to start.")),
        offers_tokenless_reads: true,
    }
}

fn copied(text: Text) -> Secrets {
    let content = Content::One(DisplayValue::Open(plain(text, "kV7-made-up-0uRr2Lw9_pTz4XhQ8sNc1YbJ6")));
    let copied = Some(Copied { name: text("orders-api/prod/SENTRY_DSN"), content });
    Secrets { copied, ..folder(text, text("orders-api/prod"), rows(text, "orders-api/prod/", 8)) }
}

fn tree(text: Text) -> Vec<Branch> {
    let branches = [
        ("billing", 318),
        ("catalogue", 204),
        ("ci", 77),
        ("customer-notifications", 146),
        ("data-platform", 611),
        ("edge", 58),
        ("fulfilment", 402),
        ("identity", 289),
        ("inventory", 187),
        ("orders-api", 164),
        ("orders-api/dev", 51),
        ("orders-api/prod", 54),
        ("orders-api/staging", 59),
        ("payments", 733),
        ("pricing", 96),
        ("search", 121),
        ("shared", 44),
        ("shipping-label-renderer-for-carriers", 39),
        ("storefront", 512),
        ("support-tools", 83),
        ("warehouse", 377),
        ("webhooks", 65),
    ];
    let branch = |(path, secrets): (&str, u64)| Branch {
        path: text(path),
        secrets,
        failing: u64::from(matches!(path, "orders-api" | "orders-api/prod")),
        omitted: if path == "webhooks" { 220 } else { 0 },
    };
    branches.into_iter().map(branch).collect()
}

fn rows(text: Text, folder: &str, count: usize) -> Vec<SecretRow> {
    let names = NAMES.split_whitespace().take(count).zip(0..);
    names.map(|(name, number)| row(text, &[folder, name].concat(), number)).collect()
}

fn row(text: Text, name: &str, number: u64) -> SecretRow {
    let changed_at: Timestamp = ago(number * number * 7 * HOUR + 2 * HOUR);
    let rotation = if name.ends_with('!') {
        let reason = text("the database is unreachable");
        Rotation::Failing { since: ago(3 * HOUR + 30 * MINUTE), reason, next_attempt_at: ahead(14 * MINUTE) }
    } else if name.ends_with('~') {
        Rotation::Next { last_at: ago(3 * DAY), at: ahead((number % 9 + 1) * 17 * HOUR) }
    } else {
        Rotation::Manual
    };
    let author = if rotation == Rotation::Manual { AUTHORS[number as usize % 4] } else { "system:rotation" };
    SecretRow {
        name: text(name.trim_end_matches(['!', '~'])),
        value_format: if name.ends_with("env") {
            ValueFormat::Pairs
        } else if name.contains("smtp") {
            ValueFormat::Login
        } else {
            ValueFormat::One
        },
        changed_at,
        changed_by: text(author),
        rotation,
        may_copy: true,
    }
}
