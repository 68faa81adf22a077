//! The resources that need another server: static roles, leases, and credentials from a migration's source.

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_fixtures::openbao::{OpenBao, ROOT_TOKEN};
use hyperion_vault_fixtures::postgres_server::{SUPERUSER_PASSWORD, Server};
use hyperion_vault_platform::SystemClock;

use super::*;

const ACCOUNTS: &str = r#"
sys/mounts/db {"type": "database"}
db/config/<+connection> {"plugin_name": "postgresql-database-plugin", "connection_url": $URL, "username": "postgres", "password": $PASSWORD, "allowed_roles": "*", "username_template": "<-leased user>{{random 20}}"}
db/config/mysql {"plugin_name": "mysql-database-plugin", "connection_url": "{{username}}:{{password}}@tcp(127.0.0.1:1)/<-schema>?tls=true", "username": "u", "password": "p", "tls_server_name": "<-server name>", "verify_connection": false}
db/static-roles/<+static role> {"db_name": "<+connection>", "username": "<+static user>", "rotation_period": "1h", "rotation_statements": ["ALTER ROLE \"{{name}}\" PASSWORD '{{password}}'", "SELECT '<-rotation>'"]}
db/roles/<+role> {"db_name": "<+connection>", "creation_statements": ["CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}'"], "revocation_statements": ["SELECT '<-revocation>'"], "renew_statements": ["SELECT '<-renewal>'"]}
db/creds/<+role>
"#;

const SOURCE: &str = r#"
sys/auth/userpass {"type": "userpass"}
auth/userpass/users/<+user> {"password": "<-password>"}
sys/auth/approle {"type": "approle"}
auth/approle/role/<+role> {"role_id": "<-role id>"}
auth/approle/role/<+role>/custom-secret-id {"secret_id": "<-adopted>", "metadata": "{\"<-key>\": \"<-value>\"}"}
auth/approle/role/<+role>/custom-secret-id {"secret_id": "<-ended before>"}
auth/approle/role/<+role>/custom-secret-id {"secret_id": "<-ended after>"}
"#;

const TRANSITION: &str = r#"
sys/auth/userpass {"type": "userpass"}
auth/userpass/users/<+user> {"password": "<-placeholder>", "credentials_at_source": true}
auth/userpass/transition {"until": $UNTIL, "address": $ADDRESS, "token": $TOKEN, "ca_pem": $CA}
auth/userpass/login/<+user> {"password": "<-password>"}
auth/userpass/transition {"until": $UNTIL, "address": $ADDRESS, "token": $TOKEN, "ca_pem": $CA, "namespace": "<-namespace>"}
sys/auth/approle {"type": "approle"}
auth/approle/role/<+role> {"role_id": "<-role id>", "credentials_at_source": true}
auth/approle/transition {"until": $UNTIL, "address": $ADDRESS, "token": $TOKEN, "ca_pem": $CA, "client_pem": $CLIENT}
auth/approle/login {"role_id": "<-role id>", "secret_id": "<-adopted>"}
auth/approle/login {"role_id": "<-role id>", "secret_id": "<-ended after>"}
auth/approle/role/<+role>/secret-id/destroy {"secret_id": "<-ended after>"}
auth/approle/role/<+role>/secret-id/destroy {"secret_id": "<-ended before>"}
"#;

#[tokio::test]
async fn static_roles_and_leases_show_only_their_names() {
    let (server, vault, mut hidden) = (Server::start(), Vault::start(&[]), Canaries::default());
    server.sql(&fill("CREATE ROLE <+static user> LOGIN"));
    let url = format!("postgresql://{}/postgres?sslmode=disable", server.host());
    let leased =
        send_all(&vault, ACCOUNTS, &[("$URL", url), ("$PASSWORD", SUPERUSER_PASSWORD.to_owned())]).await;
    for account in [leased, send(&vault, "db/static-creds/<+static role>").await] {
        hidden.add("password", account["data"]["password"].as_str().unwrap());
    }
    hidden.add("root password", SUPERUSER_PASSWORD);
    expect_only_documented(vault, ACCOUNTS, hidden).await;
}

#[tokio::test]
async fn transition_shows_neither_its_source_nor_credentials() {
    let (source, vault, mut hidden) = (OpenBao::without_engine(), Vault::start(&[]), Canaries::default());
    source.post(&fill("sys/namespaces/<-namespace>"), &json!({}));
    for (path, body) in fill(SOURCE).lines().filter_map(|line| line.split_once(' ')) {
        source.post(path, &serde_json::from_str(body).unwrap());
    }
    let client = rcgen::generate_simple_self_signed(["client".to_owned()]).unwrap();
    let values = [
        ("$UNTIL", rfc3339(SystemClock.now().plus(Seconds::new(3_600)))),
        ("$ADDRESS", source.address()),
        ("$TOKEN", ROOT_TOKEN.to_owned()),
        ("$CA", std::fs::read_to_string(source.ca_file()).unwrap()),
        ("$CLIENT", client.cert.pem() + client.signing_key.serialize_pem().as_str()),
    ];
    send_all(&vault, TRANSITION, &values).await;
    hidden.add("address", &source.address());
    hidden.add("token", ROOT_TOKEN);
    hidden.add("client key", "BEGIN PRIVATE KEY");
    expect_only_documented(vault, &[SOURCE, TRANSITION].concat(), hidden).await;
}
