//! Names, allowed values, defaults and descriptions of all settings.

mod audit;
mod azure;
mod document;
mod gcp;
mod keys;
mod number;
mod sharing;
mod shown;
mod tls;

use hyperion_vault_core::limits::PERIOD_MAX;
use hyperion_vault_core::lockout::LOCKOUT_FAILURES_LIMIT;

pub use audit::*;
pub use azure::*;
pub use document::document;
pub use gcp::*;
pub use keys::*;
pub use sharing::{Sharing, is_for_unused_cloud, is_vendor_variable};
pub(super) use shown::without_credentials;
pub use shown::{is_library_variable, setting_of, shown};
pub use tls::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Setting {
    /// Name of the environment variable. A secret can also be read from the file named by `NAME_FILE`.
    pub name: &'static str,
    pub values: Values,
    pub default: Default,
    /// One-line description for the documentation.
    pub doc: &'static str,
}

impl Setting {
    /// Returns whether the value must be kept out of messages.
    #[must_use]
    pub const fn is_secret(&self) -> bool {
        matches!(self.values, Values::Secret)
    }
}

/// The allowed values of a setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Values {
    /// An integer in this inclusive range.
    Number { min: u64, max: u64 },
    /// One of these words.
    Words(&'static [&'static str]),
    /// A path of a file or a directory.
    Path,
    /// Text in the described format.
    Text(&'static str),
    /// A possibly empty, comma-separated list of the described items.
    List(&'static str),
    /// Text that is never shown.
    Secret,
}

impl Values {
    pub(super) const fn bounds(self) -> (u64, u64) {
        match self {
            Values::Number { min, max } => (min, max),
            _ => (0, u64::MAX),
        }
    }

    pub(super) const fn words(self) -> &'static [&'static str] {
        match self {
            Values::Words(words) => words,
            _ => &[],
        }
    }

    pub(super) const fn may_be_empty(self) -> bool {
        matches!(self, Values::List(_))
    }
}

/// The behavior of a setting that is not set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Default {
    /// This value is used.
    Is(&'static str),
    /// There is no default value. The text describes the resulting behavior.
    Unset(&'static str),
}

impl Default {
    pub(super) const fn value(self) -> Option<&'static str> {
        match self {
            Default::Is(value) => Some(value),
            Default::Unset(_) => None,
        }
    }
}

const FLAG: Values = Values::Words(&["true", "false", "1", "0"]);
const TEN_YEARS_SECS: u64 = 315_576_000;
const DAY_SECS: u64 = 86_400;

pub const API_PORT: Setting = Setting {
    name: "VAULT_API_PORT",
    values: Values::Number { min: 0, max: 65_535 },
    default: Default::Is("8200"),
    doc: "Port that the API listens on, on all interfaces. 0 picks a free port and logs it.",
};
pub const API_LISTEN: Setting = Setting {
    name: "VAULT_API_LISTEN",
    values: Values::Text("host:port"),
    default: Default::Unset("every interface"),
    doc: "Listen address and port of the API. Use instead of `VAULT_API_PORT`.",
};
pub const CA_LISTEN: Setting = Setting {
    name: "VAULT_CA_LISTEN",
    values: Values::Text("port or host:port"),
    default: Default::Unset("off"),
    doc: "Port or address of a [plain HTTP listener](pki.md#the-plain-http-listener) that serves only certificates, CRLs, OCSP, SSH public keys and KRLs.",
};
pub const API_IDLE_SECS: Setting = Setting {
    name: "VAULT_API_IDLE_SECS",
    values: Values::Number { min: 1, max: DAY_SECS },
    default: Default::Is("75"),
    doc: "Idle timeout of API connections, in seconds. Set it above the load balancer's idle timeout, so that requests are not sent on closed connections.",
};
pub const SHUTDOWN_DELAY_SECS: Setting = Setting {
    name: "VAULT_SHUTDOWN_DELAY_SECS",
    values: Values::Number { min: 0, max: 600 },
    default: Default::Unset(
        "5 if `/servingz` or `/v1/sys/health` passed a check in the last 35 s, otherwise 0",
    ),
    doc: "Seconds that a node keeps serving after SIGTERM, while it fails health checks. Set it above the time that the load balancer takes to drop a node.",
};
pub const MEMORY_LIMIT_BYTES: Setting = Setting {
    name: "VAULT_MEMORY_LIMIT_BYTES",
    values: Values::Number { min: 64 << 20, max: 1 << 44 },
    default: Default::Unset("the cgroup's limit, or 1 GiB without one"),
    doc: "Memory that the process may use, in bytes. Request bodies and responses share 3/16 of it, and requests beyond that wait or get 503.",
};
pub const TLS_CERT: Setting = Setting {
    name: "VAULT_TLS_CERT",
    values: Values::Path,
    default: Default::Unset("plain HTTP"),
    doc: "PEM file with the API's certificate chain, leaf first. Reloaded when the file changes.",
};
pub const TLS_KEY: Setting = Setting {
    name: "VAULT_TLS_KEY",
    values: Values::Path,
    default: Default::Unset("plain HTTP"),
    doc: "PEM file with the private key for `VAULT_TLS_CERT`.",
};
pub const TLS_MIN_VERSION: Setting = Setting {
    name: "VAULT_TLS_MIN_VERSION",
    values: Values::Words(&["1.3", "1.2"]),
    default: Default::Is("1.3"),
    doc: "Minimum TLS version that the API accepts.",
};
pub const TLS_CLIENT_CA: Setting = Setting {
    name: "VAULT_TLS_CLIENT_CA",
    values: Values::Path,
    default: Default::Unset("no client certificate"),
    doc: "PEM file of CA certificates used to verify client certificates.",
};
pub const TLS_CLIENT_AUTH: Setting = Setting {
    name: "VAULT_TLS_CLIENT_AUTH",
    values: Values::Words(&["required", "optional"]),
    default: Default::Is("required"),
    doc: "Whether clients must present a certificate issued by `VAULT_TLS_CLIENT_CA`. With `optional`, clients can connect with any certificate or none, and only the certificate auth method verifies it.",
};
pub const DATA_DIR: Setting = Setting {
    name: "VAULT_DATA_DIR",
    values: Values::Path,
    default: Default::Unset("the working directory"),
    doc: "Data directory of the node. A relative `VAULT_DB_PATH` is resolved against it.",
};
pub const DB_PATH: Setting = Setting {
    name: "VAULT_DB_PATH",
    values: Values::Path,
    default: Default::Is("vault.redb"),
    doc: "Path of the state file. The Raft log (`.raft.log`), snapshots (`.snapshots`) and lock file (`.lock`) are stored next to it.",
};
pub const ALLOWED_IPS: Setting = Setting {
    name: "VAULT_ALLOWED_IPS",
    values: Values::List("addresses and networks (CIDR), IPv4 and IPv6"),
    default: Default::Unset("all reads are denied"),
    doc: "Client addresses that may read secrets. If empty, all reads are denied. `any` allows every address, and requires a token unless `VAULT_READ_AUTH` is set.",
};
pub const METRICS_ALLOWED_IPS: Setting = Setting {
    name: "VAULT_METRICS_ALLOWED_IPS",
    values: Values::List("addresses and networks (CIDR), IPv4 and IPv6"),
    default: Default::Is("127.0.0.0/8,::1"),
    doc: "Client addresses that may read `/metrics` without an admin token. If empty, a token is always required.",
};
pub const ALLOWED_HOSTS: Setting = Setting {
    name: "VAULT_ALLOWED_HOSTS",
    values: Values::List("DNS names, `*.` for one label"),
    default: Default::Unset(
        "any, except from a browser over plain HTTP; none if `VAULT_API_LISTEN` is a loopback address",
    ),
    doc: "Allowed host names of the API, in addition to `localhost`, IP addresses and the names in its certificate. Reads through any other name require a token, which prevents DNS rebinding attacks.",
};
pub const TRUST_PROXY: Setting = Setting {
    name: "VAULT_TRUST_PROXY",
    values: FLAG,
    default: Default::Is("false"),
    doc: "Whether the client's address is taken from `X-Forwarded-For`.",
};
pub const TRUSTED_PROXIES: Setting = Setting {
    name: "VAULT_TRUSTED_PROXIES",
    values: Values::Text("addresses and networks (CIDR), comma-separated"),
    default: Default::Unset("every direct peer"),
    doc: "Proxies whose `X-Forwarded-For` header is trusted when `VAULT_TRUST_PROXY` is enabled.",
};
pub const PROXY_PROTOCOL_FROM: Setting = Setting {
    name: "VAULT_PROXY_PROTOCOL_FROM",
    values: Values::List("addresses and networks (CIDR), IPv4 and IPv6"),
    default: Default::Unset("the PROXY protocol is not accepted"),
    doc: "Load balancers that may name the client of a connection with the PROXY protocol, version 1 or 2. They can claim any address, so list nothing else. Does not affect `X-Forwarded-For`.",
};
pub const READ_AUTH: Setting = Setting {
    name: "VAULT_READ_AUTH",
    values: Values::Words(&["none", "protected", "token"]),
    default: Default::Is("protected"),
    doc: "Which native API reads in `secret/` require a token that may read the secret, in addition to an allowed address. `protected`: those of a secret in a project, or under a `deny` rule that names more than the whole mount. `token`: all. `none`: none.",
};
pub const API_COMPAT: Setting = Setting {
    name: "VAULT_API_COMPAT",
    values: FLAG,
    default: Default::Is("true"),
    doc: "Whether to serve the API compatible with HashiCorp Vault and OpenBao clients. Required for auth methods, including `hyperion-vault login --method`.",
};
pub const SERVE_CLIENT: Setting = Setting {
    name: "VAULT_SERVE_CLIENT",
    values: FLAG,
    default: Default::Is("false"),
    doc: "Whether addresses in `VAULT_ALLOWED_IPS` can download this node's executable, without a token. The CI jobs that `setup` prints then install the client from the vault.",
};
pub const BOOTSTRAP_TOKEN: Setting = Setting {
    name: "VAULT_BOOTSTRAP_TOKEN",
    values: Values::Secret,
    default: Default::Unset("no token is created"),
    doc: "Initial admin token, installed only once. Must be the same on every node. A token shorter than 16 bytes causes a warning.",
};
pub const AUTH_MAX_FAILURES: Setting = Setting {
    name: "VAULT_AUTH_MAX_FAILURES",
    values: Values::Number { min: 0, max: LOCKOUT_FAILURES_LIMIT as u64 },
    default: Default::Is("5"),
    doc: "Number of authentication failures within the window that locks out a client address, or one user at that address. Only failures that could be guessing attempts count. 0 disables lockout.",
};
pub const AUTH_WINDOW_SECS: Setting = Setting {
    name: "VAULT_AUTH_WINDOW_SECS",
    values: Values::Number { min: 1, max: DAY_SECS },
    default: Default::Is("300"),
    doc: "Window in which authentication failures are counted, in seconds.",
};
pub const AUTH_LOCKOUT_SECS: Setting = Setting {
    name: "VAULT_AUTH_LOCKOUT_SECS",
    values: Values::Number { min: 1, max: TEN_YEARS_SECS },
    default: Default::Is("900"),
    doc: "Duration of a lockout, in seconds.",
};
pub const BACKUP_DIR: Setting = Setting {
    name: "VAULT_BACKUP_DIR",
    values: Values::Path,
    default: Default::Unset("no scheduled backups to a directory"),
    doc: "Directory that the leader writes scheduled backups to. `local` means `backups` in the data directory.",
};
pub const BACKUP_S3_URL: Setting = Setting {
    name: "VAULT_BACKUP_S3_URL",
    values: Values::Text("s3://bucket/prefix"),
    default: Default::Unset("no scheduled backups to S3"),
    doc: "S3-compatible storage that the leader writes scheduled backups to. Endpoint, region and credentials come from the standard AWS configuration (`AWS_*`).",
};
pub const BACKUP_GCS_URL: Setting = Setting {
    name: "VAULT_BACKUP_GCS_URL",
    values: Values::Text("gs://bucket/prefix"),
    default: Default::Unset("no scheduled backups to Google Cloud Storage"),
    doc: "Bucket in Google Cloud Storage that the leader writes scheduled backups to, with the node's identity at Google.",
};
pub const BACKUP_AZURE_URL: Setting = Setting {
    name: "VAULT_BACKUP_AZURE_URL",
    values: Values::Text("URL"),
    default: Default::Unset("no scheduled backups to Azure Blob Storage"),
    doc: "Container in Azure Blob Storage that the leader writes scheduled backups to, with the node's identity at Azure: `https://account.blob.core.windows.net/container/prefix`, without a SAS token.",
};
/// The destinations that are buckets.
pub const BACKUP_URLS: [&Setting; 3] = [&BACKUP_S3_URL, &BACKUP_GCS_URL, &BACKUP_AZURE_URL];
pub const BACKUP_INTERVAL_SECS: Setting = Setting {
    name: "VAULT_BACKUP_INTERVAL_SECS",
    values: Values::Number { min: 1, max: 366 * DAY_SECS },
    default: Default::Is("86400"),
    doc: "Interval between scheduled backups, in seconds. Intervals are counted from the Unix epoch, so a daily backup is due at 00:00 UTC.",
};
pub const BACKUP_KEEP: Setting = Setting {
    name: "VAULT_BACKUP_KEEP",
    values: Values::Number { min: 0, max: 1_000_000 },
    default: Default::Is("7"),
    doc: "Number of this cluster's scheduled backups to keep in each destination. Further backups within one interval don't count. 0 keeps all.",
};
pub const BACKUP_READ_ONLY: Setting = Setting {
    name: "VAULT_BACKUP_READ_ONLY",
    values: FLAG,
    default: Default::Is("false"),
    doc: "Whether this node only lists and restores the backups in its destinations, and never writes or removes one. Set to `true` on every node of a copy of a vault.",
};
pub const ROTATION_ENABLED: Setting = Setting {
    name: "VAULT_ROTATION_ENABLED",
    values: FLAG,
    default: Default::Is("true"),
    doc: "Whether automatic secrets, including database passwords, are rotated on schedule. Must be the same on every node. Set to `false` on a copy of a vault, which then contacts no database: it changes no password, and creates or revokes no account.",
};
pub const ROTATION_POLL_SECS: Setting = Setting {
    name: "VAULT_ROTATION_POLL_SECS",
    values: Values::Number { min: 1, max: DAY_SECS },
    default: Default::Is("15"),
    doc: "Maximum interval between checks for due rotations and expired versions, in seconds. Scheduled work usually runs as soon as it is due.",
};
pub const DELETED_KEEP_SECS: Setting = Setting {
    name: "VAULT_DELETED_KEEP_SECS",
    values: Values::Number { min: 1, max: PERIOD_MAX.get() },
    default: Default::Is("2592000"),
    doc: "How long a secret deleted with `?recoverable=true`, or a disabled KV mount, can be recovered, in seconds.",
};
pub const CLOCK_JUMP_HOLD_SECS: Setting = Setting {
    name: "VAULT_CLOCK_JUMP_HOLD_SECS",
    values: Values::Number { min: 0, max: 31_536_000 },
    default: Default::Is("86400"),
    doc: "How long a [forward jump of the clocks](../operations/wrong-clock.md) must last before irreversible clean-up follows it, in seconds. Use the same value on every node.",
};
pub const WATCH_KEEP: Setting = Setting {
    name: "VAULT_WATCH_KEEP",
    values: Values::Number { min: 1, max: 1_000_000 },
    default: Default::Is("10000"),
    doc: "Number of changes retained so that a [watch](../guides/watch-for-changes.md) can resume. The leader's value applies to the cluster.",
};
pub const OWNER_MAX_TOKENS: Setting = Setting {
    name: "VAULT_OWNER_MAX_TOKENS",
    values: Values::Number { min: 1, max: 1_000_000 },
    default: Default::Is("100000"),
    doc: "Service tokens that one [owner](../operations/quotas.md) may hold. The leader's value applies to the cluster.",
};
pub const OWNER_MAX_ONE_TIME_BYTES: Setting = Setting {
    name: "VAULT_OWNER_MAX_ONE_TIME_BYTES",
    values: Values::Number { min: 2_048, max: 1 << 28 },
    default: Default::Is("16777216"),
    doc: "Bytes of wrapped responses and shares that one [owner](../operations/quotas.md) may hold. The leader's value applies to the cluster.",
};
pub const OWNER_MAX_CUBBYHOLE_BYTES: Setting = Setting {
    name: "VAULT_OWNER_MAX_CUBBYHOLE_BYTES",
    values: Values::Number { min: 2_048, max: 1 << 40 },
    default: Default::Is("16777216"),
    doc: "Bytes in cubbyholes that one [owner](../operations/quotas.md) may hold. The leader's value applies to the cluster.",
};
pub const OWNER_MAX_CERTIFICATE_BYTES: Setting = Setting {
    name: "VAULT_OWNER_MAX_CERTIFICATE_BYTES",
    values: Values::Number { min: 2_048, max: 1 << 40 },
    default: Default::Is("1073741824"),
    doc: "Bytes of stored X.509 and SSH certificates that one [owner](../operations/quotas.md) may hold. The leader's value applies to the cluster.",
};
pub const OWNER_MAX_LEASES: Setting = Setting {
    name: "VAULT_OWNER_MAX_LEASES",
    values: Values::Number { min: 1, max: 1_000_000 },
    default: Default::Is("250000"),
    doc: "Leases that one [owner](../operations/quotas.md) may hold. The leader's value applies to the cluster.",
};
pub const OWNER_MAX_SECRET_IDS: Setting = Setting {
    name: "VAULT_OWNER_MAX_SECRET_IDS",
    values: Values::Number { min: 1, max: 1_000_000 },
    default: Default::Is("250000"),
    doc: "AppRole secret IDs that one [owner](../operations/quotas.md) may have created. The leader's value applies to the cluster.",
};
pub const TARGET_CA_FILE: Setting = Setting {
    name: "VAULT_TARGET_CA_FILE",
    values: Values::Path,
    default: Default::Unset("targets with `verify-ca` or `verify-full` can't be used"),
    doc: "PEM file of CA certificates used to verify rotation targets whose `sslmode` is `verify-ca` or `verify-full`.",
};
pub const NODE_ID: Setting = Setting {
    name: "NODE_ID",
    values: Values::Number { min: 1, max: u64::MAX },
    default: Default::Is("1"),
    doc: "ID of this node, unique within the cluster.",
};
pub const PEERS: Setting = Setting {
    name: "VAULT_PEERS",
    values: Values::List("`id=host:port`"),
    default: Default::Unset("a single-node cluster"),
    doc: "IDs and Raft addresses of the cluster members, including this node. Must be the same on every node, unless `VAULT_FORM_CLUSTER` is `false`. A node binds the address in its own entry, or that port on all interfaces if the host is a DNS name.",
};
pub const FORM_CLUSTER: Setting = Setting {
    name: "VAULT_FORM_CLUSTER",
    values: FLAG,
    default: Default::Is("true"),
    doc: "Whether a node without data may form a new cluster. With `false`, which `server init` sets, it waits for the leader, and its `VAULT_PEERS` need not list members that were added later.",
};
pub const CLUSTER_SECRET: Setting = Setting {
    name: "VAULT_CLUSTER_SECRET",
    values: Values::Secret,
    default: Default::Unset("in local mode, derived from the master key"),
    doc: "Shared secret that nodes use to authenticate each other. Use at least 16 random bytes, preferably 32.",
};
pub const CLUSTER_PREVIOUS_SECRET: Setting = Setting {
    name: "VAULT_CLUSTER_PREVIOUS_SECRET",
    values: Values::Secret,
    default: Default::Unset("none"),
    doc: "The earlier cluster secret, or the local master key that it was derived from. Lets this node connect to members that still use it. Remove it after every node has the new secret.",
};
pub const RAFT_TLS: Setting = Setting {
    name: "VAULT_RAFT_TLS",
    values: Values::Words(&["on", "off"]),
    default: Default::Is("on"),
    doc: "Whether connections between nodes use TLS. Set to `off` only on an isolated, trusted network.",
};
pub const RAFT_TLS_CERT: Setting = Setting {
    name: "VAULT_RAFT_TLS_CERT",
    values: Values::Path,
    default: Default::Unset("certificates are derived from the cluster secret"),
    doc: "PEM file with this node's certificate chain for peer connections, used instead of a cluster secret. Must be valid for `node-<id>.hyperion-vault.internal`.",
};
pub const RAFT_TLS_KEY: Setting = Setting {
    name: "VAULT_RAFT_TLS_KEY",
    values: Values::Path,
    default: Default::Unset("as for `VAULT_RAFT_TLS_CERT`"),
    doc: "PEM file with the private key for `VAULT_RAFT_TLS_CERT`.",
};
pub const RAFT_TLS_CA: Setting = Setting {
    name: "VAULT_RAFT_TLS_CA",
    values: Values::Path,
    default: Default::Unset("as for `VAULT_RAFT_TLS_CERT`"),
    doc: "PEM file of CA certificates used to verify peer certificates.",
};
pub const READ_CONSISTENCY: Setting = Setting {
    name: "VAULT_READ_CONSISTENCY",
    values: Values::Words(&["local", "linearizable"]),
    default: Default::Unset("`linearizable` while a leader is reachable, and otherwise `local`"),
    doc: "Default read consistency. `local` reads this node's state. `linearizable` first waits for all previously acknowledged writes. A request can override it with `?consistency=`.",
};
pub const READ_STALENESS_MAX_SECS: Setting = Setting {
    name: "VAULT_READ_STALENESS_MAX_SECS",
    values: Values::Number { min: 0, max: DAY_SECS },
    default: Default::Is("3600"),
    doc: "Seconds that a node keeps serving reads after it last confirmed that its state is current. After that, reads get 503, except for status, metrics, CA certificates and published keys. 0 means no limit.",
};
pub const LOG: Setting = Setting {
    name: "VAULT_LOG",
    values: Values::Text("filter, such as `info,hyperion_vault_raft=debug`"),
    default: Default::Is("info,openraft=warn"),
    doc: "Log filter. `openraft` is the consensus library and is verbose at `info`.",
};
pub const LOG_FORMAT: Setting = Setting {
    name: "VAULT_LOG_FORMAT",
    values: Values::Words(&["text", "json"]),
    default: Default::Is("text"),
    doc: "Log output format.",
};

pub const OTLP_ENDPOINT: Setting = Setting {
    name: "VAULT_OTLP_ENDPOINT",
    values: Values::Text("URL, such as `http://127.0.0.1:4318`"),
    default: Default::Unset("no traces are exported"),
    doc: "OTLP/HTTP collector that receives traces. Other options use the standard `OTEL_*` variables.",
};

/// All settings, in the order of the documentation.
pub const TABLE: &[&Setting] = &[
    &API_PORT,
    &API_LISTEN,
    &CA_LISTEN,
    &API_IDLE_SECS,
    &SHUTDOWN_DELAY_SECS,
    &MEMORY_LIMIT_BYTES,
    &TLS_CERT,
    &TLS_KEY,
    &TLS_MIN_VERSION,
    &TLS_CLIENT_CA,
    &TLS_CLIENT_AUTH,
    &TLS_NAMES,
    &TLS_CA_CERT,
    &TLS_CA_KEY,
    &TLS_CA_NAMES,
    &ACME_DIRECTORY,
    &ACME_ACCEPT_TERMS,
    &ACME_ACCOUNT_KEY,
    &ACME_CONTACT,
    &ACME_CA_FILE,
    &ACME_EAB_KEY_ID,
    &ACME_EAB_KEY,
    &ACME_LISTEN,
    &DATA_DIR,
    &DB_PATH,
    &KMS_MODE,
    &KMS_KEY_ID,
    &KMS_MAX_RETRIES,
    &KMS_BRANCH_KEYS,
    &KMS_REWRAP_ENABLED,
    &KMS_REWRAP_POLL_SECS,
    &KMS_REWRAP_MAX_PER_SEC,
    &LOCAL_MASTER_KEY,
    &LOCAL_PREVIOUS_KEYS,
    &AZURE_KEY,
    &AZURE_PREVIOUS_KEYS,
    &AZURE_CLIENT_ID,
    &AZURE_TENANT_ID,
    &AZURE_FEDERATED_TOKEN_FILE,
    &AZURE_CLIENT_SECRET_FILE,
    &AZURE_AUTHORITY_HOST,
    &AZURE_IMDS_HOST,
    &GCP_KMS_KEY,
    &GCP_KMS_PREVIOUS_KEYS,
    &GCP_KMS_ROTATION_DELAY_SECS,
    &GCP_KMS_ENDPOINT,
    &GCP_STORAGE_ENDPOINT,
    &GCP_SERVICE_ACCOUNT,
    &GCP_CREDENTIALS_FILE,
    &GCP_METADATA_HOST,
    &PKCS11_MODULE,
    &PKCS11_TOKEN_LABEL,
    &PKCS11_PIN,
    &PKCS11_KEY_LABEL,
    &TRANSIT_ADDR,
    &TRANSIT_TOKEN,
    &TRANSIT_KEY,
    &TRANSIT_NAMESPACE,
    &TRANSIT_CA_FILE,
    &TRANSIT_ROLE_ID,
    &TRANSIT_SECRET_ID,
    &TRANSIT_KUBERNETES_ROLE,
    &TRANSIT_JWT_FILE,
    &TRANSIT_LOGIN_MOUNT,
    &TRANSIT_CLIENT_CERT,
    &TRANSIT_CLIENT_KEY,
    &RECOVERY_RECIPIENTS,
    &DEK_CACHE_TTL_SECS,
    &DEK_CACHE_OUTAGE_TTL_SECS,
    &DEK_CACHE_UNWRAP_EARLY,
    &ALLOWED_IPS,
    &METRICS_ALLOWED_IPS,
    &ALLOWED_HOSTS,
    &TRUST_PROXY,
    &TRUSTED_PROXIES,
    &PROXY_PROTOCOL_FROM,
    &READ_AUTH,
    &API_COMPAT,
    &SERVE_CLIENT,
    &BOOTSTRAP_TOKEN,
    &AUTH_MAX_FAILURES,
    &AUTH_WINDOW_SECS,
    &AUTH_LOCKOUT_SECS,
    &AUDIT_PATH,
    &AUDIT_SYNC,
    &AUDIT_SEGMENT_BYTES,
    &AUDIT_SEGMENTS_MAX,
    &AUDIT_RETENTION_DAYS,
    &AUDIT_ARCHIVE,
    &AUDIT_DISCARD_UNARCHIVED,
    &AUDIT_STDOUT,
    &AUDIT_DEVICE_DIR,
    &AUDIT_ANCHOR_SECS,
    &BACKUP_DIR,
    &BACKUP_S3_URL,
    &BACKUP_GCS_URL,
    &BACKUP_AZURE_URL,
    &BACKUP_INTERVAL_SECS,
    &BACKUP_KEEP,
    &BACKUP_READ_ONLY,
    &ROTATION_ENABLED,
    &ROTATION_POLL_SECS,
    &DELETED_KEEP_SECS,
    &CLOCK_JUMP_HOLD_SECS,
    &WATCH_KEEP,
    &OWNER_MAX_TOKENS,
    &OWNER_MAX_ONE_TIME_BYTES,
    &OWNER_MAX_CUBBYHOLE_BYTES,
    &OWNER_MAX_CERTIFICATE_BYTES,
    &OWNER_MAX_LEASES,
    &OWNER_MAX_SECRET_IDS,
    &TARGET_CA_FILE,
    &NODE_ID,
    &PEERS,
    &FORM_CLUSTER,
    &CLUSTER_SECRET,
    &CLUSTER_PREVIOUS_SECRET,
    &RAFT_TLS,
    &RAFT_TLS_CERT,
    &RAFT_TLS_KEY,
    &RAFT_TLS_CA,
    &READ_CONSISTENCY,
    &READ_STALENESS_MAX_SECS,
    &LOG,
    &LOG_FORMAT,
    &OTLP_ENDPOINT,
];
