//! Clients accept the certificate that `openssl req -x509` creates, once it is trusted.

use std::process::{Child, Command, Stdio};

use hyperion_vault_fixtures::emulator::Emulator;
use hyperion_vault_fixtures::executable;
use hyperion_vault_fixtures::openbao::{KEYS, OpenBao, ROOT_TOKEN};
use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::prerequisite::command;
use hyperion_vault_fixtures::wait::until;
use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::vault::{ADMIN, Vault};

/// A TLS proxy whose certificate is self-signed and marked as a CA.
pub(crate) struct SelfSignedProxy {
    process: Child,
    pub url: String,
    pub certificate: String,
    key: String,
    _dir: TempDir,
}

impl SelfSignedProxy {
    pub(crate) async fn start(upstream: &str) -> SelfSignedProxy {
        SelfSignedProxy::with_options(upstream, "verify=0").await
    }

    async fn with_options(upstream: &str, options: &str) -> SelfSignedProxy {
        let (dir, port) = (TempDir::new().unwrap(), free_port());
        let request = "req -x509 -newkey ed25519 -nodes -keyout key -out certificate -subj /CN=proxy \
            -addext subjectAltName=IP:127.0.0.1";
        assert!(
            command("openssl").args(request.split(' ')).current_dir(&dir).output().unwrap().status.success()
        );
        let listen =
            format!("OPENSSL-LISTEN:{port},bind=127.0.0.1,reuseaddr,fork,cert=certificate,key=key,{options}");
        let target = match upstream.strip_prefix("https://") {
            Some(address) => format!("OPENSSL:{address},verify=0"),
            None => format!("TCP:{}", upstream.trim_start_matches("http://")),
        };
        let process = command("socat")
            .args([listen, target])
            .current_dir(&dir)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let [certificate, key] =
            ["certificate", "key"].map(|name| dir.path().join(name).display().to_string());
        let proxy = SelfSignedProxy {
            process,
            url: format!("https://127.0.0.1:{port}"),
            certificate,
            key,
            _dir: dir,
        };
        until("the proxy listens", async || TcpStream::connect(("127.0.0.1", port)).await.ok()).await;
        proxy
    }
}

impl Drop for SelfSignedProxy {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Asserts that a command fails with `settings`, and succeeds once `needed` is added.
#[track_caller]
fn assert_needs(arguments: &str, settings: &[(&str, &str)], needed: &[(&str, &str)]) {
    for added in [&[], needed] {
        let mut command = Command::new(executable::path());
        let output =
            command.args(arguments.split(' ')).env_clear().envs([settings, added].concat()).output().unwrap();
        assert_eq!(output.status.success(), !added.is_empty(), "{output:?}");
    }
}

#[tokio::test]
async fn client_trusts_it() {
    let vault = Vault::start(&[]);
    let proxy = SelfSignedProxy::start(vault.address()).await;
    for variable in ["VAULT_CACERT", "SSL_CERT_FILE"] {
        assert_needs(
            "secret list",
            &[("VAULT_ADDR", &proxy.url), ("VAULT_TOKEN", ADMIN)],
            &[(variable, &proxy.certificate)],
        );
    }
}

#[tokio::test]
async fn aws_provider_trusts_it() {
    let kms = Emulator::start();
    let (proxy, key, env) = (SelfSignedProxy::start(&kms.endpoint()).await, kms.create_key(), kms.env());
    let mut settings: Vec<_> = env.iter().map(|(name, value)| (*name, value.as_str())).collect();
    settings.extend([("AWS_ENDPOINT_URL_KMS", proxy.url.as_str()), ("VAULT_KMS_KEY_ID", &key)]);
    assert_needs("kms check", &settings, &[("AWS_CA_BUNDLE", &proxy.certificate)]);
}

#[tokio::test]
async fn transit_provider_trusts_it_and_presents_a_client_certificate() {
    let bao = OpenBao::start();
    let proxy = SelfSignedProxy::with_options(&bao.address(), "verify=1,cafile=certificate").await;
    let settings = [
        ("VAULT_KMS_MODE", "transit"),
        ("VAULT_TRANSIT_ADDR", &proxy.url),
        ("VAULT_TRANSIT_CA_FILE", &proxy.certificate),
        ("VAULT_TRANSIT_KEY", KEYS[0]),
        ("VAULT_TRANSIT_TOKEN", ROOT_TOKEN),
    ];
    assert_needs(
        "kms check",
        &settings,
        &[("VAULT_TRANSIT_CLIENT_CERT", &proxy.certificate), ("VAULT_TRANSIT_CLIENT_KEY", &proxy.key)],
    );
}
