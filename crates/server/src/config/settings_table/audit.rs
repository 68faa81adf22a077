//! Settings of the audit log.

use super::{DAY_SECS, Default, FLAG, Setting, Values};

pub const AUDIT_PATH: Setting = Setting {
    name: "VAULT_AUDIT_PATH",
    values: Values::Path,
    default: Default::Unset("`audit/audit.jsonl` next to the state file"),
    doc: "Path of the audit log.",
};
pub const AUDIT_SYNC: Setting = Setting {
    name: "VAULT_AUDIT_SYNC",
    values: Values::Words(&["batch", "always"]),
    default: Default::Is("batch"),
    doc: "With `batch`, a record is written before the response and synced within 50 ms. With `always`, it is synced before the response.",
};
pub const AUDIT_SEGMENT_BYTES: Setting = Setting {
    name: "VAULT_AUDIT_SEGMENT_BYTES",
    values: Values::Number { min: 65_536, max: 1_099_511_627_776 },
    default: Default::Is("67108864"),
    doc: "Size at which the audit log is rotated, in bytes.",
};
pub const AUDIT_SEGMENTS_MAX: Setting = Setting {
    name: "VAULT_AUDIT_SEGMENTS_MAX",
    values: Values::Number { min: 0, max: 1_000_000 },
    default: Default::Is("64"),
    doc: "Number of rotated audit files to keep. 0 keeps all.",
};
pub const AUDIT_RETENTION_DAYS: Setting = Setting {
    name: "VAULT_AUDIT_RETENTION_DAYS",
    values: Values::Number { min: 0, max: 36_525 },
    default: Default::Is("0"),
    doc: "Days for which audit records must be kept. A node reports a problem if it will fall short, and deletes \
          older segments from its archive. 0 requires nothing and keeps the whole archive. Until you set this, even \
          to 0, a node without an archive reports a problem before it deletes records younger than 90 days.",
};
pub const AUDIT_ARCHIVE: Setting = Setting {
    name: "VAULT_AUDIT_ARCHIVE",
    values: FLAG,
    default: Default::Is("false"),
    doc: "Whether to copy rotated audit files, compressed, to the backup destinations. `server init` turns it on, \
          unless the backups are in the data directory.",
};
pub const AUDIT_DISCARD_UNARCHIVED: Setting = Setting {
    name: "VAULT_AUDIT_DISCARD_UNARCHIVED",
    values: FLAG,
    default: Default::Is("false"),
    doc: "Whether a node that is short of disk space deletes the oldest audit files that wait for the archive, \
          instead of refusing requests. Their records are lost.",
};
pub const AUDIT_STDOUT: Setting = Setting {
    name: "VAULT_AUDIT_STDOUT",
    values: FLAG,
    default: Default::Is("false"),
    doc: "Whether to also write audit records to standard output.",
};
pub const AUDIT_ANCHOR_SECS: Setting = Setting {
    name: "VAULT_AUDIT_ANCHOR_SECS",
    values: Values::Number { min: 1, max: DAY_SECS },
    default: Default::Is("60"),
    doc: "Interval at which this node anchors its audit log head in the replicated state, in seconds.",
};
pub const AUDIT_DEVICE_DIR: Setting = Setting {
    name: "VAULT_AUDIT_DEVICE_DIR",
    values: Values::Path,
    default: Default::Unset("devices can use only standard output"),
    doc: "Absolute path of the only directory in which `vault audit enable` may create files.",
};
