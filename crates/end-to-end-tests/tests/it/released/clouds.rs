//! What a release wrapped with a key at Google Cloud or Azure still opens: its data, backup, join file and kit.

use std::any::Any;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_fixtures::azure::{self, Azure};
use hyperion_vault_fixtures::gcp::{self, Google};

use super::fixed_address::{self, Relay};
use super::server_init;
use super::stored::{Manifest, recordings};

/// The private key of the stand-in for Key Vault, in PEM.
pub(super) const AZURE_KEY_FILE: &str = "azure-key.pem";
const AZURE_KEY_VERSION: &str = "0123456789abcdef0123456789abcdef";
const GOOGLE_KEY: &[u8; 32] = b"the master key, for tests only !";
/// The address of either stand-in.
const ADDRESS: &str = "127.19.2.3:8303";

#[derive(Clone, Copy)]
pub(super) enum Cloud {
    Google,
    Azure,
}

impl Cloud {
    pub(super) const ALL: [Cloud; 2] = [Cloud::Google, Cloud::Azure];

    /// The name of its recording.
    pub(super) fn name(self) -> &'static str {
        match self {
            Cloud::Google => "google",
            Cloud::Azure => "azure",
        }
    }

    pub(super) fn master_key_options(self) -> String {
        match self {
            Cloud::Google => format!("--master-key gcp --kms-key {}", gcp::KEY),
            Cloud::Azure => format!("--master-key azure --kms-key http://{ADDRESS}/keys/{}", azure::KEY),
        }
    }

    /// The settings that lead to the stand-in, for tokens too.
    pub(super) fn endpoints(self) -> BTreeMap<String, String> {
        let url = format!("http://{ADDRESS}");
        let settings = match self {
            Cloud::Google => [("VAULT_GCP_KMS_ENDPOINT", url.as_str()), ("GCE_METADATA_HOST", ADDRESS)],
            Cloud::Azure => {
                [("AZURE_AUTHORITY_HOST", url.as_str()), ("AZURE_POD_IDENTITY_AUTHORITY_HOST", &url)]
            }
        };
        settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }

    /// Starts a stand-in that has the release's master key. It serves until the result is dropped.
    pub(super) fn start(self, release: &Path) -> Box<dyn Any> {
        match self {
            Cloud::Google => {
                let google = Google::start();
                google.with_key(gcp::KEY, |key| key.set_material(GOOGLE_KEY));
                Box::new((Relay::start(ADDRESS, &google.url()), google))
            }
            Cloud::Azure => {
                let pem = fs::read_to_string(release.join(AZURE_KEY_FILE)).unwrap();
                let encoded = String::from_iter(pem.lines().filter(|line| !line.starts_with("-----")));
                let azure = Azure::start_on(fixed_address::claim(ADDRESS));
                azure.change_version(azure::KEY, &azure.newest_version(azure::KEY), |version| {
                    AZURE_KEY_VERSION.clone_into(&mut version.id);
                    version.set_material(&STANDARD.decode(encoded).unwrap());
                });
                Box::new(azure)
            }
        }
    }

    pub(super) async fn assert_joins_and_rebuilds(self, release: &Path, manifest: &Manifest) {
        let _stand_in = self.start(release);
        server_init::assert_joins_and_rebuilds(release, self.name(), manifest).await;
    }
}

/// Can take over 5 s, because it runs `server init` twice and starts three servers for each cloud.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_join_file_and_kit_open_with_the_same_key() {
    for cloud in Cloud::ALL {
        for (release, manifest) in recordings(cloud.name()) {
            cloud.assert_joins_and_rebuilds(&release, &manifest).await;
        }
    }
}
