//! Runs the rotation guide's example against PostgreSQL.

use super::{document, free_port, has, run_in_demo_directory};
use crate::postgres_server::{SUPERUSER, SUPERUSER_PASSWORD, Server};

#[test]
fn example_works() {
    if !has("curl") {
        return;
    }
    let server = Server::start();
    let setting = format!(
        "export PGHOST=127.0.0.1 PGPORT={}\nexport PGUSER={SUPERUSER} PGPASSWORD=\"{SUPERUSER_PASSWORD}\"\n",
        server.port()
    );
    let heading = "## PostgreSQL\n";
    let page = document("docs/guides/rotation.md");
    let page = page.replacen(heading, &format!("{heading}```sh\n{setting}```\n"), 1);
    let address = format!("127.0.0.1:{}", free_port());
    run_in_demo_directory(&page, "", &[("VAULT_API_LISTEN", &address)]);
}
