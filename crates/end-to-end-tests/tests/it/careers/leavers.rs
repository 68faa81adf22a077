//! Removes a person in every way. Afterwards it tries their lease, their share and the admin tokens that they made, and
//! checks that a service whose token they made keeps running.

use hyperion_vault_fixtures::iam::IamServer;
use reqwest::Method;
use serde_json::{Value, json};

use crate::engines::{aws, send, token_with, wait_until};
use crate::terminal::{expect_code, run};
use crate::vault::{ADMIN, Vault, expect};
use crate::web_ui::tab::Tab;

const NONE: Value = Value::Null;
const CREDENTIALS: &str = "aws/creds/user";
const POLICY: &str = r#"path "aws/creds/user" { capabilities = ["read"] }"#;

struct Site {
    vault: Vault,
    iam: IamServer,
}

/// An IAM user with its lease.
struct Account {
    lease: String,
    key: String,
}

/// What an admin has and has made before they are removed.
struct Leaver {
    account: Account,
    share: Value,
    /// An admin token, and another that was made with it.
    own_tokens: [String; 2],
    /// The admin token of a backup job, which is to be kept.
    backup: String,
    service: String,
    service_account: Account,
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

impl Site {
    async fn open() -> Site {
        let vault = Vault::start(&[("VAULT_READ_AUTH", "token"), ("AWS_EC2_METADATA_DISABLED", "true")]);
        let iam = IamServer::start();
        aws::set_up(&vault, "aws", iam.config()).await;
        for policy in ["cloud", "cloud2"] {
            token_with(&vault, policy, &[(CREDENTIALS, "read")]).await;
        }
        send(&vault, ADMIN, "POST sys/auth/userpass", json!({"type": "userpass"}), 204).await;
        Site { vault, iam }
    }

    fn cli(&self, line: &str, code: i32, words: &str) {
        expect_code(&run(&self.vault, &Vec::from_iter(line.split(' '))), code, words);
    }

    async fn admin(&self, path: &str, body: Value) {
        let request = self.vault.admin(Method::POST, &format!("/v1/{path}")).json(&body);
        request.send().await.unwrap().error_for_status().unwrap();
    }

    /// Creates a user, and returns the `auth` of their login.
    async fn hire(&self, name: &str, mut rights: Value) -> Value {
        rights["password"] = json!("first");
        self.admin(&format!("auth/userpass/users/{name}"), rights).await;
        let login = format!("POST auth/userpass/login/{name}");
        send(&self.vault, ADMIN, &login, json!({"password": "first"}), 200).await["auth"].take()
    }

    async fn account(&self, token: &str) -> Account {
        let issued = send(&self.vault, token, &format!("GET {CREDENTIALS}"), NONE, 200).await;
        Account { lease: text(&issued["lease_id"]), key: text(&issued["data"]["access_key"]) }
    }

    async fn renew(&self, account: &Account, status: u16) -> Value {
        send(&self.vault, ADMIN, "PUT sys/leases/renew", json!({"lease_id": account.lease}), status).await
    }

    fn works(&self, account: &Account) -> bool {
        self.iam.iam().owner_of(&account.key).is_some()
    }

    async fn expect_ended(&self, account: &Account) {
        wait_until("their account is removed", async || !self.works(account)).await;
    }

    /// Asks for the lease, because an account outlasts the start of its revocation.
    async fn expect_remaining(&self, account: &Account) {
        assert!(
            self.renew(account, 400).await.to_string().contains("no longer has access to aws/creds/user")
        );
        assert!(self.works(account));
    }

    async fn issue(&self, token: &str, body: Value) -> String {
        let request = self.vault.request(Method::POST, "/v1/tokens").bearer_auth(token);
        text(&expect(request.json(&body), 201).await["token"])
    }

    async fn is_admin(&self, token: &str) -> bool {
        let request = self.vault.request(Method::GET, "/v1/tokens").bearer_auth(token);
        request.send().await.unwrap().status().is_success()
    }

    async fn share(&self, token: &str) -> Value {
        let request = self.vault.request(Method::POST, "/v1/shares").bearer_auth(token);
        expect(request.json(&json!({"value": "v"})), 201).await["code"].take()
    }

    async fn open_share(&self, code: &Value, status: u16) {
        self.vault.expect(Method::POST, "/v1/shares/open", json!({"code": code}), status).await;
    }

    async fn leaver(&self, name: &str) -> Leaver {
        let login = self.hire(name, json!({"token_roles": "admin", "token_policies": "cloud"})).await;
        let login = text(&login["client_token"]);
        let admin_token = |purpose: &str| json!({"name": format!("{name}-{purpose}"), "role": "admin"});
        let laptop = self.issue(&login, admin_token("laptop")).await;
        let spare = self.issue(&laptop, admin_token("spare")).await;
        let service = self.issue(&login, json!({"name": format!("{name}-web"), "policies": ["cloud"]})).await;
        Leaver {
            account: self.account(&login).await,
            share: self.share(&login).await,
            own_tokens: [laptop, spare],
            backup: self.issue(&login, admin_token("backup")).await,
            service_account: self.account(&service).await,
            service,
        }
    }

    async fn expect_gone(&self, leaver: &Leaver) {
        for token in &leaver.own_tokens {
            assert!(!self.is_admin(token).await, "they can enable themselves again");
        }
        self.open_share(&leaver.share, 404).await;
        self.expect_ended(&leaver.account).await;
        assert!(self.is_admin(&leaver.backup).await, "the kept token was revoked");
        self.renew(&leaver.service_account, 200).await;
        assert!(self.works(&leaver.service_account) && self.works(&self.account(&leaver.service).await));
    }
}

#[tokio::test]
async fn a_leaver_keeps_nothing_and_their_services_keep_running() {
    let site = Site::open().await;
    for (name, command, done) in [
        ("ada", "disable", "disabled"),
        ("bea", "offboard --yes", "offboarded"),
        ("cyd", "delete --yes", "deleted"),
    ] {
        let leaver = site.leaver(name).await;
        let command = format!("user {command} {name}");
        site.cli(&command, 1, &format!("userpass/{name} was NOT {done}"));
        site.cli(&command, 1, &format!("token:{name}-laptop (named token, last used 20"));
        let keep = format!("--keep token:{name}-backup");
        site.cli(
            &format!("{command} {keep}"),
            1,
            &format!("token:{name}-spare (named token, no recorded use)"),
        );
        site.renew(&leaver.account, 200).await;

        site.cli(&format!("{command} {keep} --revoke-admin-credentials"), 0, "");
        site.expect_gone(&leaver).await;
        // The vault remembers what is kept.
        site.cli(&format!("user offboard {name} --yes --keep token:{name}-web"), 0, "");
        site.cli(&format!("user clean-up {name} --yes"), 0, "");
        site.expect_gone(&leaver).await;
        site.cli(&format!("user clean-up {name} --yes --include token:{name}-backup"), 0, "revoked token:");
        assert!(!site.is_admin(&leaver.backup).await);
    }
}

#[tokio::test]
async fn less_obvious_admin_credentials_hold_up_a_removal_too() {
    let site = Site::open().await;
    let admin = async |name| text(&site.hire(name, json!({"token_roles": "admin"})).await["client_token"]);
    token_with(&site.vault, "editor", &[("sys/policies/acl/*", "update")]).await;
    site.issue(&admin("ada").await, json!({"name": "terraform", "policies": ["editor"]})).await;
    site.cli("user disable ada", 1, "token:terraform");

    // The access record keeps fewer events of one name.
    let bea = admin("bea").await;
    for _ in 0..18 {
        site.vault.admin(Method::DELETE, "/v1/tokens/laptop").send().await.unwrap();
        site.issue(&bea, json!({"name": "laptop", "role": "admin"})).await;
    }
    site.cli("user disable bea", 1, "token:laptop");

    let cyd = admin("cyd").await;
    let child = send(&site.vault, &cyd, "POST auth/token/create", json!({}), 200).await["auth"].take();
    send(&site.vault, &cyd, "POST auth/token/revoke-orphan", json!({"token": cyd}), 204).await;
    site.cli("user delete cyd --yes --revoke-admin-credentials", 0, "");
    assert!(!site.is_admin(&text(&child["client_token"])).await);
}

/// Regression test: confirming a verdict forgot Keep, and the next clean-up revoked production's token.
#[tokio::test]
async fn the_web_ui_asks_about_admin_credentials_and_remembers_keep() {
    let site = Site::open().await;
    let mut tab = Tab::admin(&site.vault).await;
    for (name, page, action) in [
        ("ada", "/ui/person?name=userpass/ada", "disable"),
        ("bea", "/ui/auth-entry?method=userpass&name=bea", "delete"),
        ("cyd", "/ui/person?name=userpass/cyd", "offboard"),
    ] {
        let leaver = site.leaver(name).await;
        tab.open(page).await.press(action, &[]).await.expect(409, &format!("token:{name}-spare"));
        tab.press(&format!("{action}=keep token:{name}-backup"), &[])
            .await
            .shows("Revoke 2 admin credentials?");
        tab.press(&format!("{action}=revoke"), &[]).await.shows("");
        site.expect_gone(&leaver).await;
    }

    tab.shows("Revoke and rotate").press("keep=token:cyd-web", &[]).await.lacks("Revoke and rotate");
    let mut colleague = Tab::admin(&site.vault).await;
    colleague
        .open("/ui/person?name=userpass/cyd")
        .await
        .press("preview", &[])
        .await
        .lacks("Revoke and rotate");
    colleague.press("include=token:cyd-web", &[]).await.shows("Revoke 1 credential and rotate 0 secrets?");
}

#[tokio::test]
async fn only_a_change_that_names_a_person_ends_their_lease() {
    let site = Site::open().await;
    let own_policy = || json!({"token_policies": "cloud"});
    let account_of = async |login: &Value| site.account(&text(&login["client_token"])).await;
    let in_group = async |name: &str| {
        let login = site.hire(name, json!({})).await;
        let group = json!({"policies": "cloud", "member_entity_ids": [login["entity_id"]]});
        site.admin(&format!("identity/group/name/of-{name}"), group).await;
        account_of(&login).await
    };

    let ada = account_of(&site.hire("ada", own_policy()).await).await;
    site.cli("user edit ada --remove-policy cloud", 0, "leases of theirs that are being revoked: 1");
    site.expect_ended(&ada).await;
    let bea = in_group("bea").await;
    site.cli("group edit of-bea --remove-member bea", 0, "");
    site.expect_ended(&bea).await;
    let cyd = site.hire("cyd", own_policy()).await;
    let account = account_of(&cyd).await;
    let share = site.share(&text(&cyd["client_token"])).await;
    site.admin("identity/entity", json!({"id": cyd["entity_id"], "disabled": true})).await;
    site.open_share(&share, 404).await;
    site.expect_ended(&account).await;

    // Another policy gives the same right from their next login.
    let dan = account_of(&site.hire("dan", own_policy()).await).await;
    site.admin("auth/userpass/users/dan", json!({"token_policies": "cloud2"})).await;
    site.expect_remaining(&dan).await;

    // Terraform may add them to another group with its next write.
    let eve = in_group("eve").await;
    site.admin("identity/group/name/of-eve", json!({"member_entity_ids": []})).await;
    site.expect_remaining(&eve).await;
    site.cli(&format!("access check eve read /{CREDENTIALS}"), 4, &eve.lease);
    site.cli("access kept eve --left of-eve", 0, &eve.lease);
    site.cli("access kept eve --left of-eve --end-kept", 0, "");
    site.expect_ended(&eve).await;
}

#[tokio::test]
async fn a_services_lease_outlasts_a_typo_in_its_policy() {
    let site = Site::open().await;
    let account = site.account(&site.issue(ADMIN, json!({"name": "web", "policies": ["cloud"]})).await).await;
    site.admin("sys/policies/acl/cloud", json!({"policy": POLICY.replace("creds", "cerds")})).await;
    site.expect_remaining(&account).await;
    site.cli(&format!("access check token:web read /{CREDENTIALS}"), 4, &account.lease);
    let path = format!("/v1/admin/access?action=read&name=/{CREDENTIALS}");
    let readers = site.vault.expect(Method::GET, &path, NONE, 200).await;
    let web = readers["findings"].as_array().unwrap().iter().find(|it| it["subject"]["name"] == "web");
    assert!(web.is_some_and(|it| it["reasons"].to_string().contains(&account.lease)), "{readers}");

    site.admin("sys/policies/acl/cloud", json!({"policy": POLICY})).await;
    site.renew(&account, 200).await;
}
