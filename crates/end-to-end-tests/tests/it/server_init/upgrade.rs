//! The latest release sets up a server. Then only the server's binary is replaced, and people and cron jobs go on with the
//! release's CLI.
//!
//! A second server keeps the release's binary and gets the same commands, so the release itself says what to expect.

mod site;
mod work;

use std::collections::BTreeSet;
use std::process::Output;

use hyperion_vault_fixtures::executable;
use serde_json::Value;

use self::site::Site;
use self::work::{CHANGES, EVERYDAY, Expected, READS, REPORTS, SETUP, Step};

struct Sites {
    unchanged: Site,
    upgraded: Site,
}

impl Sites {
    /// Runs each step at both servers, and then the cron jobs. `period` makes the names of new things unique.
    fn work(&self, steps: &str, period: &str) {
        for step in Step::parse_all(&steps.replace("{period}", period)) {
            let expected = self.unchanged.run(&step);
            let actual = self.upgraded.run(&step);
            compare(&step, &expected, &actual);
            self.upgraded.run_cron_jobs(&step.line);
        }
        self.unchanged.run_cron_jobs(period);
    }

    async fn restart(&mut self, clock: &str) {
        tokio::join!(self.unchanged.restart(clock), self.upgraded.restart(clock));
    }
}

fn compare(step: &Step, expected: &Output, actual: &Output) {
    let context = format!("`{}`\nthe release: {expected:?}\nafter the upgrade: {actual:?}", step.line);
    assert_eq!(expected.status.success(), step.expected != Expected::Failure, "the step is wrong: {context}");
    assert_eq!(actual.status.code(), expected.status.code(), "{context}");
    if step.expected == Expected::SameOutput {
        assert!(!expected.stdout.is_empty() && actual.stdout == expected.stdout, "{context}");
    }
    if step.line.contains("--json") {
        let [expected, actual] = [expected, actual].map(|output| fields_of_all(&output.stdout));
        let missing = Vec::from_iter(expected.difference(&actual));
        assert!(!expected.is_empty() && missing.is_empty(), "{missing:?} are missing: {context}");
    }
}

/// Returns the path and type of every field in a JSON document or in JSON Lines.
fn fields_of_all(json: &[u8]) -> BTreeSet<String> {
    let mut fields = BTreeSet::new();
    for document in serde_json::Deserializer::from_slice(json).into_iter() {
        add_fields("", &document.unwrap(), &mut fields);
    }
    fields
}

fn add_fields(path: &str, value: &Value, fields: &mut BTreeSet<String>) {
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "text",
        Value::Array(items) => {
            for item in items {
                add_fields(&format!("{path}[]"), item, fields);
            }
            "list"
        }
        Value::Object(object) => {
            for (name, field) in object {
                // Each server has its own master key.
                let name = if name.starts_with("local:") { "KEY" } else { name };
                add_fields(&format!("{path}.{name}"), field, fields);
            }
            "object"
        }
    };
    fields.insert(format!("{path}: {kind}"));
}

#[tokio::test]
#[ignore = "needs VAULT_RELEASED_BINARY: cargo xtask soak previous"]
async fn the_old_cli_and_its_cron_jobs_do_not_notice_an_upgrade() {
    let mut sites = Sites { unchanged: Site::set_up().await, upgraded: Site::set_up().await };
    sites.work(SETUP, "setup");
    sites.work(EVERYDAY, "before");

    sites.upgraded.install(executable::path());
    sites.restart("+0").await;
    sites.upgraded.wait_for_current_level().await;
    sites.upgraded.run_cron_jobs("the upgrade");
    sites.work(EVERYDAY, "after");
    for period in ["before", "after"] {
        for steps in [READS, REPORTS, CHANGES] {
            sites.work(steps, period);
        }
    }

    // Some problems and jobs count their time from the upgrade.
    for days in [4, 8] {
        sites.restart(&format!("+{days}d")).await;
        sites.work(EVERYDAY, &format!("day{days}"));
    }

    // Going back: the release rebuilds the vault from the kit and the newest backup of the upgraded server.
    sites.upgraded = sites.upgraded.rebuild_with_release().await;
    sites.work(READS, "day8");
}
