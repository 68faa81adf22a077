//! LDAP servers behind the directory port. Every name is a user, and each server's URL says how it behaves.

use std::time::Duration;

use futures::future::BoxFuture;
use hyperion_vault_auth_methods::ldap::{Connection, Directory, DirectoryError, Entry, Search, Tls};

pub(crate) const URLS: &str = "ldap://down,ldap://silent,ldap://slow";
pub(crate) const PASSWORD: &str = "password of everyone";
const LATENCY: Duration = Duration::from_millis(20);

pub(crate) struct DirectoryServers;

impl Directory for DirectoryServers {
    fn check_tls(&self, _: Tls<'_>) -> Result<(), String> {
        Ok(())
    }

    fn is_filter(&self, _: &str) -> bool {
        true
    }

    fn connect<'a>(
        &'a self,
        url: &'a str,
        _: Tls<'a>,
    ) -> BoxFuture<'a, Result<Box<dyn Connection>, DirectoryError>> {
        Box::pin(async move {
            match url {
                "ldap://down" => Err(DirectoryError::Connection("connection refused".to_owned())),
                "ldap://silent" => std::future::pending().await,
                _ => Ok(Box::new(SlowConnection) as Box<dyn Connection>),
            }
        })
    }
}

struct SlowConnection;

impl Connection for SlowConnection {
    fn bind<'a>(&'a mut self, _: &'a str, password: &'a str) -> BoxFuture<'a, Result<(), DirectoryError>> {
        Box::pin(async move {
            tokio::time::sleep(LATENCY).await;
            if password == PASSWORD { Ok(()) } else { Err(DirectoryError::Refused(49)) }
        })
    }

    fn search<'a>(&'a mut self, search: Search<'a>) -> BoxFuture<'a, Result<Vec<Entry>, DirectoryError>> {
        Box::pin(async move {
            let dn = search.filter.trim_matches(['(', ')']);
            let attributes = dn.split_once('=').map(|(name, value)| (name.to_owned(), vec![value.into()]));
            Ok(vec![Entry { dn: dn.to_owned(), attributes: attributes.into_iter().collect() }])
        })
    }
}
