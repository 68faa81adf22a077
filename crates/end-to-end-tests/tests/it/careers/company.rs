//! A vault with a directory, and one person who becomes an admin in one of the possible ways.

use fastrand::Rng;
use serde_json::{Value, json};

use crate::access::uses::TINY_LOG;
use crate::authenticator::answer;
use crate::engines::token_with;
use crate::ldap::slapd::{GROUPS, PEOPLE, SERVICE, Slapd};
use crate::vault::{ADMIN, Vault};
use crate::web_ui::issuer::Issuer;

pub(super) const PASSWORD: &str = "their-password";
pub(super) const TOTP: &str = "identity/mfa/method/totp";
pub(super) const RULE: &str = "identity/mfa/login-enforcement/rule";
/// Their login with a password that the vault stores. Other users are at `userpass`.
pub(super) const USER: &str = "staff/login/leaver";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    UserRole,
    UserPolicy,
    Entity,
    Group,
    NestedGroup,
    ExternalGroup,
    GroupMappingRole,
    GroupMappingPolicy,
    UserMapping,
    UserMappingGroup,
    LoginRole,
}

pub(super) const WAYS: [Way; 11] = [
    Way::UserRole,
    Way::UserPolicy,
    Way::Entity,
    Way::Group,
    Way::NestedGroup,
    Way::ExternalGroup,
    Way::GroupMappingRole,
    Way::GroupMappingPolicy,
    Way::UserMapping,
    Way::UserMappingGroup,
    Way::LoginRole,
];

pub(super) struct Company<'a> {
    pub vault: Vault,
    pub slapd: &'a Slapd,
    pub issuer: &'a Issuer,
    way: Way,
    /// Their current name in the directory.
    pub name: String,
    /// Their group in the directory.
    pub team: String,
    pub entity: Value,
    recovery_codes: Vec<Value>,
}

impl<'a> Company<'a> {
    /// They log in once, and only then become an admin who needs a second factor.
    pub(super) async fn hire(
        slapd: &'a Slapd,
        issuer: &'a Issuer,
        seed: u64,
        way: Way,
        rng: &mut Rng,
    ) -> Company<'a> {
        let name = format!("p{seed}");
        let team = format!("Team{seed}");
        slapd.add_user(&name, PASSWORD);
        let members = format!("objectClass: groupOfNames\nmember: {SERVICE}\nmember: uid={name},{PEOPLE}");
        slapd.change(&format!("cn={team},{GROUPS}"), "add", &members);
        let vault = Vault::start(TINY_LOG);
        let mut company = Company {
            vault,
            slapd,
            issuer,
            way,
            name,
            team,
            entity: Value::Null,
            recovery_codes: Vec::new(),
        };
        company.set_up().await;
        let first = company.begin_login(&company.directory_login(), PASSWORD).await.unwrap();
        company.entity = first["auth"]["entity_id"].clone();
        company.alias("entity", "staff", "leaver", &company.entity).await;
        company.set_up_sign_on().await;
        company.promote().await;
        company.require_mfa(rng).await;
        company
    }

    async fn set_up(&self) {
        for (path, kind) in
            [("ldap", "ldap"), ("staff", "userpass"), ("userpass", "userpass"), ("approle", "approle")]
        {
            self.admin(&format!("POST sys/auth/{path}"), json!({"type": kind})).await;
        }
        self.admin("POST auth/ldap/config", self.slapd.config()).await;
        self.admin("POST auth/staff/users/leaver", json!({"password": PASSWORD})).await;
        self.admin("POST auth/userpass/users/colleague", json!({"password": "own", "token_roles": "admin"}))
            .await;
        self.admin("POST auth/approle/role/ci", json!({"token_roles": "admin"})).await;
        self.admin("POST auth/approle/role/ci/role-id", json!({"role_id": "ci"})).await;
        token_with(&self.vault, "boss", &[("*", "create read update delete list sudo")]).await;
    }

    async fn promote(&self) {
        let role = json!({"token_roles": "admin"});
        let mapping = format!("auth/ldap/groups/{}", self.team);
        let user_mapping = format!("auth/ldap/users/{}", self.name);
        let members = json!([self.entity]);
        let (path, body) = match self.way {
            Way::UserRole => ("auth/staff/users/leaver", role),
            Way::UserPolicy => ("auth/staff/users/leaver", json!({"token_policies": "boss"})),
            Way::Entity => ("identity/entity", json!({"id": self.entity, "roles": "admin"})),
            Way::Group => {
                ("identity/group", json!({"name": "admins", "roles": "admin", "member_entity_ids": members}))
            }
            Way::NestedGroup => {
                let inner = self.group(json!({"name": "leads", "member_entity_ids": members})).await;
                ("identity/group", json!({"name": "admins", "roles": "admin", "member_group_ids": [inner]}))
            }
            Way::ExternalGroup => {
                let group = self.group(json!({"name": "admins", "type": "external"})).await;
                self.alias("group", "ldap", &self.team, &group).await;
                ("identity/group/name/admins", json!({"roles": "admin"}))
            }
            Way::GroupMappingRole => (mapping.as_str(), role),
            Way::GroupMappingPolicy => (mapping.as_str(), json!({"policies": "boss"})),
            Way::UserMapping => (user_mapping.as_str(), role),
            Way::UserMappingGroup => {
                self.admin("POST auth/ldap/groups/extra", role).await;
                (user_mapping.as_str(), json!({"groups": "extra"}))
            }
            Way::LoginRole => ("auth/ldap/config", role),
        };
        self.admin(&format!("POST {path}"), body).await;
    }

    async fn require_mfa(&mut self, rng: &mut Rng) {
        for name in ["app", "other"] {
            let method = json!({"method_name": name, "issuer": "Shop", "enable_self_enrollment": true});
            self.admin(&format!("POST {TOTP}"), method).await;
        }
        let key = self
            .admin(
                &format!("POST {TOTP}/admin-generate"),
                json!({"method_id": "app", "entity_id": self.entity}),
            )
            .await;
        self.recovery_codes.clone_from(key["data"]["recovery_codes"].as_array().unwrap());
        let inner = self.group(json!({"name": "staff", "member_entity_ids": [self.entity]})).await;
        let outer = self.group(json!({"name": "everyone", "member_group_ids": [inner]})).await;
        let (field, targets) = match rng.usize(..4) {
            0 => {
                ("auth_method_accessors", json!([self.accessor("ldap").await, self.accessor("staff").await]))
            }
            1 => ("identity_entity_ids", json!([self.entity])),
            2 => ("identity_group_ids", json!([inner])),
            _ => ("identity_group_ids", json!([outer])),
        };
        self.admin(&format!("POST {RULE}"), json!({"mfa_method_ids": "app", field: targets})).await;
    }

    /// Returns the response if the request succeeds.
    pub(super) async fn call(&self, token: &str, line: &str, body: Value) -> Result<Value, String> {
        let (method, path) = line.split_once(' ').unwrap();
        let request = self.vault.request(method.parse().unwrap(), &format!("/v1/{path}"));
        let request = if token.is_empty() { request } else { request.bearer_auth(token) };
        let request = if method == "PATCH" {
            request.header("content-type", "application/merge-patch+json")
        } else {
            request
        };
        let response = if body.is_null() { request } else { request.json(&body) }.send().await.unwrap();
        let status = response.status();
        let text = response.text().await.unwrap();
        assert!(!status.is_server_error(), "{line}: {status} {text}");
        status
            .is_success()
            .then(|| serde_json::from_str(&text).unwrap_or_default())
            .ok_or(format!("{line}: {text}"))
    }

    pub(super) async fn admin(&self, line: &str, body: Value) -> Value {
        self.call(ADMIN, line, body).await.unwrap()
    }

    pub(super) async fn accessor(&self, method: &str) -> Value {
        self.admin(&format!("GET sys/auth/{method}"), Value::Null).await["data"]["accessor"].take()
    }

    async fn group(&self, fields: Value) -> Value {
        self.admin("POST identity/group", fields).await["data"]["id"].take()
    }

    async fn alias(&self, kind: &str, method: &str, name: &str, owner: &Value) {
        let alias =
            json!({"name": name, "mount_accessor": self.accessor(method).await, "canonical_id": owner});
        self.admin(&format!("POST identity/{kind}-alias"), alias).await;
    }

    /// Makes a request about them by their current name, which the vault may not have seen yet, or know as someone else's.
    pub(super) async fn about_them(&self, line: &str, body: Value) -> Value {
        self.try_about_them(line, body).await.unwrap()
    }

    pub(super) async fn try_about_them(&self, line: &str, mut body: Value) -> Result<Value, String> {
        body["name"] = json!(format!("ldap/{}", self.name));
        match self.call(ADMIN, line, body.clone()).await {
            Err(error) if error.contains("ambiguous") => {
                body["name"] = json!(format!("ldap/{}~new", self.name));
                self.call(ADMIN, line, body).await
            }
            result => result,
        }
    }

    /// Declares that those who had one of their names before them are other people.
    pub(super) async fn tell_predecessors_apart(&self) {
        for person in self.admin("GET admin/people", Value::Null).await["subjects"].as_array().unwrap() {
            let other = person["name"].as_str().unwrap();
            if other.starts_with("ldap/") && other.contains('~') {
                self.about_them("POST admin/people/link", json!({"other": other, "different": true})).await;
            }
        }
    }

    pub(super) fn directory_login(&self) -> String {
        format!("ldap/login/{}", self.name)
    }

    pub(super) async fn begin_login(&self, path: &str, password: &str) -> Option<Value> {
        self.call("", &format!("POST auth/{path}"), json!({"password": password})).await.ok()
    }

    /// Whether any of their logins gets them a token, or as far as the second factor.
    pub(super) async fn can_begin_login(&self) -> bool {
        self.begin_login(&self.directory_login(), PASSWORD).await.is_some()
            || self.begin_login(USER, PASSWORD).await.is_some()
            || self.sign_on().await.is_ok()
    }

    /// Returns an admin's token, or `None` once they have no recovery code left.
    pub(super) async fn log_in(&mut self) -> Option<String> {
        let code = self.recovery_codes.pop()?;
        let is_user = matches!(self.way, Way::UserRole | Way::UserPolicy);
        let path = if is_user { USER.to_owned() } else { self.directory_login() };
        let pending = self.begin_login(&path, PASSWORD).await.unwrap();
        let login = self.call("", "POST sys/mfa/validate", answer(&pending, code)).await.unwrap();
        login["auth"]["client_token"].as_str().map(str::to_owned)
    }

    pub(super) async fn is_admin(&self, token: &str) -> bool {
        self.call(token, "GET roles", Value::Null).await.is_ok()
    }

    /// The new name may be that of someone who has logged in and left.
    pub(super) async fn rename(&mut self, step: usize, rng: &mut Rng) {
        let name = format!("{}-{step}", self.name.split('-').next().unwrap());
        if rng.bool() {
            self.slapd.add_user(&name, "predecessor");
            self.begin_login(&format!("ldap/login/{name}"), "predecessor").await.unwrap();
            self.slapd.delete_user(&name);
        }
        self.slapd.rename(&self.name, &name);
        let members = format!("replace: member\nmember: {SERVICE}\nmember: uid={name},{PEOPLE}");
        self.slapd.change(&format!("cn={},{GROUPS}", self.team), "modify", &members);
        self.name = name;
    }
}
