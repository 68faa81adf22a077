//! Runs "Rotate a database password" against PostgreSQL with TLS.

use crate::docs::examples::{examples, run};
use crate::docs::{block, document, path};
use crate::postgres_server::{Identity, Server};
use crate::vault::{ADMIN, Vault};

/// Every `run` on the page gets the service's token, which can only read `prod`.
const PREREQUISITES: &str = r#"hyperion-vault project create shop -e dev,prod --yes
service=$(hyperion-vault token create web --in shop --read prod)
printf '#!/bin/sh\npsql "$DATABASE_URL" -c "CREATE TABLE orders ()"\n' > server
chmod +x server"#;

#[test]
fn the_service_gets_the_new_password() {
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let (certificate, key) = (own.cert.pem(), own.signing_key.serialize_pem());
    let database = Server::with("", Some(Identity { certificate: &certificate, key: &key }));
    database.sql("CREATE ROLE shop LOGIN");
    database.sql("CREATE DATABASE shop OWNER shop");
    let page = document("docs/tasks/rotate-a-database-password.md")
        .replace("db.example.com:5432", &format!("127.0.0.1:{}", database.port()))
        .replace(
            "hyperion-vault secret put db/rotator",
            "echo ROTATOR_PASSWORD | hyperion-vault secret put db/rotator",
        )
        .replace(
            "hyperion-vault secret put db/shop",
            "echo FIRST_PASSWORD | hyperion-vault secret put db/shop",
        )
        .replace("hyperion-vault run", "VAULT_TOKEN=$service hyperion-vault run");
    database.sql(&block(&page, "sql"));

    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let login = format!("PATH='{}' VAULT_ADDR=http://{} VAULT_TOKEN={ADMIN}", path(), vault.address());
    run(&examples(&format!("```sh\nexport {login}\n{PREREQUISITES}\n```\n{page}"), ""), vault.home(), &[]);

    let owner = "SELECT tableowner FROM pg_tables WHERE tablename = 'orders'";
    assert_eq!(database.sql_as("shop_a", "FIRST_PASSWORD", "shop", owner), "shop");
}
