//! What a stolen disk or backup shows of each text field. `docs/concepts/encryption-at-rest.md` lists the visible ones.

mod external;
mod replacement;

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_fixtures::wait::until;
use reqwest::Method;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::backup::backup;
use crate::jwt_issuer::JwtIssuer;
use crate::leak::{Canaries, files_under};
use crate::vault::Vault;

/// Each line is a request. `<-label>` stands for a text that must be hidden, and `<+label>` for one that stays visible.
/// Only the audit log shows `<~label>`, in a change of rights.
const RESOURCES: &str = r#"
secrets {"name": "<+secret>", "kind": "manual", "value": "<-value>", "description": "<+description>"}
secrets {"name": "pair", "kind": "manual", "username": "<-username>", "password": "<-password>"}
secrets {"name": "db", "kind": "automatic", "username": "<-db user>", "password": "<-db password>", "rotation_interval_secs": 86400, "target": {"type": "postgres", "hosts": ["<-host>.localhost:1"], "database": "<-database>", "role": "<-db role>", "login_secret": "pair"}}
secrets {"name": "db2", "kind": "automatic", "username": "<-blue>", "password": "<-db password>", "rotation_interval_secs": 86400, "target": {"type": "postgres", "hosts": ["127.0.0.1:1"], "strategy": "alternating", "roles": ["<-blue>", "<-green>"], "login_secret": "pair"}}
secrets/db/move {"to": "moved"}
shares {"value": "<-share>"}
sys/wrapping/wrap {"<-wrapped key>": "<-wrapped value>"}
cubbyhole/<+cubbyhole> {"<-cubbyhole key>": "<-cubbyhole value>"}
sys/mounts/<+kv mount> {"type": "kv-v2", "description": "<+mount description>"}
<+kv mount>/data/a {"data": {"<-map key>": "<-map value>"}}
<+kv mount>/metadata/a {"custom_metadata": {"<+custom key>": "<+custom value>"}}
roles {"name": "<+role>", "description": "<+role description>", "permissions": [{"action": "read", "path": "<+rule>/*"}]}
tokens {"name": "<+token>", "role": "<+role>"}
sys/policies/acl/<+policy> {"policy": "path \"secret/data/<-policy path>\" { capabilities = [\"read\"] } # <-policy comment>"}
sys/policies/password/<+password policy> {"policy": "length = 20\nrule \"charset\" { charset = \"<-charset>\" }"}
sys/quotas/rate-limit/<+quota> {"rate": 1000, "path": "secret/data/<+quota path>"}
auth/token/roles/<+token role> {"allowed_policies": ["<~allowed>"], "disallowed_policies": ["<-disallowed>"], "allowed_policies_glob": ["<-glob>*"], "disallowed_policies_glob": ["<-other glob>*"], "path_suffix": "<-suffix>"}
auth/token/roles/jobs {"allowed_entity_aliases": ["<~job alias>", "<-alias glob>*"]}
auth/token/create/jobs {"policies": ["default"], "entity_alias": "<~job alias>"}
auth/token/create {"type": "batch", "policies": ["default"], "meta": {"<-batch key>": "<-batch value>"}}
auth/token/roles/paths {"path_suffix": "<+used suffix>"}
auth/token/create/paths {"policies": ["default"]}
roles {"name": "full", "path_permissions": [{"action": "read", "path": "/<+full path>/*"}]}
sys/quotas/config {"rate_limit_exempt_paths": ["<+exempt path>"]}
auth/token/create {"policies": ["<+token policy>"], "display_name": "<+display name>", "meta": {"<-meta key>": "<-meta value>", "username": "<-meta user>"}}
sys/auth/userpass {"type": "userpass", "description": "<+method description>"}
auth/userpass/users/<+user> {"password": "<-user password>", "token_policies": ["<+policy>"]}
auth/userpass/users/idle {"password": "<-user password>", "token_policies": ["<~user policy>"]}
auth/userpass/login/<+user> {"password": "<-user password>"}
sys/auth/approle {"type": "approle"}
auth/approle/role/<+approle> {"token_policies": ["<+policy>"]}
auth/approle/role/<+approle>/role-id {"role_id": "<-role id>"}
auth/approle/role/<+approle>/custom-secret-id {"secret_id": "<-secret id>", "metadata": "{\"<-id key>\": \"<-id value>\"}"}
auth/approle/role/<+approle>/custom-secret-id {"secret_id": "<-destroyed id>"}
auth/approle/role/<+approle>/secret-id/destroy {"secret_id": "<-destroyed id>"}
auth/approle/login {"role_id": "<-role id>", "secret_id": "<-secret id>"}
sys/auth/jwt {"type": "jwt"}
auth/jwt/config {"jwt_validation_pubkeys": [$KEY], "jwt_supported_algs": ["EdDSA"], "bound_issuer": "<-issuer>", "default_role": "<-default role>"}
auth/jwt/role/<+jwt role> {"role_type": "jwt", "user_claim": "<-user claim>", "bound_audiences": ["<-audience>"], "bound_subject": "<-subject>", "bound_claims": {"<-claim>": "<-email>"}, "claim_mappings": {"<-claim>": "<-mapped key>"}, "groups_claim": "<-groups claim>"}
auth/jwt/group/<+group mapping> {"policies": ["<~mapped policy>"]}
auth/jwt/login {"role": "<+jwt role>", "jwt": $JWT}
sys/auth/oidc {"type": "oidc"}
auth/oidc/config {"oidc_discovery_url": $ISSUER, "oidc_client_id": "<-client id>", "oidc_client_secret": "<-client secret>"}
auth/oidc/role/web {"user_claim": "sub", "bound_audiences": ["<-client id>"], "allowed_redirect_uris": ["https://127.0.0.1/<-redirect>"], "oidc_scopes": ["<-scope>"]}
sys/auth/kubernetes {"type": "kubernetes"}
auth/kubernetes/config {"kubernetes_host": "https://127.0.0.1:1/<-api server>", "kubernetes_ca_cert": $CA, "token_reviewer_jwt": "<-reviewer>", "disable_local_ca_jwt": true}
auth/kubernetes/role/<+pod role> {"bound_service_account_names": ["<-account>"], "bound_service_account_namespaces": ["<-namespace>"], "audience": "<-pod audience>"}
auth/kubernetes/role/labels {"bound_service_account_names": ["<-account>"], "bound_service_account_namespace_selector": "{\"matchLabels\": {\"<-label>\": \"<-label value>\"}}"}
sys/auth/aws {"type": "aws"}
auth/aws/config/client {"access_key": "<-aws key id>", "secret_key": "<-aws secret>", "iam_server_id_header_value": "<-server id>"}
auth/aws/role/<+aws role> {"bound_iam_principal_arn": "arn:aws:iam::123456789012:role/<-iam role>*", "resolve_aws_unique_ids": false}
sys/auth/cert {"type": "cert"}
auth/cert/crls/<+crl> {"crl": $CRL}
auth/cert/certs/extensions {"certificate": $CA, "allowed_metadata_extensions": ["2.1.987654.123456"]}
auth/cert/certs/<+cert role> {"certificate": $CA, "display_name": "<-cert name>", "allowed_common_names": ["<-cn>"], "allowed_dns_sans": ["<-dns>"], "allowed_email_sans": ["<-email san>"], "allowed_uri_sans": ["<-uri>"], "allowed_organizational_units": ["<-unit>"]}
identity/entity {"name": "<+entity>", "policies": ["<+entity policy>"], "metadata": {"<-entity key>": "<-entity value>"}}
identity/entity-alias {"name": "<~alias>", "canonical_id": $ID, "mount_accessor": $ACCESSOR, "custom_metadata": {"<-alias key>": "<-alias value>"}}
identity/group {"name": "<+group>", "type": "external", "metadata": {"<-group key>": "<-group value>"}}
identity/group-alias {"name": "<~group alias>", "canonical_id": $ID, "mount_accessor": $ACCESSOR}
sys/mounts/transit {"type": "transit"}
transit/keys/<+transit key> {}
sys/mounts/totp {"type": "totp"}
totp/keys/<+totp key> {"generate": true, "issuer": "<-totp issuer>", "account_name": "<-totp account>"}
totp/keys/imported {"url": "otpauth://totp/<-url issuer>:<-url account>?secret=ORUGKIDTMVSWIIDPMYQGCIDDMFXGC4TZ"}
sys/mounts/database {"type": "database"}
database/config/<+connection> {"plugin_name": "postgresql-database-plugin", "connection_url": "postgresql://{{username}}:{{password}}@127.0.0.1:1/<-url>", "username": "<-root user>", "password": "<-root password>", "allowed_roles": ["<-allowed role>"], "username_template": "<-template>{{random 20}}", "root_rotation_statements": ["ALTER ROLE <-root rotation> PASSWORD '{{password}}'"], "tls_ca": $CA, "verify_connection": false}
database/roles/<+database role> {"db_name": "<+connection>", "creation_statements": ["CREATE ROLE \"{{name}}\" PASSWORD '{{password}}' IN ROLE <-creation>"], "revocation_statements": ["DROP ROLE \"{{name}}\", <-revocation>"], "renew_statements": ["SELECT '<-renewal>'"], "rollback_statements": ["SELECT '<-rollback>'"]}
"#;

const CLAIMS: &str = r#"{"iss": "<-issuer>", "aud": "<-audience>", "sub": "<-subject>", "<-user claim>": "<+login name>",
    "<-claim>": "<-email>", "<-groups claim>": ["<-provider group>"]}"#;

fn labels(template: &str) -> BTreeSet<&str> {
    template.split('<').skip(1).map(|rest| rest.split_once('>').unwrap().0).collect()
}

/// Valid as any kind of name.
fn text(label: &str) -> String {
    format!("c{:.26}", hex::encode(Sha256::digest(label)))
}

fn fill(template: &str) -> String {
    labels(template)
        .into_iter()
        .fold(template.to_owned(), |filled, label| filled.replace(&format!("<{label}>"), &text(label)))
}

/// Sends a line like those of [`RESOURCES`] as an admin. A line without a body is a read.
async fn send(vault: &Vault, line: &str) -> Value {
    let line = fill(line);
    let request = match line.split_once(' ') {
        Some((path, body)) => vault
            .admin(Method::POST, &format!("/v1/{path}"))
            .json(&serde_json::from_str::<Value>(body).unwrap()),
        None => vault.admin(Method::GET, &format!("/v1/{line}")),
    };
    let request =
        if line.starts_with("sys/wrapping") { request.header("x-vault-wrap-ttl", "1h") } else { request };
    let response = request.send().await.unwrap();
    let (status, body) = (response.status(), response.text().await.unwrap());
    assert!(status.is_success(), "{line}: {status} {body}");
    serde_json::from_str(&body).unwrap_or_default()
}

fn crl() -> String {
    let (mut ca, at) = (rcgen::CertificateParams::default(), rcgen::date_time_ymd(2026, 1, 1));
    ca.distinguished_name.push(rcgen::DnType::CommonName, text("-crl issuer"));
    let revoked = rcgen::RevokedCertParams {
        serial_number: rcgen::SerialNumber::from_slice(&text("-crl serial").as_bytes()[..20]),
        revocation_time: at,
        reason_code: None,
        invalidity_date: None,
    };
    let list = rcgen::CertificateRevocationListParams {
        this_update: at,
        next_update: rcgen::date_time_ymd(2027, 1, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![revoked],
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    };
    list.signed_by(&rcgen::Issuer::new(ca, rcgen::KeyPair::generate().unwrap())).unwrap().pem().unwrap()
}

async fn create_resources(vault: &Vault) {
    let issuer = JwtIssuer::generate();
    let values = [
        ("$KEY", issuer.public_key_pem()),
        ("$JWT", issuer.sign(serde_json::from_str(&fill(CLAIMS)).unwrap())),
        ("$ISSUER", issuer.serve()),
        ("$CRL", crl()),
        ("$CA", rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap().cert.pem()),
    ];
    send_all(vault, RESOURCES, &values).await;
}

/// Returns the last response.
async fn send_all(vault: &Vault, lines: &str, values: &[(&str, String)]) -> Value {
    let mut last = Value::Null;
    for line in lines.trim().lines() {
        let mut line = line.replace("$ID", &last["data"]["id"].to_string());
        if line.contains("$ACCESSOR") {
            line = line
                .replace("$ACCESSOR", &send(vault, "sys/auth").await["data"]["jwt/"]["accessor"].to_string());
        }
        last = send(
            vault,
            &values.iter().fold(line, |line, (name, value)| line.replace(name, &json!(value).to_string())),
        )
        .await;
    }
    last
}

/// Waits until no conversion, replacement or compaction is running.
pub(crate) async fn settled(vault: &Vault) -> Value {
    until("the keys are settled", async || {
        let keys = send(vault, "admin/kms/keys").await;
        let is_replacing = keys.to_string().contains(r#""replacing":true"#);
        (keys["converted"] == true && keys["compacting"] == false && !is_replacing).then_some(keys)
    })
    .await
}

#[tokio::test]
async fn disk_and_backup_show_only_the_documented_fields() {
    let (vault, mut hidden) = (Vault::start(&[]), Canaries::default());
    create_resources(&vault).await;
    hidden.add("TOTP seed", "the seed of a canary");
    hidden.add("TOTP seed in base32", "ORUGKIDTMVSWIIDPMYQGCIDDMFXGC4TZ");
    hidden.add("extension", "2.1.987654.123456");
    expect_only_documented(vault, &[RESOURCES, CLAIMS, "<-crl issuer> <-crl serial>"].concat(), hidden).await;
}

/// Searches a backup and the vault's files for `hidden` and for the labels in `template`.
async fn expect_only_documented(mut vault: Vault, template: &str, mut hidden: Canaries) {
    std::fs::write(vault.home().join("backup.jsonl"), backup(&vault).await).unwrap();
    vault.terminate();

    hidden.add("password hash", "$argon2id$v=19$m=");
    hidden.add("certificate", "BEGIN CERTIFICATE");
    hidden.add("public key", "BEGIN PUBLIC KEY");
    let stored: Vec<_> =
        files_under(&vault.data_dir()).iter().flat_map(|file| std::fs::read(file).unwrap()).collect();
    let mut logged = Canaries::default();
    logged.add("a change of rights", r#""rights":[{"holder""#);
    for label in labels(template) {
        if label.starts_with('~') {
            logged.add(label, &text(label));
        }
        if label.starts_with('-') {
            hidden.add(label, &text(label));
            hidden.add(&format!("hash of {label}"), &STANDARD.encode(Sha256::digest(text(label))));
        } else {
            let search = aho_corasick::AhoCorasick::new([text(label)]).unwrap();
            assert!(search.is_match(&stored), "{label} is documented as visible");
        }
    }
    hidden.searcher().expect_none_under(vault.home());
    std::fs::remove_file(vault.audit_path()).unwrap();
    logged.searcher().expect_none_under(vault.home());
}
