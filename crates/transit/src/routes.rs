//! The routes below a Transit mount, and their handlers.

mod fields;

use hyperion_vault_engine::Effect::{Change, Compute, Inspect};
use hyperion_vault_engine::Placement::{Button, Hidden, Tab};
use hyperion_vault_engine::Verb::{Delete, List, Read, Write};
use hyperion_vault_engine::{
    Access, Effect, EngineError, Field, FieldKind, Host, Inputs, Remedy, Request, Resource, Response, Route,
    Verb, list_names,
};

use crate::backup;
use crate::cache::KeyCache;
use crate::handler::{config, describe, encrypt, export, import, keyless, keys, rotate, sign};
use crate::store::KEYS;

const KEY: Resource = Resource { table: &KEYS, singular: "key", plural: "keys" };
const ROTATE: Remedy = Remedy {
    rotation: Some("keys/{}/rotate"),
    advice: "After the rotation, rewrap the stored ciphertexts and raise min_decryption_version.",
};

const fn on_key(verb: Verb, pattern: &'static str, action: &'static str, effect: Effect) -> Route {
    Route::new(verb, pattern, action, effect).on(&KEY)
}

const DATA_KEY: Route = on_key(Write, "datakey/wrapped/{}", "transit.datakey", Compute)
    .titled("Generate a data key", "Returns a new key for use outside the vault, encrypted with this one.")
    .with_fields(fields::DATA_KEY)
    .placed(Hidden);
const NAME_AND_HASH: &[Field] = &[Field::NAME, fields::ALGORITHM];
const SIGN: Route = on_key(Write, "sign/{}", "transit.sign", Compute)
    .titled("Sign", "Signs a message with the private key.")
    .with_path_fields(NAME_AND_HASH)
    .with_fields(fields::SIGN)
    .with_outputs(&[fields::SIGNATURE])
    .placed(Tab)
    .offered_if("supports_signing");
const VERIFY: Route = on_key(Write, "verify/{}", "transit.verify", Compute)
    .titled("Verify", "Checks a signature or an HMAC.")
    .with_path_fields(NAME_AND_HASH)
    .with_fields(fields::VERIFY)
    .with_outputs(&[fields::VALID])
    .placed(Tab)
    .offered_if("supports_signing");
const HMAC: Route = on_key(Write, "hmac/{}", "transit.hmac", Compute)
    .titled("Compute an HMAC", "Authenticates a message with the HMAC key that every key has.")
    .with_path_fields(NAME_AND_HASH)
    .with_fields(fields::AUTHENTICATE)
    .with_outputs(&[fields::HMAC]);
const HASH: Route = Route::new(Write, "hash", "transit.hash", Compute)
    .titled("Hash", "Computes the digest of a message.")
    .with_path_fields(&[fields::ALGORITHM])
    .with_fields(fields::DIGEST)
    .with_outputs(&[Field::new("sum", FieldKind::Encoded, "")]);
const RANDOM: Route = Route::new(Write, "random", "transit.random", Compute)
    .titled("Generate random bytes", "Returns bytes from the operating system's generator.")
    .with_fields(fields::RANDOM)
    .with_outputs(&[Field::new("random_bytes", FieldKind::Encoded, "").secret()]);
const EXPORT_PUBLIC: Route = on_key(Read, "export/public-key/{}", "transit.key_export_public", Inspect)
    .titled("Export the public key", "Returns the public key of each usable version.")
    .with_path_fields(&[Field::NAME, fields::VERSION])
    .with_fields(fields::EXPORT)
    .placed(Hidden)
    .disclosing();
const EXPORT: Route = on_key(Read, "export/{}/{}", "transit.key_export", Inspect)
    .titled("Export", "Returns the secret key. Whoever has it no longer needs the vault.")
    .with_path_fields(&[fields::PART, Field::NAME, fields::VERSION])
    .with_fields(fields::EXPORT)
    .with_outputs(&[Field::new("keys", FieldKind::Json, "").labeled("Version").secret()])
    .offered_if("exportable")
    .exposing(&ROTATE);
const RESTORE: Route = on_key(Write, "restore", "transit.key_restore", Change)
    .titled("Restore a key", "Creates a key from its backup.")
    .with_fields(fields::RESTORE)
    .without_data()
    .receiving(&ROTATE);

pub const ROUTES: &[Route] = &[
    on_key(Write, "encrypt/{}", "transit.encrypt", Compute)
        .titled("Encrypt", "Encrypts data. The vault stores neither the data nor the result.")
        .with_access(Access::Upsert(&KEYS))
        .with_fields(fields::ENCRYPT)
        .with_outputs(&[fields::CIPHERTEXT])
        .placed(Tab)
        .offered_if("supports_encryption"),
    on_key(Write, "decrypt/{}", "transit.decrypt", Compute)
        .titled("Decrypt", "Returns the data of a ciphertext.")
        .with_fields(fields::DECRYPT)
        .with_outputs(&[fields::PLAINTEXT])
        .placed(Tab)
        .offered_if("supports_encryption")
        .disclosing(),
    on_key(Write, "rewrap/{}", "transit.rewrap", Compute)
        .titled("Rewrap", "Encrypts a ciphertext with the latest version, without revealing its data.")
        .with_fields(fields::REWRAP)
        .with_outputs(&[fields::CIPHERTEXT])
        .placed(Tab)
        .offered_if("supports_encryption"),
    DATA_KEY.at("datakey/plaintext/{}").disclosing(),
    DATA_KEY,
    SIGN,
    SIGN.at("sign/{}/{}"),
    VERIFY,
    VERIFY.at("verify/{}/{}"),
    HMAC,
    HMAC.at("hmac/{}/{}"),
    HASH,
    HASH.at("hash/{}"),
    RANDOM,
    RANDOM.at("random/{}").with_path_fields(&[fields::LENGTH]),
    RANDOM.at("random/{}/{}").with_path_fields(&[fields::SOURCE, fields::LENGTH]),
    on_key(List, "keys", "transit.key_list", Inspect)
        .titled("List keys", "Returns the names of the keys.")
        .with_fields(Field::PAGING),
    on_key(Read, "keys/{}", "transit.key_read", Inspect)
        .titled("Show a key", "Returns its settings, versions and public keys.")
        .with_fields(&[fields::CONTEXT])
        .with_outputs(fields::DESCRIPTION),
    on_key(Write, "keys/{}", "transit.key_create", Change)
        .titled("Create a key", "Generates a key in the vault. Its type cannot change later.")
        .with_fields(fields::CREATE)
        .placed(Hidden),
    on_key(Delete, "keys/{}", "transit.key_delete", Change)
        .titled("Delete", "Deletes the key permanently. Its ciphertexts can then never be decrypted."),
    on_key(Write, "keys/{}/config", "transit.key_config", Change)
        .titled("Edit", "Changes the settings of the key.")
        .with_fields(fields::CONFIGURE)
        .editing()
        .placed(Button),
    on_key(Write, "keys/{}/rotate", "transit.key_rotate", Change)
        .titled("Rotate", "New data will use a new version. Earlier versions stay usable.")
        .placed(Button)
        .offered_if("imported_key_allow_rotation"),
    on_key(Write, "keys/{}/trim", "transit.key_trim", Change)
        .titled("Delete old versions", "Deletes versions permanently. They must already be out of use.")
        .with_fields(fields::TRIM)
        .removing(),
    on_key(Write, "keys/{}/import", "transit.key_import", Change)
        .titled("Import a key", "Creates a key from existing key material.")
        .with_fields(fields::IMPORT)
        .placed(Hidden)
        .without_data()
        .receiving(&ROTATE),
    on_key(Write, "keys/{}/import_version", "transit.key_import_version", Change)
        .titled("Import a version", "Adds key material to an imported key.")
        .with_fields(fields::IMPORT_VERSION)
        .offered_if("imported_key")
        .without_data()
        .receiving(&ROTATE),
    // The first read creates the wrapping key.
    Route::new(Read, "wrapping_key", "transit.wrapping_key", Change)
        .titled("Show the wrapping key", "Returns the public key with which to wrap a key for import.")
        .with_outputs(&[fields::PUBLIC_KEY]),
    EXPORT_PUBLIC,
    EXPORT_PUBLIC.at("export/public-key/{}/{}"),
    EXPORT,
    EXPORT.at("export/{}/{}/{}"),
    on_key(Read, "backup/{}", "transit.key_backup", Inspect)
        .titled("Back up", "Returns the key with all its versions, unencrypted.")
        .with_fields(&[fields::DIALECT])
        .with_outputs(&[fields::BACKUP])
        .offered_if("allow_plaintext_backup")
        .exposing(&ROTATE),
    RESTORE,
    RESTORE.at("restore/{}"),
    Route::new(Read, "config/keys", "transit.config_read", Inspect)
        .titled("Show settings", "Returns the settings for all keys of the mount.")
        .placed(Hidden),
    Route::new(Write, "config/keys", "transit.config_write", Change)
        .titled("Edit settings", "Changes the settings for all keys of the mount.")
        .with_fields(config::MountSettings::FIELDS)
        .editing(),
];

pub(crate) async fn dispatch(
    host: &dyn Host,
    cache: &KeyCache,
    request: &Request<'_>,
) -> Result<Response, EngineError> {
    match request.route.action {
        "transit.encrypt" => encrypt::encrypt(host, cache, request).await,
        "transit.decrypt" => encrypt::decrypt(host, cache, request).await,
        "transit.rewrap" => encrypt::rewrap(host, cache, request).await,
        "transit.datakey" => encrypt::data_key(host, cache, request).await,
        "transit.sign" => sign::sign(host, cache, request).await,
        "transit.verify" => sign::verify(host, cache, request).await,
        "transit.hmac" => sign::hmac(host, cache, request).await,
        "transit.hash" => keyless::hash_required_input(request),
        "transit.random" => keyless::random(host.entropy(), request.parameters, request.fields),
        "transit.key_list" => list_names(host, &KEYS, request.fields),
        "transit.key_read" => describe::read(host, request),
        "transit.key_create" => keys::create(host, request).await,
        "transit.key_delete" => keys::delete(host, request).await,
        "transit.key_config" => config::configure_key(host, request).await,
        "transit.key_rotate" => rotate::rotate(host, request).await,
        "transit.key_trim" => config::trim(host, request).await,
        "transit.key_import" => import::import(host, request).await,
        "transit.key_import_version" => import::import_version(host, request).await,
        "transit.wrapping_key" => import::wrapping_key(host).await,
        "transit.key_export" => export::export(host, request).await,
        "transit.key_export_public" => export::export_public(host, request).await,
        "transit.key_backup" => backup::backup(host, request).await,
        "transit.key_restore" => backup::restore(host, request).await,
        "transit.config_read" => config::read_mount(host),
        "transit.config_write" => config::configure_mount(host, request).await,
        action => Err(EngineError::Internal(format!("no handler for {action}"))),
    }
}
