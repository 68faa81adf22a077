//! One suite for each server and each kind of administrator. It judges with the server's own client.
//!
//! A test runs all scenarios on one server, and so takes several seconds.

mod any_server;
mod mysql;
mod postgres;
mod site;

use hyperion_vault_fixtures::{mariadb_server, postgres_server};

/// The privileges of the connection's account.
#[derive(Clone, Copy, PartialEq)]
enum Admin {
    Superuser,
    /// After "Master user account privileges" in the Amazon RDS User Guide.
    Rds,
    /// After the pages on users in the Cloud SQL documentation.
    CloudSql,
}

macro_rules! suite {
    ($(#[$attribute:meta])* $name:ident, $run:path, $start:expr) => {
        mod $name {
            use super::*;

            #[tokio::test]
            $(#[$attribute])*
            async fn superuser() {
                $run($start, Admin::Superuser).await;
            }

            #[tokio::test]
            $(#[$attribute])*
            async fn rds() {
                $run($start, Admin::Rds).await;
            }

            #[tokio::test]
            $(#[$attribute])*
            async fn cloud_sql() {
                $run($start, Admin::CloudSql).await;
            }
        }
    };
}

suite!(postgres_15, postgres::run, postgres_server::Server::start);
suite!(mariadb, mysql::run, |options| mariadb_server::Server::with(options, None));
suite!(
    #[ignore = "run by `cargo xtask soak databases`"]
    postgres_18,
    postgres::run,
    postgres_server::Server::version_18
);
suite!(
    #[ignore = "run by `cargo xtask soak databases`"]
    mysql_8,
    mysql::run,
    mariadb_server::Server::mysql
);
