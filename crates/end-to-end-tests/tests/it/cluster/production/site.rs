//! The servers of a production deployment, configured as in `docs/operations/manual-setup.md` and
//! `docs/operations/operating-a-node.md`.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hyperion_vault_fixtures::age::AgeKey;
use hyperion_vault_fixtures::emulator::{ALL_OPERATIONS, Emulator};
use hyperion_vault_fixtures::prerequisite::require_program;
use hyperion_vault_fixtures::s3::S3;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use reqwest::Method;
use rustls::pki_types::CertificateDer;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::balancer::{self, Balancer};
use super::connection::Endpoint;
use super::private_network::PrivateNetwork;
use super::{Scale, clients};
use crate::cluster::{Cluster, REQUEST_MAX};
use crate::engines::superuser_connection;
use crate::postgres_server::Server;
use crate::vault::expect;

pub(super) const NODES: [u64; 3] = [1, 2, 3];
pub(super) const LEASE_TTL: Duration = Duration::from_secs(2);
pub(super) const CACHED_PATH: &str = "secret/data/shop/constant";
pub(super) const CACHED_VALUE: &str = "never changes";
/// The native name of a secret that the leader rotates.
pub(super) const ROTATED: &str = "rotated";
/// The number of versions that each secret keeps.
pub(super) const VERSIONS_MAX: u64 = 100;
const KMS_LATENCY: Duration = Duration::from_millis(20);
const KEY_ALIAS: &str = "alias/hyperion-vault";
/// Other tests set these, but production leaves them at their defaults.
const TEST_ONLY_SETTINGS: [&str; 4] =
    ["VAULT_KMS_MODE", "VAULT_LOCAL_MASTER_KEY", "VAULT_AUTH_MAX_FAILURES", "VAULT_SHUTDOWN_DELAY_SECS"];

const POLICY: &str = r#"
path "secret/data/shop/*" { capabilities = ["create", "read", "update"] }
path "database/creds/short" { capabilities = ["read"] }"#;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyMode {
    Direct,
    BranchKeys,
}

/// The field order stops the nodes before the services that they use.
pub(super) struct Site {
    pub(super) balancer: Balancer,
    pub(super) cluster: Cluster,
    /// Each node's own endpoint for the same keys.
    pub(super) kms: BTreeMap<u64, Emulator>,
    pub(super) s3: S3,
    pub(super) postgres: Arc<Server>,
    pub(super) mode: KeyMode,
    pub(super) files: Files,
    /// The sample has none, so that it runs without root.
    network: Option<PrivateNetwork>,
}

/// The certificate of all nodes, and that of its CA.
pub(super) struct Files {
    folder: TempDir,
    authority: CertificateDer<'static>,
}

/// The AppRole login of all clients.
pub(super) fn credentials() -> Value {
    json!({"role_id": "role-id-of-the-shop", "secret_id": "secret-id-of-the-shop-in-this-test"})
}

impl Site {
    pub(super) async fn start(scale: &Scale, network: Option<PrivateNetwork>, mode: KeyMode) -> Site {
        require_program(balancer::PROGRAM);
        let postgres = Arc::new(Server::start());
        let kms = start_kms();
        let s3 = S3::start();
        let mut cluster = Cluster::prepare(3);
        let files = Files::generate(&cluster);
        let recovery_key = AgeKey::generate(&files.path("recovery.key"));
        for id in NODES {
            let node = cluster.node(id);
            TEST_ONLY_SETTINGS.iter().for_each(|name| node.unset(name));
            s3.settings().iter().for_each(|(name, value)| node.set(name, value));
            let settings = kms[&id].env().into_iter().chain(settings(scale, &files));
            settings.for_each(|(name, value)| node.set(name, &value));
            node.set("VAULT_RECOVERY_RECIPIENTS", &recovery_key.recipient);
            mode.configure(&mut cluster, id);
        }
        if network.is_some() {
            cluster.allow_hung_disks();
            PrivateNetwork::name_peers(&mut cluster);
            for (id, kms) in &kms {
                cluster.set(
                    *id,
                    "AWS_ENDPOINT_URL_KMS",
                    &PrivateNetwork::name_service(&kms.endpoint(), "kms"),
                );
            }
        }
        cluster.scheme = "https";
        cluster.http = files.operator_client();
        cluster.start_all().await;
        cluster.expect_one_cluster().await;
        let balancer = Balancer::start(&cluster, &files.authority_path(), files.folder.path()).await;
        let site = Site { balancer, cluster, kms, s3, postgres, mode, files, network };
        site.add_secrets().await;
        site.add_login().await;
        site.add_database().await;
        site
    }

    pub(super) fn network(&self) -> &PrivateNetwork {
        self.network.as_ref().expect("this fault needs the private network")
    }

    pub(super) fn endpoint(&self) -> Endpoint {
        Endpoint::new(self.balancer.address, self.files.authority.clone())
    }

    /// Sends an admin's GET directly to a node, and expects 200. `path` excludes `/v1/`.
    pub(super) async fn get(&self, id: u64, path: &str) -> Value {
        expect(self.cluster.admin(id, Method::GET, &format!("/v1/{path}")), 200).await
    }

    /// Sends an admin's POST directly to the first node, and expects success.
    pub(super) async fn post(&self, path: &str, body: Value) {
        let request = self.cluster.admin(1, Method::POST, &format!("/v1/{path}")).json(&body);
        let response = request.send().await.unwrap();
        assert!(response.status().is_success(), "{path}: {:?}", response.text().await);
    }

    async fn add_secrets(&self) {
        self.post("secret/config", json!({"max_versions": VERSIONS_MAX})).await;
        self.post(CACHED_PATH, json!({"data": {"value": CACHED_VALUE}})).await;
        self.post("secrets", json!({"name": ROTATED, "kind": "automatic", "rotation_interval_secs": 2}))
            .await;
    }

    async fn add_login(&self) {
        self.post("sys/policies/acl/shop", json!({"policy": POLICY})).await;
        self.post("sys/auth/approle", json!({"type": "approle"})).await;
        self.post("auth/approle/role/shop", json!({"token_policies": ["shop"], "token_ttl": "12h"})).await;
        self.post("auth/approle/role/shop/role-id", credentials()).await;
        self.post("auth/approle/role/shop/custom-secret-id", credentials()).await;
    }

    async fn add_database(&self) {
        self.post("sys/mounts/database", json!({"type": "database"})).await;
        let mut connection = superuser_connection(&self.postgres);
        if self.network.is_some() {
            let url = &mut connection["connection_url"];
            *url = PrivateNetwork::name_service(url.as_str().unwrap(), "postgres").into();
        }
        self.post("database/config/main", connection).await;
        let statements = r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"#;
        for (name, ttl_secs) in [("short", LEASE_TTL.as_secs()), ("long", 3_600)] {
            let role = json!({"db_name": "main", "creation_statements": statements, "default_ttl": ttl_secs});
            self.post(&format!("database/roles/{name}"), role).await;
        }
    }
}

impl KeyMode {
    /// Takes effect at the node's next start.
    pub(super) fn configure(self, cluster: &mut Cluster, id: u64) {
        match self {
            KeyMode::Direct => cluster.unset(id, "VAULT_KMS_BRANCH_KEYS"),
            KeyMode::BranchKeys => cluster.set(id, "VAULT_KMS_BRANCH_KEYS", "true"),
        }
    }
}

fn settings(scale: &Scale, files: &Files) -> Vec<(&'static str, String)> {
    let path = |name| files.path(name).display().to_string();
    vec![
        ("VAULT_KMS_KEY_ID", KEY_ALIAS.to_owned()),
        ("VAULT_CLUSTER_SECRET", "of-the-tests-and-nobody-else".to_owned()),
        ("VAULT_TLS_CERT", path("node.crt")),
        ("VAULT_TLS_KEY", path("node.key")),
        ("VAULT_PROXY_PROTOCOL_FROM", balancer::SOURCE.to_owned()),
        ("VAULT_ALLOWED_IPS", clients::ADDRESSES.to_owned()),
        ("VAULT_READ_AUTH", "token".to_owned()),
        ("VAULT_DEK_CACHE_TTL_SECS", scale.cache_ttl.as_secs().to_string()),
        ("VAULT_DEK_CACHE_OUTAGE_TTL_SECS", "3600".to_owned()),
        ("VAULT_BACKUP_INTERVAL_SECS", scale.backup_interval.as_secs().to_string()),
        // Slow enough that a conversion outlasts the rolling restart that starts it.
        ("VAULT_KMS_REWRAP_MAX_PER_SEC", "15".to_owned()),
    ]
}

fn start_kms() -> BTreeMap<u64, Emulator> {
    let kms = Emulator::start();
    kms.create_alias(KEY_ALIAS, &kms.create_key());
    let endpoints = BTreeMap::from(NODES.map(|id| (id, kms.add_endpoint())));
    endpoints.values().for_each(heal);
    endpoints
}

/// Ends all faults of a KMS endpoint, and keeps its usual latency.
pub(super) fn heal(endpoint: &Emulator) {
    endpoint.heal();
    endpoint.stall(ALL_OPERATIONS, KMS_LATENCY);
    endpoint.open_port();
}

impl Files {
    fn generate(cluster: &Cluster) -> Files {
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        authority.distinguished_name.push(DnType::CommonName, "Test CA");
        let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
        let mut names = NODES.map(|id| cluster.network.api_host(id)).to_vec();
        names.push("127.0.0.1".to_owned());
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(names).unwrap().signed_by(&key, &authority).unwrap();
        let files = Files { folder: TempDir::new().unwrap(), authority: authority.der().clone() };
        fs::write(files.authority_path(), authority.pem()).unwrap();
        fs::write(files.path("node.crt"), certificate.pem()).unwrap();
        fs::write(files.path("node.key"), key.serialize_pem()).unwrap();
        files
    }

    pub(super) fn authority_path(&self) -> PathBuf {
        self.path("ca.crt")
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn operator_client(&self) -> reqwest::Client {
        reqwest::Client::builder()
            .no_proxy()
            .tls_certs_only([reqwest::Certificate::from_der(&self.authority).unwrap()])
            .local_address(Some(clients::OPERATOR_ADDRESS.into()))
            .timeout(REQUEST_MAX)
            .build()
            .unwrap()
    }
}
