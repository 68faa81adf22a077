//! Keeps an account's stored objects usable after it is dropped.
//!
//! Tables have no owner, but views, routines, events and triggers run with the privileges of their `DEFINER` and fail
//! without it. Making the administrator their definer would run the account's code with the administrator's privileges.
//! Views and routines therefore switch to the caller's privileges, and events are disabled. Triggers allow neither.

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseIdentifier;

use super::session::Session;
use crate::DatabaseError;
use crate::accounts::{Dialect, identifier, literal};

/// Each query returns the schema, the name and two details. The last item names the schema's column.
const VIEWS: (&str, &str) =
    ("TABLE_SCHEMA, TABLE_NAME, VIEW_DEFINITION, CHECK_OPTION FROM information_schema.VIEWS", "TABLE_SCHEMA");
const ROUTINES: (&str, &str) = (
    "ROUTINE_SCHEMA, ROUTINE_NAME, ROUTINE_TYPE, SECURITY_TYPE FROM information_schema.ROUTINES",
    "ROUTINE_SCHEMA",
);
const EVENTS: (&str, &str) =
    ("EVENT_SCHEMA, EVENT_NAME, '', '' FROM information_schema.EVENTS", "EVENT_SCHEMA");
const TRIGGERS: (&str, &str) =
    ("TRIGGER_SCHEMA, TRIGGER_NAME, '', '' FROM information_schema.TRIGGERS", "TRIGGER_SCHEMA");

/// Errors for a view that refers to something missing, and so is unusable already.
const BROKEN_VIEW: [u16; 5] = [1049, 1054, 1146, 1305, 1356];

/// A stored object, with the details that its query selects.
struct Object {
    schema: String,
    /// Quoted, and qualified with the schema.
    name: String,
    details: [String; 2],
}

/// Fails if the account defines a trigger, because dropping the account would make writes to its table fail.
pub(super) async fn transfer(
    session: &mut Session,
    user: &DatabaseIdentifier,
    hosts: &[String],
) -> Result<(), DatabaseError> {
    let definers: Vec<String> = hosts.iter().map(|host| format!("{}@{host}", user.as_str())).collect();
    if definers.is_empty() {
        return Ok(());
    }
    for Object { name, .. } in objects(session, EVENTS, &definers).await? {
        alter(session, &name, &format!("ALTER DEFINER = CURRENT_USER EVENT {name} DISABLE")).await?;
    }
    for Object { name, details: [kind, security], .. } in objects(session, ROUTINES, &definers).await? {
        if security == "DEFINER" && matches!(kind.as_str(), "FUNCTION" | "PROCEDURE") {
            alter(session, &name, &format!("ALTER {kind} {name} SQL SECURITY INVOKER")).await?;
        }
    }
    for view in objects(session, VIEWS, &definers).await? {
        // Without the privilege, the server reports an empty definition instead of an error.
        if view.details[0].is_empty() {
            let name = view.name.escape_debug();
            return Err(DatabaseError::new(
                RotationFault::NotPermitted,
                format!("the connection's user needs SHOW VIEW to alter {name}"),
            ));
        }
        alter(session, &view.name, &redefine(&view)).await?;
    }
    match objects(session, TRIGGERS, &definers).await?.first() {
        None => Ok(()),
        Some(trigger) => Err(DatabaseError::new(
            RotationFault::Refused,
            format!(
                "it is the DEFINER of trigger {}; recreate it with another definer or drop it",
                trigger.name.escape_debug()
            ),
        )),
    }
}

/// Preparing the text ensures that the definition, which the account wrote, stays within one statement. MySQL
/// cannot prepare `ALTER VIEW`.
fn redefine(Object { schema, name, details: [definition, check] }: &Object) -> String {
    let check = match check.as_str() {
        "CASCADED" | "LOCAL" => format!(" WITH {check} CHECK OPTION"),
        _ => String::new(),
    };
    let statement = format!("CREATE OR REPLACE SQL SECURITY INVOKER VIEW {name} AS {definition}{check}");
    format!(
        "USE {}; PREPARE redefine FROM {}; EXECUTE redefine",
        identifier(Dialect::MySql, schema),
        *literal(Dialect::MySql, &statement)
    )
}

async fn alter(session: &mut Session, name: &str, statement: &str) -> Result<(), DatabaseError> {
    match session.change(statement).await {
        Err(error) if !error.code.is_some_and(|code| BROKEN_VIEW.contains(&code)) => {
            let DatabaseError { fault, detail, .. } = error.into();
            let name = name.escape_debug();
            Err(DatabaseError::new(fault, format!("{name} can't be altered: {detail}")))
        }
        _ => Ok(()),
    }
}

async fn objects(
    session: &mut Session,
    (source, schema_column): (&str, &str),
    definers: &[String],
) -> Result<Vec<Object>, DatabaseError> {
    let list: Vec<String> =
        definers.iter().map(|definer| literal(Dialect::MySql, definer).to_string()).collect();
    let query = format!(
        "SELECT DEFINER, {source} WHERE {schema_column} NOT IN ('sys', 'information_schema', 'performance_schema') \
         AND DEFINER IN ({})",
        list.join(", ")
    );
    // The server's comparison may ignore case, but usernames do not.
    let own = session.rows::<5>(&query).await?.into_iter().filter(|[definer, ..]| definers.contains(definer));
    let object = |[_, schema, name, first, second]: [String; 5]| Object {
        name: format!("{}.{}", identifier(Dialect::MySql, &schema), identifier(Dialect::MySql, &name)),
        schema,
        details: [first, second],
    };
    Ok(own.map(object).collect())
}
