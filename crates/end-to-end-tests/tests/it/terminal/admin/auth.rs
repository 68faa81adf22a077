//! `auth`, `auth role` and `auth secret-id`.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::json;

use super::{Cli, start};
use crate::jwt_issuer::JwtIssuer;
use crate::terminal::run_in_pty;

#[test]
fn edits_of_methods_and_roles_keep_other_fields() {
    let vault = start();
    let cli = Cli::admin(&vault);
    jwt_method(&cli);
    jwt_role(&cli);
    unreadable_credential(&cli);
    let (code, screen) = run_in_pty(&vault, &["auth", "disable", "ci/a"], &[("to continue: ", "ci/a")]);
    assert!(code == Some(0) && screen.contains("login roles and group mappings, and revokes"), "{screen}");
    cli.expect("auth disable ci/a --yes", 3, "auth method ci/a does not exist");
}

fn jwt_method(cli: &Cli<'_>) {
    cli.save("key.pem", JwtIssuer::generate().public_key_pem());
    cli.expect("auth create ci/a", 1, "pass --type");
    cli.expect("auth create ci/a --type jwt bound_issuer=x", 1, "exactly one of");
    cli.ok("auth create ci/a --type jwt --description CI jwt_validation_pubkeys=@key.pem bound_issuer=x");
    cli.expect("auth create ci/a --type jwt", 1, "already in use");
    let mut expected = cli.json("auth show ci/a");
    cli.ok("auth edit ci/a default_role=shop --max-ttl 1h");
    (expected["config"]["default_role"], expected["max_lease_ttl"]) = (json!("shop"), json!(3_600));
    assert_eq!(cli.json("auth show ci/a"), expected);
    assert_eq!((&expected["description"], &expected["config"]["bound_issuer"]), (&json!("CI"), &json!("x")));
    cli.expect("auth edit none --ttl 1h", 3, "does not exist");
    cli.expect("auth edit none default_role=x", 3, "auth method none does not exist");
    cli.expect("auth edit ci/a oidc_client_secret=hunter2", 1, "oidc_client_secret=-");
    cli.expect("auth list", 0, "CI");
}

fn jwt_role(cli: &Cli<'_>) {
    let claims = "bound_claims.repository=org/shop bound_claims.ref=main bound_claims.env=prod";
    cli.expect("auth role edit ci/a shop --ttl 1m", 3, "login role shop does not exist");
    cli.ok(&format!("auth role create ci/a shop --policy default --ttl 15m user_claim=sub {claims}"));
    cli.expect("auth role create ci/a shop user_claim=sub", 1, "already exists");
    let mut expected = cli.json("auth role show ci/a shop");
    cli.ok("auth role edit ci/a shop bound_claims.ref=a bound_claims.ref=b bound_claims.env:=null --add-role admin");
    expected["bound_claims"] = json!({"repository": "org/shop", "ref": ["a", "b"]});
    expected["token_roles"] = json!(["admin"]);
    assert_eq!(cli.json("auth role list ci/a"), json!([expected]));
    cli.expect("auth role edit ci/a shop token_ttl=1m --ttl 2m", 1, "token_ttl is given twice");
    cli.expect("auth role edit ci/a shop colour=red", 0, "warning: ");
    cli.expect("auth role delete ci/a shop --yes", 0, "deleted login role shop");
    cli.expect("auth role show ci/a shop", 3, "does not exist");
}

/// The server would drop a credential that an edit doesn't send again.
fn unreadable_credential(cli: &Cli<'_>) {
    cli.piped("auth create kubernetes kubernetes_host=https://k.invalid token_reviewer_jwt=-", "jwt", 0, "");
    cli.expect("auth edit kubernetes issuer=x", 1, "supply token_reviewer_jwt again");
    cli.ok("auth edit kubernetes --description pods");
    assert_eq!(cli.json("auth show kubernetes")["config"]["token_reviewer_jwt_set"], true);
    cli.ok("auth edit kubernetes token_reviewer_jwt=");
    let config = &cli.json("auth show kubernetes")["config"];
    assert_eq!(
        json!([config["kubernetes_host"], config["token_reviewer_jwt_set"]]),
        json!(["https://k.invalid", false])
    );
    cli.expect("auth secret-id issue kubernetes shop", 1, "only AppRole");
}

#[test]
fn issues_lists_and_revokes_secret_ids() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.expect("auth create approle secret_id_ttl=1h", 1, "has no configuration");
    cli.ok("auth create approle");
    cli.expect("auth secret-id issue approle shop --out id", 3, "login role shop does not exist");
    cli.expect("auth secret-id list approle shop", 3, "does not exist");
    cli.ok("auth role create approle shop secret_id_ttl=1h");
    let role_id = cli.ok("read auth/approle/role/shop/role-id --field role_id");
    let login = format!("auth/approle/login role_id={role_id} secret_id");
    cli.log_in(&login, &cli.expect("auth secret-id issue approle shop --uses 1", 0, &role_id));

    cli.expect("auth secret-id issue approle shop --metadata host=web-1 --out id", 0, &role_id);
    assert_eq!(fs::metadata(vault.home().join("id")).unwrap().permissions().mode() & 0o777, 0o600);
    cli.expect("auth secret-id issue approle shop --out id", 1, "exists");
    cli.ok(&format!("write {login}=@id"));
    let listed = cli.expect("auth secret-id list approle shop", 0, "host=web-1");
    let [_, row] = listed.lines().collect::<Vec<_>>()[..] else { panic!("{listed}") };
    let revoke = format!("auth secret-id revoke approle shop {} --yes", row.split(' ').next().unwrap());
    cli.expect(&revoke, 0, "revoked");
    cli.expect(&revoke, 3, "does not exist");
    cli.expect(&format!("write {login}=@id"), 1, "invalid");
    let issued = cli.json("auth secret-id issue approle shop --ttl 5m");
    assert_eq!((&issued["role_id"], &issued["secret_id_ttl"]), (&json!(role_id), &json!(300)));
}
