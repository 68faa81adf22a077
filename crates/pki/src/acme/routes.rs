//! The routes of ACME: those for admins, and the protocol below the default directory and that of each role.

use hyperion_vault_engine::FieldKind::{Choice, Duration, Flag, List, Number, Text, Time};
use hyperion_vault_engine::{Access, Effect, Field, Placement, Remedy, Resource, Route, Verb};

use super::store::{ACCOUNTS, BINDINGS};

const ACCOUNT: Resource = Resource { table: &ACCOUNTS, singular: "ACME account", plural: "ACME accounts" };
const BINDING: Resource = Resource { table: &BINDINGS, singular: "binding key", plural: "binding keys" };
const END_BINDING: Remedy =
    Remedy { rotation: None, advice: "Delete the binding key, or revoke the ACME account that has used it." };

const SETTINGS: &[Field] = &[
    Field::new("enabled", Flag, "Serves ACME. Needs path in config/cluster.").cleared_by_null().with_default("false"),
    Field::new("allowed_roles", List, "The roles that have an ACME directory, or *.").with_default("*"),
    Field::new("default_directory_policy", Text, "The role of acme/directory as role:NAME, or forbid.").with_default("forbid"),
    Field::new("eab_policy", Choice(&["not-required", "new-account-required", "always-required"]), "Which accounts need an external account binding.").labeled("Account binding").with_default("not-required"),
    Field::new("max_ttl", Duration, "Limits the role's TTL for ACME certificates.").with_default("2160h"),
    Field::new("allowed_issuers", List, "The issuers that may sign ACME certificates, or *.").with_default("*").advanced(),
    Field::new("allow_role_ext_key_usage", Flag, "Uses the role's extended key usages, instead of only server authentication.").cleared_by_null().with_default("false").advanced(),
    Field::new("dns_resolver", Text, "The IP address and port of the DNS server for challenges. Empty for the system's.").labeled("DNS resolver").advanced(),
    Field::new("challenge_permitted_ip_ranges", List, "If set, HTTP challenges reach only these. Loopback and link-local addresses always need a range of their own.").labeled("Permitted IP ranges").advanced(),
    Field::new("challenge_excluded_ip_ranges", List, "HTTP challenges never reach these.").labeled("Excluded IP ranges").advanced(),
    Field::new("http_challenge_port", Number, "Whoever can listen on this port of a host can obtain its certificate.").labeled("HTTP challenge port").with_default("80").advanced(),
    Field::new("max_accounts", Number, "The most accounts without a binding. One address may create a tenth.").with_default("10000").advanced(),
    Field::new("max_ordered_names", Number, "The most names in open orders and unexpired certificates. One address or bound account may have a tenth.").with_default("100000").advanced(),
];
const DIRECTORY: Field = Field::new("acme_directory", Text, "").labeled("Directory");
const CREATOR: Field = Field::new("created_by", Text, "");
const NEW_BINDING_OUTPUTS: &[Field] =
    &[Field::new("id", Text, ""), Field::new("key", Text, "").secret(), DIRECTORY];
const BINDING_OUTPUTS: &[Field] = &[
    DIRECTORY,
    CREATOR,
    Field::new("created_on", Time, "").labeled("Created"),
    Field::new("account", Text, ""),
];
const STATUS: &[Field] =
    &[Field::new("status", Choice(&["revoked", "valid"]), "A revoked account can send no requests.")
        .required()];
const ACCOUNT_OUTPUTS: &[Field] = &[
    Field::new("status", Text, ""),
    CREATOR,
    Field::new("directory", Text, ""),
    Field::new("contacts", List, ""),
    Field::new("created_time", Time, "").labeled("Created"),
    Field::new("expiration_time", Time, "").labeled("Expires"),
    Field::new("eab_id", Text, "").labeled("Binding key"),
];

const ROLE: Field = Field::new("role", Text, "The role whose directory the client uses.").required();
const ID: Field = Field::new("id", Text, "The ID in a URL that the server returned.").required();
const INDEX: Field = Field::new("index", Number, "The position of the name in its order.").required();
const TYPE: Field = Field::new("type", Text, "The type of the challenge.").required();

const NEW_BINDING: Route =
    Route::new(Verb::Write, "roles/{}/acme/new-eab", "pki.acme_eab_create", Effect::Change)
        .titled(
            "New ACME binding key",
            "Creates a key with which one ACME client can register in this directory.",
        )
        .on(&BINDING)
        .with_path_fields(&[ROLE])
        .with_outputs(NEW_BINDING_OUTPUTS)
        .exposing(&END_BINDING);

const fn for_clients(route: Route, title: &'static str) -> Route {
    route
        .titled(title, "For ACME clients, as specified in RFC 8555.")
        .with_access(Access::Public)
        .placed(Placement::Hidden)
}

const fn unsigned(action: &'static str, title: &'static str) -> Route {
    for_clients(Route::new(Verb::Read, "", action, Effect::Inspect), title)
}

/// Even a signed read is a change, because it spends a nonce.
const fn signed(action: &'static str, title: &'static str) -> Route {
    for_clients(Route::new(Verb::Write, "", action, Effect::Change), title).with_raw_body()
}

/// Declares each route of the protocol in both kinds of directory.
macro_rules! routes {
    ([$($admin:expr,)*] $($pattern:literal => $route:expr,)*) => {
        &[
            $($admin,)*
            $($route.at(concat!("acme/", $pattern)).with_path_fields(&[ID, INDEX, TYPE]),)*
            $($route.at(concat!("roles/{}/acme/", $pattern)).with_path_fields(&[ROLE, ID, INDEX, TYPE]),)*
        ]
    };
}

pub(crate) const ROUTES: &[Route] = routes! {
    [
        Route::new(Verb::Read, "config/acme", "pki.acme_config_read", Effect::Inspect)
            .titled("Show ACME settings", "Returns the settings of the ACME server.")
            .with_outputs(SETTINGS),
        Route::new(Verb::Write, "config/acme", "pki.acme_config_write", Effect::Change)
            .titled("Configure ACME", "Lets clients such as certbot and Caddy obtain certificates without a token.")
            .with_fields(SETTINGS)
            .with_outputs(SETTINGS)
            .editing(),
        NEW_BINDING,
        NEW_BINDING.at("acme/new-eab"),
        Route::new(Verb::List, "eab", "pki.acme_eab_list", Effect::Inspect)
            .titled("List binding keys", "Lists the keys for external account binding that are still unused.")
            .on(&BINDING)
            .with_fields(Field::PAGING),
        Route::new(Verb::Read, "eab/{}", "pki.acme_eab_read", Effect::Inspect)
            .titled("Show binding key", "Returns the creator of a binding key, and the account that has used it.")
            .on(&BINDING)
            .with_outputs(BINDING_OUTPUTS),
        Route::new(Verb::Delete, "eab/{}", "pki.acme_eab_delete", Effect::Change)
            .titled("Delete", "Deletes an unused binding key.")
            .on(&BINDING),
        Route::new(Verb::List, "acme/mgmt/account/keyid", "pki.acme_account_list", Effect::Inspect)
            .titled("List ACME accounts", "Lists the IDs of the ACME accounts.")
            .on(&ACCOUNT)
            .with_fields(Field::PAGING),
        Route::new(Verb::Read, "acme/mgmt/account/keyid/{}", "pki.acme_account_read", Effect::Inspect)
            .titled("Show ACME account", "Returns the status, contacts and origin of an account.")
            .on(&ACCOUNT)
            .with_outputs(ACCOUNT_OUTPUTS),
        Route::new(Verb::Write, "acme/mgmt/account/keyid/{}", "pki.acme_account_status", Effect::Change)
            .titled("Set status", "Revokes or reinstates an account. Its certificates stay valid.")
            .on(&ACCOUNT)
            .with_fields(STATUS)
            .removing()
            .without_data(),
        Route::new(Verb::Read, "acme/mgmt/usage", "pki.acme_usage", Effect::Inspect)
            .titled("Show ACME usage", "Returns what counts towards max_accounts and max_ordered_names."),
    ]
    "directory" => unsigned("pki.acme_directory", "ACME directory"),
    "new-nonce" => unsigned("pki.acme_new_nonce", "New nonce").without_data(),
    "directory" => signed("pki.acme_directory", "ACME directory"),
    "new-nonce" => signed("pki.acme_new_nonce", "New nonce").without_data(),
    "new-account" => signed("pki.acme_new_account", "Register account").creating(),
    "account/{}" => signed("pki.acme_account", "Read or update account"),
    "key-change" => signed("pki.acme_key_change", "Change account key"),
    "orders" => signed("pki.acme_orders", "List orders"),
    "new-order" => signed("pki.acme_new_order", "New order").creating(),
    "order/{}" => signed("pki.acme_order", "Read order"),
    "authorization/{}/{}" => signed("pki.acme_authorization", "Read or deactivate authorization"),
    "challenge/{}/{}/{}" => signed("pki.acme_challenge", "Answer challenge"),
    "order/{}/finalize" => signed("pki.acme_finalize", "Finalize order"),
    "order/{}/cert" => signed("pki.acme_certificate", "Download certificate"),
    "revoke-cert" => signed("pki.acme_revoke", "Revoke certificate").removing(),
};
