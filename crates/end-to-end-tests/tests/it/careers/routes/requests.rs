//! The routes that an access request opens: pending, approved, and granted at once to someone on call.

use serde_json::{Value, json};

use super::credentials::{Credential, Kind};
use super::office::{BASE, COMMON, Environment, Office, PASSWORD, PROD, text};

/// The rules of an environment and its layers must name the same group.
const ON_CALL: &str = "responders";

impl Office<'_> {
    /// Olga decides, and owns nothing. Being allowed to ask is not a route.
    pub(super) async fn set_up_requests(&mut self) {
        self.admin("POST auth/userpass/users/olga", json!({"password": PASSWORD})).await;
        let login = self.call("", "POST auth/userpass/login/olga", json!({"password": PASSWORD})).await;
        let auth = &login.unwrap()["auth"];
        self.approver = text(&auth["client_token"]);
        self.set_members("approvers", json!([auth["entity_id"]])).await;
        self.set_members("requesters", json!([self.entity])).await;
        self.set_members(ON_CALL, json!([])).await;
        self.admin("PUT admin/notifications/chat", json!({"url": self.chat.url(), "access": "all"})).await;
        for environment in [PROD, BASE, COMMON] {
            let rule = json!({
                "environment": environment.name, "enabled": true, "requesters": "requesters",
                "approvers": "approvers", "on_call": ON_CALL,
            });
            self.admin(&environment.post("request-rules"), rule).await;
        }
    }

    pub(super) async fn leave_request_pending(&mut self, through: Environment) {
        let id = text(&self.ask(through).await["id"]);
        self.issued.push(Credential::named(&id, Kind::Request { id: id.clone(), through }));
    }

    pub(super) async fn get_request_approved(&mut self, through: Environment) {
        let request = self.ask(through).await;
        // Another route may have put them on call.
        if request["state"] == "pending" {
            self.approve(&text(&request["id"])).await.unwrap();
        }
    }

    pub(super) async fn put_on_call(&mut self) {
        self.set_members(ON_CALL, json!([self.entity])).await;
        self.was_on_call = true;
    }

    /// They keep the grant after their shift.
    pub(super) async fn declare_emergency(&mut self, through: Environment) {
        self.put_on_call().await;
        assert_ne!(self.ask(through).await["state"], "pending");
        self.set_members(ON_CALL, json!([])).await;
    }

    /// Whether approving a request now gives them the target.
    pub(super) async fn is_granted_by_approval(&self, id: &str, through: Environment) -> bool {
        self.leads_to_target(through) && self.approve(id).await.is_ok_and(|request| request["active"] == true)
    }

    /// Whether the token would get the target by asking. [`Office::declare_emergency`] shows that this is true.
    pub(super) async fn is_on_call(&self, token: &str) -> bool {
        for environment in [self.target, PROD].into_iter().filter(|it| self.leads_to_target(*it)) {
            let rules =
                self.call(token, &format!("GET {}/request-rules", environment.path()), Value::Null).await;
            let is_open =
                |rule: &Value| rule["environment"] == environment.name && rule["is_on_call"] == true;
            if rules.is_ok_and(|rules| rules.as_array().unwrap().iter().any(is_open)) {
                return true;
            }
        }
        false
    }

    /// Both layers are removed together.
    fn leads_to_target(&self, through: Environment) -> bool {
        through == self.target || self.is_shared
    }

    async fn ask(&mut self, through: Environment) -> Value {
        let token = self.new_token().await;
        let body = json!({"environment": through.name, "level": "read", "reason": "INC-7"});
        self.call(&token, &through.post("access-requests"), body).await.unwrap()
    }

    async fn approve(&self, id: &str) -> Result<Value, String> {
        self.call(&self.approver, &format!("POST admin/access-requests/{id}/approve"), json!({})).await
    }

    async fn set_members(&self, group: &str, members: Value) {
        self.admin(&format!("POST identity/group/name/{group}"), json!({"member_entity_ids": members})).await;
    }
}
