//! The tables of the engine.

use hyperion_vault_engine::{OnRestore, Table};

pub const CONNECTIONS: Table =
    Table { id: 0, name: "connections", on_restore: OnRestore::Keep, is_external: true };
pub const CONNECTION_VERSIONS: Table =
    Table { id: 1, name: "connection_versions", on_restore: OnRestore::Keep, is_external: false };
pub const ROLES: Table = Table { id: 2, name: "roles", on_restore: OnRestore::Replace, is_external: false };
pub const STATIC_ROLES: Table =
    Table { id: 3, name: "static_roles", on_restore: OnRestore::Keep, is_external: true };
pub const STATIC_ROLE_VERSIONS: Table =
    Table { id: 4, name: "static_role_versions", on_restore: OnRestore::Keep, is_external: false };
/// See `static_role::claims` in the engine.
pub const CLAIMS: Table = Table { id: 5, name: "claims", on_restore: OnRestore::Keep, is_external: false };

/// See `username::reservation` in the engine.
pub const RESERVATIONS: Table =
    Table { id: 6, name: "username_reservations", on_restore: OnRestore::Replace, is_external: false };

pub const TABLES: &[Table] =
    &[CONNECTIONS, CONNECTION_VERSIONS, ROLES, STATIC_ROLES, STATIC_ROLE_VERSIONS, CLAIMS, RESERVATIONS];
