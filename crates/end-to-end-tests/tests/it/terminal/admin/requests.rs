//! `project requests`, and the `access` commands with which ordinary users ask and decide.

mod approvers;
mod directory;
mod endings;

use std::fs;
use std::process::{Child, Output, Stdio};

use hyperion_vault_fixtures::{signal, wait};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::projects::user;
use super::{Cli, command, expect_code, start};
use crate::vault::Vault;

const READ: &str = "env get KEY --in shop -e prod";
const ASK: &str = "access request shop --read prod --for 2h --reason INC-7";

/// Ada owns `shop`, and Bob writes `dev`. Requests are off.
struct Shop<'a> {
    admin: Cli<'a>,
    ada: Cli<'a>,
    bob: Cli<'a>,
}

impl<'a> Shop<'a> {
    fn create(vault: &'a Vault) -> Shop<'a> {
        let admin = Cli::admin(vault);
        let ada = user(&admin, "ada");
        let bob = user(&admin, "bob");
        admin.ok("project create shop -e dev,prod");
        admin.ok("project edit shop --add-owner ada");
        admin.piped("env set KEY --in shop -e prod", "for-prod", 0, "updated");
        ada.ok("project grant shop bob --write dev");
        Shop { admin, ada, bob }
    }

    fn with_requests(vault: &'a Vault) -> Shop<'a> {
        let shop = Shop::create(vault);
        shop.ada.ok("project requests shop -e prod --on");
        shop
    }
}

impl Cli<'_> {
    /// Makes a request and returns its ID.
    #[track_caller]
    fn ask(&self, line: &str) -> String {
        self.json(line)["id"].as_str().unwrap().to_owned()
    }

    #[track_caller]
    fn request(&self, id: &str) -> Value {
        let listed = self.json("access requests --all");
        let found = listed.as_array().unwrap().iter().find(|request| request["id"] == id);
        found.unwrap_or_else(|| panic!("{id} is not in {listed}")).clone()
    }

    fn with_reason(&self, line: &str, reason: &str) -> Output {
        let mut command = command(self.vault, &Vec::from_iter(line.split(' ')));
        command.args(["--reason", reason]).env("VAULT_TOKEN", &self.token).output().unwrap()
    }

    /// Returns standard error of a command that must be refused.
    #[track_caller]
    fn refusal(&self, line: &str) -> String {
        let mut command = command(self.vault, &Vec::from_iter(line.split(' ')));
        let output = command.env("VAULT_TOKEN", &self.token).output().unwrap();
        expect_code(&output, 4, "");
        String::from_utf8(output.stderr).unwrap()
    }
}

/// A running `access request --wait`.
struct Waiter {
    child: Child,
    errors: NamedTempFile,
    id: String,
}

impl Waiter {
    async fn start(requester: &Cli<'_>, line: &str) -> Waiter {
        let errors = NamedTempFile::new().unwrap();
        let mut command = command(requester.vault, &Vec::from_iter(line.split(' ').chain(["--wait"])));
        command.env("VAULT_TOKEN", &requester.token).stdout(Stdio::piped()).stderr(errors.reopen().unwrap());
        let mut waiter = Waiter { child: command.spawn().unwrap(), errors, id: String::new() };
        let printed = waiter.until_printed(" is pending").await;
        let (before, _) = printed.split_once(" is pending").unwrap();
        before.rsplit(' ').next().unwrap().clone_into(&mut waiter.id);
        waiter
    }

    async fn until_printed(&self, words: &str) -> String {
        let printed = async || Some(fs::read_to_string(self.errors.path()).unwrap());
        wait::until(words, async || printed().await.filter(|text| text.contains(words))).await
    }

    /// Returns standard output and standard error.
    async fn finish(mut self, code: Option<i32>) -> String {
        let status = wait::until("the command has exited", async || self.child.try_wait().unwrap()).await;
        let output = std::io::read_to_string(self.child.stdout.take().unwrap()).unwrap();
        let printed = output + &fs::read_to_string(self.errors.path()).unwrap();
        assert_eq!(status.code(), code, "{printed}");
        printed
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in:\n{text}");
    }
}

#[tokio::test]
async fn a_member_asks_an_owner_approves_and_the_access_is_handed_back() {
    let vault = start();
    let Shop { admin, ada, bob } = Shop::create(&vault);
    ada.ok("env create base --in shop");
    ada.ok("project layer shop -e prod --add base --yes");
    let plan = ada.ok("project requests shop -e prod --on --max-time 90m --approvals 2 --dry-run");
    assert_has(&plan, &["the longest time for shop/prod to 90m", "approvals for shop/prod to 2"]);
    assert!(!bob.refusal(READ).contains("access request"));
    bob.expect(ASK, 4, "");
    bob.expect("project requests shop -e prod --on", 4, "");
    ada.expect("project requests shop -e prod --on", 0, "members");
    bob.expect("project show shop", 0, "8h");
    ada.expect("project requests shop -e typo", 1, "not an environment");

    let waiter = Waiter::start(&bob, ASK).await;
    let id = waiter.id.clone();
    assert_eq!(ada.json("access requests")[0]["id"], id);
    assert_has(
        &ada.ok("access requests"),
        &["bob: read access to shop/prod for 2h", "INC-7", "shop/base", &id],
    );
    bob.expect(READ, 4, "");
    ada.expect(&format!("access approve {id} --for 3h"), 1, "give 1s to 2h");
    ada.ok(&format!("access approve {id} --for 1h"));
    assert_has(&waiter.finish(Some(0)).await, &["for 1h (asked for 2h)", "granted; ends 20", "ada"]);
    assert_eq!(bob.ok(READ), "for-prod");
    bob.piped("env set KEY --in shop -e prod", "other", 4, "access request shop --write prod");

    bob.expect("access end shop --reason resolved", 0, "ended the temporary read access");
    bob.expect(READ, 4, "access request shop --read prod");
    bob.expect("secret get shop/base", 4, "");
    bob.expect("access end shop", 0, "nothing was ended");
    ada.expect("access requests", 0, "no open requests");
    ada.expect("access requests --all --in shop", 0, "resolved");

    ada.ok("project grant shop bob --read prod");
    ada.ok(&format!("access approve {}", bob.ask("access request shop --write prod --reason INC-8")));
    bob.piped("env set KEY --in shop -e prod", "other", 0, "updated");
    bob.expect("access end shop -e prdo", 1, "your temporary access is to another environment");
    let ended = bob.with_reason("access end shop -e prod", "resolved");
    expect_code(&ended, 0, "you still have read access to prod");
    assert_eq!(String::from_utf8(ended.stderr).unwrap().matches("you still have").count(), 1);
    admin.ok("group create support --member bob");
    ada.ok("project grant shop --group support --write prod --for 1h");
    bob.expect("access end shop", 0, "you still have write access to prod");
    assert_eq!(bob.ok(READ), "other");
    admin.expect("audit search --in shop", 0, "access.approve");
}

#[test]
fn refusals_print_a_command_that_works() {
    let vault = start();
    let Shop { admin, ada, bob } = Shop::with_requests(&vault);
    let reads = ["secret get shop/prod", "run --in shop -e prod -- true", "run --all shop/prod -- true"];
    for line in reads.into_iter().chain(["env export --in shop -e prod", "env list --in shop -e prod", READ])
    {
        assert_has(&bob.refusal(line), &["`hyperion-vault access request shop --read prod --reason "]);
    }
    for line in ["env set KEY --in shop -e prod", "secret put shop/prod --field KEY"] {
        bob.piped(line, "other", 4, "--write");
    }

    // Someone outside the project learns of it only if they may ask.
    let eve = user(&admin, "eve");
    let about = |project: &str| {
        let output = eve.with_reason(&format!("access request {project} --read prod"), "curious");
        let printed = String::from_utf8(output.stderr).unwrap();
        (output.status.code(), printed.split(" (request").next().unwrap().replace(project, "NAME"))
    };
    assert_eq!(about("shop"), about("none"));
    assert!(!eve.refusal(READ).contains("access request"));
    admin.ok("group create support --member eve");
    ada.ok("project requests shop -e prod --requesters support");
    assert!(!bob.refusal(READ).contains("access request"));
    let refusal = eve.refusal(READ);
    let printed = refusal.split_once("`hyperion-vault ").unwrap().1.split_once('`').unwrap().0;
    ada.ok(&format!("access approve {}", eve.ask(&format!("{printed} --for 2h --reason INC-7"))));
    assert_eq!(eve.ok(READ), "for-prod");

    admin.ok("mount create teams --type kv");
    admin.ok("project create /teams/wiki -e prod");
    admin.ok("project requests /teams/wiki -e prod --on --requesters support");
    eve.expect("secret get /teams/wiki/prod", 4, "access request /teams/wiki --read prod");
    let id = eve.ask("access request wiki --mount teams --read prod --reason INC-7");
    assert_eq!(eve.request(&id)["project"], "/teams/wiki");
}

#[tokio::test]
async fn waiting_ends_with_the_outcome_and_its_reason() {
    let vault = start();
    let Shop { ada, bob, .. } = Shop::with_requests(&vault);
    let waiter = Waiter::start(&bob, ASK).await;
    let id = waiter.id.clone();
    signal::send(waiter.child.id(), "INT");
    assert_has(&waiter.finish(None).await, &["still pending", &format!("access withdraw {id}")]);

    let waiter = Waiter::start(&bob, ASK).await;
    assert_eq!(waiter.id, id);
    ada.expect(&format!("access deny {id}"), 2, "--reason");
    let reason = "Not now <see runbook> & ask @here";
    expect_code(&ada.with_reason(&format!("access deny {id}"), reason), 0, "denied");
    assert_has(&waiter.finish(Some(4)).await, &["denied", "ada", reason]);

    let waiter = Waiter::start(&bob, &format!("{ASK} --json")).await;
    bob.ok(&format!("access withdraw {}", waiter.id));
    assert_has(&waiter.finish(Some(1)).await, &[r#""state":"withdrawn""#]);

    let waiter = Waiter::start(&bob, ASK).await;
    ada.ok("project requests shop -e prod --max-time 4h --off");
    assert_has(&waiter.finish(Some(1)).await, &["cancelled", "turned off"]);
    bob.expect(READ, 4, "");
    ada.expect("project requests shop -e prod --on", 0, "4h");

    let waiter = Waiter::start(&bob, ASK).await;
    ada.ok("project grant shop bob --read prod --for 8h");
    assert_has(&waiter.finish(Some(0)).await, &["covered"]);
}

#[tokio::test]
async fn waiting_fails_while_a_policy_denies_the_access() {
    let vault = start();
    let Shop { admin, ada, bob } = Shop::with_requests(&vault);
    admin.save("no.hcl", r#"path "secret/data/shop/prod" { capabilities = ["deny"] }"#);
    admin.ok("write sys/policies/acl/no-prod policy=@no.hcl");
    admin.ok("group create restricted --member bob --policy no-prod");
    let waiter = Waiter::start(&bob, ASK).await;
    ada.expect(&format!("access approve {}", waiter.id), 0, "has no access to prod despite the grant");
    assert_has(&waiter.finish(Some(1)).await, &["your token cannot read shop/prod", "`deny`"]);
    bob.expect(READ, 4, "");
    admin.ok("group edit restricted --remove-member bob");
    assert_eq!(bob.ok(READ), "for-prod");
}

#[test]
fn a_reason_cannot_control_the_readers_terminal() {
    let vault = start();
    let Shop { ada, bob, .. } = Shop::with_requests(&vault);
    let ask = "access request shop --read prod";
    for reason in ["\u{1b}[2Jcleared", "one\n  state  granted", "\u{9b}31m", ""] {
        expect_code(&bob.with_reason(ask, reason), 1, "reason");
    }
    assert_eq!(ada.json("access requests --all"), json!([]));
    expect_code(&bob.with_reason(ask, "für \u{202e}dorp"), 0, "");
    ada.expect("access requests", 0, r"für \u{202e}dorp");
}
