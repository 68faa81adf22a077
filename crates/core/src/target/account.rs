//! Identifies an account on a database server, whichever feature manages it.

use super::{DatabaseHost, DatabaseIdentifier, TargetKind};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatabaseAccount {
    /// The addresses of one server and its standbys.
    pub server: Vec<DatabaseHost>,
    /// The name with which clients log in.
    pub username: DatabaseIdentifier,
    /// MySQL has an account per username and client host. `None` means all with this username.
    pub client_host: Option<String>,
}

impl DatabaseAccount {
    /// In MySQL, a `name` of the form `'app'@'10.%'` selects one client host.
    #[must_use]
    pub fn new(kind: TargetKind, server: &[DatabaseHost], name: &DatabaseIdentifier) -> DatabaseAccount {
        let (username, client_host) = split(name.as_str()).filter(|_| kind == TargetKind::MySql).unzip();
        DatabaseAccount {
            server: server.to_vec(),
            username: username.unwrap_or_else(|| name.clone()),
            client_host,
        }
    }

    /// Compares addresses without resolving names.
    #[must_use]
    pub fn is_on(&self, server: &[DatabaseHost]) -> bool {
        let is_local = |address: &DatabaseHost| matches!(address.host(), "localhost" | "127.0.0.1" | "::1");
        let is_same = |own: &DatabaseHost, other: &DatabaseHost| {
            own == other || (own.port() == other.port() && is_local(own) && is_local(other))
        };
        self.server.iter().any(|own| server.iter().any(|other| is_same(own, other)))
    }

    /// Whether changing the password of one changes that of the other.
    #[must_use]
    pub fn overlaps(&self, other: &DatabaseAccount) -> bool {
        self.username == other.username
            && self.is_on(&other.server)
            && other.client_host.as_deref().is_none_or(|host| self.covers(host))
    }

    #[must_use]
    pub fn covers(&self, client_host: &str) -> bool {
        self.client_host.as_ref().is_none_or(|own| own.eq_ignore_ascii_case(client_host))
    }
}

fn split(name: &str) -> Option<(DatabaseIdentifier, String)> {
    let (username, host) = name.strip_prefix('\'')?.strip_suffix('\'')?.rsplit_once("'@'")?;
    Some((DatabaseIdentifier::parse(username).ok()?, host.to_owned()))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn accounts_overlap_by_server_username_and_client_host() {
        let account = |kind, address, name| {
            DatabaseAccount::new(
                kind,
                &[DatabaseHost::parse(address).unwrap()],
                &DatabaseIdentifier::parse(name).unwrap(),
            )
        };
        let chosen = account(TargetKind::MySql, "localhost:1", "'app'@'web'");
        for (kind, address, name, expected) in [
            (TargetKind::MySql, "127.0.0.1:1", "app", true),
            (TargetKind::MySql, "localhost:1", "'app'@'WEB'", true),
            (TargetKind::MySql, "localhost:1", "'app'@'%'", false),
            (TargetKind::MySql, "localhost:1", "app@web", false),
            (TargetKind::MySql, "localhost:2", "app", false),
            (TargetKind::Postgres, "localhost:1", "'app'@'web'", false),
        ] {
            let other = account(kind, address, name);
            assert_eq!((chosen.overlaps(&other), other.overlaps(&chosen)), (expected, expected), "{other:?}");
        }
    }
}
