//! Opens each kind of route to a secret.

use serde_json::{Value, json};

use super::credentials::{AUDIENCE, Credential, Kind};
use super::office::{Environment, Office, PASSWORD, USER, text};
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
    PendingRequest,
    ApprovedRequest,
    OnCall,
    Emergency,
    // They create the rest with a right that they lose at once.
    ProjectToken,
    CiLogin,
    Invitation,
    AcceptedInvitation,
    Password,
    SecretId,
    NamedToken,
    OrphanToken,
    Share,
    WrappedResponse,
}

pub(super) const ROUTES: [Route; 23] = {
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
        PendingRequest,
        ApprovedRequest,
        OnCall,
        Emergency,
        ProjectToken,
        CiLogin,
        Invitation,
        AcceptedInvitation,
        Password,
        SecretId,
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
                self.admin(&group("inner"), json!({"member_entity_ids": members})).await;
                let inner = self.admin("GET identity/group/name/inner", Value::Null).await;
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
            Route::PendingRequest => return self.leave_request_pending(through).await,
            Route::ApprovedRequest => return self.get_request_approved(through).await,
            Route::OnCall => return self.put_on_call().await,
            Route::Emergency => return self.declare_emergency(through).await,
            Route::ProjectToken => return self.issue_project_token(through).await,
            Route::CiLogin => return self.add_ci_login(through).await,
            Route::Invitation => {
                let invitation = self.invite(through).await;
                return self.issued.push(invitation);
            }
            Route::AcceptedInvitation => {
                let invitation = self.invite(through).await;
                return self.use_and_keep(invitation).await;
            }
            Route::Password => return self.set_password(&role).await,
            Route::SecretId => return self.issue_secret_id(&role).await,
            Route::NamedToken => return self.issue_named_token(&role).await,
            Route::OrphanToken => return self.issue_orphan(&role).await,
            Route::Share => return self.share(&role).await,
            Route::WrappedResponse => return self.wrap(&role).await,
        };
        self.admin(&line, body).await;
    }

    async fn issue_project_token(&mut self, through: Environment) {
        let name = self.new_name("webapp");
        let body = json!({"name": name, "environment": through.name, "level": "read"});
        let issued = self.as_owner(through, "tokens", body).await;
        let names = self.names_in_project(through, &name).await;
        self.issued.push(Credential { names, kind: Kind::Token(text(&issued["token"])) });
    }

    async fn add_ci_login(&mut self, through: Environment) {
        let answers = json!({"repository": "org/shop", "vault_url": AUDIENCE});
        let name = self.new_name("pipeline");
        let body = json!({"name": name, "environment": through.name, "level": "read", "provider": "github", "answers": answers});
        self.as_owner(through, "logins", body).await;
        let names = self.names_in_project(through, &name).await;
        let role = names[1].strip_prefix("github/").unwrap().to_owned();
        let names = [&names[..], std::slice::from_ref(&role)].concat();
        self.use_and_keep(Credential { names, kind: Kind::CiLogin { role } }).await;
    }

    async fn invite(&mut self, through: Environment) -> Credential {
        let user = self.new_name("carl");
        let body = json!({"name": user, "access": {through.name: "read"}});
        let code = text(&self.as_owner(through, "invitations", body).await["code"]);
        Credential::named(&user, Kind::Invitation { user: user.clone(), code })
    }

    async fn set_password(&mut self, role: &str) {
        let user = self.new_name("bob");
        let body = json!({"password": PASSWORD, "token_roles": role});
        self.as_admin(&format!("POST auth/userpass/users/{user}"), body).await;
        self.use_and_keep(Credential::named(&user, Kind::Password { user: user.clone() })).await;
    }

    async fn issue_secret_id(&mut self, role: &str) {
        let name = self.new_name("batch");
        let path = format!("POST auth/approle/role/{name}");
        self.admin(&path, json!({"token_roles": role, "role_id": name})).await;
        let issued = self.as_admin(&format!("{path}/secret-id"), json!({})).await;
        let kind = Kind::SecretId { role_id: name.clone(), secret_id: text(&issued["data"]["secret_id"]) };
        let names = vec![name, text(&issued["data"]["secret_id_accessor"])];
        self.use_and_keep(Credential { names, kind }).await;
    }

    /// Also keeps the token of one login, which can outlive the credential.
    async fn use_and_keep(&mut self, credential: Credential) {
        let token = self.token_from(&credential.kind).await.expect("it cannot log in");
        let found = self.admin("POST auth/token/lookup", json!({"token": token})).await;
        let names = [&credential.names[..], &[text(&found["data"]["accessor"])]].concat();
        self.issued.extend([Credential { names, kind: Kind::Token(token) }, credential]);
    }

    async fn issue_named_token(&mut self, role: &str) {
        let name = self.new_name("deployer");
        let issued = self.as_admin("POST tokens", json!({"name": name, "role": role})).await;
        self.issued.push(Credential::named(&name, Kind::Token(text(&issued["token"]))));
    }

    async fn issue_orphan(&mut self, role: &str) {
        let body = json!({"roles": role, "policies": ["default"]});
        let auth = &self.as_admin("POST auth/token/create-orphan", body).await["auth"];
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
    async fn as_owner(&mut self, project: Environment, route: &str, body: Value) -> Value {
        let token = self.new_token().await;
        let owners = format!("PATCH {}", project.path());
        self.admin(&group("deputies"), json!({"member_entity_ids": [self.entity]})).await;
        self.admin(&owners, json!({"add_groups": ["deputies"]})).await;
        let response = self.call(&token, &project.post(route), body).await.unwrap();
        self.admin(&owners, json!({"remove_groups": ["deputies"]})).await;
        response
    }

    async fn as_admin(&mut self, line: &str, body: Value) -> Value {
        self.with_role("admin", async |office, token| office.call(token, line, body).await).await.unwrap()
    }

    /// No such name is a part of another.
    fn new_name(&self, stem: &str) -> String {
        format!("{stem}{:03}", self.earlier.len() + self.issued.len())
    }

    async fn with_role<T>(&mut self, role: &str, act: impl AsyncFnOnce(&Self, &str) -> T) -> T {
        let token = self.new_token().await;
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
