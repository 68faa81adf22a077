//! Opens each kind of route to a secret.

use serde_json::{Value, json};

use super::credentials::{AUDIENCE, Credential, Kind};
use super::office::{Environment, Office, USER, text};
use crate::vault::expect;

#[derive(Debug, Clone, Copy)]
pub(super) enum Route {
    UserRole,
    /// A role of the linked login alone.
    UserMapping,
    Grant,
    TemporaryGrant,
    Group,
    NestedGroup,
    DirectoryGroup,
    Ownership,
    GroupOwnership,
    // They create the rest with a right that they lose at once.
    ProjectToken,
    CiLogin,
    Invitation,
    NamedToken,
    OrphanToken,
    Share,
    WrappedResponse,
}

pub(super) const ROUTES: [Route; 16] = {
    use Route::*;
    [
        UserRole,
        UserMapping,
        Grant,
        TemporaryGrant,
        Group,
        NestedGroup,
        DirectoryGroup,
        Ownership,
        GroupOwnership,
        ProjectToken,
        CiLogin,
        Invitation,
        NamedToken,
        OrphanToken,
        Share,
        WrappedResponse,
    ]
};

impl Office<'_> {
    /// Gives access to `through`, which is the target or has it as a layer.
    pub(super) async fn give(&mut self, route: Route, through: Environment) {
        let role = through.role();
        let members = json!([self.entity]);
        let mut grant = json!({"kind": "person", "name": USER, "access": {through.name: "read"}});
        let (line, body) = match route {
            Route::UserRole => ("POST auth/userpass/users/ada".to_owned(), json!({"token_roles": role})),
            Route::UserMapping => {
                (format!("POST auth/ldap/users/{}", self.account), json!({"token_roles": role}))
            }
            Route::Grant => (through.post("access"), grant),
            Route::TemporaryGrant => {
                grant["duration_secs"] = json!(3_600);
                grant["reason"] = json!("INC-7");
                (through.post("temporary-access"), grant)
            }
            Route::Group => (group("oncall"), json!({"roles": role, "member_entity_ids": members})),
            Route::NestedGroup => {
                let inner = self.admin(&group("inner"), json!({"member_entity_ids": members})).await;
                (group("outer"), json!({"roles": role, "member_group_ids": [inner["data"]["id"]]}))
            }
            Route::DirectoryGroup => {
                self.set_directory_membership(true);
                self.new_token().await;
                (group("ops"), json!({"roles": role}))
            }
            Route::Ownership => (format!("PATCH {}", through.path()), json!({"add_people": [USER]})),
            Route::GroupOwnership => {
                self.admin(&group("leads"), json!({"member_entity_ids": members})).await;
                (format!("PATCH {}", through.path()), json!({"add_groups": ["leads"]}))
            }
            Route::ProjectToken => return self.issue_project_token(through).await,
            Route::CiLogin => return self.add_ci_login(through).await,
            Route::Invitation => return self.invite(through).await,
            Route::NamedToken => return self.issue_named_token(&role).await,
            Route::OrphanToken => return self.issue_orphan(&role).await,
            Route::Share => return self.share(&role).await,
            Route::WrappedResponse => return self.wrap(&role).await,
        };
        self.admin(&line, body).await;
    }

    async fn issue_project_token(&mut self, through: Environment) {
        let body = json!({"name": "webapp", "environment": through.name, "level": "read"});
        let issued = self.as_owner(through, "tokens", body).await;
        let names = self.names_in_project(through, "webapp").await;
        self.issued.push(Credential { names, kind: Kind::Token(text(&issued["token"])) });
    }

    async fn add_ci_login(&mut self, through: Environment) {
        let answers = json!({"repository": "org/shop", "vault_url": AUDIENCE});
        let body = json!({"name": "pipeline", "environment": through.name, "level": "read", "provider": "github", "answers": answers});
        self.as_owner(through, "logins", body).await;
        let names = self.names_in_project(through, "pipeline").await;
        let role = names[1].strip_prefix("github/").unwrap().to_owned();
        let names = [&names[..], std::slice::from_ref(&role)].concat();
        let token = self.run_job(&role).await.expect("the job cannot log in");
        self.issued.push(Credential { names: names.clone(), kind: Kind::Token(token) });
        self.issued.push(Credential { names, kind: Kind::CiLogin { role } });
    }

    async fn invite(&mut self, through: Environment) {
        let body = json!({"name": "carl", "access": {through.name: "read"}});
        let code = text(&self.as_owner(through, "invitations", body).await["code"]);
        let kind = Kind::Invitation { user: "carl".to_owned(), code };
        self.issued.push(Credential::named("carl", kind));
    }

    async fn issue_named_token(&mut self, role: &str) {
        let body = json!({"name": "deployer", "role": role});
        let issued = self
            .with_role("admin", async |office, token| office.call(token, "POST tokens", body).await)
            .await;
        self.issued.push(Credential::named("deployer", Kind::Token(text(&issued.unwrap()["token"]))));
    }

    async fn issue_orphan(&mut self, role: &str) {
        let line = "POST auth/token/create-orphan";
        let body = json!({"roles": role, "policies": ["default"]});
        let created =
            self.with_role("admin", async |office, token| office.call(token, line, body).await).await;
        let auth = &created.unwrap()["auth"];
        self.issued
            .push(Credential::named(&text(&auth["accessor"]), Kind::Token(text(&auth["client_token"]))));
    }

    async fn share(&mut self, role: &str) {
        let share = async |office: &Self, token: &str| {
            let read = office.call(token, &format!("GET secret/data/{}", office.target), Value::Null).await;
            office.call(token, "POST shares", json!({"value": read.unwrap()["data"]["data"]["KEY"]})).await
        };
        let code = text(&self.with_role(role, share).await.unwrap()["code"]);
        self.issued.push(Credential::named("share ", Kind::Share(code)));
    }

    async fn wrap(&mut self, role: &str) {
        let wrap = async |office: &Self, token: &str| {
            let read = office.request(token, &format!("GET secret/data/{}", office.target), &Value::Null);
            expect(read.header("x-vault-wrap-ttl", "1h"), 200).await
        };
        let token = text(&self.with_role(role, wrap).await["wrap_info"]["token"]);
        self.issued.push(Credential::named("wrapped", Kind::WrappedResponse(token)));
    }

    /// They own the project for one request, through a group that no other route uses.
    async fn as_owner(&self, project: Environment, route: &str, body: Value) -> Value {
        let token = self.tokens.last().unwrap().clone();
        let owners = format!("PATCH {}", project.path());
        self.admin(&group("deputies"), json!({"member_entity_ids": [self.entity]})).await;
        self.admin(&owners, json!({"add_groups": ["deputies"]})).await;
        let response = self.call(&token, &project.post(route), body).await.unwrap();
        self.admin(&owners, json!({"remove_groups": ["deputies"]})).await;
        response
    }

    async fn with_role<T>(&self, role: &str, act: impl AsyncFnOnce(&Self, &str) -> T) -> T {
        let token = self.tokens.last().unwrap().clone();
        self.admin(&group("helpers"), json!({"roles": role, "member_entity_ids": [self.entity]})).await;
        let result = act(self, &token).await;
        self.admin("DELETE identity/group/name/helpers", Value::Null).await;
        result
    }

    /// Returns a credential's name in the project, and the one that admins see.
    async fn names_in_project(&self, project: Environment, name: &str) -> Vec<String> {
        let access = self.admin(&format!("GET {}/access", project.path()), Value::Null).await;
        let credential = access["credentials"].as_array().unwrap().iter().find(|it| it["name"] == name);
        vec![name.to_owned(), text(&credential.unwrap()["full_name"])]
    }
}

fn group(name: &str) -> String {
    format!("POST identity/group/name/{name}")
}
