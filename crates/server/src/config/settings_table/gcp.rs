//! Settings for Google Cloud KMS and the vault's identity at Google.

use super::{Default, Setting, Values};

pub const GCP_KMS_KEY: Setting = Setting {
    name: "VAULT_GCP_KMS_KEY",
    values: Values::Text("resource name"),
    default: Default::Unset("required in `gcp` mode"),
    doc: "Google Cloud KMS key whose primary version wraps new data keys: `projects/P/locations/L/keyRings/R/cryptoKeys/K`. The name of a version stands for its key. In another mode, setting it makes the key available for unwrapping.",
};
pub const GCP_KMS_PREVIOUS_KEYS: Setting = Setting {
    name: "VAULT_GCP_KMS_PREVIOUS_KEYS",
    values: Values::List("resource names"),
    default: Default::Unset("none"),
    doc: "Up to 16 other Cloud KMS keys that still unwrap data keys. Earlier versions of a configured key need no entry.",
};
pub const GCP_KMS_ROTATION_DELAY_SECS: Setting = Setting {
    name: "VAULT_GCP_KMS_ROTATION_DELAY_SECS",
    values: Values::Number { min: 0, max: 604_800 },
    default: Default::Is("21600"),
    doc: "How long after a rotation Google may still encrypt with the previous version, in seconds. `kms verify` calls another version of the key safe only when every node has seen one version for this long.",
};
pub const GCP_KMS_ENDPOINT: Setting = Setting {
    name: "VAULT_GCP_KMS_ENDPOINT",
    values: Values::Text("URL"),
    default: Default::Is("https://cloudkms.googleapis.com"),
    doc: "Address of Cloud KMS, for a regional or private endpoint.",
};
pub const GCP_STORAGE_ENDPOINT: Setting = Setting {
    name: "VAULT_GCP_STORAGE_ENDPOINT",
    values: Values::Text("URL"),
    default: Default::Is("https://storage.googleapis.com"),
    doc: "Address of Google Cloud Storage, for a regional or private endpoint.",
};
pub const GCP_SERVICE_ACCOUNT: Setting = Setting {
    name: "VAULT_GCP_SERVICE_ACCOUNT",
    values: Values::Text("email address"),
    default: Default::Unset("the account of the machine or pod"),
    doc: "Service account whose tokens are requested from Google's metadata server.",
};
pub const GCP_CREDENTIALS_FILE: Setting = Setting {
    name: "GOOGLE_APPLICATION_CREDENTIALS",
    values: Values::Path,
    default: Default::Unset("the metadata server"),
    doc: "A Google service account key, or an `external_account` configuration with a token file. Reloaded when it changes. Read only if a key or a bucket is at Google.",
};
pub const GCP_METADATA_HOST: Setting = Setting {
    name: "GCE_METADATA_HOST",
    values: Values::Text("host or host:port"),
    default: Default::Unset("the standard address"),
    doc: "Address of Google's metadata server. Read only if a key or a bucket is at Google.",
};
