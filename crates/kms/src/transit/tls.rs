//! The provider's TLS files.

use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use hyperion_vault_outbound::{Client, Settings, Trusted};
use hyperion_vault_trust::{Identity, Validity, parse_certificates};
use zeroize::Zeroizing;

use crate::provider::KmsError;

const CA: &str = "VAULT_TRANSIT_CA_FILE";
const IDENTITY: &str = "VAULT_TRANSIT_CLIENT_CERT and VAULT_TRANSIT_CLIENT_KEY";

/// PEM files, which are reloaded when they change.
#[derive(Debug, Default)]
pub struct TransitTls {
    /// Certificates to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// The client certificate and its private key.
    pub identity_files: Option<[PathBuf; 2]>,
}

/// The modification time of each file.
pub(super) type Stamps = Vec<Option<SystemTime>>;

impl TransitTls {
    pub(super) fn stamps(&self) -> Stamps {
        let files = self.ca_file.iter().chain(self.identity_files.iter().flatten());
        files.map(|file| fs::metadata(file).ok().filter(fs::Metadata::is_file)?.modified().ok()).collect()
    }

    /// Also returns when the client certificate is valid.
    pub(super) fn client(&self, settings: Settings) -> Result<(Client, Option<Validity>), KmsError> {
        let trusted = self
            .ca_file
            .as_ref()
            .map(|file| parse_certificates(&read(CA, file)?).map_err(|error| invalid(CA, error)));
        let identity = self.identity_files.as_ref().map(|[chain, key]| {
            Identity::parse(&read(IDENTITY, chain)?, &read(IDENTITY, key)?)
                .map_err(|error| invalid(IDENTITY, error))
        });
        let trusted = trusted.transpose()?.map_or(Trusted::System, Trusted::Only);
        let identity = identity.transpose()?;
        let validity = identity.as_ref().and_then(Identity::validity);
        let client = Client::new(Settings { trusted, identity, ..settings });
        client.check_tls().map_err(|error| invalid("failed to set up TLS for Transit", error))?;
        Ok((client, validity))
    }
}

fn read(setting: &str, file: &Path) -> Result<Zeroizing<Vec<u8>>, KmsError> {
    fs::read(file)
        .map(Zeroizing::new)
        .map_err(|error| invalid(setting, format!("{}: {error}", file.display())))
}

fn invalid(subject: &str, error: impl Display) -> KmsError {
    KmsError::Misconfigured { detail: format!("{subject}: {error}") }
}
