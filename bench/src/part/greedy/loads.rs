//! The greedy clients. Each sends requests as fast as it can and ignores `Retry-After`.

use std::io::Write;

use hyperion_vault_api::secrets::CreateSecretRequest;
use hyperion_vault_api::text::SecretText;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::well_behaved::add_role;
use crate::load::{Load, MEGABYTE, Numbers};
use crate::servers::{UPDATED_SECRETS, VALUE, Vault, secret};
use crate::vault_api::VaultApi;

const CONNECTIONS: u32 = 32;
/// With 1 MB each, just below the limit of a batch response.
const BATCH_SECRETS: usize = 40;
const OLD_TOKENS: u32 = 10;
const LIMITED_SECRET: &str = "secret/data/greedy/limited";

#[derive(Clone, Copy)]
pub(super) enum Greedy {
    Wrapping,
    Cubbyhole,
    Logins,
    Batches,
    Tokenless,
    WrongPasswords,
    OldTokens,
    Reader,
    Writer,
}

impl Greedy {
    pub(super) const ALL: [(Greedy, &'static str); 9] = [
        (Greedy::Wrapping, "wrapping"),
        (Greedy::Cubbyhole, "cubbyhole"),
        (Greedy::Logins, "login loop"),
        (Greedy::Batches, "batch reads"),
        (Greedy::Tokenless, "no token"),
        (Greedy::WrongPasswords, "wrong passwords"),
        (Greedy::OldTokens, "old tokens"),
        (Greedy::Reader, "limited reader"),
        (Greedy::Writer, "writer"),
    ];

    pub(super) async fn prepare(self, vault: &Vault) -> anyhow::Result<Load> {
        let admin = vault.api().await?;
        let credentials = add_role(&admin, "greedy").await?;
        let client = admin.with_token(String::new()).log_in(&credentials).await?;
        let post = |path: &str, body: Value| client.load(path, Some(&body), CONNECTIONS);
        let tokenless = |load| Load { headers: Vec::new(), ..load };
        let read = client.load(LIMITED_SECRET, None, CONNECTIONS);
        Ok(match self {
            Greedy::Wrapping => {
                let mut load = post("sys/wrapping/wrap", json!({"value": MEGABYTE}));
                load.headers.push("X-Vault-Wrap-TTL: 768h".to_owned());
                load
            }
            Greedy::Cubbyhole => {
                Load { numbers: Numbers::CountUp, ..post("cubbyhole/#", json!({"value": MEGABYTE})) }
            }
            Greedy::Logins => tokenless(post("auth/approle/login", credentials)),
            Greedy::Batches => {
                tokenless(post("batch/secrets", json!({"names": large_secrets(vault).await?})))
            }
            Greedy::Tokenless => tokenless(read),
            Greedy::WrongPasswords => {
                admin.post("auth/userpass/users/greedy", &json!({"password": VALUE})).await?;
                let load = post("auth/userpass/login/greedy", json!({"password": "wrong-#"}));
                Load { numbers: Numbers::CountUp, ..tokenless(load) }
            }
            Greedy::OldTokens => {
                let headers = vec![format!("X-Vault-Token: hvs.{}#", "A".repeat(23))];
                Load { headers, numbers: Numbers::Cycle(OLD_TOKENS), ..read }
            }
            Greedy::Reader => limit_reads(&admin).await.map(|()| read)?,
            Greedy::Writer => {
                let load = post("secret/data/greedy/#", json!({"data": {"value": "x".repeat(1_024)}}));
                Load { numbers: Numbers::Cycle(UPDATED_SECRETS), ..load }
            }
        })
    }
}

async fn large_secrets(vault: &Vault) -> anyhow::Result<Vec<String>> {
    let names: Vec<_> = (0..BATCH_SECRETS).map(|number| format!("large/{number}")).collect();
    let client = vault.client()?;
    for name in &names {
        let value = Some(SecretText::new(Zeroizing::new("x".repeat(1_000_000))));
        client.create_secret(&CreateSecretRequest { value, ..secret(name.clone()) }).await?;
    }
    Ok(names)
}

/// A build without quotas is measured without one.
async fn limit_reads(admin: &VaultApi) -> anyhow::Result<()> {
    admin.post(LIMITED_SECRET, &json!({"data": {"value": VALUE}})).await?;
    if let Err(error) = admin.read("sys/quotas/config").await {
        return Ok(writeln!(std::io::stderr(), "the limited reader has no quota: {error}")?);
    }
    admin.post("sys/quotas/rate-limit/greedy", &json!({"path": LIMITED_SECRET, "rate": 100})).await.map(drop)
}
