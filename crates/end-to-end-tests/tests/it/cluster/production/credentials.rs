//! Rotates passwords after the last backup, and uses every credential that the recovered vault serves.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::site::{NODES, Site};
use crate::cluster::until;
use crate::rotation::{self, FIRST};

impl Site {
    pub(super) async fn add_managed_credentials(&self) {
        self.postgres.sql(&format!(
            "CREATE ROLE app LOGIN PASSWORD '{FIRST}'; CREATE ROLE rotator LOGIN CREATEROLE PASSWORD '{FIRST}';
             CREATE ROLE stale LOGIN; CREATE ROLE fresh LOGIN"
        ));
        self.post(
            "secrets",
            json!({"name": "db/rotator", "kind": "manual", "username": "rotator", "password": FIRST}),
        )
        .await;
        let mut secret = rotation::secret(&self.postgres, 86_400);
        secret["target"]["login_secret"] = "db/rotator".into();
        self.post("secrets", secret).await;
        for name in ["stale", "fresh"] {
            let role = json!({"db_name": "main", "username": name, "rotation_period": "24h"});
            self.post(&format!("database/static-roles/{name}"), role).await;
        }
    }

    pub(super) async fn outdate_backup(&self) {
        self.post("database/rotate-role/stale", json!({})).await;
        self.run_cli(&["secret", "rotate", "db/app"]).await;
    }

    pub(super) async fn repair_credentials(&self) {
        let stale = ["/database/static-roles/stale", "/secret/db/app"];
        let stale = BTreeSet::from(stale.map(|path| format!("rejected {path}")));
        until("exactly the stale credentials are listed", async || {
            (self.listed_credentials().await == stale).then_some(())
        })
        .await;
        self.run_cli(&["lease", "repair"]).await;
        until("no credential is listed", async || self.listed_credentials().await.is_empty().then_some(()))
            .await;
    }

    async fn listed_credentials(&self) -> BTreeSet<String> {
        let list = self.get(1, "admin/problems").await;
        let describe = |problem: &Value| {
            Some(format!(
                "{} {}",
                problem["code"].as_str()?.strip_prefix("credential_")?,
                problem["subject"].as_str()?
            ))
        };
        list["problems"].as_array().unwrap().iter().filter_map(describe).collect()
    }

    /// Finds them in the vault's own listings, and logs in with what each node serves.
    pub(super) async fn use_every_credential(&self) {
        let mut paths = Vec::new();
        for (roles, route) in [("static-roles", "static-creds"), ("roles", "creds")] {
            let list = self.get(1, &format!("database/{roles}?list=true")).await;
            let names = list["data"]["keys"].as_array().unwrap().iter();
            paths.extend(names.map(|name| format!("database/{route}/{}", name.as_str().unwrap())));
        }
        let secrets = self.get(1, "secrets").await;
        let logins = secrets.as_array().unwrap().iter().filter(|secret| secret["format"] == "userpass");
        paths.extend(logins.map(|secret| format!("secret/data/{}", secret["name"].as_str().unwrap())));
        assert_eq!(paths.len(), 6, "{paths:?}");
        // Otherwise a lease could end before its login.
        self.post("database/roles/short", json!({"default_ttl": "1h"})).await;
        for (path, id) in paths.iter().flat_map(|path| NODES.map(|id| (path, id))) {
            let served = self.get(id, path).await;
            let data = served["data"].get("data").unwrap_or(&served["data"]);
            let [username, password] = ["username", "password"].map(|field| data[field].as_str().unwrap());
            assert!(self.postgres.can_log_in(username, password), "{path} on node {id}");
        }
        self.post("sys/leases/revoke-prefix/database/creds", json!({})).await;
    }
}
