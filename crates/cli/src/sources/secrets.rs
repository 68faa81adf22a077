//! The secrets that one read of the sources has fetched.

use std::collections::BTreeMap;

use hyperion_vault_api::client::Client;
use hyperion_vault_api::history::SecretMaterial;

use crate::change_waiter::Selection;
use crate::collection::{Collection, ReadError, read_secret};

/// Each secret's version number and creation time in Unix milliseconds. The time is needed because a recreated secret
/// starts at version 1 again.
pub(crate) type Versions = BTreeMap<String, (u64, u64)>;

#[derive(Default)]
pub(super) struct Secrets {
    /// Secrets that were read for an assignment or a reference.
    named: BTreeMap<String, SecretMaterial>,
    /// One per name in the layers, in the same order.
    pub(super) collections: Vec<Collection>,
}

impl Secrets {
    /// Reads each secret only once, so that a username and its password come from the same version.
    pub(super) async fn read(&mut self, client: &Client, name: &str) -> Result<(), ReadError> {
        if self.get(name).is_none() {
            let secret = read_secret(client.clone(), name.to_owned()).await?;
            self.named.insert(name.to_owned(), secret);
        }
        Ok(())
    }

    pub(super) fn get(&self, name: &str) -> Option<&SecretMaterial> {
        self.named.get(name).or_else(|| self.collected().find(|secret| secret.name == name))
    }

    /// Returns the secrets and folders to watch. Only the name of a folder ends in a slash.
    pub(super) fn selection(&self) -> Selection {
        let collections = self.collections.iter().map(|collection| collection.name().to_owned());
        let (prefixes, names) =
            self.named.keys().cloned().chain(collections).partition(|name| name.ends_with('/'));
        Selection { names, prefixes }
    }

    pub(super) fn versions(&self) -> Versions {
        // If a secret changed between two reads, keep the older version so that the next poll sees a change.
        let all = self.collected().rev().chain(self.named.values());
        all.map(|secret| (secret.name.clone(), (secret.version, secret.created_at.as_unix_ms()))).collect()
    }

    fn collected(&self) -> impl DoubleEndedIterator<Item = &SecretMaterial> {
        self.collections.iter().flat_map(|collection| &collection.secrets)
    }
}
