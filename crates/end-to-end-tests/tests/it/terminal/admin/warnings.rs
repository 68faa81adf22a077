//! Regression tests: writes took rights away, or lifted a rule that no read showed, without a word.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Cli, command, start};
use crate::jwt_issuer::JwtIssuer;
use crate::vault::{ADMIN, expect};
use crate::web_ui::tab::Tab;

const ROLE: &str = "auth/jwt/role/main";

impl Cli<'_> {
    /// Returns the standard error of a successful write.
    #[track_caller]
    fn warnings(&self, path: &str, body: &Value) -> String {
        self.save("body.json", body.to_string());
        let mut write = command(self.vault, &["write", path, "@body.json"]);
        let output = write.env("VAULT_TOKEN", &self.token).output().unwrap();
        let warnings = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{warnings}");
        warnings
    }
}

#[tokio::test]
async fn null_says_what_it_has_removed_from_a_list() {
    let vault = start();
    let admin = Cli::admin(&vault);
    admin.ok("user create ada --generate");
    admin.ok("write sys/mounts/db type=database");
    admin.ok("write sys/mounts/pki type=pki");
    let connection = json!({
        "plugin_name": "postgresql-database-plugin", "username": "vault", "password": "unused",
        "connection_url": "postgres://{{username}}:{{password}}@127.0.0.1:1/shop", "verify_connection": false,
    });
    admin.warnings("db/config/shop", &connection);
    admin.ok("write pki/roles/web allow_any_name=true");
    for (path, field) in [
        ("auth/userpass/users/ada", "token_policies"),
        ("auth/userpass/users/ada/policies", "policies"),
        ("auth/token/roles/ci", "allowed_entity_aliases"),
        ("identity/group/name/ops", "policies"),
        ("db/config/shop", "allowed_roles"),
        ("pki/roles/web", "allowed_domains"),
    ] {
        let write = |list: Value| {
            let mut body = json!({field: list});
            if path.starts_with("db/") {
                body["verify_connection"] = json!(false);
            }
            admin.warnings(path, &body)
        };
        write(json!(["a", "b"]));
        let warnings = write(Value::Null);
        assert!(
            warnings.contains(&format!("null removed 2 entries from {field}: a, b.")),
            "{path}: {warnings}"
        );
        assert_eq!(write(Value::Null), "", "{path}");
    }

    for agent in ["Go-http-client/1.1", "curl"] {
        admin.ok("write db/config/shop allowed_roles=app verify_connection=false");
        let request = vault.request(Method::POST, "/v1/db/config/shop").bearer_auth(ADMIN);
        let request = request.header("x-vault-request", "true").header("user-agent", agent);
        let body = json!({"allowed_roles": null, "verify_connection": false});
        let reply = expect(request.body(body.to_string()), 200).await;
        assert!(reply["warnings"].to_string().contains("1 entry from allowed_roles: app."), "{reply}");
    }

    admin.ok("write auth/token/roles/ci allowed_entity_aliases=hidden");
    let writer = admin.once("auth/token/roles/ci", "update");
    let warnings = writer.warnings("auth/token/roles/ci", &json!({"allowed_entity_aliases": null}));
    assert!(warnings.contains("1 entry from allowed_entity_aliases. To keep"), "{warnings}");
}

#[tokio::test]
async fn a_role_shows_whether_it_refuses_merge_requests() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let issuer = JwtIssuer::generate();
    admin.ok("write sys/auth/jwt type=jwt");
    admin.warnings("auth/jwt/config", &json!({"jwt_validation_pubkeys": [issuer.public_key_pem()]}));
    let four =
        json!({"project_path": "org/shop", "ref": "main", "ref_type": "branch", "ref_protected": "true"});
    let mut five = four.clone();
    five["project_id"] = json!("1");
    let log_in = |source: &str, status| {
        let mut claims = five.clone();
        claims["sub"] = json!("job");
        claims["pipeline_source"] = json!(source);
        let body = json!({"role": "main", "jwt": issuer.sign(claims)});
        expect(vault.request(Method::POST, "/v1/auth/jwt/login").body(body.to_string()), status)
    };
    let field = "refuse_merge_requests";
    for (body, shown, warning) in [
        (json!({"user_claim": "sub", "bound_claims": four}), json!(true), ""),
        (json!({"bound_claims": five}), json!(true), "stops the renewal"),
        (json!({field: "auto"}), json!(null), ""),
        (json!({"bound_claims": four}), json!(true), "now refuses"),
        (json!({field: true}), json!(true), ""),
        (json!({"bound_claims": five, "token_ttl": 60}), json!(true), "stops the renewal"),
        (json!({field: null}), json!(true), "keeps its value"),
        (json!({field: "false", "bound_claims": four}), json!(false), ""),
        (json!({field: "auto"}), json!(true), "stops the renewal"),
    ] {
        let warnings = admin.warnings(ROLE, &body);
        assert!(
            warnings.contains(warning) && warnings.is_empty() == warning.is_empty(),
            "{body}: {warnings}"
        );
        assert_eq!(admin.json("auth role show jwt main")[field], shown, "{body}");
        log_in("merge_request_event", if shown == true { 400 } else { 200 }).await;
        log_in("push", 200).await;
    }

    let mut tab = Tab::admin(&vault).await;
    tab.open("/ui/auth-entry?method=jwt&name=main").await.shows("Refuse merge requests");
    tab.press("save", &[(field, "false")]).await;
    log_in("merge_request_event", 200).await;
}
