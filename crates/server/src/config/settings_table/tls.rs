//! Settings for an API certificate that the node renews by itself.

use super::{Default, FLAG, Setting, Values};

pub const TLS_NAMES: Setting = Setting {
    name: "VAULT_TLS_NAMES",
    values: Values::Text("DNS names and IP addresses, comma-separated"),
    default: Default::Unset("required with ACME or a private CA"),
    doc: "Names in the [certificate that this node obtains and renews](../operations/https.md): the one that the nodes share, and its own. A private CA adds the node's host in `VAULT_PEERS` if its scope allows.",
};
pub const TLS_CA_CERT: Setting = Setting {
    name: "VAULT_TLS_CA_CERT",
    values: Values::Path,
    default: Default::Unset("no private CA"),
    doc: "PEM file with the certificate of the [private CA](../operations/private-ca.md) from which the node issues its API certificate.",
};
pub const TLS_CA_KEY: Setting = Setting {
    name: "VAULT_TLS_CA_KEY",
    values: Values::Path,
    default: Default::Unset("no private CA"),
    doc: "PEM file with the private key for `VAULT_TLS_CA_CERT`.",
};
pub const TLS_CA_NAMES: Setting = Setting {
    name: "VAULT_TLS_CA_NAMES",
    values: Values::Text("DNS names and IP addresses, comma-separated"),
    default: Default::Unset("no second certificate"),
    doc: "Names at which the private CA [still serves its clients](../operations/private-ca.md#move-to-another-issuer) after a change of name or issuer.",
};
pub const ACME_DIRECTORY: Setting = Setting {
    name: "VAULT_ACME_DIRECTORY",
    values: Values::Text("URL"),
    default: Default::Unset("ACME is not used"),
    doc: "Directory of the ACME service from which the node obtains its API certificate.",
};
pub const ACME_ACCEPT_TERMS: Setting = Setting {
    name: "VAULT_ACME_ACCEPT_TERMS",
    values: FLAG,
    default: Default::Is("false"),
    doc: "Whether you accept the ACME service's terms. Must be `true` to use the service.",
};
pub const ACME_ACCOUNT_KEY: Setting = Setting {
    name: "VAULT_ACME_ACCOUNT_KEY",
    values: Values::Secret,
    default: Default::Unset("required with ACME"),
    doc: "P-256 key of the ACME account, in PKCS #8 PEM. Must be the same on every node, so that each can answer the others' challenges.",
};
pub const ACME_CONTACT: Setting = Setting {
    name: "VAULT_ACME_CONTACT",
    values: Values::Text("e-mail address"),
    default: Default::Unset("no contact"),
    doc: "Address at which the ACME service can reach you.",
};
pub const ACME_CA_FILE: Setting = Setting {
    name: "VAULT_ACME_CA_FILE",
    values: Values::Path,
    default: Default::Unset("the system's CA certificates"),
    doc: "PEM file of CA certificates used to verify the ACME service's own HTTPS certificate.",
};
pub const ACME_EAB_KEY_ID: Setting = Setting {
    name: "VAULT_ACME_EAB_KEY_ID",
    values: Values::Text("key ID"),
    default: Default::Unset("no external account"),
    doc: "Key ID for an ACME service that requires external account binding.",
};
pub const ACME_EAB_KEY: Setting = Setting {
    name: "VAULT_ACME_EAB_KEY",
    values: Values::Secret,
    default: Default::Unset("no external account"),
    doc: "HMAC key for `VAULT_ACME_EAB_KEY_ID`, in base64url.",
};
pub const ACME_LISTEN: Setting = Setting {
    name: "VAULT_ACME_LISTEN",
    values: Values::Text("port or host:port"),
    default: Default::Is("80"),
    doc: "Where a node that uses ACME answers HTTP-01 challenges. Port 80 of its names must lead here. May equal `VAULT_CA_LISTEN`.",
};
