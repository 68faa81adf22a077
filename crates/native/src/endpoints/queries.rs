//! The longer lists of query parameters in the endpoint table.

use crate::spec::Query;
use crate::spec::Shape::{Flag, Number, Text};

pub(super) const AUDIT_FILTERS: &[Query] = &[
    ("from", Text, "Start time, inclusive (RFC 3339)"),
    ("to", Text, "End time, exclusive (RFC 3339)"),
    ("actor", Text, "Filter by token name or system:<worker>"),
    ("name", Text, "Filter by resource name"),
    ("mount", Text, "Filter by the path of a KV mount"),
    ("action", Text, "Filter by action"),
    ("outcome", Text, "Filter by outcome"),
    ("limit", Number(1, 1_000), "Maximum number of results"),
];

pub(super) const LIST_SECRETS: &[Query] = &[
    ("prefix", Text, "Filter by name prefix"),
    ("contains", Text, "Filter by a case-insensitive substring of the name"),
    ("after", Text, "Return names that sort after this one"),
    (
        "limit",
        Number(1, 10_000),
        "Maximum number of results. X-Next-After contains the cursor for the next page",
    ),
];

pub(super) const LIST_TOKENS: &[Query] = &[
    ("kind", Text, "List all, named or service tokens, as TokenDetails"),
    ("given", Flag, "List tokens created by logins or other tokens, as GivenTokenInfo"),
    (
        "identity",
        Text,
        "Only those whose identity contains this, in any case. Requires kind=service or given=true",
    ),
    ("limit", Number(1, 1_000), "Maximum number of results. Requires kind or given=true"),
    ("after", Text, "Cursor from X-Next-After. Requires kind or given=true"),
];

pub(super) const RESTORE: &[Query] = &[
    ("dry_run", Flag, "Return RestorePlan without making changes"),
    ("scheduled", Text, "Restore this backup from the node's destinations, without a request body"),
    ("prefix", Text, "Restore only this folder, and without a final slash also the secret of that name"),
    ("secret", Text, "Restore only the secret with exactly this name"),
    ("revive_tokens", Flag, "Reinstate tokens that were revoked after the backup"),
    ("unreadable", Flag, "Restore even if the KMS cannot decrypt some values"),
    ("other_cluster", Flag, "Allow a backup from another cluster to replace existing secrets"),
    (
        "restore_admins",
        Flag,
        "Allow a full restore to give admin access back to those who have lost it since the backup",
    ),
    (
        "restore_destroyed",
        Flag,
        "In a partial restore, also bring back versions that were destroyed after the backup",
    ),
];

pub(super) const LIST_CHANGES: &[Query] = &[
    ("map", Text, "An environment or other map, whose layers are included (repeatable)"),
    ("project", Text, "Instead of map: every map of this project that the token can read"),
    ("variable", Text, "List only the changes of this variable"),
    ("before", Text, "The next of the previous page"),
    ("limit", Number(1, 100), "The most changes in a page"),
    ("values", Flag, "Include the values, which counts as a read of their versions"),
];
