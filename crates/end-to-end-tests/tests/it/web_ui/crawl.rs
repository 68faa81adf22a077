//! Clicks through the web UI in Chromium as several users, and fails if an offered control fails.
//!
//! The crawl discovers links, buttons and forms by itself and prefers kinds of controls that it has not tried. A control
//! fails if it leads to an error page, a script error, content outside the screen, or an error status that the page does not
//! explain. Set `VAULT_TEST_SEED` for another order, and `VAULT_TEST_ROUNDS` for the number of clicks per user.

#![allow(clippy::print_stdout, reason = "the test prints its seed and coverage")]

mod fixture;
mod page;

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use self::fixture::Fixture;
use self::page::Page;
use crate::test_env;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Control {
    kind: String,
    instance: String,
    label: String,
    /// Whether it is in an open menu or dialog.
    is_nested: bool,
    is_destructive: bool,
}

/// One user's crawl.
struct Crawl<'a> {
    page: &'a mut Page,
    rng: &'a mut fastrand::Rng,
    /// How often each kind and each instance was activated.
    tried: BTreeMap<String, u32>,
    /// For each kind that was not tried yet, a page that offers it.
    untried: BTreeMap<String, String>,
}

impl Crawl<'_> {
    /// Lower is tried sooner. Destructive controls wait, so that other controls still have something to work on.
    fn cost(&self, control: &Control) -> u32 {
        let count = |key| self.tried.get(key).copied().unwrap_or(0);
        let is_new = count(&control.kind) == 0;
        4 * count(&control.kind).min(3)
            + 8 * count(&control.instance)
            + u32::from(!(control.is_nested && is_new))
            + 2 * u32::from(control.is_destructive)
    }

    /// Activates one control, and returns a description of it with the problems that it caused.
    fn step(&mut self) -> Option<(String, Vec<String>)> {
        let (address, controls) = (self.page.address(), self.page.controls::<Control>());
        for control in controls.iter().filter(|control| !self.tried.contains_key(&control.kind)) {
            self.untried.entry(control.kind.clone()).or_insert_with(|| address.clone());
        }
        let has_new = controls.iter().any(|control| !self.tried.contains_key(&control.kind));
        if (!has_new && !self.untried.is_empty()) || controls.is_empty() {
            let kind = self.rng.choice(self.untried.keys()).cloned().unwrap_or_default();
            self.page.jump(self.untried.remove(&kind).as_deref());
            return None;
        }
        let mut order: Vec<usize> = (0..controls.len()).collect();
        self.rng.shuffle(&mut order);
        let index = order.into_iter().min_by_key(|index| self.cost(&controls[*index]))?;
        let Control { kind, instance, label, is_destructive, .. } = &controls[index];
        self.untried.remove(kind);
        for key in [kind, instance] {
            *self.tried.entry(key.clone()).or_default() += 1;
        }
        let problems = self.page.activate(index, self.rng.u32(1..1 << 30), *is_destructive);
        Some((format!("“{label}” at {address}"), problems))
    }
}

/// A sample of the run in `cargo xtask soak`. It takes about 25 s, because each click loads a page.
#[tokio::test]
async fn offered_controls_work() {
    let seed =
        if test_env::long() || test_env::text("VAULT_TEST_SEED").is_some() { test_env::seed() } else { 1 };
    println!("VAULT_TEST_SEED={seed}");
    let mut rng = fastrand::Rng::with_seed(seed);
    let fixture = Fixture::start().await;
    let mut page = Page::start(&fixture);
    let mut failures = BTreeSet::new();
    for user in &fixture.users {
        page.sign_in(&user.token, user.width);
        let mut crawl =
            Crawl { page: &mut page, rng: &mut rng, tried: BTreeMap::new(), untried: BTreeMap::new() };
        let (mut clicks, mut previous) = (0, String::new());
        while clicks < test_env::rounds(user.clicks) {
            let Some((control, problems)) = crawl.step() else { continue };
            failures.extend(
                problems
                    .iter()
                    .map(|problem| format!("{}: {control}, after {previous}: {problem}", user.name)),
            );
            (clicks, previous) = (clicks + 1, control);
        }
        println!("{}: untried {:?}", user.name, crawl.untried.keys());
    }
    assert!(failures.is_empty(), "{}", Vec::from_iter(failures).join("\n"));
}
