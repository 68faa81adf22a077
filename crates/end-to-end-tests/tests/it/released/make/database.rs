//! Records a database connection with live leases and static roles, and their accounts in PostgreSQL.

use serde_json::{Value, json};

use super::script::Script;
use super::time_in;
use crate::postgres_server::Server;
use crate::released::database::{Accounts, LEASE_HOLDER, Lease, connection_url};

const CREATION: &str = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}'"#;
const VERIFIERS: &str =
    "SELECT json_object_agg(rolname, rolpassword) FROM pg_authid WHERE rolcanlogin AND NOT rolsuper";

pub(super) async fn fill(script: &mut Script<'_>) -> Accounts {
    let server = Server::start();
    server.sql(
        "CREATE ROLE vault LOGIN CREATEROLE PASSWORD 'initial';
         SET ROLE vault; CREATE ROLE periodic LOGIN; CREATE ROLE yearly LOGIN",
    );
    configure(script, &server).await;
    let policy = json!({"policy": r#"path "database/creds/app" { capabilities = ["read"] }"#});
    script.send("POST sys/policies/acl/database", policy).await;
    script
        .add_token(
            LEASE_HOLDER,
            "POST auth/token/create-orphan",
            json!({"policies": ["database"], "ttl": "48h"}),
        )
        .await;
    let accounts = Accounts {
        revoked_by_id: lease(script, "owner").await,
        revoked_with_token: lease(script, LEASE_HOLDER).await,
        expiring: lease(script, "owner").await,
        verifiers: serde_json::from_str(&server.sql(VERIFIERS)).unwrap(),
        due_at: time_in("400 days"),
    };
    // In a replay, the server's port could belong to another test.
    let closed = json!({"connection_url": connection_url("127.0.0.1:1"), "same_server": true, "verify_connection": false});
    script.send("POST database/config/shop", closed).await;
    accounts
}

async fn configure(script: &mut Script<'_>, server: &Server) {
    let connection = json!({"plugin_name": "postgresql-database-plugin", "allowed_roles": "*",
        "connection_url": connection_url(&server.host()), "username": "vault", "password": "initial",
        "username_template": "{{.RoleName}}_{{random 12 | lowercase}}"});
    for (path, body) in [
        ("sys/mounts/database", json!({"type": "database", "config": {"max_lease_ttl": "96h"}})),
        ("database/config/shop", connection),
        (
            "database/roles/app",
            json!({"db_name": "shop", "creation_statements": CREATION, "default_ttl": "24h"}),
        ),
        (
            "database/static-roles/periodic",
            json!({"db_name": "shop", "username": "periodic", "rotation_period": "24h"}),
        ),
        (
            "database/static-roles/yearly",
            json!({"db_name": "shop", "username": "yearly", "rotation_schedule": "0 3 1 7 *"}),
        ),
    ] {
        script.send(&format!("POST {path}"), body).await;
        script.probe(&format!("GET {path}"), Value::Null);
    }
    // From here on, only the vault's data has the connection's password.
    script.send("POST database/rotate-root/shop", json!({})).await;
}

async fn lease(script: &mut Script<'_>, token: &str) -> Lease {
    let mut issued = script.send_as(token, "GET database/creds/app", Value::Null).await;
    script.probe("POST sys/leases/lookup", json!({"lease_id": issued["lease_id"]}));
    let mut lease = issued["data"].take();
    lease["id"] = issued["lease_id"].take();
    serde_json::from_value(lease).unwrap()
}
