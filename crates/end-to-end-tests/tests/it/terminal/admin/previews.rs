//! An owner sets up CI logins, and the printed jobs create, use and delete their previews.

use serde_json::{Value, json};

use super::ci_jobs::{Runner, yaml};
use super::{Cli, expect_code, start};
use crate::jwt_issuer::JwtIssuer;

const SETUPS: [&str; 2] = ["setup github --repository org/shop", "setup gitlab --project org/shop"];

/// Returns the owner of a project whose environment `preview` inherits `base`.
pub(super) fn owner<'a>(admin: &Cli<'a>, issuer: &str) -> Cli<'a> {
    for setup in SETUPS {
        admin.ok(&format!("{setup} --role first --issuer {issuer}"));
    }
    admin.ok("write sys/auth/userpass type=userpass");
    admin.piped("write auth/userpass/users/ada password=-", "a-long-password", 0, "");
    let ada = admin.log_in("auth/userpass/login/ada password", "a-long-password");
    admin.piped("secret put shop/base --field KEY", "the base", 0, "");
    admin.ok("project create shop --yes");
    admin.ok("project edit shop --add-owner ada");
    ada.ok("env create preview --in shop");
    ada.ok("project layer shop -e preview --add base --yes");
    ada
}

#[test]
fn printed_jobs_create_use_and_delete_their_previews() {
    let vault = start();
    let provider = JwtIssuer::generate();
    let issuer = provider.serve();
    let admin = Cli::admin(&vault);
    let ada = owner(&admin, &issuer);
    let [github, gitlab] = SETUPS.map(|setup| {
        yaml(&ada.expect(
            &format!("{setup} --in shop --previews preview"),
            0,
            "read shop/base, shop/preview.",
        ))
    });
    let github = &github["jobs"]["preview"]["steps"][1];
    let gitlab = &gitlab[".preview"];
    let of_gitlab = provider
        .sign(json!({"iss": issuer, "aud": gitlab["variables"]["VAULT_ADDR"], "sub": "job",
        "project_path": "org/shop", "pipeline_source": "merge_request_event", "ref": "fix/cart"}));
    let runner = Runner::issuing(move |audience| {
        provider.sign(json!({"iss": issuer, "aud": audience, "sub": "job", "repository": "org/shop",
            "event_name": "pull_request", "ref": "refs/pull/12/merge", "head_ref": "fix/cart"}))
    });
    let run = |script: &Value, variables: &Value, action: &str, words: &str| {
        let name = variables["PREVIEW"].as_str().unwrap();
        let name =
            name.replace("${{ github.event.number }}", "12").replace("$CI_COMMIT_REF_SLUG", "fix-cart");
        let mut step = runner.step(script, variables);
        step.env("PREVIEW", name).env("PREVIEW_ACTION", action).env("VAULT_ID_TOKEN", &of_gitlab);
        expect_code(&step.output().unwrap(), 0, words);
    };
    run(&github["run"], &github["env"], "opened", "deployed with the base");
    ada.ok("project grant shop ada --write preview");
    ada.piped("env set KEY --in shop -e preview", "the common value", 0, "");
    let set = "printf 'its own' | hyperion-vault env set KEY --in shop -e \"$PREVIEW\"\nhyperion-vault run";
    let setting = json!(github["run"].as_str().unwrap().replace("hyperion-vault run", set));
    run(&setting, &github["env"], "synchronize", "deployed with its own");
    run(&gitlab["script"][0], &gitlab["variables"], "opened", "deployed with the common value");
    assert_eq!(ada.ok("run --in shop -e preview -- /usr/bin/printenv KEY"), "the common value\n");
    ada.expect("project show shop", 0, "preview/pr-12");
    let copy = "env copy KEY --in shop --from preview/pr-12 --to preview --dry-run";
    admin.expect(copy, 0, "also reaches the environments that inherit it: shop/preview/fix-cart");
    ada.expect(
        "env mv KEY NAME --in shop -e preview --dry-run",
        0,
        "rename KEY to NAME in shop/preview/pr-12",
    );
    run(&github["run"], &github["env"], "closed", "deleted preview shop/preview/pr-12");
    ada.expect("env delete preview/fix-cart --in shop --yes", 0, "deleted preview");
    run(&gitlab["script"][0], &gitlab["variables"], "closed", "");

    for jobs in ["--branch main", "--branch release/*", "--tag v*", "--pull-requests"] {
        ada.ok(&format!("{} --in shop --read base {jobs}", SETUPS[0]));
    }
    let shown = ada.json("project show shop");
    assert_eq!(shown["previews"], Value::Null);
    let logins = shown["credentials"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| (it["name"].as_str().unwrap(), it["level"].clone()));
    let expected = json!({"github-preview-jobs": "previews", "gitlab-preview-jobs": "previews", "github-base": "read",
        "github-base-branches-release": "read", "github-base-tags-v": "read", "github-base-pull-requests": "read"});
    assert_eq!(Value::from_iter(logins), expected);
}
