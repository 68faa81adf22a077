//! `user` and `group`.

use serde_json::json;

use super::{Cli, start, utf_16};
use crate::jwt_issuer::JwtIssuer;
use crate::terminal::run_in_pty;

#[test]
fn manages_users() {
    let vault = start();
    let cli = Cli::admin(&vault);
    assert_eq!(cli.json("user list"), json!([]));
    cli.expect("user create ada", 1, "standard input is empty");
    let created = "user create Ada --policy shop --role admin --ttl 8h --generate";
    let password = cli.expect(created, 0, "enabled the userpass auth method at userpass");
    let ada = cli.log_in("auth/userpass/login/ada password", &password);
    cli.expect("user create ADA --generate", 1, "user ada already exists");
    cli.expect("user create ada --path typo --generate", 3, "no auth method");

    ada.expect("user edit ada --add-policy Billing", 0, "warning: policy billing does not exist");
    cli.expect("user edit ada --remove-policy shpo", 1, "user ada has no policy shpo");
    cli.expect("user edit ada", 1, "nothing to change");
    cli.expect("user edit bob --ttl 1h", 3, "user bob does not exist");
    cli.expect("user edit ada/policies --ttl 1h", 1, "must not contain '/'");
    let user = cli.json("user show ada");
    let settings = json!([user["token_policies"], user["token_roles"], user["token_ttl"]]);
    assert_eq!(settings, json!([["billing", "shop"], ["admin"], 28_800]));
    cli.ok("user edit ada --set-roles= --remove-policy SHOP");
    assert_eq!(
        cli.ok("user list").split_whitespace().skip(4).collect::<Vec<_>>(),
        ["ada", "billing", "-", "8h"]
    );

    cli.save("notepad", utf_16("from a file\r\n"));
    cli.expect("user reset-password ada --password-file notepad", 0, "reset the password of user ada");
    cli.log_in("auth/userpass/login/ada password", "from a file");
    cli.expect("user reset-password bob --generate", 3, "does not exist");
    let replies = [("Password: ", "typed in"), ("(again): ", "typed in")];
    let (code, screen) = run_in_pty(&vault, &["user", "reset-password", "ada"], &replies);
    assert!(code == Some(0) && !screen.contains("typed"), "{screen}");
    cli.log_in("auth/userpass/login/ada password", "typed in");

    cli.expect("user delete ada", 1, "confirmation required");
    cli.expect("user delete ada --yes", 0, "deleted user ada");
    ada.expect("user list", 4, "invalid token");
    cli.expect("user delete ada --yes", 3, "does not exist");
}

#[test]
fn groups_grant_access_to_members() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.piped("secret put shop/key", "value", 0, "");
    cli.create_policy("shop", &[("secret/data/shop/*", "read")]);
    internal_group(&cli);
    external_group(&cli);
}

fn internal_group(cli: &Cli<'_>) {
    let password = cli.json("user create ada --generate")["password"].as_str().unwrap().to_owned();
    cli.piped("user create bob", "password", 0, "created user bob");
    cli.expect("group create Shop --member adda", 3, "user adda does not exist");
    cli.expect("group create Shop --policy shop --member Ada", 0, "created group Shop");
    cli.expect("group create shop", 1, "already exists");
    let ada = cli.log_in("auth/userpass/login/ada password", &password);
    assert_eq!(ada.ok("secret get shop/key"), "value");
    assert_eq!(cli.json("user show ada")["groups"], json!(["Shop"]));

    cli.ok("group edit shop --add-member bob");
    let shown = cli.ok("group show shop");
    assert_eq!(
        shown,
        "name      Shop\ntype      internal\npolicies  shop\nmembers   ada (userpass)\n          bob (userpass)\n"
    );
    cli.ok("group edit shop --remove-member ada");
    ada.expect("secret get shop/key", 4, "");
    cli.expect("group edit shop --remove-member ada", 1, "has no member ada");
    cli.expect("group edit none --add-policy shop", 3, "group none does not exist");
    cli.expect("group edit shop --sso userpass", 1, "is internal");
    cli.expect("user delete bob --yes", 0, "deleted user bob");
    cli.ok("group edit shop --remove-member bob");
    assert_eq!(cli.json("group list")[0]["member_count"], 0);
    cli.expect("group delete shop --yes", 0, "deleted group shop");
}

fn external_group(cli: &Cli<'_>) {
    let issuer = JwtIssuer::generate();
    cli.save("key.pem", issuer.public_key_pem());
    cli.ok("auth create sso --type jwt jwt_validation_pubkeys=@key.pem default_role=all");
    cli.ok("auth role create sso all user_claim=sub groups_claim=groups bound_audiences=vault");
    cli.expect("group create ops --sso userpass", 1, "only jwt, ldap and oidc");
    cli.ok("group create ops --policy shop --sso sso");
    cli.expect("group create other --sso sso --sso-group ops", 1, "already");
    cli.expect("group show other", 3, "does not exist");
    cli.expect("group edit ops --add-member ada", 1, "is external");
    cli.ok("group edit ops --sso-group Operators");
    cli.ok("group edit ops --sso sso");
    let jwt = issuer.sign(json!({"sub": "alan", "aud": "vault", "groups": ["Operators"]}));
    assert_eq!(cli.log_in("auth/sso/login jwt", &jwt).ok("secret get shop/key"), "value");
    cli.expect("group show ops", 0, "sso group  Operators (sso)\npolicies   shop\nmembers    alan (sso)");
}
