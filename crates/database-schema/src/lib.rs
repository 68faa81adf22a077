//! The routes, fields and tables of the database engine. Clients need them without the database drivers.

mod fields;
pub mod settings;
pub mod tables;

use hyperion_vault_engine::Effect::{Change, Inspect};
use hyperion_vault_engine::Placement::{Button, Hidden, Tab};
use hyperion_vault_engine::{Access, Field, Remedy, Resource, Route, Verb};

use crate::tables::{CONNECTIONS, ROLES, STATIC_ROLES};

pub const DESCRIPTION: (&str, &str) =
    ("Database", "Creates and rotates accounts in PostgreSQL, MySQL and MariaDB.");

const ROLE: Resource = Resource { table: &ROLES, singular: "role", plural: "roles" };
const STATIC_ROLE: Resource =
    Resource { table: &STATIC_ROLES, singular: "static role", plural: "static roles" };
const CONNECTION: Resource = Resource { table: &CONNECTIONS, singular: "connection", plural: "connections" };
const SESSION_ADVICE: &str = "Sessions that are already open stay connected; end them in the database.";
const ROTATE_ROLE: Remedy = Remedy { rotation: Some("rotate-role/{}"), advice: SESSION_ADVICE };
const ROTATE_ROOT: Remedy = Remedy { rotation: Some("rotate-root/{}"), advice: SESSION_ADVICE };

pub const ROUTES: &[Route] = &[
    Route::new(Verb::List, "roles", "database.list_roles", Inspect)
        .titled("List roles", "A role creates a temporary account for each client, through a connection.")
        .on(&ROLE)
        .with_fields(Field::PAGING),
    Route::new(Verb::Read, "roles/{}", "database.read_role", Inspect)
        .titled("Show a role", "Returns its statements and lifetimes.")
        .on(&ROLE)
        .with_outputs(fields::ROLE_OUTPUTS),
    Route::new(Verb::Write, "roles/{}", "database.write_role", Change)
        .titled("Create or change", "Creates a role or changes its settings. Check it afterwards.")
        .on(&ROLE)
        .with_fields(fields::ROLE)
        .editing()
        .placed(Button)
        .without_data()
        .with_access(Access::Upsert(&ROLES)),
    Route::new(Verb::Delete, "roles/{}", "database.delete_role", Change)
        .titled("Delete", "Its accounts stay until their leases end.")
        .on(&ROLE),
    Route::new(Verb::Read, "creds/{}", "database.creds", Change)
        .titled("Get credentials", "Creates an account with a lease. Its password is shown only once.")
        .on(&ROLE)
        .with_outputs(fields::CREDENTIALS)
        .placed(Tab)
        .leasing(),
    Route::new(Verb::Write, "roles/{}/check", "database.check_role", Change)
        .titled("Check", "Issues, uses and revokes a trial account, and names any missing privilege.")
        .on(&ROLE)
        .with_outputs(fields::CHECK_OUTPUTS)
        .placed(Tab),
    Route::new(Verb::List, "static-roles", "database.list_static_roles", Inspect)
        .titled("List static roles", "A static role rotates the password of an existing account.")
        .on(&STATIC_ROLE)
        .with_fields(Field::PAGING),
    Route::new(Verb::Read, "static-roles/{}", "database.read_static_role", Inspect)
        .titled("Show a static role", "Returns its settings, without the password.")
        .on(&STATIC_ROLE)
        .with_outputs(fields::STATIC_ROLE_OUTPUTS),
    Route::new(Verb::Write, "static-roles/{}", "database.write_static_role", Change)
        .titled("Create or change", "Creating a static role changes the account's password at once.")
        .on(&STATIC_ROLE)
        .with_fields(fields::STATIC_ROLE)
        .editing()
        .placed(Button)
        .without_data()
        .with_access(Access::Upsert(&STATIC_ROLES)),
    Route::new(Verb::Delete, "static-roles/{}", "database.delete_static_role", Change)
        .titled("Delete", "The account keeps its password, which can no longer be read.")
        .on(&STATIC_ROLE),
    Route::new(Verb::Read, "static-creds/{}", "database.static_creds", Inspect)
        .titled("Get credentials", "Returns the account's current password.")
        .on(&STATIC_ROLE)
        .with_outputs(fields::STATIC_CREDENTIALS)
        .placed(Tab)
        .exposing(&ROTATE_ROLE),
    Route::new(Verb::Write, "rotate-role/{}", "database.rotate_role", Change)
        .titled("Rotate", "Changes the password now. The current one stops working.")
        .on(&STATIC_ROLE)
        .placed(Button)
        .without_data(),
    Route::new(Verb::List, "config", "database.list_connections", Inspect)
        .titled("List connections", "A connection is a database server and the vault's account on it.")
        .on(&CONNECTION)
        .with_fields(Field::PAGING),
    Route::new(Verb::Read, "config/{}", "database.read_connection", Inspect)
        .titled("Show a connection", "Returns its settings, without the password.")
        .on(&CONNECTION)
        .with_outputs(fields::CONNECTION_OUTPUTS),
    Route::new(Verb::Write, "config/{}", "database.write_connection", Change)
        .titled("Create or change", "Creates a connection or changes its settings, after a test login.")
        .on(&CONNECTION)
        .with_fields(fields::CONNECTION)
        .editing()
        .placed(Button)
        .receiving(&ROTATE_ROOT)
        .without_data()
        .with_access(Access::Upsert(&CONNECTIONS)),
    Route::new(Verb::Delete, "config/{}", "database.delete_connection", Change)
        .titled("Delete", "Its password is lost, and its roles stop working.")
        .on(&CONNECTION),
    Route::new(Verb::Write, "config/{}/check", "database.check_connection", Inspect)
        .titled("Check", "Logs in, and shows whether a static role could manage an account.")
        .on(&CONNECTION)
        .with_fields(fields::CHECKED_ACCOUNT)
        .with_outputs(fields::CHECK_OUTPUTS)
        .placed(Tab),
    Route::new(Verb::Write, "rotate-root/{}", "database.rotate_root", Change)
        .titled("Rotate", "Gives the connection's own account a password that nobody can read.")
        .on(&CONNECTION)
        .placed(Button)
        .without_data(),
    Route::new(Verb::Write, "reset/{}", "database.reset", Inspect)
        .titled("Reset", "Tests the connection. There is no pool to reset.")
        .on(&CONNECTION)
        .placed(Hidden)
        .without_data(),
    Route::new(Verb::Write, "reload/{}", "database.reload", Inspect)
        .titled("Reload a plugin", "Lists the connections that use it. Plugins are built in.")
        .with_path_fields(fields::PLUGIN_PATH)
        .placed(Hidden),
];
