//! The projects, engines and files that the cases use, beside the [company](crate::company). Numbers are for the usual size.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use reqwest::Method;
use serde_json::{Map, Value, json};

use super::client::Variables;
use super::stand_in::StandIn;
use crate::authority;
use crate::company::{CONCURRENCY, PASSWORD, log_in, run_all};
use crate::postgres::Postgres;
use crate::servers::{Tls, VALUE};
use crate::vault_api::{VaultApi, text};

const VARIABLES: u32 = 50;
/// At ten times the size, this is more than the environments keep.
const CHANGES: u32 = 50;
const IMPORTED_SECRETS: u32 = 200;
const ACCESS_REQUESTS: u32 = 10;
/// The stored certificates, keys or leases of each engine.
const ENGINE_RECORDS: u32 = 100;
const LOG_BLOCK_BYTES: usize = 10_000_000;
const LOG_BLOCKS: u32 = 10;
const PLAINTEXT_BYTES: usize = 100_000;
const SSH_KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFhmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZm";

pub(crate) struct Data<'a> {
    pub(crate) admin: &'a VaultApi,
    pub(crate) folder: &'a Path,
    pub(crate) scale: u32,
}

impl Data<'_> {
    /// Returns the tokens and request bodies that the cases refer to.
    pub(super) async fn add(&self, postgres: &Postgres, stand_in: &StandIn) -> anyhow::Result<Variables> {
        self.add_blog().await?;
        self.add_keys().await?;
        let accounts = self.variables(|number| (format!("KEY_{number}"), random_value(number)));
        self.add_project("bank", &[("prod", accounts)], 0).await?;
        self.add_engines(postgres, stand_in).await?;
        self.write_imports()?;
        let plaintext = "plaintext ".repeat(PLAINTEXT_BYTES / 10).repeat(self.scale as usize);
        fs::write(self.folder.join("plaintext"), plaintext)?;
        let item = json!({"plaintext": BASE64_STANDARD.encode(VALUE)});
        Ok(Variables::from([
            ("SERVICE", self.add_layered_project("shop").await?),
            ("OWNER", self.add_access_requests().await?),
            ("CSR", self.add_certificates().await?.to_string()),
            ("MAP", self.variables(|number| (format!("KEY_{number}"), VALUE.to_owned())).to_string()),
            ("BATCH", Value::from_iter((0..ENGINE_RECORDS * self.scale).map(|_| item.clone())).to_string()),
            ("SSH_KEY", SSH_KEY.to_owned()),
            ("PASSWORD", PASSWORD.to_owned()),
        ]))
    }

    fn variables(&self, variable: impl Fn(u32) -> (String, String)) -> Value {
        (0..VARIABLES * self.scale).map(variable).collect()
    }

    /// The first `layers` environments become the layers of the others.
    async fn add_project(
        &self,
        name: &str,
        environments: &[(&str, Value)],
        layers: usize,
    ) -> anyhow::Result<()> {
        let path = format!("admin/projects/{name}");
        let sources =
            environments.iter().map(|(name, map)| json!({"name": name, "variables": map.to_string()}));
        self.admin.send_native(Method::PUT, &path, &json!({"environments": Vec::from_iter(sources)})).await?;
        if layers > 0 {
            let names = Vec::from_iter(environments.iter().map(|(name, _)| name));
            let (layers, others) = names.split_at(layers);
            self.admin
                .post_native(&format!("{path}/layers"), &json!({"environments": others, "add": layers}))
                .await?;
            self.admin.post_native(&format!("{path}/settings"), &json!({"expand": true})).await?;
        }
        Ok(())
    }

    /// Spreads the variables over the project's `prod` and three layers, and stores the result as its map `flat`. Every
    /// tenth refers to another. Returns a token that was issued to read both.
    pub(crate) async fn add_layered_project(&self, name: &str) -> anyhow::Result<String> {
        let admin = self.admin;
        let variable = |number: u32| {
            let value = match number % 10 {
                1 => format!("https://example.com/${{SETTING_{}}}", number - 1),
                _ => VALUE.to_owned(),
            };
            (format!("SETTING_{number}"), value)
        };
        let share = |first| (first..VARIABLES * self.scale).step_by(4).map(variable).collect();
        let environments =
            [("company", share(0)), ("team", share(1)), ("base", share(2)), ("prod", share(3))];
        self.add_project(name, &environments, 3).await?;
        let resolved = admin.get(&format!("sys/resolved/secret/data/{name}/prod")).await?;
        let flat = format!("secret/data/{name}/flat");
        admin.post(&flat, &json!({"data": resolved.pointer("/data/data")})).await?;
        admin.write_policy("flat", &[(&flat, &["read"])]).await?;
        let token = json!({"name": name, "roles": [format!("{name}-prod-read")], "policies": ["flat"]});
        text(&admin.post_native("tokens", &token).await?, "/token")
    }

    /// Adds `blog`, whose environments each have all the variables, inherit `base`, and have a history.
    async fn add_blog(&self) -> anyhow::Result<()> {
        let names = ["base", "dev", "staging", "prod"];
        let environments = names.map(|name| {
            let value = |number| if number % 10 == 1 { "https://example.com/${BASE_0}" } else { VALUE };
            (
                name,
                self.variables(|number| {
                    (format!("{}_{number}", name.to_uppercase()), value(number).to_owned())
                }),
            )
        });
        self.add_project("blog", &environments, 1).await?;
        for (number, name) in (0..CHANGES * self.scale).zip(names.into_iter().cycle()) {
            let edit = json!({"map": format!("blog/{name}"), "op": "set", "name": "RELEASE", "value": number.to_string()});
            let change = json!({"edits": [edit], "reason": format!("release {number}")});
            text(&self.admin.post_native("batch/changes", &change).await?, "/id")?;
        }
        Ok(())
    }

    /// Adds `keys/prod` with realistic values, which are also in the file `values`. The last line of the file `log` has one.
    async fn add_keys(&self) -> anyhow::Result<()> {
        let keys = self.variables(|number| (format!("KEY_{number}"), random_value(number)));
        let values =
            Vec::from_iter(keys.as_object().into_iter().flat_map(Map::values).filter_map(Value::as_str));
        fs::write(self.folder.join("values"), values.join("\n"))?;
        let block = log_block();
        let mut log = File::create(self.folder.join("log"))?;
        for _ in 0..LOG_BLOCKS * self.scale {
            log.write_all(block.as_bytes())?;
        }
        writeln!(log, "key={}", text(&keys, "/KEY_0")?)?;
        // Otherwise the kernel would write it back during the first cases.
        log.sync_all()?;
        self.add_project("keys", &[("prod", keys)], 0).await
    }

    fn write_imports(&self) -> anyhow::Result<()> {
        let lines = |count, line: fn(u32) -> String| String::from_iter((0..count * self.scale).map(line));
        let variable = |number| format!("KEY_{number}={}\n", random_value(number));
        fs::create_dir(self.folder.join("app"))?;
        for name in ["app/.env", "app/.env.staging", "app/.env.prod"] {
            fs::write(self.folder.join(name), lines(VARIABLES, variable))?;
        }
        fs::write(self.folder.join("each.env"), lines(IMPORTED_SECRETS, variable))?;
        let login = |number| format!("site{number},https://site{number}.example,ada,{},\n", random_value(3));
        let csv = format!("name,url,username,password,note\n{}", lines(IMPORTED_SECRETS, login));
        Ok(fs::write(self.folder.join("chrome.csv"), csv)?)
    }

    /// A member asks for `webshop000/prod`, gets it, reads it and gives it back. Returns the token of the approving owner.
    async fn add_access_requests(&self) -> anyhow::Result<String> {
        let path = |route| format!("admin/projects/webshop000/{route}");
        let (owner_token, _) = log_in(self.admin, "t000-user1").await?;
        let owner = self.admin.with_token(owner_token.clone());
        let rule = json!({"environment": "prod", "enabled": true, "requesters": "t001-team"});
        owner.post_native(&path("request-rules"), &rule).await?;
        // One person may make only 32 requests in an hour.
        for person in 0..self.scale {
            let member = self.admin.with_token(log_in(self.admin, &format!("t001-user{person}")).await?.0);
            for number in 0..ACCESS_REQUESTS {
                let request =
                    json!({"environment": "prod", "level": "read", "reason": format!("INC-{number}")});
                let id = text(&member.post_native(&path("access-requests"), &request).await?, "/id")?;
                owner.post_native(&format!("admin/access-requests/{id}/approve"), &json!({})).await?;
                member.read("secret/data/webshop000/prod").await?;
                member.post_native(&path("end-access"), &json!({"reason": "resolved"})).await?;
            }
        }
        Ok(owner_token)
    }

    /// Every tenth is revoked. Returns the request that signs another.
    async fn add_certificates(&self) -> anyhow::Result<Value> {
        authority::create(self.admin).await?;
        let request = authority::signing_request(&Tls::generate(self.folder).await?).await?;
        self.for_each_record(async |number| {
            let serial = text(&self.admin.post(authority::SIGN, &request).await?, "/data/serial_number")?;
            if number % 10 == 0 {
                self.admin.post("pki/revoke", &json!({"serial_number": serial})).await?;
            }
            Ok(())
        })
        .await?;
        Ok(request)
    }

    async fn add_engines(&self, postgres: &Postgres, stand_in: &StandIn) -> anyhow::Result<()> {
        let admin = self.admin;
        for engine in ["transit", "ssh", "totp", "aws"] {
            admin.post(&format!("sys/mounts/{engine}"), &json!({"type": engine})).await?;
        }
        let address = &stand_in.address;
        let settings = [
            ("transit/keys/orders", json!({"exportable": true, "allow_plaintext_backup": true})),
            ("ssh/config/ca", json!({"key_type": "ed25519"})),
            (
                "ssh/roles/deploy",
                json!({"key_type": "ca", "allow_user_certificates": true, "default_user": "deploy", "allowed_users": "deploy"}),
            ),
            (
                "aws/config/root",
                json!({"access_key": "AKIABENCHMARK0000000", "secret_key": "benchmark", "sts_endpoint": address, "iam_endpoint": address}),
            ),
            (
                "aws/roles/deploy",
                json!({"credential_type": "assumed_role", "role_arns": ["arn:aws:iam::111122223333:role/deploy"]}),
            ),
            ("identity/oidc/config", json!({"issuer": "https://vault.example.com"})),
            (
                "identity/oidc/role/cloud",
                json!({"key": "default", "template": r#"{"groups": {{identity.entity.groups.names}}}"#}),
            ),
            ("identity/group/name/staff", json!({"policies": ["cloud"]})),
        ];
        admin.write_policy("cloud", &[("identity/oidc/token/cloud", &["read"])]).await?;
        for (path, body) in settings {
            admin.post(path, &body).await?;
        }
        postgres
            .mount(
                admin,
                r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}'"#,
            )
            .await?;
        self.for_each_record(async |number| {
            admin.post("ssh/sign/deploy", &json!({"public_key": SSH_KEY})).await?;
            admin.post(&format!("totp/keys/user{number}"), &json!({"key": "JBSWY3DPEHPK3PXP"})).await?;
            admin.read("aws/creds/deploy").await?;
            if number % 5 == 0 {
                admin.read("database/creds/app").await?;
            }
            Ok(())
        })
        .await
    }

    async fn for_each_record(&self, add: impl AsyncFn(u32) -> anyhow::Result<()>) -> anyhow::Result<()> {
        run_all((0..ENGINE_RECORDS * self.scale).map(|number| add(number)), CONCURRENCY).await.map(drop)
    }
}

fn random_value(number: u32) -> String {
    let random = String::from_iter((0..32).map(|_| fastrand::alphanumeric()));
    match number % 4 {
        0 => format!("sk_live_{random}"),
        1 => format!("postgres://web:{random}@db.internal/shop{number}"),
        2 => format!("{:032x}", fastrand::u128(..)),
        _ => random,
    }
}

fn log_block() -> String {
    let mut block = String::new();
    while block.len() < LOG_BLOCK_BYTES {
        block += &format!(
            "2027-01-08T10:{:02}:07Z INFO request={:032x} GET https://shop.example/orders/{} postgres took {} ms\n",
            fastrand::u8(..60),
            fastrand::u128(..),
            fastrand::u32(..),
            fastrand::u16(..500),
        );
    }
    block
}
