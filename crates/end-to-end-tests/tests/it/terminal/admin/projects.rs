//! `project`, and the commands that owners run with `--in`.

mod environment_ids;
mod upkeep;

use serde_json::json;

use super::ci_jobs::{Runner, yaml};
use super::{Cli, expect_code, start};
use crate::jwt_issuer::JwtIssuer;

pub(super) fn user<'a>(admin: &Cli<'a>, name: &str) -> Cli<'a> {
    admin.piped(&format!("user create {name}"), "password", 0, "created");
    admin.log_in(&format!("auth/userpass/login/{name} password"), "password")
}

pub(super) fn token<'a>(issuer: &Cli<'a>, arguments: &str) -> Cli<'a> {
    Cli { vault: issuer.vault, token: issuer.ok(&format!("token create {arguments}")).trim().to_owned() }
}

#[tokio::test]
async fn an_owner_gives_and_ends_access() {
    let vault = start();
    let admin = Cli::admin(&vault);
    let ada = user(&admin, "ada");
    let bob = user(&admin, "bob");
    admin.ok("project create shop -e dev,prod");
    admin.ok("project edit shop --add-owner ada");
    admin.piped("env set KEY --in shop -e prod", "for-prod", 0, "updated");
    let read = "env get KEY --in shop -e prod";

    ada.ok("project grant shop bob --read prod");
    assert_eq!(bob.ok(read), "for-prod");
    bob.piped("env set KEY --in shop -e prod", "other", 4, "");
    bob.expect("project grant shop bob --write prod", 4, "");
    assert!(bob.json("project show shop").get("members").is_none());
    ada.expect("project show shop", 0, "bob");
    ada.expect("access uses --in shop", 0, "bob");
    ada.expect("audit search --in shop", 0, "secret.read");
    ada.ok("project grant shop bob --none prod");
    bob.expect(read, 4, "");
    ada.expect("user invite carol --in shop --read dev", 4, "");

    let web = token(&ada, "web --in shop --read prod");
    assert_eq!(web.ok(read), "for-prod");
    ada.ok("token revoke web --in shop --yes");
    web.expect(read, 4, "");

    let github = JwtIssuer::generate();
    let issuer = github.serve();
    admin.ok(&format!("setup github --repository org/other --role other --issuer {issuer}"));
    let job = yaml(&ada.ok("setup github --in shop --read prod --repository org/shop"));
    let step = &job["jobs"]["deploy"]["steps"][1];
    let runner = Runner::start(github, issuer);
    expect_code(&runner.step(&step["run"], &step["env"]).output().unwrap(), 0, "deployed with for-prod");
    ada.ok("token revoke github-prod --in shop --yes");
}

#[test]
fn a_folder_inside_a_project_gets_no_environments() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.ok("project create team -e dev");
    cli.expect("env create prod --in team/wiki --yes", 1, "overlaps the project");
    assert_eq!(cli.json("secret list team/wiki/"), serde_json::json!([]));
}

#[test]
fn options_that_a_project_would_ignore_are_refused() {
    let vault = start();
    let cli = Cli::admin(&vault);
    for (line, words) in [
        ("token create web --in shop", "--read or --write"),
        ("token create web --in shop --read dev,prod", "one environment"),
        ("token create web --in shop --read dev --role admin", "cannot be used with"),
        ("token create web --role admin --read dev", "--in"),
        ("user invite bob --in shop --read dev --allow-ip 10.0.0.1", "cannot be used with"),
        ("user invite bob --role admin --read dev", "--in"),
        ("setup github --repository org/shop --role shop --read dev", "--in"),
        ("setup github --repository org/shop --role shop --in shop --read dev", "cannot be used with"),
        ("audit search --in shop --since 1d", "cannot be used with"),
        ("project grant shop bob --read dev --none dev", "named twice"),
        ("env delete dev --in shop -e prod --yes", "-e does not apply"),
        ("env delete dev --in /secret/shop --mount team --yes", "different mounts"),
    ] {
        cli.expect(line, 2, words);
    }
}

#[test]
fn readers_keep_their_access_through_renames() {
    let vault = start();
    let cli = Cli::admin(&vault);
    cli.ok("mount create team");
    cli.ok("project create /team/apps/shop -e prod");
    cli.piped("env set KEY --in /team/apps/shop -e prod", "shared", 0, "updated");
    cli.piped("env set OWN --in /team/apps/shop -e prod --personal", "mine", 0, "");
    let web = token(&cli, "web --in /team/apps/shop --read prod");
    cli.expect("env rename prod live --in /team/apps/shop", 1, "--yes");
    cli.ok("env rename prod live --in /team/apps/shop --yes");
    assert_eq!(cli.ok("env get OWN --in /team/apps/shop -e live"), "mine");
    cli.ok("project rename apps/shop store --mount team --yes");
    cli.expect("project delete /team/store --dry-run", 0, "nothing was changed");
    assert_eq!(web.ok("env get KEY --in /team/store -e live"), "shared");

    cli.expect("project create /team/outlet --from store", 1, "--yes");
    cli.ok("project create /team/outlet --from store --yes");
    cli.ok("project delete /team/store --yes");
    cli.ok("project delete /team/outlet --keep-secrets --yes");
    assert_eq!(cli.json("project list"), json!([]));
    cli.expect("env delete live --in /team/outlet --yes", 3, "project create");
    assert_eq!(cli.ok("env get KEY --in /team/outlet -e live"), "shared");
    web.expect("env get KEY --in /team/store -e live", 4, "");
}

#[test]
fn imports_and_the_maps_of_other_users_are_adopted_in_place() {
    let vault = start();
    let cli = Cli::admin(&vault);
    let doppler = json!({"DOPPLER_PROJECT": "shop", "DOPPLER_CONFIG": "prd", "KEY": "one"});
    cli.piped("secret import - --from doppler --yes", doppler.to_string(), 0, "imported");
    let infisical = json!([{"key": "KEY", "value": "two", "type": "shared", "secretPath": "/api"}]);
    cli.piped("secret import - --from infisical --into shop/stg --yes", infisical.to_string(), 0, "imported");
    let environments = cli.json("project show shop")["environments"].take();
    assert_eq!([&environments[0]["write_role"], &environments[1]["write_role"]], ["shop-prd", "shop-stg"]);
    cli.piped("env set KEY --in shop -e stg", "three", 3, "secret put shop/stg/NAME");

    cli.ok("role create maker --allow *:shop/*");
    let maker = token(&cli, "maker --role maker");
    maker.expect("env create qa --in shop --from prd --yes", 4, "only an admin or an owner of shop");
    maker.piped("secret import - --into shop/qa --yes", r#"{"KEY": "four"}"#, 0, "imported");
    cli.expect("project create /secret/shop", 0, "shop-qa");
    let secrets = cli.json("secret list");
    let versions =
        secrets.as_array().unwrap().iter().map(|secret| json!([secret["name"], secret["version"]]));
    assert_eq!(
        json!(Vec::from_iter(versions)),
        json!([["shop/prd", 1], ["shop/qa", 1], ["shop/stg/api", 1]])
    );
}
