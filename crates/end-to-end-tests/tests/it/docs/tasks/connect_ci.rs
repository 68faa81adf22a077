//! Runs "Connect CI" and the job that it prints, with a local issuer in place of GitHub.

use crate::docs::examples::{examples, run};
use crate::docs::{document, path};
use crate::jwt_issuer::JwtIssuer;
use crate::terminal::admin::ci_jobs::{Runner, yaml};
use crate::terminal::expect_code;
use crate::vault::{ADMIN, Vault};

const PREREQUISITES: &str = "```sh
hyperion-vault project create shop -e dev,prod --yes
echo sk-4711 | hyperion-vault env set KEY --in shop -e prod
```
";

#[test]
fn the_printed_job_gets_the_variables() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let follow = |text: &str| {
        let login = format!("PATH='{}' VAULT_ADDR=http://{} VAULT_TOKEN={ADMIN}", path(), vault.address());
        run(&examples(&format!("```sh\nexport {login}\n```\n{text}"), ""), vault.home(), &[]);
    };
    let github = JwtIssuer::generate();
    let issuer = github.serve();
    let page = document("docs/tasks/connect-ci.md");
    let (setup, check) = page.split_once("## Check the result").unwrap();
    let (before, after) = setup.split_once("--read prod\n").unwrap();
    follow(&format!("{PREREQUISITES}{before}--read prod --issuer {issuer} | tee job.yml\n{after}"));

    let workflow = yaml(&std::fs::read_to_string(vault.home().join("job.yml")).unwrap());
    let step = &workflow["jobs"]["deploy"]["steps"][1];
    let runner = Runner::issuing(move |audience| github.github_token(&issuer, audience));
    let output = runner.step(&step["run"], &step["env"]).output().unwrap();
    expect_code(&output, 0, "shop/prod can start");
    expect_code(&output, 0, "deployed with sk-4711");
    follow(check);
}
