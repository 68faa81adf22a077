//! Moves people between teams and gives them temporary access. After each step, every token can do exactly what the
//! [`Ledger`] concludes from the audit log.

#![allow(clippy::print_stdout, reason = "the steps explain a failure")]

use fastrand::Rng;
use hyperion_vault_core::ports::Clock;
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_fixtures::wait::until;
use hyperion_vault_platform::SystemClock;
use serde_json::{Value, json};

use super::each_seed;
use super::ledger::{Ledger, key};
use crate::backup::{backup, restore};
use crate::ldap::slapd::{GROUPS, PEOPLE, SERVICE, Slapd};
use crate::vault::{ADMIN, Vault};

const PASSWORD: &str = "their-password";
/// Each is a folder of secrets, a role, an internal group and a group in the directory.
const TEAMS: [&str; 2] = ["red", "blue"];
const ROLES: [&str; 5] = ["red", "blue", "red", "blue", "admin"];
const SHOP: &str = "admin/projects/shop";
const RANDOM_STEPS: usize = 12;
const TOKENS_MAX: usize = 6;

#[derive(Debug, Clone, Copy)]
enum Step {
    GrantBriefly,
    MoveInDirectory,
    Move,
    Nest,
    GrantForHours,
    BackUp,
    Grant,
    EditRole,
    EditUser,
    ChangeOwner,
    MakeChild,
    Link,
    RenameEnvironment,
    ReplaceGroup,
    ReplaceToken,
    Suspend,
    Restore,
    Offboard,
}

/// Each round begins with all of these, which must succeed. Later, the vault may refuse a step.
const STEPS: [Step; 18] = {
    use Step::*;
    [
        GrantBriefly,
        MoveInDirectory,
        Move,
        Nest,
        GrantForHours,
        BackUp,
        Grant,
        EditRole,
        EditUser,
        ChangeOwner,
        MakeChild,
        Link,
        RenameEnvironment,
        ReplaceGroup,
        ReplaceToken,
        Suspend,
        Restore,
        Offboard,
    ]
};

#[derive(Debug, Clone, Copy)]
enum Probe {
    Read(&'static str),
    Manage,
    Administer,
}

const PROBES: [Probe; 6] = {
    use Probe::*;
    [Read("red/db"), Read("blue/db"), Read("shop/dev"), Read("shop/prod"), Manage, Administer]
};

impl Probe {
    fn line(self) -> String {
        match self {
            Probe::Read(name) => format!("GET secrets/{name}"),
            Probe::Manage => format!("GET {SHOP}/access"),
            Probe::Administer => "GET admin/lockouts".to_owned(),
        }
    }

    fn is_allowed(self, ledger: &Ledger, token: &str, now: Timestamp) -> bool {
        let covers = |path: &str, name: &str| {
            path.strip_suffix('*').map_or(path == name, |start| name.starts_with(start))
        };
        let rights = ledger.rights_of(token, now);
        rights.contains(&key("admin", ""))
            || rights.iter().any(|(kind, rule)| match (self, kind.as_str(), rule.split_once(':')) {
                (Probe::Read(name), "rule", Some(("read" | "*", path))) => covers(path, name),
                (Probe::Manage, "owner", _) => true,
                _ => false,
            })
    }
}

struct Firm<'a> {
    vault: Vault,
    slapd: &'a Slapd,
    seed: u64,
    rng: Rng,
    /// Two logins in the directory, and a user.
    people: [String; 3],
    /// The latest tokens, each with its name or accessor.
    tokens: Vec<(String, String)>,
    backups: Vec<String>,
    /// When the last brief grant is over.
    settled_at: Timestamp,
}

#[tokio::test]
async fn audit_log_alone_tells_what_each_token_can_do() {
    let slapd = Slapd::start().await;
    each_seed(async |seed| {
        let mut firm = Firm::found(&slapd, seed).await;
        for step in STEPS {
            firm.play(step).await.unwrap();
            firm.check().await;
        }
        for _ in 0..RANDOM_STEPS {
            let step = firm.pick(STEPS);
            println!("{:?}", firm.play(step).await.map(drop));
            firm.check().await;
        }
        until("brief grants end", async || (SystemClock.now() > firm.settled_at).then_some(())).await;
        firm.check().await;
    })
    .await;
}

impl<'a> Firm<'a> {
    async fn found(slapd: &'a Slapd, seed: u64) -> Firm<'a> {
        for (name, team) in ["ada", "bob"].into_iter().zip(TEAMS) {
            slapd.add_user(&format!("{name}{seed}"), PASSWORD);
            slapd.add_group(&format!("{team}{seed}"), &format!("{name}{seed}"));
        }
        let mut firm = Firm {
            vault: Vault::start(&[("VAULT_READ_AUTH", "token")]),
            slapd,
            seed,
            rng: Rng::with_seed(seed),
            people: [format!("ldap/ada{seed}"), format!("ldap/bob{seed}"), "userpass/eve".to_owned()],
            tokens: Vec::new(),
            backups: Vec::new(),
            settled_at: Timestamp::EPOCH,
        };
        firm.set_up().await.unwrap();
        firm.log_in_all().await.unwrap();
        firm
    }

    /// The directory's red team has a group mapping, and its blue team an external group.
    async fn set_up(&self) -> Result<Value, String> {
        let policy = r#"path "auth/token/create" { capabilities = ["update"] }"#;
        self.admin("PUT sys/policies/acl/default", json!({"policy": policy})).await?;
        for team in TEAMS {
            self.admin("POST roles", json!({"name": team, "permissions": reads(team)})).await?;
            self.admin("POST identity/group", json!({"name": team, "roles": team})).await?;
        }
        for method in ["ldap", "userpass"] {
            self.admin(&format!("POST sys/auth/{method}"), json!({"type": method})).await?;
        }
        self.admin("POST auth/ldap/config", self.slapd.config()).await?;
        self.admin("POST auth/userpass/users/eve", json!({"password": PASSWORD})).await?;
        self.admin(&format!("POST auth/ldap/groups/red{}", self.seed), json!({"token_roles": "red"})).await?;
        let group = self
            .admin("POST identity/group", json!({"name": "outer", "type": "external", "roles": "blue"}))
            .await?;
        let method = self.admin("GET sys/auth/ldap", Value::Null).await?;
        let name = format!("blue{}", self.seed);
        let alias = json!({"name": name, "mount_accessor": method["data"]["accessor"], "canonical_id": group["data"]["id"]});
        self.admin("POST identity/group-alias", alias).await?;
        self.admin(&format!("PUT {SHOP}"), json!({"environments": [{"name": "dev"}, {"name": "prod"}]})).await
    }

    async fn play(&mut self, step: Step) -> Result<Value, String> {
        let person = self.pick(self.people.clone());
        let team = self.pick(TEAMS);
        let role = self.pick(ROLES);
        println!("{step:?}: {person}, {team}, {role}");
        match step {
            Step::GrantBriefly => self.grant(&person, Some(1)).await,
            Step::GrantForHours => self.grant(&person, Some(14_400)).await,
            Step::Grant => self.grant(&person, None).await,
            Step::MoveInDirectory => self.move_in_directory().await,
            Step::Move => self.move_between_groups().await,
            Step::Nest => {
                let inner = self.admin("GET identity/group/name/outer", Value::Null).await?;
                let members = json!({"member_group_ids": [inner["data"]["id"]]});
                self.admin(&format!("POST identity/group/name/{team}"), members).await
            }
            Step::EditRole => {
                let rules = json!({"permissions": reads(self.pick(["red", "blue", "shop"]))});
                self.admin(&format!("PUT roles/{team}/permissions"), rules).await
            }
            Step::EditUser => {
                self.admin("POST auth/userpass/users/eve", json!({"token_roles": role})).await?;
                self.log_in("userpass/eve").await
            }
            Step::ChangeOwner => self.change_owner(&person, team).await,
            Step::MakeChild => {
                let (_, parent) = self.pick(self.tokens.clone());
                let child = self.call(&parent, "POST auth/token/create", json!({"ttl": "1h"})).await?;
                Ok(self.keep(child))
            }
            Step::Link => {
                self.admin("POST admin/people/link", json!({"name": self.people[0], "other": self.people[2]}))
                    .await
            }
            Step::RenameEnvironment => {
                self.admin(&format!("POST {SHOP}/rename"), json!({"environment": "dev", "to": "test"})).await
            }
            Step::ReplaceGroup => {
                self.admin(&format!("DELETE identity/group/name/{team}"), Value::Null).await?;
                self.admin("POST identity/group", json!({"name": team, "roles": role})).await
            }
            Step::ReplaceToken => self.replace_token(role).await,
            Step::Suspend => self.interrupt(&person, "disable").await,
            Step::Offboard => self.interrupt(&person, "offboard").await,
            Step::BackUp => {
                self.backups.push(backup(&self.vault).await);
                Ok(Value::Null)
            }
            Step::Restore => {
                let file = self.pick(self.backups.clone());
                assert_eq!(restore(&self.vault, "", file).await.status(), 204);
                self.log_in_all().await
            }
        }
    }

    async fn grant(&mut self, person: &str, duration_secs: Option<u64>) -> Result<Value, String> {
        let (kind, name) = self.pick([("person", person), ("person", person), ("group", "red")]);
        let environment = self.pick(["dev", "prod"]);
        let level = self.pick(["read", if duration_secs.is_some() { "write" } else { "none" }]);
        let mut body = json!({"kind": kind, "name": name, "access": {environment: level}});
        let Some(secs) = duration_secs else { return self.admin(&format!("POST {SHOP}/access"), body).await };
        body["duration_secs"] = json!(secs);
        body["reason"] = json!("INC-7");
        let granted = self.admin(&format!("POST {SHOP}/temporary-access"), body).await;
        if secs == 1 {
            self.settled_at = SystemClock.now().plus_ms(1_000);
        }
        granted
    }

    async fn move_in_directory(&mut self) -> Result<Value, String> {
        let seed = self.seed;
        for team in TEAMS {
            let name = self.pick(["ada", "bob"]);
            let members = format!("replace: member\nmember: {SERVICE}\nmember: uid={name}{seed},{PEOPLE}");
            self.slapd.change(&format!("cn={team}{seed},{GROUPS}"), "modify", &members);
        }
        self.log_in_all().await
    }

    async fn move_between_groups(&mut self) -> Result<Value, String> {
        let listed = self.admin("LIST identity/entity/id", Value::Null).await?;
        let mut entities = Vec::from_iter(listed["data"]["key_info"].as_object().unwrap());
        // IDs are random, and a seed must repeat its round.
        entities.sort_by_key(|(_, entity)| entity["aliases"][0]["name"].to_string());
        for team in TEAMS {
            let members = Vec::from_iter(entities.iter().filter(|_| self.rng.bool()).map(|(id, _)| *id));
            self.admin(&format!("POST identity/group/name/{team}"), json!({"member_entity_ids": members}))
                .await?;
        }
        Ok(Value::Null)
    }

    async fn change_owner(&mut self, person: &str, team: &str) -> Result<Value, String> {
        self.admin(&format!("PATCH {SHOP}"), json!({"add_people": [person], "add_groups": [team]})).await?;
        self.check().await;
        let removal = self.pick([json!({"remove_people": [person]}), json!({"remove_groups": [team]})]);
        self.admin(&format!("PATCH {SHOP}"), removal).await
    }

    async fn replace_token(&mut self, role: &str) -> Result<Value, String> {
        for (name, _) in self.tokens.iter().filter(|(name, _)| name.starts_with("job")) {
            self.send(ADMIN, &format!("DELETE tokens/{name}"), Value::Null).await;
        }
        let name = format!("job{}", self.rng.u32(..));
        let issued = self.admin("POST tokens", json!({"name": name, "role": role})).await?;
        Ok(self.keep(json!({"auth": {"accessor": name, "client_token": issued["token"]}})))
    }

    async fn interrupt(&mut self, person: &str, how: &str) -> Result<Value, String> {
        self.admin(&format!("POST admin/people/{how}"), json!({"name": person})).await?;
        self.check().await;
        self.admin("POST admin/people/enable", json!({"name": person})).await?;
        self.log_in(person).await
    }

    async fn log_in_all(&mut self) -> Result<Value, String> {
        for person in self.people.clone() {
            self.log_in(&person).await?;
        }
        Ok(Value::Null)
    }

    async fn log_in(&mut self, person: &str) -> Result<Value, String> {
        let line = format!("POST auth/{}", person.replace('/', "/login/"));
        let login = self.call("", &line, json!({"password": PASSWORD})).await?;
        Ok(self.keep(login))
    }

    fn keep(&mut self, issued: Value) -> Value {
        let field = |name: &str| issued["auth"][name].as_str().unwrap().to_owned();
        self.tokens.insert(0, (field("accessor"), field("client_token")));
        self.tokens.truncate(TOKENS_MAX);
        issued
    }

    async fn check(&self) {
        let ledger = Ledger::replay(&std::fs::read_to_string(self.vault.audit_path()).unwrap());
        for (name, token) in &self.tokens {
            for probe in PROBES {
                let sent_at = SystemClock.now();
                let (status, text) = self.send(token, &probe.line(), Value::Null).await;
                assert!(matches!(status, 200 | 401 | 403 | 404), "{probe:?}: {status} {text}");
                // A grant may end during the request.
                let expected = [sent_at, SystemClock.now()].map(|now| probe.is_allowed(&ledger, name, now));
                assert!(
                    expected.contains(&matches!(status, 200 | 404)),
                    "{probe:?} by {name}: {status} {text}\n{ledger:?}"
                );
            }
        }
    }

    fn pick<T>(&mut self, all: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>) -> T {
        self.rng.choice(all).unwrap()
    }

    async fn admin(&self, line: &str, body: Value) -> Result<Value, String> {
        self.call(ADMIN, line, body).await
    }

    async fn call(&self, token: &str, line: &str, body: Value) -> Result<Value, String> {
        match self.send(token, line, body).await {
            (200..300, text) => Ok(serde_json::from_str(&text).unwrap_or_default()),
            (_, text) => Err(format!("{line}: {text}")),
        }
    }

    async fn send(&self, token: &str, line: &str, body: Value) -> (u16, String) {
        let (method, path) = line.split_once(' ').unwrap();
        let request = self.vault.request(method.parse().unwrap(), &format!("/v1/{path}"));
        let request = if token.is_empty() { request } else { request.bearer_auth(token) };
        let response = if body.is_null() { request } else { request.json(&body) }.send().await.unwrap();
        let status = response.status();
        let text = response.text().await.unwrap();
        assert!(!status.is_server_error(), "{line}: {status} {text}");
        (status.as_u16(), text)
    }
}

fn reads(folder: &str) -> Value {
    json!([{"action": "read", "path": format!("{folder}/*")}])
}
