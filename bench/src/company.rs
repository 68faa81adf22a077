//! The data of a large company, created through the API so that its state and audit log are those of real use.
//!
//! All teams are alike. The first, `t000`, has:
//! - the secrets `t000/app0/key0` to `t000/app9/key9`;
//! - the policies `t000-policy0` to `t000-policy4`, each for two apps, and a named token such as `t000-token0` for each;
//! - the people `t000-user0` to `t000-user9` in the groups `t000-team` and `staff`. Each has read `key0` to `key8` of the
//!   app with their number, before any machine's read;
//! - the AppRole `t000-service`, whose logins keep reading `app0` to `app7`.
//!
//! `app0/key0` has a second version that nobody has read, and `app9/key9` has expired at its vendor.

mod projects;

use anyhow::Context;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};

use crate::servers::VALUE;
use crate::vault_api::{VaultApi, text};

const TEAMS_PER_PERCENT: u32 = 2;
/// The following numbers are per team.
const APPS: usize = 10;
const KEYS: usize = 10;
const POLICIES: usize = 5;
const CHILD_TOKENS: usize = 35;
const MACHINE_LOGINS: usize = 100;
const MACHINE_SECRETS: usize = 80;
/// With the requests that create a team, these make [`AUDIT_RECORDS_MIN`].
const MACHINE_READS: usize = 4_650;
pub(crate) const AUDIT_RECORDS_MIN: u32 = 5_000;

pub(crate) const PASSWORD: &str = "the password of a measured person";
/// [`PASSWORD`] under bcrypt at the lowest cost that the peers accept.
const PASSWORD_HASH: &str = "$2a$05$abcdefghijklmnopqrstuuYPp3I06NWdh6po0DXEMts43uTCW558e";
pub(crate) const CONCURRENCY: usize = 32;
/// The server hashes only a few passwords at a time.
const PASSWORD_CONCURRENCY: usize = 2;

/// The server that gets the data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Host {
    Own,
    /// Gets ordinary tokens instead of named ones. To save half an hour, it also gets cheap password hashes, and none of
    /// the reads, which would only fill its audit file.
    Peer,
}

pub(crate) struct Company {
    pub(crate) teams: u32,
    services: Vec<Service>,
}

/// The AppRole of a team, and its logins.
struct Service {
    team: String,
    credentials: Value,
    logins: Vec<VaultApi>,
}

/// A machine that has logged in, and one of its team's secrets.
pub(crate) struct Machine<'a> {
    pub(crate) api: &'a VaultApi,
    pub(crate) credentials: &'a Value,
    pub(crate) secret: String,
}

impl Company {
    /// At 100 percent: 20,000 secrets, 2,000 people, 1,000 policies, 30,000 tokens and a million audit records.
    pub(crate) async fn create(admin: &VaultApi, host: Host, percent: u32) -> anyhow::Result<Company> {
        let count = percent * TEAMS_PER_PERCENT;
        let teams: Vec<_> = (0..count).map(|number| Team { admin, host, name: team_name(number) }).collect();
        for method in ["userpass", "approle"] {
            admin.post(&format!("sys/auth/{method}"), &json!({"type": method})).await?;
        }
        run_all(teams.iter().map(Team::add_secrets_and_policies), CONCURRENCY).await?;
        let people = run_all(teams.iter().map(Team::add_people), PASSWORD_CONCURRENCY).await?;
        admin.post("identity/group", &json!({"name": "staff", "member_entity_ids": people.concat()})).await?;
        let services = run_all(teams.iter().map(Team::add_service), CONCURRENCY).await?;
        if host == Host::Own {
            // The teams take turns, so that the records of each are spread over the whole log.
            let reads =
                (0..MACHINE_READS).flat_map(|turn| services.iter().map(move |service| service.read(turn)));
            run_all(reads, CONCURRENCY).await?;
        }
        run_all(teams.iter().map(Team::add_recent_changes), CONCURRENCY).await?;
        Ok(Company { teams: count, services })
    }

    /// Consecutive numbers cycle through the teams, and within each through its machines and their secrets.
    pub(crate) fn machine(&self, number: usize) -> anyhow::Result<Machine<'_>> {
        let turn = number / self.services.len();
        let service = self.services.get(number % self.services.len()).context("the company has no teams")?;
        service.machine(turn % MACHINE_LOGINS, turn % MACHINE_SECRETS)
    }

    pub(crate) fn people(&self) -> impl Iterator<Item = String> + Clone {
        self.services.iter().flat_map(|service| (0..APPS).map(|number| person(&service.team, number)))
    }
}

impl Service {
    fn machine(&self, login: usize, secret: usize) -> anyhow::Result<Machine<'_>> {
        let api = self.logins.get(login).context("the team has too few machines")?;
        Ok(Machine { api, credentials: &self.credentials, secret: secret_path(&self.team, secret) })
    }

    async fn read(&self, turn: usize) -> anyhow::Result<()> {
        let machine = self.machine(turn * MACHINE_LOGINS / MACHINE_READS, turn % MACHINE_SECRETS)?;
        machine.api.read(&machine.secret).await
    }
}

fn team_name(number: u32) -> String {
    format!("t{number:03}")
}

fn person(team: &str, number: usize) -> String {
    format!("{team}-user{number}")
}

fn secret_path(team: &str, number: usize) -> String {
    format!("secret/data/{team}/app{}/key{}", number / KEYS, number % KEYS)
}

/// Returns the token and the entity ID of a person.
pub(crate) async fn log_in(api: &VaultApi, person: &str) -> anyhow::Result<(String, String)> {
    let anonymous = api.with_token(String::new());
    let login =
        anonymous.post(&format!("auth/userpass/login/{person}"), &json!({"password": PASSWORD})).await?;
    Ok((text(&login, "/auth/client_token")?, text(&login, "/auth/entity_id")?))
}

pub(crate) async fn run_all<T>(
    work: impl Iterator<Item = impl Future<Output = anyhow::Result<T>>>,
    concurrency: usize,
) -> anyhow::Result<Vec<T>> {
    stream::iter(work).buffered(concurrency).try_collect().await
}

struct Team<'a> {
    admin: &'a VaultApi,
    host: Host,
    name: String,
}

impl Team<'_> {
    fn secret(&self, number: usize) -> String {
        secret_path(&self.name, number)
    }

    fn policies(&self) -> Vec<String> {
        (0..POLICIES).map(|number| format!("{}-policy{number}", self.name)).collect()
    }

    async fn add_secrets_and_policies(&self) -> anyhow::Result<()> {
        let Team { admin, name, .. } = self;
        for number in 0..APPS * KEYS {
            admin.post(&self.secret(number), &json!({"data": {"ACCOUNT": name, "API_KEY": VALUE}})).await?;
        }
        for (number, policy) in self.policies().iter().enumerate() {
            let [first, second] =
                [2 * number, 2 * number + 1].map(|app| format!("secret/data/{name}/app{app}/*"));
            let metadata = format!("secret/metadata/{name}/*");
            let write = ["create", "read", "update", "patch"].as_slice();
            let rules = [
                (first.as_str(), write),
                (second.as_str(), write),
                (metadata.as_str(), ["read", "list"].as_slice()),
                ("auth/token/create", ["update"].as_slice()),
            ];
            admin.write_policy(policy, &rules).await?;
            let token = format!("{name}-token{number}");
            match self.host {
                Host::Own => {
                    admin.post_native("tokens", &json!({"name": token, "policies": [policy]})).await?
                }
                Host::Peer => {
                    admin
                        .post("auth/token/create", &json!({"display_name": token, "policies": [policy]}))
                        .await?
                }
            };
        }
        Ok(())
    }

    /// Returns their entity IDs.
    async fn add_people(&self) -> anyhow::Result<Vec<String>> {
        let Team { admin, name, .. } = self;
        let mut ids = Vec::new();
        let mut logins = Vec::new();
        for number in 0..APPS {
            let person = person(name, number);
            let user = match self.host {
                Host::Own => json!({"password": PASSWORD, "token_ttl": "24h"}),
                Host::Peer => json!({"password_hash": PASSWORD_HASH, "token_ttl": "24h"}),
            };
            admin.post(&format!("auth/userpass/users/{person}"), &user).await?;
            let (token, id) = log_in(admin, &person).await?;
            logins.push(admin.with_token(token));
            ids.push(id);
        }
        let group =
            json!({"name": format!("{name}-team"), "policies": self.policies(), "member_entity_ids": ids});
        admin.post("identity/group", &group).await?;
        for (app, login) in logins.iter().enumerate().filter(|_| self.host == Host::Own) {
            for key in 0..KEYS - 1 {
                login.read(&self.secret(app * KEYS + key)).await?;
            }
        }
        for login in logins.iter().cycle().take(CHILD_TOKENS) {
            login.post("auth/token/create", &json!({"ttl": "12h"})).await?;
        }
        Ok(ids)
    }

    async fn add_service(&self) -> anyhow::Result<Service> {
        let Team { admin, name, .. } = self;
        let role = format!("auth/approle/role/{name}-service");
        admin.post(&role, &json!({"token_policies": self.policies(), "token_ttl": "24h"})).await?;
        let role_id = text(&admin.get(&format!("{role}/role-id")).await?, "/data/role_id")?;
        let secret_id =
            text(&admin.post(&format!("{role}/secret-id"), &json!({})).await?, "/data/secret_id")?;
        let credentials = json!({"role_id": role_id, "secret_id": secret_id});
        let anonymous = admin.with_token(String::new());
        let logins = run_all((0..MACHINE_LOGINS).map(|_| anonymous.log_in(&credentials)), 1).await?;
        Ok(Service { team: name.clone(), credentials, logins })
    }

    async fn add_recent_changes(&self) -> anyhow::Result<()> {
        let Team { admin, name, .. } = self;
        admin.post(&self.secret(0), &json!({"data": {"ACCOUNT": name, "API_KEY": "replaced"}})).await?;
        let metadata = json!({"custom_metadata": {"vendor_expires": "2020-01-01"}});
        admin.post(&format!("secret/metadata/{name}/app9/key9"), &metadata).await.map(drop)
    }
}
