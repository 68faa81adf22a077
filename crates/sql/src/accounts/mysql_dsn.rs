//! Data source names of Go's MySQL driver: `user:password@tcp(host:port)/database?parameter=value`.

use std::ops::Range;

use hyperion_vault_core::target::SslMode;
use percent_encoding::percent_decode_str;
use zeroize::Zeroizing;

use super::connection::{ConnectionError, UrlParts};

const MALFORMED: ConnectionError =
    ConnectionError::Malformed("{{username}}:{{password}}@tcp(host:port)/database");
/// Driver tuning that has no equivalent here. The vault sets its own timeouts and character set.
const IGNORED: [&str; 16] = [
    "allowNativePasswords",
    "charset",
    "checkConnLiveness",
    "clientFoundRows",
    "collation",
    "columnsWithAlias",
    "compress",
    "connectionAttributes",
    "interpolateParams",
    "loc",
    "maxAllowedPacket",
    "multiStatements",
    "parseTime",
    "readTimeout",
    "timeout",
    "writeTimeout",
];

/// Splits a name into login, address and the rest. As in the driver, the last `/` and `@` count, so the password may
/// contain both.
fn split(url: &str) -> Result<(&str, &str, &str), ConnectionError> {
    let (server, rest) = url.rsplit_once('/').ok_or(MALFORMED)?;
    let (login, address) = server.rsplit_once('@').unwrap_or(("", server));
    Ok((login, address, rest))
}

pub(super) fn parse(url: &str) -> Result<UrlParts, ConnectionError> {
    let (login, address, rest) = split(url)?;
    let Some(host) = address.strip_prefix("tcp(").and_then(|host| host.strip_suffix(')')) else {
        return Err(if address.starts_with("unix(") { ConnectionError::Hosts } else { MALFORMED });
    };
    let (username, password) = login.split_once(':').unwrap_or((login, ""));
    let (database, query) = rest.split_once('?').unwrap_or((rest, ""));
    let mut parts = UrlParts {
        username: username.to_owned(),
        password: Zeroizing::new(password.to_owned()),
        hosts: host.split(',').map(str::to_owned).collect(),
        database: percent_decode_str(database).decode_utf8().map_err(|_| MALFORMED)?.into_owned(),
        ..UrlParts::default()
    };
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        match parameter.split_once('=').ok_or(MALFORMED)? {
            ("tls", value) => parts.ssl_mode = Some(ssl_mode(value)?),
            // Only the primary is ever changed.
            ("rejectReadOnly", _) => {}
            (key, _) if IGNORED.contains(&key) => {}
            _ => return Err(ConnectionError::Parameter("tls and the driver's timeouts and formats")),
        }
    }
    Ok(parts)
}

pub(super) fn password_range(url: &str) -> Result<Option<Range<usize>>, ConnectionError> {
    parse(url)?;
    let (login, ..) = split(url)?;
    Ok(login.find(':').map(|colon| colon + 1..login.len()))
}

fn ssl_mode(text: &str) -> Result<SslMode, ConnectionError> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "1" => Ok(SslMode::VerifyFull),
        "false" | "0" => Ok(SslMode::Disable),
        "skip-verify" => Ok(SslMode::Require),
        "preferred" => Ok(SslMode::Prefer),
        _ => Err(ConnectionError::Tls("tls in connection_url must be true, false, skip-verify or preferred")),
    }
}
