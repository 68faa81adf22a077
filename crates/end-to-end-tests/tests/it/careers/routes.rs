//! Gives a person every route to a secret, and ends what the reports list until they give an all-clear. After each step,
//! every credential that the person ever held or issued must either be in each report, or fail to get the secret.

#![allow(clippy::print_stdout, reason = "the steps explain a failure")]

mod credentials;
mod give;
mod office;
mod reports;

use fastrand::Rng;
use serde_json::{Value, json};

use super::each_seed;
use crate::ldap::slapd::Slapd;
use give::ROUTES;
use office::{BASE, COMMON, Office, PASSWORD, PROD, USER};

/// Ending one route can uncover another, such as the tokens that still have a role.
const ENDINGS_MAX: usize = 20;

/// What happens to the person while they have their routes.
#[derive(Debug, Clone, Copy)]
enum Event {
    Disable,
    Offboard,
    RemoveLayers,
    Recreate,
}

const EVENTS: [Event; 4] = [Event::Disable, Event::Offboard, Event::RemoveLayers, Event::Recreate];

#[tokio::test]
async fn nothing_gets_the_secret_unless_each_report_lists_it() {
    let slapd = Slapd::start().await;
    each_seed(async |seed| {
        let mut rng = Rng::with_seed(seed);
        let target = rng.choice([PROD, BASE, COMMON]).unwrap();
        let mut office = Office::open(&slapd, seed, target).await;
        let mut routes = ROUTES;
        rng.shuffle(&mut routes);
        for route in routes {
            let through = rng.choice([target, PROD]).unwrap();
            println!("{route:?} to {target} through {through}");
            office.give(route, through).await;
        }
        office.compare_reports(false, &mut rng).await;
        // Consecutive seeds cover every event.
        let event = EVENTS[usize::try_from(seed % EVENTS.len() as u64).unwrap()];
        println!("{event:?}");
        office.undergo(event, &mut rng).await;
        office.end_everything(&mut rng).await;
    })
    .await;
}

impl Office<'_> {
    async fn undergo(&mut self, event: Event, rng: &mut Rng) {
        match event {
            Event::Disable => self.set_disabled(true).await,
            Event::Offboard => self.compare_offboarding(rng).await,
            Event::RemoveLayers => {
                self.change_layers(PROD, json!({"remove": [BASE.name]})).await;
                self.change_layers(COMMON, json!({"withdraw_from": ["shop"]})).await;
                self.is_shared = false;
            }
            Event::Recreate => self.recreate_user().await,
        }
    }

    /// A new user gets their name, and so everything that is attached to their entity.
    async fn recreate_user(&mut self) {
        self.admin("DELETE auth/userpass/users/ada", Value::Null).await;
        let notices = self.notices("POST auth/userpass/users/ada", json!({"password": PASSWORD})).await;
        let token = self.log_in(USER).await.unwrap();
        let has_rights = notices.contains("role") || notices.contains("group");
        assert!(has_rights || !self.reads(&token).await, "the new user reads it, but was told {notices:?}");
        let has_project = notices.contains("owned project") || notices.contains("group");
        assert!(
            has_project || !self.can_grant(&token).await,
            "the new user is an owner, but was told {notices:?}"
        );
    }

    /// Ends only what is listed, so that a route that the list omits is still open at the all-clear.
    async fn end_everything(&mut self, rng: &mut Rng) {
        for _ in 0..ENDINGS_MAX {
            let kept = self.compare_reports(true, rng).await;
            if kept.is_empty() {
                return;
            }
            let mut ids = Vec::from_iter(kept.iter().filter(|it| it.endable).map(|it| it.id.as_str()));
            if ids.is_empty() {
                self.end_in_directory().await;
                continue;
            }
            // One route that is left alone shows whether each report finds it without the others.
            if ids.len() > 1 && rng.bool() {
                ids.remove(rng.usize(..ids.len()));
            }
            println!("ending {:?}", Vec::from_iter(kept.iter().filter(|it| ids.contains(&it.id.as_str()))));
            let mut body = self.removal(USER);
            body["end"] = json!(ids);
            self.admin(&self.target.post("kept-access"), body).await;
        }
        panic!("these never end: {:#?}", self.compare_reports(true, rng).await);
    }
}
