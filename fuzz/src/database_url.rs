//! The parsers of database connection URLs.

use hyperion_vault_sql::accounts::{Connection, ConnectionText, Dialect, redact_url};

/// Redacting an accepted URL hides its password, and keeps its hosts and username.
pub fn check(input: &[u8]) -> bool {
    let Ok(url) = str::from_utf8(input) else { return false };
    let accepted = [Dialect::Postgres, Dialect::MySql].map(|dialect| {
        let parse = |url: &str| {
            Connection::parse(
                dialect,
                &ConnectionText { url, username: "vault", password: "given", ..ConnectionText::default() },
            )
        };
        let Ok(connection) = parse(url) else { return false };
        if let Ok(redacted) = parse(&redact_url(dialect, url)) {
            assert_eq!(
                (redacted.hosts(), &redacted.login().username),
                (connection.hosts(), &connection.login().username)
            );
            let password = String::from_utf8_lossy(redacted.login().password.expose());
            assert!(matches!(password.trim_matches('\''), "" | "given" | "*****" | "{{password}}"));
        }
        true
    });
    accepted.contains(&true)
}

pub fn seeds() -> Vec<Vec<u8>> {
    let urls = [
        "postgresql://u:secret@a:1,[::1]/app?sslmode=require&channel_binding=require&options=-c%20role%3Dx",
        "host=db user={{username}} password='a b' sslrootcert=system",
        "u:se/cr@et@tcp(db:3306)/app?tls=true",
    ];
    urls.map(Vec::from).into()
}
