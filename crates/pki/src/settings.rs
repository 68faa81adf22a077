//! The settings of a mount, below `config/`. A write keeps the omitted fields.

use hyperion_vault_engine::fields::Fields;
use hyperion_vault_engine::{EngineError, Host, Inputs, Response, Table, Transaction, inputs};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::catalog::Catalog;
use crate::names::syntax;
use crate::store::{self, SETTINGS};
use crate::x509::extension;

pub(crate) trait Setting: Inputs + Serialize + DeserializeOwned {
    const TABLE: &'static Table = &SETTINGS;
    const ROW: &'static str;

    /// Validates new values, and returns the other changes that they require.
    fn apply(&self, host: &dyn Host) -> Result<Transaction, EngineError>;
}

pub(crate) fn load<T: Setting>(host: &dyn Host) -> Result<T, EngineError> {
    Ok(store::load(host, T::TABLE, T::ROW)?.0)
}

pub(crate) fn read<T: Setting>(host: &dyn Host) -> Result<Response, EngineError> {
    Response::json(&load::<T>(host)?)
}

pub(crate) async fn write<T: Setting>(host: &dyn Host, fields: &Fields<'_>) -> Result<Response, EngineError> {
    let (setting, revision) = store::load::<T>(host, T::TABLE, T::ROW)?;
    let setting = setting.patched(fields)?;
    host.commit(setting.apply(host)?.put(T::TABLE, T::ROW, revision, &setting, None)?).await?;
    Response::json(&setting)
}

inputs! {
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(default)]
    pub(crate) struct Cluster {
        /// The URL at which clients reach this mount, such as `https://vault.example.com/v1/pki`.
        path: String => common labeled("URL"),
        /// The URL at which clients fetch issuers, CRLs and OCSP responses, if it differs.
        aia_path: String => common labeled("Distribution URL"),
    }
}

impl Cluster {
    pub(crate) fn load(host: &dyn Host) -> Result<Cluster, EngineError> {
        load(host)
    }
}

impl Setting for Cluster {
    const ROW: &'static str = "cluster";

    fn apply(&self, host: &dyn Host) -> Result<Transaction, EngineError> {
        for (field, url) in [("path", &self.path), ("aia_path", &self.aia_path)] {
            let is_http = (url.starts_with("https://") || url.starts_with("http://")) && syntax::is_uri(url);
            ensure!(
                url.is_empty() || is_http,
                "{field} must be a URL such as https://vault.example.com/v1/pki"
            );
        }
        Catalog::load(host)?.change(host)
    }
}

inputs! {
    /// The URLs in certificates. An issuer's own replace those of the mount.
    #[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(default)]
    pub(crate) struct Urls {
        /// Where clients fetch the issuer's certificate.
        issuing_certificates: Vec<String> => common,
        /// Where clients fetch the CRL.
        crl_distribution_points: Vec<String> => common labeled("CRL distribution points"),
        /// Where clients send OCSP requests.
        ocsp_servers: Vec<String> => common labeled("OCSP servers"),
        /// Fills in {{issuer_id}}, {{cluster_path}} and {{cluster_aia_path}}.
        enable_templating: bool => common,
    }
}

impl Urls {
    pub(crate) fn lists(&self) -> [&Vec<String>; 3] {
        [&self.issuing_certificates, &self.crl_distribution_points, &self.ocsp_servers]
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lists().iter().all(|urls| urls.is_empty())
    }

    pub(crate) fn validate(&self) -> Result<(), EngineError> {
        self.extensions(&Cluster { path: "http://example.com".to_owned(), aia_path: String::new() }, "id")
            .map(drop)
    }

    /// As in Vault, a root names the mount's URLs. Templates don't apply, because its ID is a hash of the result.
    pub(crate) fn root_extensions(&self) -> Result<Vec<u8>, EngineError> {
        let has_placeholder = self.lists().into_iter().flatten().any(|url| url.contains("{{"));
        if has_placeholder { Ok(Vec::new()) } else { self.extensions(&Cluster::default(), "") }
    }

    /// Without any URLs, a mount that knows its address names the issuer's own routes, which survive a rotation.
    pub(crate) fn extensions(&self, cluster: &Cluster, issuer_id: &str) -> Result<Vec<u8>, EngineError> {
        let path = cluster.path.trim_end_matches('/');
        let base = if cluster.aia_path.is_empty() { path } else { cluster.aia_path.trim_end_matches('/') };
        let fill = |url: &String| match self.enable_templating {
            true => url
                .replace("{{issuer_id}}", issuer_id)
                .replace("{{cluster_path}}", path)
                .replace("{{cluster_aia_path}}", base),
            false => url.clone(),
        };
        let lists = if self.is_empty() && !base.is_empty() {
            let issuer = format!("{base}/issuer/{issuer_id}");
            [vec![format!("{issuer}/der")], vec![format!("{issuer}/crl/der")], vec![format!("{base}/ocsp")]]
        } else {
            self.lists().map(|urls| urls.iter().map(fill).collect())
        };
        ensure!(
            lists.iter().flatten().all(|url| syntax::is_uri(url)),
            "an issuer, CRL or OCSP URL is invalid: placeholders need templating, and the path in config/cluster"
        );
        let [issuers, crls, ocsp] = lists;
        Ok([extension::authority_access(&ocsp, &issuers), extension::crl_points(&crls)].concat())
    }
}

impl Setting for Urls {
    const ROW: &'static str = "urls";

    fn apply(&self, host: &dyn Host) -> Result<Transaction, EngineError> {
        self.validate()?;
        Catalog::load(host)?.change(host)
    }
}

/// A URL without `/v1/` belongs to a proxy or a mirror, which may use any path.
pub(crate) fn names_other_mount(url: &str, mount: &str) -> bool {
    url.split_once("/v1/").is_some_and(|(_, path)| {
        !path.strip_prefix(mount).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    })
}
