//! Exercises a build that is instrumented for profile-guided optimization. It measures nothing.

use std::path::Path;

use super::features::Data;
use crate::deployment::{CONNECTIONS, Deployment};
use crate::load::Load;
use crate::servers::{Environment, Operation, Tls, UPDATED_SECRETS};
use crate::{authority, workloads};

/// The size of each cluster, and the number of requests that it gets of each workload. The numbers are fixed so that a
/// workload's weight in the profile does not depend on the machine's speed.
const STAGES: [(usize, u32); 2] = [(1, 2_000), (3, 500)];
const NATIVE_OPERATIONS: [Operation; 3] =
    [Operation::Read(UPDATED_SECRETS), Operation::ReadWithToken, Operation::Update(UPDATED_SECRETS)];

pub(crate) async fn run(environment: &Environment) -> anyhow::Result<()> {
    let home = environment.home()?;
    let tls = Tls::generate(home.path()).await?;
    for (nodes, requests) in STAGES {
        let mut servers = Deployment::start(environment, &[], nodes, Some(&tls)).await?;
        send_requests(&servers, &tls, requests).await?;
        read_environment(&servers, home.path(), requests).await?;
        // A process writes its profile when it exits, and not when it is killed.
        for node in &mut servers.vault.nodes {
            node.terminate().await?;
        }
    }
    Ok(())
}

async fn send_requests(servers: &Deployment, tls: &Tls, requests: u32) -> anyhow::Result<()> {
    let subject = servers.own()?;
    let signing_request = authority::signing_request(tls).await?;
    for (_, load) in workloads::prepare(subject, &signing_request).await? {
        subject.app.send_load(&load, requests).await?;
    }
    servers.vault.fill(0..UPDATED_SECRETS).await?;
    let (leader, _) = servers.vault.leader_and_follower().await?;
    for operation in NATIVE_OPERATIONS {
        subject.app.send_load(&operation.load(leader, CONNECTIONS), requests).await?;
    }
    Ok(())
}

/// Reads an environment with layers, as Vault's clients and `run` do.
async fn read_environment(servers: &Deployment, folder: &Path, requests: u32) -> anyhow::Result<()> {
    let admin = &servers.own()?.admin;
    let token = Data { admin, folder, scale: 1 }.add_layered_project("store").await?;
    for (path, header) in
        [("secret/data/store/prod", "X-Vault-Token:"), ("batch/resolved/store/prod", "Authorization: Bearer")]
    {
        let load = Load { headers: vec![format!("{header} {token}")], ..admin.load(path, None, CONNECTIONS) };
        admin.send_load(&load, requests).await?;
    }
    Ok(())
}
