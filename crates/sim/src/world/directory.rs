//! LDAP servers behind the directory port. Every name is a user, and each server's URL says how it behaves.

use std::time::Duration;

use async_trait::async_trait;
use hyperion_vault_auth_methods::ldap::{Connection, Directory, DirectoryError, Entry, Search, Tls};

pub(crate) const URLS: &str = "ldap://down,ldap://silent,ldap://slow";
pub(crate) const PASSWORD: &str = "password of everyone";
const LATENCY: Duration = Duration::from_millis(20);

pub(crate) struct DirectoryServers;

#[async_trait]
impl Directory for DirectoryServers {
    fn check_tls(&self, _: Tls<'_>) -> Result<(), String> {
        Ok(())
    }

    fn is_filter(&self, _: &str) -> bool {
        true
    }

    async fn connect(&self, url: &str, _: Tls<'_>) -> Result<Box<dyn Connection>, DirectoryError> {
        match url {
            "ldap://down" => Err(DirectoryError::Connection("connection refused".to_owned())),
            "ldap://silent" => std::future::pending().await,
            _ => Ok(Box::new(SlowConnection)),
        }
    }
}

struct SlowConnection;

#[async_trait]
impl Connection for SlowConnection {
    async fn bind(&mut self, _: &str, password: &str) -> Result<(), DirectoryError> {
        tokio::time::sleep(LATENCY).await;
        if password == PASSWORD { Ok(()) } else { Err(DirectoryError::Refused(49)) }
    }

    async fn search(&mut self, search: Search<'_>) -> Result<Vec<Entry>, DirectoryError> {
        let dn = search.filter.trim_matches(['(', ')']);
        let attributes = dn.split_once('=').map(|(name, value)| (name.to_owned(), vec![value.into()]));
        Ok(vec![Entry { dn: dn.to_owned(), attributes: attributes.into_iter().collect() }])
    }
}
