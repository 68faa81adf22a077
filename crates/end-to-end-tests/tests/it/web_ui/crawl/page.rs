//! Operates a page through `crawl.js`, and waits for the effects of a click.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::super::browser::Browser;
use super::fixture::Fixture;

/// Longer than any request of a busy server.
const TIMEOUT: Duration = Duration::from_secs(30);
/// A form may reject the crawl's made-up input with these statuses, if it says why.
const REJECTIONS: [u64; 5] = [400, 403, 409, 412, 503];

pub(super) struct Page {
    browser: Browser,
    base: String,
    listener: String,
    token: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Inspection {
    problems: Vec<String>,
    address: String,
    has_message: bool,
    is_signed_out: bool,
}

/// What the browser reported while a click took effect.
#[derive(Default)]
struct Activity {
    requests: BTreeSet<String>,
    is_loading: bool,
    error_statuses: Vec<(u64, String)>,
    exceptions: Vec<String>,
}

impl Activity {
    fn record(&mut self, event: &Value) {
        let details = &event["params"];
        let request = details["requestId"].to_string();
        match event["method"].as_str().unwrap_or_default() {
            "Network.requestWillBeSent" if details["type"] != "Other" => drop(self.requests.insert(request)),
            "Network.loadingFinished" | "Network.loadingFailed" => drop(self.requests.remove(&request)),
            "Network.responseReceived" => {
                let status = details["response"]["status"].as_u64().filter(|status| *status >= 400);
                self.error_statuses
                    .extend(status.map(|status| (status, details["response"]["url"].to_string())));
            }
            "Page.frameRequestedNavigation" | "Page.frameStartedLoading" => self.is_loading = true,
            "Page.frameStoppedLoading" => self.is_loading = false,
            // Requests of the previous document may never be reported as finished.
            "Page.frameNavigated" => self.requests.clear(),
            "Runtime.exceptionThrown" => self.exceptions.push(details["exceptionDetails"].to_string()),
            _ => {}
        }
    }
}

impl Page {
    pub(super) fn start(fixture: &Fixture) -> Page {
        let mut browser = Browser::start(1280, 800);
        for domain in ["Page", "Network", "Runtime"] {
            browser.call(&format!("{domain}.enable"), json!({}));
        }
        browser.call("Page.addScriptToEvaluateOnNewDocument", json!({"source": include_str!("../crawl.js")}));
        browser.call("Browser.setDownloadBehavior", json!({"behavior": "deny"}));
        let base = format!("http://{}", fixture.vault.address());
        Page { browser, base, listener: fixture.listener.clone(), token: String::new() }
    }

    pub(super) fn sign_in(&mut self, token: &str, width: u32) {
        token.clone_into(&mut self.token);
        let size = json!({"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false});
        self.browser.call("Emulation.setDeviceMetricsOverride", size);
        self.navigate(&format!("{}/ui/sign-in", self.base));
        self.renew_session();
    }

    fn renew_session(&mut self) {
        let body = json!({"token": self.token});
        let request =
            format!("fetch('/ui/sign-in', {{ method: 'POST', body: new URLSearchParams({body}) }})");
        assert_eq!(self.browser.eval(&format!("{request}.then((response) => response.ok)")), true);
        self.jump(None);
    }

    /// Opens an address that the crawl saw earlier, or the start page if there is none or it no longer exists.
    pub(super) fn jump(&mut self, address: Option<&str>) {
        if address.is_none_or(|address| !self.navigate(address).error_statuses.is_empty()) {
            self.navigate(&format!("{}/ui/secrets/", self.base));
        }
    }

    fn navigate(&mut self, address: &str) -> Activity {
        self.browser.take_events();
        self.browser.call("Page.navigate", json!({"url": address}));
        self.settle()
    }

    pub(super) fn address(&mut self) -> String {
        self.query::<Inspection>("crawl.inspect()").address
    }

    pub(super) fn controls<T: DeserializeOwned>(&mut self) -> Vec<T> {
        self.query("crawl.controls()")
    }

    /// Activates one of the [`Page::controls`] and returns the problems that follow. A destructive control may end the
    /// session.
    pub(super) fn activate(&mut self, index: usize, seed: u32, is_destructive: bool) -> Vec<String> {
        self.browser.take_events();
        self.browser.eval(&format!("crawl.activate({index}, {seed}, '{}')", self.listener));
        let Activity { error_statuses, exceptions, .. } = self.settle();
        let Inspection { mut problems, has_message, is_signed_out, .. } = self.query("crawl.inspect()");
        let is_expected = |status| match status {
            401 => is_destructive,
            status => has_message && REJECTIONS.contains(&status),
        };
        let unexpected = error_statuses.iter().filter(|(status, _)| !is_expected(*status));
        problems.extend(unexpected.map(|(status, url)| format!("status {status} from {url}")));
        problems.extend(exceptions);
        if is_signed_out {
            self.renew_session();
        } else if !problems.is_empty() {
            self.jump(None);
        }
        problems
    }

    /// Evaluates `expression`, again if a navigation interrupts it.
    fn query<T: DeserializeOwned>(&mut self, expression: &str) -> T {
        let started = Instant::now();
        loop {
            match serde_json::from_value(self.browser.eval(expression)) {
                Ok(result) => return result,
                Err(error) => assert!(started.elapsed() < TIMEOUT, "{expression}: {error}"),
            }
        }
    }

    /// Waits until the page has loaded and no request is in progress.
    fn settle(&mut self) -> Activity {
        // Swapped content has no event handlers until htmx has settled it.
        let pause = "new Promise((resolve) => setTimeout(resolve, 5)).then(() => \
            document.readyState === 'complete' && !document.querySelector('.htmx-settling, .htmx-request'))";
        let (mut activity, started) = (Activity::default(), Instant::now());
        loop {
            let is_ready = self.browser.eval(pause) == true;
            let events = self.browser.take_events();
            events.iter().for_each(|event| activity.record(event));
            if is_ready && events.is_empty() && !activity.is_loading && activity.requests.is_empty() {
                return activity;
            }
            assert!(started.elapsed() < TIMEOUT, "still loading: {}", self.browser.eval("location.href"));
        }
    }
}
