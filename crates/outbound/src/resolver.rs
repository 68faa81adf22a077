//! Gives `reqwest` the addresses of the shared resolver.

use std::time::Duration;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};

pub(crate) struct Resolver {
    patience: Duration,
}

impl Resolver {
    /// The library resolves a name within the connect timeout, most of which must remain for the known addresses.
    pub(crate) fn within(connect_timeout: Duration) -> Resolver {
        Resolver { patience: connect_timeout / 4 }
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let patience = self.patience;
        Box::pin(async move {
            let addresses = hyperion_vault_dns::resolve(name.as_str(), 0, patience).await?;
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}
