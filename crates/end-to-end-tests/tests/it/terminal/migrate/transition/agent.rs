//! A running agent keeps working when its address begins to lead to this vault.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;

use hyperion_vault_fixtures::openbao::OpenBao;
use serde_json::{Value, json};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::task::JoinSet;

use super::{ROLE, Servers};
use crate::engines::{send, wait_until};

/// Takes several seconds, because the agent notices the switch at its next renewal.
#[tokio::test]
async fn agent_survives_the_switch() {
    switch_address(OpenBao::program()).await;
}

pub(super) async fn switch_address(program: PathBuf) {
    let mut servers = Servers::with_logins(program.clone(), &[], "0").await;
    let policy = json!({"policy": r#"path "secret/data/shop" { capabilities = ["read"] }"#});
    servers.source.post("sys/policies/acl/shop", policy).await;
    servers.source.post(ROLE, json!({"token_policies": "shop", "token_ttl": 3})).await;
    servers.source.post("secret/data/shop", json!({"data": {"key": "before"}})).await;
    let (id, home, ca) =
        (servers.issue(json!({})).await, servers.vault.home().to_owned(), servers.source.server.ca_file());
    let listener = Arc::new(TcpListener::bind("127.0.0.1:0").await.unwrap());
    let mut relays = JoinSet::new();
    relays.spawn(relay(Arc::clone(&listener), servers.source.server.address().replace("https://", "")));
    configure(&home, &format!("https://{}", listener.local_addr().unwrap()), &ca, &id);
    let mut command = Command::new(program);
    command
        .args(["agent", "-config=agent.hcl"])
        .current_dir(&home)
        .env_clear()
        .env("HOME", &home)
        .env("AWS_EC2_METADATA_DISABLED", "true");
    let mut agent = command.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
    let rendered = || std::fs::read_to_string(home.join("rendered")).unwrap_or_default();
    wait_until("the agent reads from the source", async || rendered() == "before").await;

    servers.begin().await;
    send(
        &servers.vault,
        crate::vault::ADMIN,
        "POST secret/data/shop",
        json!({"data": {"key": "after"}}),
        200,
    )
    .await;
    servers.vault.kill();
    for (setting, file) in [("VAULT_TLS_CERT", "vault-cert.pem"), ("VAULT_TLS_KEY", "vault-key.pem")] {
        servers.vault.set(setting, ca.with_file_name(file).to_str().unwrap());
    }
    servers.vault.resume();
    relays.shutdown().await;
    relays.spawn(relay(listener, servers.vault.address().to_owned()));
    wait_until("the agent reads from this vault", async || rendered() == "after").await;
    assert!(!home.join("secret-id").exists(), "the agent should have only the secret ID in its memory");
    agent.kill().await.unwrap();
}

fn configure(home: &Path, address: &str, ca: &Path, id: &Value) {
    let config = format!(
        r#"vault {{ address = "{address}", ca_cert = {ca:?} }}
        auto_auth {{
          method "approle" {{ config = {{ role_id_file_path = "role-id", secret_id_file_path = "secret-id" }} }}
        }}
        template {{
          destination = "rendered", left_delimiter = "<", right_delimiter = ">"
          contents = "<with secret \"secret/data/shop\"><.Data.data.key><end>"
        }}"#
    );
    for (file, text) in
        [("agent.hcl", &*config), ("role-id", "shop"), ("secret-id", id["secret_id"].as_str().unwrap())]
    {
        std::fs::write(home.join(file), text).unwrap();
    }
}

/// Stands for a load balancer. Its connections close when it is cancelled.
async fn relay(listener: Arc<TcpListener>, target: String) {
    let mut connections = JoinSet::new();
    while let Ok((mut client, _)) = listener.accept().await {
        let mut server = TcpStream::connect(&target).await.unwrap();
        connections.spawn(async move { copy_bidirectional(&mut client, &mut server).await });
    }
}
