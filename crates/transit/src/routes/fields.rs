//! The fields of Transit's requests and responses.

use hyperion_vault_engine::Field;
use hyperion_vault_engine::FieldKind::{
    Bytes, Choice, Duration, Encoded, Flag, Json, Lines, Number, Text, Verdict, Versions,
};

const KEY_TYPES: &[&str] = &[
    "aes256-gcm96",
    "aes128-gcm96",
    "chacha20-poly1305",
    "xchacha20-poly1305",
    "ed25519",
    "ecdsa-p256",
    "ecdsa-p384",
    "ecdsa-p521",
    "rsa-2048",
    "rsa-3072",
    "rsa-4096",
    "hmac",
];
const HASHES: &[&str] =
    &["sha2-256", "sha2-224", "sha2-384", "sha2-512", "sha3-224", "sha3-256", "sha3-384", "sha3-512", "sha1"];

const TYPE: Field =
    Field::new("type", Choice(KEY_TYPES), "AES and ChaCha20 encrypt, Ed25519 and ECDSA sign, RSA does both.")
        .with_default("aes256-gcm96");
const ROTATION: Field =
    Field::new("auto_rotate_period", Duration, "Such as 90d. With 0, the key rotates only on request.")
        .labeled("Rotation interval")
        .with_default("0");
const DERIVED: Field = Field::new("derived", Flag, "Each context selects its own key. Not for ECDSA or RSA.");
const CONVERGENT: Field =
    Field::new("convergent_encryption", Flag, "Equal plaintexts get equal ciphertexts. Needs derivation.")
        .labeled("Convergent")
        .advanced();
const EXPORTABLE: Field =
    Field::new("exportable", Flag, "Lets the key leave the vault. This cannot be turned off later.");
const BACKUP_ALLOWED: Field =
    Field::new("allow_plaintext_backup", Flag, "Allows backups of an exportable key, permanently.")
        .labeled("Plaintext backup")
        .advanced();
const DELETION_ALLOWED: Field =
    Field::new("deletion_allowed", Flag, "Must be set before the key can be deleted.").cleared_by_null();
const OLDEST: Field =
    Field::new("min_decryption_version", Number, "Earlier versions no longer decrypt or verify.")
        .labeled("Oldest version");
const OLDEST_FOR_NEW: Field =
    Field::new("min_encryption_version", Number, "Earlier versions no longer encrypt or sign.")
        .labeled("Oldest for new data");

pub(super) const CREATE: &[Field] = &[
    TYPE,
    ROTATION,
    DERIVED,
    EXPORTABLE,
    BACKUP_ALLOWED,
    CONVERGENT,
    Field::new("key_size", Number, "The size of an HMAC key, from 32 to 512 bytes.").advanced(),
];
pub(super) const CONFIGURE: &[Field] =
    &[ROTATION, OLDEST, OLDEST_FOR_NEW, DELETION_ALLOWED, EXPORTABLE, BACKUP_ALLOWED];
pub(super) const TRIM: &[Field] =
    &[Field::new("min_available_version", Number, "The first version to keep.").required()];
pub(super) const DESCRIPTION: &[Field] = &[
    TYPE,
    Field::new("latest_version", Number, ""),
    ROTATION.with_default("never"),
    OLDEST,
    OLDEST_FOR_NEW.with_default("any"),
    DERIVED,
    CONVERGENT,
    Field::new("imported_key", Flag, "").labeled("Imported"),
    EXPORTABLE,
    BACKUP_ALLOWED,
    DELETION_ALLOWED,
    Field::new("keys", Versions, ""),
];

pub(super) const PLAINTEXT: Field =
    Field::new("plaintext", Bytes, "The data to protect.").secret().required();
pub(super) const CIPHERTEXT: Field = Field::new("ciphertext", Encoded, "Starts with vault:v.").required();
pub(super) const CONTEXT: Field = Field::new("context", Bytes, "Needed for a derived key. It is not secret.");
const ASSOCIATED: Field =
    Field::new("associated_data", Bytes, "Must be the same for encryption and decryption.").advanced();
const KEY_VERSION: Field =
    Field::new("key_version", Number, "The version to use instead of the latest.").advanced();
const BATCH: Field =
    Field::new("batch_input", Json, "An array with the fields of several operations.").secret();
const PARTIAL_FAILURE: Field =
    Field::new("partial_failure_response_code", Number, "The status if only part of a batch fails.")
        .api_only();
const PADDING: Field = padding("padding_scheme");
const PADDING_OUT: Field = padding("encrypt_padding_scheme");
const PADDING_IN: Field = padding("decrypt_padding_scheme");

const fn padding(name: &'static str) -> Field {
    Field::new(name, Choice(&["oaep"]), "The padding for an RSA key.").api_only()
}

pub(super) const ENCRYPT: &[Field] = &[
    PLAINTEXT,
    CONTEXT,
    ASSOCIATED,
    KEY_VERSION,
    TYPE.api_only(),
    CONVERGENT.api_only(),
    BATCH,
    PARTIAL_FAILURE,
    PADDING,
    PADDING_IN,
    PADDING_OUT,
];
pub(super) const DECRYPT: &[Field] =
    &[CIPHERTEXT, CONTEXT, ASSOCIATED, BATCH, PARTIAL_FAILURE, PADDING, PADDING_IN, PADDING_OUT];
pub(super) const REWRAP: &[Field] =
    &[CIPHERTEXT, CONTEXT, ASSOCIATED, KEY_VERSION, BATCH, PARTIAL_FAILURE, PADDING, PADDING_IN, PADDING_OUT];
pub(super) const DATA_KEY: &[Field] = &[
    Field::new("bits", Choice(&["128", "256", "512"]), "The size of the new key.").with_default("256"),
    CONTEXT,
    ASSOCIATED,
    KEY_VERSION,
    PADDING,
    PADDING_IN,
    PADDING_OUT,
];

const INPUT: Field = Field::new("input", Bytes, "The data, or its digest if it is prehashed.")
    .labeled("Message")
    .secret()
    .required();
pub(super) const SIGNATURE: Field = Field::new("signature", Encoded, "Starts with vault:v.");
pub(super) const HMAC: Field =
    Field::new("hmac", Encoded, "An HMAC to verify instead of a signature.").advanced();
pub(super) const ALGORITHM: Field =
    Field::new("algorithm", Choice(HASHES), "The hash function.").with_default("sha2-256");
const HASH: Field =
    Field::new("hash_algorithm", Choice(HASHES), "The hash function.").with_default("sha2-256").advanced();
const PREHASHED: Field = Field::new("prehashed", Flag, "The message is already a digest.").advanced();
const SCHEME: Field =
    Field::new("signature_algorithm", Choice(&["pss", "pkcs1v15"]), "The padding for an RSA key.")
        .with_default("pss")
        .advanced();
const MARSHALING: Field =
    Field::new("marshaling_algorithm", Choice(&["asn1", "jws"]), "The format of an ECDSA signature.")
        .with_default("asn1")
        .advanced();
const SALT: Field =
    Field::new("salt_length", Text, "For RSA-PSS: auto, hash or a number of bytes.").advanced();

pub(super) const SIGN: &[Field] = &[
    INPUT,
    CONTEXT,
    KEY_VERSION,
    HASH,
    PREHASHED,
    SCHEME,
    MARSHALING,
    SALT,
    ALGORITHM.api_only(),
    BATCH,
    PARTIAL_FAILURE,
];
pub(super) const VERIFY: &[Field] = &[
    INPUT,
    SIGNATURE,
    CONTEXT,
    HMAC,
    HASH,
    PREHASHED,
    SCHEME,
    MARSHALING,
    SALT,
    ALGORITHM.api_only(),
    BATCH,
    PARTIAL_FAILURE,
];
pub(super) const VALID: Field = Field::new(
    "valid",
    Verdict("The signature is valid.", "The signature is not valid for this message and key."),
    "",
);
pub(super) const AUTHENTICATE: &[Field] = &[
    INPUT,
    KEY_VERSION,
    ALGORITHM.advanced(),
    HASH.api_only(),
    Field::new("context", Bytes, "Has no effect on an HMAC.").api_only(),
    BATCH,
    PARTIAL_FAILURE,
];

const ENCODING: Field = Field::new("format", Choice(&["hex", "base64"]), "The encoding of the result.");
pub(super) const LENGTH: Field = Field::new("bytes", Number, "How many bytes to return.").with_default("32");
pub(super) const SOURCE: Field =
    Field::new("source", Choice(&["platform", "all"]), "Both select the operating system.").api_only();
pub(super) const DIGEST: &[Field] = &[INPUT, ALGORITHM, ENCODING.with_default("hex")];
pub(super) const RANDOM: &[Field] = &[LENGTH, ENCODING.with_default("base64"), SOURCE];

pub(super) const VERSION: Field = Field::new("version", Number, "The number of a version.");
pub(super) const PUBLIC_KEY: Field =
    Field::new("public_key", Lines, "A public key in PEM, instead of a ciphertext.");
const WRAPPED: Field =
    Field::new("ciphertext", Encoded, "The key, wrapped for the mount's wrapping key.").credential();
const WRAP_HASH: Field = Field::new("hash_function", Text, "The hash of RSA-OAEP.").with_default("SHA256");
pub(super) const IMPORT: &[Field] = &[
    WRAPPED,
    WRAP_HASH,
    PUBLIC_KEY,
    TYPE,
    Field::new("allow_rotation", Flag, "Lets the vault generate later versions."),
    ROTATION,
    DERIVED,
    CONVERGENT,
    EXPORTABLE,
    BACKUP_ALLOWED,
];
pub(super) const IMPORT_VERSION: &[Field] = &[WRAPPED, WRAP_HASH, PUBLIC_KEY, VERSION];
pub(super) const PART: Field =
    Field::new("type", Choice(&["encryption-key", "signing-key", "hmac-key"]), "The part to export.")
        .required();
pub(super) const EXPORT: &[Field] =
    &[Field::new("format", Choice(&["raw", "der", "pem"]), "By default, PEM for ECDSA and RSA, else raw.")];
pub(super) const DIALECT: Field =
    Field::new("format", Choice(&["openbao", "vault"]), "The server that will restore the backup.")
        .with_default("openbao");
pub(super) const BACKUP: Field =
    Field::new("backup", Encoded, "A key with all its versions.").secret().credential().required();
pub(super) const RESTORE: &[Field] = &[
    BACKUP,
    Field::new("name", Text, "By default, the name in the backup."),
    Field::new("force", Flag, "Replaces a key of that name, whose ciphertexts are then lost."),
];
