//! Runs "Install a vault" and "Back up and restore" on a terminal, and compares the screen with the pages.
//!
//! Only addresses and directories are replaced. `soak systemd` runs the commands that install the package and the client.

use std::collections::VecDeque;
use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::growth::kit_of;
use super::machine::{Machine, PASSWORD, outcome};
use super::team_page::{INSTALL_PAGE, path, set_up_node};
use crate::authenticator;
use crate::docs::document;
use crate::terminal::in_pty;

const BACKUP_PAGE: &str = "docs/tasks/back-up-and-restore.md";
const INSTALLERS: [&str; 3] = ["openssl dgst", "apt install", "sh install.sh"];
const CREATE_PROJECT: &str = "echo API_KEY=for-dev > .env && echo API_KEY=sk-live-4711 > .env.prod &&
    hyperion-vault init --name shop --yes &&
    hyperion-vault token create web --in shop --read prod --out web.token";
const MAKE_MISTAKE: &str = "echo mistake | hyperion-vault env set --in shop -e prod API_KEY";
const READ_AS_SERVICE: &str = "VAULT_TOKEN=$(cat web.token) hyperion-vault env get --in shop -e prod API_KEY";

/// An `sh` block, and the `text` block that follows it.
struct Step {
    commands: String,
    shown: String,
}

impl Step {
    /// The text between the omissions must be on the screen, in order. Columns may have other widths.
    #[track_caller]
    fn check(&self, screen: &str) {
        let squeeze = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
        let squeezed = squeeze(screen);
        let mut rest = squeezed.as_str();
        for part in self.shown.split(['…', '⋮']).map(squeeze) {
            rest = rest.split_once(part.as_str()).unwrap_or_else(|| panic!("no {part:?} in: {screen}")).1;
        }
    }

    #[track_caller]
    fn enter(&self, terminal: &Command, replies: &[(&str, &str)]) -> String {
        let (code, screen) = in_pty(terminal, &format!("set -e; {}", self.commands), replies);
        assert_eq!(code, Some(0), "{}: {screen}", self.commands);
        self.check(&screen);
        screen.replace('\r', "")
    }
}

struct Page(VecDeque<Step>);

impl Page {
    fn read(name: &str, node: &Machine, backups: &TempDir) -> Page {
        let text = document(name)
            .replace("node1.vault.example.com:8300", &format!("127.0.0.1:{}", node.node_port))
            .replace("vault.example.com:8200", &format!("localhost:{}", node.port))
            .replace("/mnt/backups/vault", backups.path().to_str().unwrap());
        let mut steps = VecDeque::<Step>::new();
        for block in text.split("```").skip(1).step_by(2) {
            let (language, content) = block.split_once('\n').unwrap();
            if language == "sh" {
                steps.push_back(Step { commands: content.trim_end().to_owned(), shown: String::new() });
            } else {
                steps.back_mut().unwrap().shown.push_str(content);
            }
        }
        steps.retain(|step| !INSTALLERS.iter().any(|installer| step.commands.starts_with(*installer)));
        Page(steps)
    }

    fn next_step(&mut self) -> Step {
        self.0.pop_front().unwrap()
    }
}

/// A shell on `computer` that trusts the certificate of `node`.
fn shell(computer: &Machine, node: &Machine) -> Command {
    let mut shell = computer.command("sh");
    shell.env("PATH", path()).env("SSL_CERT_FILE", node.file("ca.crt"));
    shell
}

/// "Set up a team" covers the same setup with a public certificate.
#[tokio::test]
async fn the_first_admin_logs_in_after_the_installation() {
    let (node, laptop, backups) = (Machine::new(), Machine::new(), TempDir::new().unwrap());
    let mut page = Page::read(INSTALL_PAGE, &node, &backups);
    let init = page.next_step();
    let printed = set_up_node(&node, &init.commands, backups.path(), "private-ca");
    init.check(&printed);
    let server = node.start(&printed, "ca.crt").await;

    let (_, factor) = server.enroll("admin", &printed).await;
    let code = authenticator::code(&factor, 1);
    let replies = [("Username: ", "admin"), ("Password: ", PASSWORD), ("MFA code", code.as_str())];
    page.next_step().enter(&shell(&laptop, &node), &replies);
    page.next_step().enter(&shell(&laptop, &node), &[]);
    assert!(page.0.is_empty());
    assert_eq!(server.status_of("/v1/secrets/shop/prod").await, Some(401));
}

#[tokio::test]
async fn a_service_gets_its_value_back_after_each_kind_of_restore() {
    let (node, laptop, backups) = (Machine::new(), Machine::new(), TempDir::new().unwrap());
    let mut page = Page::read(BACKUP_PAGE, &node, &backups);
    let printed = set_up_node(&node, "hyperion-vault server init", backups.path(), "private-ca");
    let server = node.start(&printed, "ca.crt").await;
    let (token, factor) = server.enroll("admin", &printed).await;
    let address = server.url.clone();
    let logged_out = || {
        let mut terminal = shell(&laptop, &node);
        terminal.env("VAULT_ADDR", &address);
        terminal
    };
    let admin = || {
        let mut terminal = logged_out();
        terminal.env("VAULT_TOKEN", &token);
        terminal
    };
    outcome(admin().args(["-c", CREATE_PROJECT]), 0, "");
    fs::copy(kit_of(&node), kit_of(&laptop)).unwrap();

    // List, take and verify.
    for _ in 0..3 {
        page.next_step().enter(&admin(), &[]);
    }
    // The only scheduled backup predates the project, so the new one stands in for last night's.
    let backup = laptop.home.path().join("vault.jsonl");
    let mut files = fs::read_dir(&backups).unwrap().map(|entry| entry.unwrap().path());
    fs::copy(&backup, files.find(|file| file.to_string_lossy().contains("-scheduled-")).unwrap()).unwrap();
    // Restore the folder, and then everything.
    for _ in 0..2 {
        outcome(admin().args(["-c", MAKE_MISTAKE]), 0, "updated shop/prod");
        page.next_step().enter(&admin(), &[("to continue: ", "restore")]);
        outcome(logged_out().args(["-c", READ_AS_SERVICE]), 0, "sk-live-4711");
    }

    drop(server);
    let empty = Machine { port: node.port, ..Machine::new() };
    fs::copy(kit_of(&laptop), kit_of(&empty)).unwrap();
    fs::copy(&backup, empty.home.path().join("vault.jsonl")).unwrap();
    let mut rebuild = page.next_step();
    rebuild.commands.push_str(" --dir \"$DIR\"");
    let printed = rebuild.enter(shell(&empty, &node).env("DIR", empty.file("")), &[("to continue: ", "yes")]);
    let _server = empty.start(&printed, "ca.crt").await;
    let code = authenticator::code(&factor, 1);
    let replies = [("Username: ", "admin"), ("Password: ", PASSWORD), ("MFA code", code.as_str())];
    page.next_step().enter(&logged_out(), &replies);
    page.next_step().enter(&logged_out(), &[]);
    assert!(page.0.is_empty());
    outcome(logged_out().args(["-c", READ_AS_SERVICE]), 0, "sk-live-4711");
}
