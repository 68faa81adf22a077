//! A cluster that is watched in every way, through node 1 and with only the monitoring permission.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hyperion_vault_app::problem::Code;
use hyperion_vault_fixtures::faketime;
use hyperion_vault_fixtures::prerequisite::require;
use hyperion_vault_fixtures::webhook::Receiver;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use super::announced;
use super::upheaval::Upheaval;
use crate::cluster::network::Network;
use crate::cluster::{Cluster, until};
use crate::terminal::command;
use crate::vault::Vault;

/// Lets a second node join a single one, whatever its KMS.
const CLUSTER_SECRET: &str = "the cluster secret of tests alone";
/// Two intervals of the heartbeat.
const MISSED_HEARTBEAT: Duration = Duration::from_secs(2);

pub(super) struct Stage {
    pub(super) cluster: Cluster,
    pub(super) webhook: Receiver,
    heartbeat: Receiver,
    pub(super) token: String,
    cookie: String,
    /// What `status --check` printed about each problem that has begun.
    printed: BTreeMap<Code, String>,
    pub(super) ended: BTreeSet<Code>,
    pub(super) outlasted: BTreeSet<(Code, Upheaval)>,
    pub(super) earlier_backup: Option<String>,
    /// The ID of the last node that joined only to become the leader.
    pub(super) last_guest: u64,
}

impl Stage {
    pub(super) fn prepare(members: u64) -> Stage {
        Stage::prepare_on(Network::on_loopback(), members)
    }

    pub(super) fn prepare_on(network: Network, members: u64) -> Stage {
        let mut cluster = Cluster::prepare_on(network, members);
        cluster.http = crate::cluster::http_client(&cluster.network, false);
        for node in cluster.nodes.values_mut() {
            node.set("VAULT_READ_AUTH", "token");
            if members == 1 {
                node.set("VAULT_CLUSTER_SECRET", CLUSTER_SECRET);
            }
            node.http = cluster.http.clone();
        }
        Stage {
            cluster,
            webhook: Receiver::start(),
            heartbeat: Receiver::start(),
            token: String::new(),
            cookie: String::new(),
            printed: BTreeMap::new(),
            ended: BTreeSet::new(),
            outlasted: BTreeSet::new(),
            earlier_backup: None,
            last_guest: 3,
        }
    }

    pub(super) async fn start(&mut self) {
        self.cluster.start_all().await;
        self.cluster.expect_one_cluster().await;
        let policy = r#"path "sys/problems" { capabilities = ["read"] }"#;
        self.call("PUT sys/policies/acl/monitor", json!({"policy": policy})).await;
        self.issue_token().await;
        self.add_webhook("on-call", &self.webhook).await;
    }

    /// Lets nodes in their own network namespaces reach the webhook, whose plain HTTP is allowed only on loopback.
    pub(super) async fn relay_webhook(&self) {
        let port = reqwest::Url::parse(&self.webhook.url()).unwrap().port().unwrap();
        let listener = TcpListener::bind((self.cluster.network.test_host(), 0)).await.unwrap();
        self.cluster.network.divert_loopback(port, listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((mut node, _)) = listener.accept().await {
                tokio::spawn(async move {
                    tokio::io::copy_bidirectional(
                        &mut node,
                        &mut TcpStream::connect(("127.0.0.1", port)).await?,
                    )
                    .await
                });
            }
        });
    }

    pub(super) async fn issue_token(&mut self) {
        let created = self.call("POST auth/token/create-orphan", json!({"policies": ["monitor"]})).await;
        created["auth"]["client_token"].as_str().unwrap().clone_into(&mut self.token);
        self.page().await;
    }

    pub(super) async fn add_webhook(&self, name: &str, receiver: &Receiver) {
        let settings = json!({"url": receiver.url(), "format": "webhook", "problems": true, "delay_secs": 0});
        self.call(&format!("PUT admin/notifications/{name}"), settings).await;
    }

    /// Accepts the risks of a test vault, which would stop the heartbeat. A backup does not include this.
    pub(super) async fn accept_risks(&self) {
        for code in [Code::NoBackup, Code::NoRecoveryKey, Code::DiskSpaceLow] {
            self.call("POST admin/problems/silence", json!({"code": code.as_str()})).await;
        }
    }

    pub(super) async fn add_heartbeat(&self) {
        self.accept_risks().await;
        let settings =
            json!({"url": self.heartbeat.url(), "format": "heartbeat", "interval_secs": 1, "delay_secs": 0});
        self.call("PUT admin/notifications/heartbeat", settings).await;
        self.expect_heartbeat().await;
    }

    pub(super) async fn expect_heartbeat(&self) {
        let before = self.heartbeat.requests().len();
        until("a heartbeat arrives", async || (self.heartbeat.requests().len() > before).then_some(())).await;
    }

    pub(super) fn vault(&self) -> &Vault {
        &self.cluster.nodes[&1]
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.cluster.set(1, name, value);
    }

    /// Takes effect at the node's next start.
    pub(super) fn set_clock(&mut self, id: u64, offset: &str) {
        let variables = faketime::environment(offset);
        require("faketime", variables.is_some());
        variables.unwrap().iter().for_each(|(name, value)| self.cluster.set(id, name, value));
    }

    pub(super) async fn restart(&mut self, id: u64) {
        self.cluster.terminate(id).await;
        self.cluster.start_node(id).await;
    }

    /// Sends an admin's request, written as `METHOD PATH`, which must succeed.
    pub(super) async fn call(&self, line: &str, body: Value) -> Value {
        let (status, text) = self.attempt(line, body).await;
        assert!(status < 300, "{line}: {status} {text}");
        serde_json::from_str(&text).unwrap_or_default()
    }

    pub(super) async fn attempt(&self, line: &str, body: Value) -> (u16, String) {
        let (method, path) = line.split_once(' ').unwrap();
        let request = self.cluster.admin(1, method.parse().unwrap(), &format!("/v1/{path}"));
        let response = if body.is_null() { request } else { request.json(&body) }.send().await.unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    }

    /// Waits until each problem is shown everywhere, with a subject that contains the given text.
    pub(super) async fn begins(&mut self, problems: &[(Code, &str)]) {
        for (code, subject) in problems {
            until(&format!("the webhook has {code} for {subject:?}"), async || {
                announced(&self.webhook)
                    .into_iter()
                    .find(|found| found.0 == *code && found.1.contains(subject))
            })
            .await;
        }
        self.expect_shown(&Vec::from_iter(problems.iter().map(|(code, _)| *code)), true).await;
    }

    /// Like [`Stage::begins`], for problems that keep the vault from sending anything.
    pub(super) async fn stops_heartbeat(&mut self, codes: &[Code]) {
        self.expect_shown(codes, true).await;
        until("the heartbeat stops", async || {
            let before = self.heartbeat.requests().len();
            sleep(MISSED_HEARTBEAT).await;
            (self.heartbeat.requests().len() == before).then_some(())
        })
        .await;
    }

    pub(super) async fn ends(&mut self, codes: &[Code]) {
        for code in codes {
            until(&format!("the webhook has the end of {code}"), async || {
                announced(&self.webhook).iter().all(|(open, _)| open != code).then_some(())
            })
            .await;
        }
        self.is_hidden(codes).await;
    }

    /// A silenced problem has not ended, so the webhook is told nothing.
    pub(super) async fn is_hidden(&mut self, codes: &[Code]) {
        assert!(codes.iter().all(|code| self.printed.contains_key(code)), "{codes:?} never began");
        self.expect_shown(codes, false).await;
        self.ended.extend(codes);
    }

    /// Asserts that the printed fix asks for what the scenario does next.
    #[track_caller]
    pub(super) fn advises(&self, code: Code, advice: &str) {
        assert!(self.field(code, "fix").contains(advice), "{}", self.printed[&code]);
    }

    /// Runs the printed command in an admin's shell. `answer` stands in for a confirmation prompt.
    #[track_caller]
    pub(super) fn run_fix(&self, code: Code, answer: &str) {
        let line = self.field(code, "run");
        let client = command(self.vault(), &[]);
        let arguments = line.strip_prefix("hyperion-vault ").unwrap();
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &format!("\"$0\" {arguments} {answer}")]).arg(client.get_program());
        shell.env_clear().envs(client.get_envs().map(|(name, value)| (name, value.unwrap())));
        let output = shell.current_dir(self.vault().home()).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }

    fn field(&self, code: Code, name: &str) -> &str {
        let text = &self.printed[&code];
        text.lines().find_map(|line| line.strip_prefix("  ")?.strip_prefix(name)).expect(text).trim()
    }

    async fn expect_shown(&mut self, codes: &[Code], expected: bool) {
        let mut last = Vec::new();
        until(&format!("command, page and metric all say {expected} of {codes:?}"), async || {
            let output = command(self.vault(), &["status", "--check"])
                .env("VAULT_TOKEN", &self.token)
                .output()
                .unwrap();
            let text = String::from_utf8(output.stdout).unwrap();
            let page = self.page().await?;
            let metrics =
                self.cluster.request(1, Method::GET, "/metrics").send().await.ok()?.text().await.ok()?;
            let mut shown = Vec::new();
            for code in codes {
                let paragraph = text.split("\n\n").find(|part| part.contains(&format!("  code    {code}\n")));
                assert!(paragraph.is_none() || output.status.code() == Some(1), "{text}");
                self.printed.extend(paragraph.map(|paragraph| (*code, paragraph.to_owned())));
                let series = format!("hyperion_vault_problems{{code=\"{code}\",");
                let sample = metrics.lines().find(|line| line.starts_with(&series))?;
                shown.push([
                    paragraph.is_some(),
                    page.contains(&format!("· {code}<")),
                    !sample.ends_with(" 0"),
                ]);
            }
            if shown != last {
                println!("{codes:?}: {shown:?}\n{text}{}", String::from_utf8_lossy(&output.stderr));
                last.clone_from(&shown);
            }
            (output.stderr.is_empty() && shown.iter().all(|places| *places == [expected; 3])).then_some(())
        })
        .await;
    }

    /// Signs in and returns `None` if there is no session, as after a jump of the clock.
    async fn page(&mut self) -> Option<String> {
        let request = self.cluster.request(1, Method::GET, "/ui/health").header("cookie", &self.cookie);
        let response = request.send().await.unwrap();
        if response.status() == 200 {
            return response.text().await.ok();
        }
        println!("the Health page returned {}", response.status());
        let request =
            self.cluster.request(1, Method::POST, "/ui/sign-in").header("sec-fetch-site", "same-origin");
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        let response = request.body(format!("with=token&token={}", self.token)).send().await.unwrap();
        response
            .headers()
            .get("set-cookie")?
            .to_str()
            .unwrap()
            .split(';')
            .next()?
            .clone_into(&mut self.cookie);
        None
    }
}
