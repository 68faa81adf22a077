//! Generates the policies, identities and logins of a source.

use fastrand::Rng;
use serde_json::{Value, json};

use crate::jwt_issuer::JwtIssuer;
use crate::terminal::migrate::source::Source;

/// Every password and secret ID.
pub(super) const CREDENTIAL: &str = "credential-of-the-test";
pub(super) const SECRETS: [&str; 7] =
    ["c++/db", "prod/db", "dev/db", "dev/shared", "org/shop/db", "org/db", "top"];
const ALLOWS_WILDCARDS: &str = "allow_wildcards_in_identity_templates";
const PATTERNS: [&str; 7] = ["*", "prod/*", "+/db", "dev/db", "d*", "*/shared", "org/+/db"];
const CAPABILITIES: [&str; 4] = [r#""read""#, r#""read", "delete""#, r#""list""#, r#""deny""#];
const PORTABLE: [&str; 7] = ["wide", "guard", "team", "p0", "p1", "p2", "p3"];
const AWKWARD: [&str; 3] = ["paged", "absent", "not-team"];
const METHODS: [&str; 3] = ["userpass", "approle", "jwt"];

pub(super) struct Login {
    pub(super) role: String,
    pub(super) path: String,
    pub(super) body: Value,
    /// Keeps a migration that refuses everyone from passing.
    pub(super) must_be_equal: bool,
}

pub(super) struct Team<'a> {
    source: &'a Source,
    random: Rng,
    issuer: JwtIssuer,
    methods: Value,
    logins: Vec<Login>,
}

fn rule(pattern: &str, capabilities: &str) -> String {
    format!("path \"secret/data/{pattern}\" {{ capabilities = [{capabilities}] }}\n")
}

impl Team<'_> {
    pub(super) async fn generate(source: &Source, seed: u64) -> Vec<Login> {
        let mut team = Team {
            source,
            random: Rng::with_seed(seed),
            issuer: JwtIssuer::generate(),
            methods: Value::Null,
            logins: Vec::new(),
        };
        team.add_methods().await;
        team.add_policies().await;
        team.add_known_cases().await;
        team.add_plus_signs().await;
        let mut groups = Vec::new();
        for number in 0..4 {
            let mut members = Vec::new();
            for method in METHODS {
                let (name, role) = (format!("{method}{number}"), team.role());
                team.add_login(method, &name, role, false).await;
                let metadata = team.pick(&[
                    json!({}),
                    json!({"team": "dev"}),
                    json!({"team": "prod"}),
                    json!({"team": "org/shop"}),
                ]);
                let entity = json!({"name": name, "policies": team.policies(1), "metadata": metadata, "disabled": team.random.u8(..12) == 0});
                let id = team.add_identity("entity", entity, &[(method, &name)]).await;
                members.extend(team.random.bool().then_some(id));
            }
            let inner = Vec::from_iter(groups.last().filter(|_| team.random.bool()));
            let group = json!({"policies": team.policies(1), "member_entity_ids": members, "member_group_ids": inner});
            groups.push(team.add_identity("group", group, &[]).await);
        }
        team.logins
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        self.random.choice(choices).unwrap().clone()
    }

    fn policies(&mut self, at_most: usize) -> Vec<&'static str> {
        let count = self.random.usize(at_most / 2..=at_most);
        (0..count)
            .map(|_| if self.random.u8(..10) == 0 { self.pick(&AWKWARD) } else { self.pick(&PORTABLE) })
            .collect()
    }

    fn role(&mut self) -> Value {
        let mut role = self.pick(&[
            json!({}),
            json!({"token_ttl": "20m"}),
            json!({"token_ttl": "2h", "token_max_ttl": "5h"}),
            json!({"token_max_ttl": "900h"}),
            json!({"token_explicit_max_ttl": "3h"}),
            json!({"token_period": "4h"}),
            json!({"token_type": "batch"}),
            json!({"token_no_default_policy": true}),
            json!({"token_bound_cidrs": "192.0.2.0/24"}),
        ]);
        role["token_policies"] = json!(self.policies(3));
        role
    }

    async fn add_methods(&mut self) {
        for (path, kind) in METHODS.map(|kind| (kind, kind)).into_iter().chain([("gitlab", "jwt")]) {
            let config = self.pick(&[
                json!({}),
                json!({"default_lease_ttl": "12h", "max_lease_ttl": "24h"}),
                json!({"max_lease_ttl": "6h"}),
                json!({"default_lease_ttl": "10m", "max_lease_ttl": "1000h"}),
                json!({"token_type": "default-batch"}),
            ]);
            self.source.post(&format!("sys/auth/{path}"), json!({"type": kind, "config": config})).await;
            if kind == "jwt" {
                let config = json!({"jwt_validation_pubkeys": [self.issuer.public_key_pem()], "jwt_supported_algs": "EdDSA"});
                self.source.post(&format!("auth/{path}/config"), config).await;
            }
        }
        self.methods = self.source.read("sys/auth").await;
    }

    fn accessor(&self, method: &str) -> &str {
        self.methods[format!("{method}/")]["accessor"].as_str().unwrap()
    }

    async fn add_policies(&mut self) {
        let [read, all, _, deny] = CAPABILITIES;
        let project =
            format!("{{{{identity.entity.aliases.{}.metadata.project}}}}/*", self.accessor("gitlab"));
        let mut policies = vec![
            ("wide", rule("*", all)),
            ("guard", rule("prod/*", deny) + &rule("*/shared", read)),
            ("project", rule(&project, read)),
            ("team", rule("{{identity.entity.metadata.team}}/*", read)),
            ("not-team", rule("{{identity.entity.metadata.team}}/*", deny)),
            ("wrapped", rule("prod/*", read).replace(']', "]\n min_wrapping_ttl = \"1m\"\n")),
            ("paged", rule("prod/*", read).replace(']', "]\n pagination_limit = 10\n")),
        ];
        for name in ["p0", "p1", "p2", "p3"] {
            policies
                .push((name, (0..3).map(|_| rule(self.pick(&PATTERNS), self.pick(&CAPABILITIES))).collect()));
        }
        for (name, text) in policies {
            let allows_slashes = name == "project" || self.random.bool();
            let policy = json!({"policy": text, "allow_slashes_in_identity_templates": allows_slashes});
            self.source.post(&format!("sys/policies/acl/{name}"), policy).await;
        }
    }

    async fn add_known_cases(&mut self) {
        self.add_login("approle", "dead-rule", json!({"token_policies": "wide,guard"}), true).await;
        self.add_login("approle", "uncopied", json!({"token_policies": "wide,paged"}), false).await;
        self.add_login("approle", "wrapping", json!({"token_policies": "wide,wrapped"}), true).await;

        // The password login comes first, because only the JWT login refreshes the external group.
        self.add_login("userpass", "member", json!({"token_policies": "wide"}), true).await;
        self.add_identity("entity", json!({}), &[("userpass", "member"), ("gitlab", "job")]).await;
        self.add_identity(
            "group",
            json!({"type": "external", "policies": "guard"}),
            &[("gitlab", "contractors")],
        )
        .await;
        self.add_login("gitlab", "job", json!({"token_policies": "project", "groups_claim": "groups"}), true)
            .await;
        let job = self.logins.last().unwrap();
        self.source.post(&job.path, job.body.clone()).await;
        self.add_login(
            "gitlab",
            "no-claim",
            json!({"token_policies": "wide", "groups_claim": "teams"}),
            false,
        )
        .await;

        self.add_login("userpass", "mfa", json!({"token_policies": "wide"}), false).await;
        let entity = self.add_identity("entity", json!({"name": "mfa"}), &[("userpass", "mfa")]).await;
        // Unlike TOTP, this method can't be copied. No login gets far enough to contact it.
        let duo = json!({"secret_key": "a", "integration_key": "b", "api_hostname": "127.0.0.1:1"});
        let method = self.source.post("identity/mfa/method/duo", duo).await;
        let rule = json!({"mfa_method_ids": [method["data"]["method_id"]], "identity_entity_ids": [entity]});
        self.source.post("identity/mfa/login-enforcement/rule", rule).await;
    }

    /// The source ranks `c++/+` below `c++/*`, and the destination above it. Unlike OpenBao, HashiCorp Vault also drops a
    /// rule whose template value has a `+`.
    async fn add_plus_signs(&mut self) {
        let [read, _, _, deny] = CAPABILITIES;
        let is_openbao = self.source.read("sys/policies/acl/wide").await.get(ALLOWS_WILDCARDS).is_some();
        for (name, exception, must_be_equal) in [
            ("plus-in-rule", "c++/+", false),
            ("plus-in-value", "{{identity.entity.metadata.team}}/+", false),
            ("plus-without-wildcard", "{{identity.entity.metadata.team}}/d*", is_openbao),
        ] {
            let text = rule("c++/*", deny) + &rule(exception, read);
            let policy = json!({"policy": text, ALLOWS_WILDCARDS: true});
            self.source.post(&format!("sys/policies/acl/{name}"), policy).await;
            self.add_login("userpass", name, json!({"token_policies": name}), must_be_equal).await;
            self.add_identity("entity", json!({"metadata": {"team": "c++"}}), &[("userpass", name)]).await;
        }
    }

    async fn add_identity(&self, kind: &str, fields: Value, aliases: &[(&str, &str)]) -> Value {
        let id = self.source.post(&format!("identity/{kind}"), fields).await["data"]["id"].take();
        for (method, name) in aliases {
            let alias = json!({"name": name, "canonical_id": id, "mount_accessor": self.accessor(method)});
            self.source.post(&format!("identity/{kind}-alias"), alias).await;
        }
        id
    }

    async fn add_login(&mut self, method: &str, name: &str, mut fields: Value, must_be_equal: bool) {
        let (mut role, mut path) = (format!("auth/{method}/role/{name}"), format!("auth/{method}/login"));
        let (own, body) = match method {
            "userpass" => {
                (role, path) = (format!("auth/userpass/users/{name}"), format!("{path}/{name}"));
                (json!({"password": CREDENTIAL}), json!({"password": CREDENTIAL}))
            }
            "approle" => (json!({"role_id": name}), json!({"role_id": name, "secret_id": CREDENTIAL})),
            _ => {
                let claims = json!({"sub": name, "aud": "vault", "nbf": 1, "project_path": "org/shop", "groups": ["contractors"]});
                let own = json!({"role_type": "jwt", "user_claim": "sub", "bound_subject": name, "bound_audiences": "vault",
                    "claim_mappings": {"project_path": "project"}});
                (own, json!({"role": name.to_uppercase(), "jwt": self.issuer.sign(claims)}))
            }
        };
        fields.as_object_mut().unwrap().extend(own.as_object().unwrap().clone());
        self.source.post(&role, fields).await;
        if method == "approle" {
            self.source.post(&format!("{role}/custom-secret-id"), json!({"secret_id": CREDENTIAL})).await;
        }
        self.logins.push(Login { role, path, body, must_be_equal });
    }
}
