//! Certificate logins and bundles follow the revocations of the vault's own CAs, also without the KMS.

use hyperion_vault_fixtures::wait::until;
use reqwest::{Certificate, Client, ClientBuilder, Identity, Method};
use serde_json::{Value, json};

use super::AwsVault;
use crate::engines::{mount, purge, send};
use crate::vault::{ADMIN, Vault, expect};

fn use_tls(vault: &mut Vault) {
    let server = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    for (setting, pem) in
        [("VAULT_TLS_CERT", server.cert.pem()), ("VAULT_TLS_KEY", server.signing_key.serialize_pem())]
    {
        let path = vault.home().join(setting);
        std::fs::write(&path, pem).unwrap();
        vault.set(setting, path.to_str().unwrap());
    }
    vault.set("VAULT_TLS_CLIENT_AUTH", "optional");
    vault.http = client(vault).build().unwrap();
    vault.scheme = "https";
}

fn client(vault: &Vault) -> ClientBuilder {
    let pem = std::fs::read(vault.home().join("VAULT_TLS_CERT")).unwrap();
    Client::builder().tls_certs_only([Certificate::from_pem(&pem).unwrap()])
}

async fn post(vault: &Vault, path: &str, body: Value) -> Value {
    send(vault, ADMIN, &format!("POST {path}"), body, 200).await["data"].take()
}

async fn add_intermediate(vault: &Vault) -> Value {
    let request =
        post(vault, "pki/intermediate/generate/internal", json!({"common_name": "Sub", "key_type": "ec"}))
            .await;
    let signed =
        post(vault, "top/root/sign-intermediate", json!({"csr": request["csr"], "format": "pem_bundle"}))
            .await;
    let imported =
        post(vault, "pki/intermediate/set-signed", json!({"certificate": signed["certificate"]})).await;
    post(vault, "pki/config/issuers", json!({"default": imported["imported_issuers"][0]})).await;
    signed
}

async fn set_up(vault: &Vault) {
    mount(vault, "top", "pki").await;
    mount(vault, "pki", "pki").await;
    let root =
        post(vault, "top/root/generate/internal", json!({"common_name": "Root", "key_type": "ec"})).await;
    post(vault, "pki/roles/web", json!({"allow_any_name": true, "key_type": "ec"})).await;
    send(vault, ADMIN, "POST sys/auth/cert", json!({"type": "cert"}), 204).await;
    send(vault, ADMIN, "POST auth/cert/certs/shop", json!({"certificate": root["certificate"]}), 204).await;
}

/// A client that has logged in with a new certificate.
struct Holder {
    http: Client,
    url: String,
    serial: Value,
    /// The private key, the certificate and its chain.
    bundle: String,
    token: String,
}

impl Holder {
    async fn new(vault: &Vault) -> Holder {
        let mut issued =
            post(vault, "pki/issue/web", json!({"common_name": "shop", "format": "pem_bundle"})).await;
        let bundle = issued["certificate"].as_str().unwrap().to_owned();
        let identity = Identity::from_pem(bundle.as_bytes()).unwrap();
        let http = client(vault).identity(identity).build().unwrap();
        let url = format!("https://{}/v1/auth", vault.address());
        let login = expect(http.post(format!("{url}/cert/login")), 200).await;
        let token = login["auth"]["client_token"].as_str().unwrap().to_owned();
        Holder { http, url, serial: issued["serial_number"].take(), bundle, token }
    }

    /// Neither the role nor the client names a CA, so the vault must know them itself.
    async fn expect_pinned_login(&self, vault: &Vault, status: u16) {
        let with_key = self.bundle.split_inclusive("-----END CERTIFICATE-----").next().unwrap();
        let leaf = &with_key[with_key.find("-----BEGIN CERTIFICATE").unwrap()..];
        send(vault, ADMIN, "POST auth/cert/certs/pinned", json!({"certificate": leaf}), 204).await;
        let http = client(vault).identity(Identity::from_pem(with_key.as_bytes()).unwrap()).build().unwrap();
        expect(http.post(format!("{}/cert/login", self.url)).json(&json!({"name": "pinned"})), status).await;
    }

    async fn expect_unbound_renewal(&self, vault: &Vault, status: u16) {
        let answer = send(vault, &self.token, "POST auth/token/renew-self", Value::Null, status).await;
        assert_eq!(answer.to_string().contains("has been revoked"), status == 400, "{answer}");
    }

    async fn expect(&self, status: u16) {
        let Holder { http, url, token, .. } = self;
        for request in [
            http.post(format!("{url}/cert/login")),
            http.post(format!("{url}/cert/login")).json(&json!({"name": "shop"})),
            http.post(format!("{url}/token/renew-self")).header("x-vault-token", token),
        ] {
            assert_eq!(expect(request, status).await.to_string().contains("has been revoked"), status == 400);
        }
    }
}

#[tokio::test]
async fn revocations_apply_without_copying_and_during_an_outage() {
    let mut aws = AwsVault::prepare(&[("VAULT_DEK_CACHE_TTL_SECS", "0")]);
    use_tls(&mut aws.vault);
    aws.vault.resume();
    let vault = &aws.vault;
    set_up(vault).await;

    let leaked = add_intermediate(vault).await;
    let orphaned = Holder::new(vault).await;
    post(vault, "top/revoke", json!({"serial_number": leaked["serial_number"]})).await;
    send(vault, ADMIN, "POST pki/issue/web", json!({"common_name": "shop"}), 400).await;
    add_intermediate(vault).await;
    let stolen = Holder::new(vault).await;
    let valid = Holder::new(vault).await;
    post(vault, "pki/revoke", json!({"serial_number": stolen.serial})).await;
    add_intermediate(vault).await;

    let fetch = async |path: &str| vault.request(Method::GET, &format!("/v1/{path}")).send().await.unwrap();
    let check = async || {
        for (holder, status) in [(&orphaned, 400), (&stolen, 400), (&valid, 200)] {
            holder.expect(status).await;
        }
        for bundle in ["pki/bundle/ca", "pki/bundle/crl"] {
            assert_eq!(fetch(bundle).await.text().await.unwrap().matches("-BEGIN").count(), 3, "{bundle}");
        }
    };
    check().await;
    aws.emulator.close_port();
    for path in ["top/cert/01", "pki/cert/01"] {
        until("the mount's key has expired", async || (fetch(path).await.status() == 503).then_some(()))
            .await;
    }
    check().await;
}

/// Regression test: `disable_binding` skipped the check at renewal, and a purge ended a mount's revocations.
#[tokio::test]
async fn revocations_apply_without_binding_and_after_a_purge() {
    let mut vault = Vault::prepare(&[]);
    use_tls(&mut vault);
    vault.resume();
    set_up(&vault).await;
    let mut holders = Vec::new();
    // The tokens of the first round record no chain.
    for _ in 0..2 {
        let leaked = add_intermediate(&vault).await;
        let orphaned = Holder::new(&vault).await;
        add_intermediate(&vault).await;
        let stolen = Holder::new(&vault).await;
        let valid = Holder::new(&vault).await;
        send(&vault, ADMIN, "POST auth/cert/config", json!({"disable_binding": true}), 204).await;
        stolen.expect_unbound_renewal(&vault, 200).await;
        post(&vault, "top/revoke", json!({"serial_number": leaked["serial_number"]})).await;
        post(&vault, "pki/revoke", json!({"serial_number": stolen.serial})).await;
        holders = vec![(orphaned, 400), (stolen, 400), (valid, 200)];
        for (holder, status) in &holders {
            holder.expect_unbound_renewal(&vault, *status).await;
        }
    }
    purge(&vault, &["top", "pki"]).await;
    // The node must not rely on the issuers that it has in memory.
    let address = vault.address().to_owned();
    vault.terminate();
    vault.resume();
    for (holder, status) in &mut holders {
        holder.url = holder.url.replace(&address, vault.address());
        holder.expect(*status).await;
        holder.expect_pinned_login(&vault, *status).await;
        holder.expect_unbound_renewal(&vault, *status).await;
    }
}
