//! The routes that create and manage issuers and their keys.

use hyperion_vault_engine::Effect::{Change, Inspect};
use hyperion_vault_engine::FieldKind::{Flag, Lines, Text};
use hyperion_vault_engine::Placement::{Button, Hidden};
use hyperion_vault_engine::{Access, Field, Inputs, Remedy, Route, Verb, join};

use super::{COMMON_NAME, CSR, EXPIRATION, ISSUER, ISSUER_IN_PATH, ISSUING_CA, KEY, NOT_AFTER, PEM, SERIAL};
use crate::ca::request::{CaLimits, CaProfile, KeySource};
use crate::issuer::IssuerSettings;
use crate::names::RequestedNames;
use crate::output::Output;
use crate::validity::RequestedValidity;

const REPLACE_CA: Remedy = Remedy {
    rotation: None,
    advice: "Create an issuer with a new key and replace the certificates. Then revoke the old issuer and delete its key.",
};

const ISSUER_NAME: Field = Field::new("issuer_name", Text, "A name to use instead of the issuer's ID.");
const KEY_NAME: Field = Field::new("key_name", Text, "A name to use instead of the key's ID.");
const KEY_ID: Field = Field::new("key_id", Text, "");
const IS_DEFAULT: Field = Field::new("is_default", Flag, "").labeled("Default");
const DEFAULT: Field = Field::new("default", Text, "A name or ID.");
const BASIC_CONSTRAINTS: Field =
    Field::new("add_basic_constraints", Flag, "Asks for CA:TRUE, which some CAs need in the CSR.").advanced();
const SIGNER: Field = Field::new("issuer_ref", Text, "The issuer, unless the path names one.")
    .labeled("Issuer")
    .with_default("default");
const SIGNING: &[Field] = &[
    CSR,
    SIGNER,
    Field::new("use_csr_values", Flag, "Copies the subject, names and extensions.")
        .labeled("Use the CSR's values"),
];
const SUBJECT: &[Field] = join!(RequestedNames::FIELDS, CaProfile::FIELDS, Output::FIELDS);
const CERTIFIED: &[Field] = join!(SUBJECT, RequestedValidity::FIELDS, CaLimits::FIELDS);

const ROOT: Route = Route::new(Verb::Write, "root/generate/internal", "pki.root_generate", Change)
    .titled(
        "Create a root",
        "Creates a self-signed issuer, for ten years by default. Its key stays in the vault.",
    )
    .with_fields(join!(CERTIFIED, [ISSUER_NAME].as_slice(), KeySource::FIELDS))
    .with_outputs(&[PEM, Field::new("issuer_id", Text, ""), EXPIRATION]);
const EXPORTED_ROOT: Route = exported(Verb::Write, "root/generate/exported", "pki.root_export")
    .titled("Create and export a root", "Creates a self-signed issuer, and returns its key once.")
    .with_fields(ROOT.fields);
const REQUEST: Route =
    Route::new(Verb::Write, "intermediate/generate/internal", "pki.intermediate_generate", Change)
        .titled(
            "Request an intermediate",
            "Returns a CSR for another CA to sign. Its key stays in the vault.",
        )
        .with_fields(join!(SUBJECT, KeySource::FIELDS, [BASIC_CONSTRAINTS].as_slice()))
        .with_outputs(&[CSR, KEY_ID]);
const EXPORTED_REQUEST: Route =
    exported(Verb::Write, "intermediate/generate/exported", "pki.intermediate_export")
        .titled(
            "Request and export an intermediate",
            "Returns a CSR for another CA to sign, and its key once.",
        )
        .with_fields(REQUEST.fields);
const SIGN: Route = Route::new(Verb::Write, "root/sign-intermediate", "pki.intermediate_sign", Change)
    .titled("Sign an intermediate", "Issues a CA certificate for a CSR, for five years by default.")
    .with_path_fields(&[ISSUER_IN_PATH])
    .with_fields(join!(SIGNING, CERTIFIED))
    .with_outputs(&[PEM, ISSUING_CA, SERIAL, EXPIRATION]);
const CROSS_SIGN: Route = Route::new(Verb::Write, "root/sign-self-issued", "pki.self_issued_sign", Change)
    .titled("Cross-sign a root", "Signs another CA's self-issued certificate, and keeps its names and key.")
    .as_powerful_as("sign-intermediate")
    .with_path_fields(&[ISSUER_IN_PATH])
    .with_fields(&[
        Field::new("certificate", Lines, "The CA's certificate in PEM.").required(),
        SIGNER,
        Field::new(
            "require_matching_certificate_algorithms",
            Flag,
            "Refuses a key type other than the issuer's.",
        )
        .labeled("Require the same key type")
        .advanced(),
    ])
    .with_outputs(&[PEM, ISSUING_CA]);
const IMPORT: Route = Route::new(Verb::Write, "issuers/import/bundle", "pki.bundle_import", Change)
    .titled("Import a CA", "Imports CA certificates and their private keys.")
    .on(&KEY)
    .with_fields(&[bundle("Certificates and unencrypted keys in PEM.").secret().credential()])
    .receiving(&REPLACE_CA);
const SET_DEFAULT: Route = Route::new(Verb::Write, "config/issuers", "pki.default_issuer_write", Change)
    .titled(
        "Set the default issuer",
        "Roles use it unless they name another. root/replace chooses the issuer named next.",
    )
    .with_fields(&[
        DEFAULT,
        Field::new("default_follows_latest_issuer", Flag, "Makes each new issuer with a key the default."),
    ])
    .editing();

pub(super) const ROUTES: &[Route] = &[
    ROOT,
    ROOT.at("root/generate/existing"),
    ROOT.at("root/rotate/internal"),
    ROOT.at("root/rotate/existing"),
    ROOT.at("issuers/generate/root/internal"),
    ROOT.at("issuers/generate/root/existing"),
    EXPORTED_ROOT,
    EXPORTED_ROOT.at("root/rotate/exported"),
    EXPORTED_ROOT.at("issuers/generate/root/exported"),
    REQUEST,
    REQUEST.at("intermediate/generate/existing"),
    REQUEST.at("intermediate/cross-sign"),
    REQUEST.at("issuers/generate/intermediate/internal"),
    REQUEST.at("issuers/generate/intermediate/existing"),
    EXPORTED_REQUEST,
    EXPORTED_REQUEST.at("issuers/generate/intermediate/exported"),
    SIGN,
    SIGN.at("issuer/{}/sign-intermediate"),
    CROSS_SIGN.with_access(Access::Sudo),
    // As in OpenBao, this path needs no `sudo`.
    CROSS_SIGN.at("issuer/{}/sign-self-issued"),
    Route::new(Verb::Write, "intermediate/set-signed", "pki.intermediate_set", Change)
        .titled("Import a signed intermediate", "Adds the certificate for a CSR of this mount as an issuer.")
        .with_fields(&[
            Field::new("certificate", Lines, "The certificate in PEM, followed by its chain.").required()
        ]),
    IMPORT,
    IMPORT.at("config/ca"),
    Route::new(Verb::Write, "issuers/import/cert", "pki.issuer_import", Change)
        .titled("Import CA certificates", "Imports certificates without keys.")
        .with_fields(&[bundle("Certificates in PEM.")])
        .placed(Hidden),
    Route::new(Verb::List, "issuers", "pki.issuer_list", Inspect)
        .titled("List issuers", "Returns their IDs and names.")
        .on(&ISSUER)
        .with_access(Access::Public)
        .with_fields(Field::PAGING),
    Route::new(Verb::Read, "issuer/{}", "pki.issuer_read", Inspect)
        .titled("Show an issuer", "Returns its certificate, chain and settings.")
        .on(&ISSUER)
        .with_outputs(&[
            COMMON_NAME,
            NOT_AFTER,
            IS_DEFAULT,
            ISSUER_NAME,
            KEY_ID,
            Field::new("revoked", Flag, ""),
            PEM,
        ]),
    Route::new(Verb::Patch, "issuer/{}", "pki.issuer_patch", Change)
        .titled("Change an issuer", "Changes only the given settings.")
        .on(&ISSUER)
        .with_fields(IssuerSettings::FIELDS)
        .placed(Button)
        .editing(),
    Route::new(Verb::Write, "issuer/{}", "pki.issuer_write", Change)
        .titled("Replace an issuer's settings", "Omitted settings return to their defaults.")
        .on(&ISSUER)
        .with_fields(IssuerSettings::FIELDS)
        .placed(Hidden),
    Route::new(Verb::Write, "issuer/{}/revoke", "pki.issuer_revoke", Change)
        .titled(
            "Revoke",
            "Stops the issuer for good. A parent whose key is in this mount adds it to its CRL.",
        )
        .on(&ISSUER)
        .removing(),
    Route::new(Verb::Delete, "issuer/{}", "pki.issuer_delete", Change)
        .titled("Delete", "Deletes the issuer, which ends its CRL and OCSP responses. Its key stays.")
        .with_data()
        .on(&ISSUER),
    Route::new(Verb::Read, "config/issuers", "pki.default_issuer_read", Inspect)
        .titled("Show the default issuer", "Returns its ID.")
        .placed(Hidden),
    SET_DEFAULT,
    SET_DEFAULT.at("root/replace"),
    Route::new(Verb::List, "keys", "pki.key_list", Inspect)
        .titled("List keys", "Returns the IDs and names of the issuers' keys.")
        .on(&KEY)
        .with_fields(Field::PAGING),
    Route::new(Verb::Write, "keys/generate/internal", "pki.key_generate", Change)
        .titled("Generate a key", "Creates a key for a later issuer.")
        .with_fields(KeySource::FIELDS)
        .placed(Hidden),
    exported(Verb::Write, "keys/generate/exported", "pki.key_export")
        .titled("Generate and export a key", "Creates a key for a later issuer, and returns it once.")
        .with_fields(KeySource::FIELDS),
    Route::new(Verb::Write, "keys/import", "pki.key_import", Change)
        .titled("Import a key", "Imports the private key of an issuer.")
        .on(&KEY)
        .with_fields(&[bundle("An unencrypted key in PEM.").secret().credential(), KEY_NAME])
        .placed(Hidden)
        .receiving(&REPLACE_CA),
    Route::new(Verb::Read, "key/{}", "pki.key_read", Inspect)
        .titled("Show a key", "Returns its name and type, but never the key.")
        .on(&KEY)
        .with_outputs(&[KEY_NAME, Field::new("key_type", Text, "")]),
    Route::new(Verb::Write, "key/{}", "pki.key_rename", Change)
        .titled("Rename", "Sets the name of a key.")
        .on(&KEY)
        .with_fields(&[KEY_NAME]),
    Route::new(Verb::Delete, "key/{}", "pki.key_delete", Change)
        .titled("Delete", "Permanently deletes a key that no issuer uses.")
        .on(&KEY),
    Route::new(Verb::Read, "config/keys", "pki.default_key_read", Inspect)
        .titled("Show the default key", "Returns its ID.")
        .placed(Hidden),
    Route::new(Verb::Write, "config/keys", "pki.default_key_write", Change)
        .titled("Set the default key", "The paths that use an existing key take it unless they name another.")
        .with_fields(&[DEFAULT])
        .placed(Hidden),
    Route::new(Verb::Delete, "root", "pki.root_delete", Change)
        .titled("Delete all issuers", "Permanently deletes every issuer and key of the mount.")
        .with_data()
        .with_access(Access::Sudo)
        .placed(Hidden),
];

const fn exported(verb: Verb, pattern: &'static str, action: &'static str) -> Route {
    Route::new(verb, pattern, action, Change).on(&KEY).exposing(&REPLACE_CA).placed(Hidden)
}

const fn bundle(help: &'static str) -> Field {
    Field::new("pem_bundle", Lines, help).labeled("PEM bundle").required()
}
