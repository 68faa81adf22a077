//! Every operation on a secret: the capabilities it requires, and its requests in each frontend.

use super::fixture::State;
use super::policy::Capabilities;

pub(super) struct Case {
    pub(super) requests: &'static [&'static str],
    pub(super) state: State,
    pub(super) effect: Effect,
    pub(super) is_allowed: fn(&Capabilities) -> bool,
    /// The operation's name in the web UI's access check, which allows it if any case with this name is allowed.
    pub(super) access_check: Option<&'static str>,
}

/// The observable effect of an allowed request.
#[derive(Clone, Copy)]
pub(super) enum Effect {
    Shows(&'static str),
    Changes,
}

/// Vault lists bare names. The other frontends list metadata, so they also require some read access.
fn is_listed(can: &Capabilities) -> bool {
    can.at("secret/metadata/app/", "list")
        && (can.has("metadata", "read") || can.has("data", "read"))
        && !can.denies("metadata")
}

pub(super) const CASES: &[Case] = &[
    Case {
        requests: &[
            "GET /v1/secrets/app/db",
            "GET /v1/secrets/app/db?field=key",
            r#"POST /v1/batch/secrets {"names":["app/db"]}"#,
            "GET /v1/secret/data/app/db",
            "POST /ui/secrets/app/db reveal=key",
            "POST /ui/secrets/app/db copy=key",
            "POST /ui/secrets/app/db do=download",
        ],
        state: State::Map,
        effect: Effect::Shows("CANARY-2"),
        is_allowed: |can| can.has("data", "read"),
        access_check: Some("read"),
    },
    Case {
        requests: &[
            "GET /v1/secrets/app/db?version=1",
            "GET /v1/secret/data/app/db?version=1",
            "POST /ui/secrets/app/db reveal_both=1",
        ],
        state: State::Map,
        effect: Effect::Shows("CANARY-1"),
        is_allowed: |can| can.has("data", "read"),
        access_check: None,
    },
    Case {
        requests: &[r#"POST /v1/secrets/app/db/verify {"value":"guess"}"#],
        state: State::Map,
        effect: Effect::Shows(r#""valid""#),
        is_allowed: |can| can.has("data", "read"),
        access_check: None,
    },
    Case {
        requests: &["POST /ui/share secret=app/db&life=3600"],
        state: State::Map,
        effect: Effect::Shows("/ui/once#"),
        is_allowed: |can| can.has("data", "read"),
        access_check: None,
    },
    Case {
        requests: &["GET /ui/copy/app/db", "GET /ui/move/app/db"],
        state: State::Map,
        effect: Effect::Shows(r#"name="to""#),
        is_allowed: |can| can.has("data", "read"),
        access_check: None,
    },
    Case {
        requests: &["GET /ui/secrets/app/db"],
        state: State::Map,
        effect: Effect::Shows(r#"<h1 class="mono">db"#),
        is_allowed: |can| can.has("data", "read") || can.has("metadata", "read"),
        access_check: None,
    },
    Case {
        requests: &["GET /v1/versions/app/db?past=true", "GET /v1/secret/metadata/app/db"],
        state: State::Map,
        effect: Effect::Shows(r#""created_"#),
        is_allowed: |can| can.has("metadata", "read"),
        access_check: Some("read-metadata"),
    },
    Case {
        requests: &["GET /ui/secrets/app/db"],
        state: State::Map,
        effect: Effect::Shows("<h2>History"),
        is_allowed: |can| can.has("metadata", "read"),
        access_check: None,
    },
    Case {
        requests: &["LIST /v1/secret/metadata/app"],
        state: State::Map,
        effect: Effect::Shows(r#""db""#),
        is_allowed: |can| can.at("secret/metadata/app/", "list"),
        access_check: Some("list"),
    },
    Case {
        requests: &[
            "GET /v1/secrets",
            "GET /v1/secrets?prefix=app/",
            "GET /v1/secrets?contains=db",
            "GET /ui/secrets/",
            "GET /ui/secrets/app/",
            "GET /ui/secrets/?q=db",
        ],
        state: State::Map,
        effect: Effect::Shows("app/db"),
        is_allowed: is_listed,
        access_check: Some("list"),
    },
    Case {
        requests: &["POST /ui/secrets/app/ do=download", "POST /ui/secrets/ copy=app/db"],
        state: State::Map,
        effect: Effect::Shows("CANARY-2"),
        is_allowed: |can| is_listed(can) && can.has("data", "read"),
        access_check: None,
    },
    Case {
        requests: &["GET /ui/edit/app/db"],
        state: State::Map,
        effect: Effect::Shows(r#"name="seen""#),
        is_allowed: |can| {
            can.has("data", "update") || can.has("data", "patch") || can.has("metadata", "update")
        },
        access_check: None,
    },
    Case {
        requests: &[
            r#"PUT /v1/secrets/app/db {"data":{"key":"new"}}"#,
            r#"PUT /v1/secrets/app/db {"description":"new"}"#,
            r#"POST /v1/secrets/app/db/rollback {"version":1}"#,
            r#"POST /v1/secret/data/app/db {"data":{"key":"new"}}"#,
            "POST /ui/secrets/app/db rollback=1&seen=2",
            "POST /ui/edit/app/db seen=2&description=new&pair_key=key&pair_value=new&pair_value_kept=",
        ],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| can.has("data", "update"),
        access_check: Some("update"),
    },
    Case {
        requests: &[
            r#"PATCH /v1/secrets/app/db {"key":"new"}"#,
            r#"PATCH /v1/secret/data/app/db {"data":{"key":"new"}}"#,
        ],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| can.has("data", "patch"),
        access_check: Some("patch"),
    },
    Case {
        requests: &["POST /ui/edit/app/db seen=2&pair_key=key&pair_value=new&pair_value_kept="],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| can.has("data", "update") || can.has("data", "patch"),
        access_check: None,
    },
    Case {
        requests: &[
            r#"PUT /v1/secrets/app/db {"versions_max":0}"#,
            r#"PUT /v1/secrets/app/db {"custom_metadata":{"a":"b"}}"#,
            r#"POST /v1/secret/metadata/app/db {"max_versions":1}"#,
            "POST /ui/edit/app/db seen=2&versions_max=0",
        ],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| can.has("metadata", "update"),
        access_check: Some("update-metadata"),
    },
    Case {
        requests: &[
            r#"PUT /v1/secrets/app/db {"data":{"key":"new"},"versions_max":0}"#,
            "POST /ui/edit/app/db seen=2&description=new&versions_max=0",
        ],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| can.has("data", "update") && can.has("metadata", "update"),
        access_check: None,
    },
    Case {
        requests: &[r#"PATCH /v1/secret/metadata/app/db {"max_versions":1}"#],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| can.has("metadata", "patch"),
        access_check: None,
    },
    Case {
        requests: &["DELETE /v1/secret/data/app/db"],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| can.has("data", "delete"),
        access_check: None,
    },
    Case {
        requests: &["DELETE /v1/secrets/app/db?recoverable=true", "POST /ui/secrets/app/db do=delete&seen=2"],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| can.has("data", "delete") || (can.has("metadata", "delete") && !can.denies("data")),
        access_check: Some("delete"),
    },
    Case {
        requests: &["DELETE /v1/secrets/app/db", "DELETE /v1/secret/metadata/app/db"],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| can.has("metadata", "delete"),
        access_check: Some("purge"),
    },
    Case {
        requests: &[r#"POST /v1/secret/delete/app/db {"versions":[1]}"#],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| can.has("delete", "update"),
        access_check: Some("delete"),
    },
    Case {
        requests: &[
            "DELETE /v1/secrets/app/db?version=1",
            r#"POST /v1/secret/destroy/app/db {"versions":[1]}"#,
            "POST /ui/secrets/app/db destroy=1&seen=2",
        ],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| can.has("destroy", "update"),
        access_check: Some("destroy"),
    },
    Case {
        requests: &[
            r#"POST /v1/secrets/app/db/copy {"to":"lab/db"}"#,
            "POST /ui/copy/app/db to=lab/db",
            "POST /ui/compare?left=app&right=lab draft=1:db:,copy-0,,&save=",
        ],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| can.has("data", "read") && can.at("secret/data/lab/db", "create"),
        access_check: None,
    },
    Case {
        requests: &[r#"POST /v1/secrets/app/db/move {"to":"lab/db"}"#, "POST /ui/move/app/db to=lab/db"],
        state: State::Map,
        effect: Effect::Changes,
        is_allowed: |can| {
            can.has("data", "read") && can.has("metadata", "delete") && can.at("secret/data/lab/db", "create")
        },
        access_check: None,
    },
    Case {
        requests: &[
            r#"PUT /v1/secrets/app/db {"data":{"key":"new"}}"#,
            r#"PATCH /v1/secrets/app/db {"key":"new"}"#,
            r#"POST /v1/secrets/app/db/rollback {"version":1}"#,
            r#"POST /v1/secret/data/app/db {"data":{"key":"new"}}"#,
            "POST /ui/secrets/app/db rollback=1",
        ],
        state: State::CheckAndSet,
        effect: Effect::Changes,
        is_allowed: |_| false,
        access_check: None,
    },
    Case {
        requests: &[
            r#"POST /v1/secret/data/app/db {"data":{"key":"new"},"options":{"cas":2}}"#,
            "POST /ui/secrets/app/db rollback=1&seen=2",
        ],
        state: State::CheckAndSet,
        effect: Effect::Changes,
        is_allowed: |can| can.has("data", "update"),
        access_check: None,
    },
    Case {
        requests: &[
            r#"POST /v1/secrets/app/db/copy {"to":"lab/db","history":true}"#,
            "POST /ui/copy/app/db to=lab/db&history=",
        ],
        state: State::VersionDeleted,
        effect: Effect::Changes,
        is_allowed: |can| {
            can.has("data", "read") && can.has("undelete", "update") && can.at("secret/data/lab/db", "create")
        },
        access_check: None,
    },
    Case {
        requests: &["POST /v1/secrets/app/db/undelete?version=1 {}"],
        state: State::VersionDeleted,
        effect: Effect::Changes,
        is_allowed: |can| can.has("undelete", "update") && !can.denies("data"),
        access_check: None,
    },
    Case {
        requests: &[r#"POST /v1/secret/undelete/app/db {"versions":[1]}"#],
        state: State::VersionDeleted,
        effect: Effect::Changes,
        is_allowed: |can| can.has("undelete", "update"),
        access_check: Some("undelete"),
    },
    Case {
        requests: &["GET /v1/deleted"],
        state: State::Hidden,
        effect: Effect::Shows("app/db"),
        is_allowed: is_listed,
        access_check: None,
    },
    Case {
        requests: &["POST /v1/secrets/app/db/undelete {}", "POST /ui/secrets/app/db undelete=$ID"],
        state: State::Hidden,
        effect: Effect::Changes,
        is_allowed: |can| can.has("undelete", "update") && !can.denies("data"),
        access_check: Some("undelete"),
    },
    Case {
        requests: &["POST /v1/secrets/app/db/rotate", "POST /ui/secrets/app/db rotate=1"],
        state: State::Automatic,
        effect: Effect::Changes,
        is_allowed: |can| {
            can.has("rotate", "update")
                && (!can.has_rule("data") || (can.has("data", "read") && can.has("data", "update")))
        },
        access_check: Some("rotate"),
    },
    Case {
        requests: &[
            r#"POST /v1/secrets {"name":"app/db","kind":"manual","value":"new"}"#,
            r#"POST /v1/secret/data/app/db {"data":{"key":"new"}}"#,
            "POST /ui/new name=app/db&value=new",
        ],
        state: State::Absent,
        effect: Effect::Changes,
        is_allowed: |can| can.has("data", "create"),
        access_check: Some("create"),
    },
    Case {
        requests: &[r#"POST /v1/secret/metadata/app/db {"max_versions":1}"#],
        state: State::Absent,
        effect: Effect::Changes,
        is_allowed: |can| can.has("metadata", "create"),
        access_check: None,
    },
    Case {
        requests: &[
            r#"POST /v1/secrets {"name":"app/db","kind":"manual","value":"new","versions_max":0}"#,
            "POST /ui/new name=app/db&value=new&versions_max=0",
        ],
        state: State::Absent,
        effect: Effect::Changes,
        is_allowed: |can| can.has("data", "create") && can.has("metadata", "create"),
        access_check: None,
    },
];
