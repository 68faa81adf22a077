//! The routes below a TOTP mount, and their handlers.

use hyperion_vault_engine::Effect::{Change, Inspect};
use hyperion_vault_engine::FieldKind::{
    Choice, Duration, Flag, Image, Number, Text, Time, Verdict, Versions,
};
use hyperion_vault_engine::{
    EngineError, Field, Host, Placement, Remedy, Request, Resource, Response, Route, Verb, list_names,
};

use crate::store::KEYS;
use crate::{codes, keys};

const KEY: Resource = Resource { table: &KEYS, singular: "key", plural: "keys" };
/// The other side of the login has the seed too, so the vault cannot replace it alone.
const ENROLL_AGAIN: Remedy =
    Remedy { rotation: None, advice: "Enroll the account again with a new seed, and replace the key." };

const URL: Field =
    Field::new("url", Text, "To import a key: the otpauth:// address in its QR code.").secret();
const GENERATE: Field =
    Field::new("generate", Flag, "Instead of an import. Needs an issuer and an account name.")
        .labeled("Generate a new seed");
const EXPORTED: Field =
    Field::new("exported", Flag, "Returns a generated seed once, as a URL and a QR code.")
        .with_default("true")
        .advanced();
const ISSUER: Field = Field::new("issuer", Text, "The service that asks for the codes.");
const ACCOUNT: Field = Field::new("account_name", Text, "The account at that service.");
const PERIOD: Field =
    Field::new("period", Duration, "How long each code lasts.").with_default("30s").advanced();
const DIGITS: Field =
    Field::new("digits", Choice(&["6", "8"]), "The length of a code.").with_default("6").advanced();
const ALGORITHM: Field =
    Field::new("algorithm", Choice(&["SHA1", "SHA256", "SHA512"]), "Some apps support only SHA1.")
        .with_default("SHA1")
        .advanced();
const CODE: Field = Field::new("code", Text, "The digits that the user's app shows.").required();

const WRITE: &[Field] = &[
    URL,
    Field::new("key", Text, "Instead of a URL: the seed in base32.").labeled("Setup key").secret(),
    GENERATE,
    ISSUER,
    ACCOUNT,
    PERIOD,
    DIGITS,
    ALGORITHM,
    Field::new("skew", Choice(&["0", "1"]), "How many periods a code may be early or late.")
        .with_default("1")
        .advanced(),
    Field::new("key_size", Number, "The bytes of a generated seed.").with_default("20").advanced(),
    Field::new("qr_size", Number, "The width of the QR code in pixels, or 0 for none.")
        .with_default("200")
        .api_only(),
    EXPORTED,
];

pub const ROUTES: &[Route] = &[
    Route::new(Verb::Read, "code/{}", "totp.code_generate", Inspect)
        .titled("Show the code", "Returns the current code.")
        .on(&KEY)
        .with_outputs(&[CODE.secret(), Field::new("expire_time", Time, "").labeled("Expires")])
        .placed(Placement::Tab)
        .disclosing(),
    Route::new(Verb::Write, "code/{}", "totp.code_validate", Change)
        .titled("Validate a code", "Checks a code. Each is accepted only once.")
        .on(&KEY)
        .with_fields(&[CODE])
        .with_outputs(&[Field::new("valid", Verdict("The code is valid.", "The code is not valid."), "")])
        .placed(Placement::Tab)
        .for_upkeep(),
    Route::new(Verb::List, "keys", "totp.key_list", Inspect)
        .titled("List keys", "Returns the names of the keys.")
        .on(&KEY)
        .with_fields(Field::PAGING),
    Route::new(Verb::Read, "keys/{}", "totp.key_read", Inspect)
        .titled("Show a key", "Returns its settings and versions, but never its seed.")
        .on(&KEY)
        .with_outputs(&[ISSUER, ACCOUNT, PERIOD, DIGITS, ALGORITHM, Field::new("versions", Versions, "")]),
    Route::new(Verb::Write, "keys/{}", "totp.key_write", Change)
        .titled("Set the seed", "Imports the seed of another service, or generates one for a user's app.")
        .on(&KEY)
        .with_fields(WRITE)
        .with_data_if(&[GENERATE, EXPORTED])
        .with_outputs(&[Field::new("barcode", Image, "").labeled("QR code").secret(), URL])
        .exposing(&ENROLL_AGAIN),
    Route::new(Verb::Write, "keys/{}/rollback", "totp.key_rollback", Change)
        .titled("Roll back", "Makes the seed and settings of an earlier version current again.")
        .on(&KEY)
        .with_fields(&[Field::new("version", Number, "One of the last ten versions.").required()])
        .without_data(),
    Route::new(Verb::Delete, "keys/{}", "totp.key_delete", Change)
        .titled("Delete", "Deletes the key and its earlier seeds permanently.")
        .on(&KEY),
];

pub(crate) async fn dispatch(host: &dyn Host, request: &Request<'_>) -> Result<Response, EngineError> {
    let (name, fields) = (request.name(), request.fields);
    match request.route.action {
        "totp.code_generate" => codes::generate(host, name),
        "totp.code_validate" => codes::validate(host, name, fields).await,
        "totp.key_list" => list_names(host, &KEYS, fields),
        "totp.key_read" => keys::read(host, name),
        "totp.key_write" => keys::write(host, name, fields).await,
        "totp.key_rollback" => keys::roll_back(host, name, fields).await,
        "totp.key_delete" => keys::delete(host, name).await,
        action => Err(EngineError::Internal(format!("no handler for {action}"))),
    }
}
