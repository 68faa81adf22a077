//! What the engine says about PostgreSQL's log, compared with the log itself.

use hyperion_vault_engine::{OutsideService, PasswordLogging};
use serde_json::json;

use crate::fixture::{CREATE, Fixture};

#[tokio::test]
async fn passwords_are_reported_as_logged_until_either_side_changes() {
    let (fixture, mut server) = Fixture::with_postgres().await;
    fixture.write("roles/reader", json!({"db_name": "db", "creation_statements": CREATE})).await;
    let report = async || fixture.engine.password_logging(&fixture.host, "db").await.unwrap();
    let is_logged = async || {
        let (_, password) = fixture.credentials("creds/reader").await;
        server.log().contains(&password)
    };
    assert_eq!((report().await, is_logged().await), (PasswordLogging::Impossible, false));

    fixture.write("config/db", json!({"password_authentication": "password"})).await;
    for setting in [
        "log_statement=ddl",
        "log_min_duration_statement=0",
        "log_min_duration_sample=0",
        "log_transaction_sample_rate=1",
    ] {
        server.sql(&format!("ALTER ROLE vault SET {setting}"));
        let PasswordLogging::On { cause, advice, .. } = report().await else {
            panic!("{setting} is not reported")
        };
        assert!(cause.ends_with(&format!("because of {setting}")) && is_logged().await, "{cause}");
        server.sql(advice.split('`').nth(1).unwrap());
        assert_eq!((report().await, is_logged().await), (PasswordLogging::Off, false), "{setting}");
    }

    server.sql("ALTER ROLE vault PASSWORD 'another'");
    assert!(matches!(report().await, PasswordLogging::Unknown { is_login_refused: true, .. }));
    server.kill();
    assert!(matches!(report().await, PasswordLogging::Unknown { is_login_refused: false, .. }));
}
