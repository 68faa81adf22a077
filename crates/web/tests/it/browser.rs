//! Loads every sample in Chromium at desktop and phone sizes. Checks for accessibility violations, horizontal overflow,
//! CSP violations and differences between the markup and the parsed DOM.

use std::collections::HashMap;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri};
use axum::response::{Html, IntoResponse, Response};
use hyperion_vault_fixtures::{prerequisite, signal, tools};
use hyperion_vault_web::{HEADERS, asset};
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::sync::Semaphore;

use super::markup::parse;
use super::samples;

/// Replaces axe for variants of a page that is already checked.
const NO_AXE: &str = "const axe = { run: async () => ({ violations: [] }) }";
/// Tests both viewport sizes concurrently, each in an iframe.
const FRAMES: &str = "<!DOCTYPE html><iframe width=1280 height=800 src=/wide/0></iframe>\
    <iframe width=360 height=740 src=/phone/0></iframe>";
/// A browser that reports no page for this long has hung. The total time depends on the machine, and has no limit.
const SILENCE_MAX: Duration = Duration::from_secs(90);

const ARGUMENTS: &[&str] = &[
    // Pages are too short-lived to repay optimizing their scripts.
    "--js-flags=--max-opt=1",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--no-first-run",
    // Prevent Chromium from contacting external services.
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-default-apps",
    "--disable-sync",
];

/// The results that `check.js` posts for a page.
#[derive(Deserialize)]
struct Report {
    elements: Vec<String>,
    problems: Vec<String>,
}

/// The pages to visit and the problems found in each.
struct Run {
    axe: String,
    pages: Vec<(&'static str, String)>,
    problems: Mutex<HashMap<String, Vec<String>>>,
    /// Gains a permit when an iframe finishes.
    done: Semaphore,
}

/// Loads about 130 pages, which takes at least 10 seconds.
#[tokio::test(flavor = "multi_thread")]
async fn all_pages_are_accessible() {
    let samples = samples::all(&|text| text.to_owned());
    // Skip fragments and the page that redirects immediately.
    let pages =
        samples.iter().filter(|sample| !sample.name.contains("fragment") && sample.name != "01-onward");
    let pages = pages.map(|sample| (sample.name, sample.render().unwrap().as_str().to_owned())).collect();
    let run = Arc::new(Run {
        axe: tools::axe_script(),
        pages,
        problems: Mutex::default(),
        done: Semaphore::new(0),
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}/frames", listener.local_addr().unwrap());
    let router = Router::new().fallback(handle_request).with_state(Arc::clone(&run));
    let server = tokio::spawn(async move { axum::serve(listener, router).await });
    let profile = tempfile::tempdir().unwrap();
    let mut browser = launch_browser(profile.path(), &address);
    tokio::select! {
        done = run.done.acquire_many(2) => drop(done.unwrap()),
        status = browser.0.wait() => panic!("Chromium exited unexpectedly: {status:?}"),
        pages = run.stalled() => panic!("Chromium hung after {pages} pages"),
    }
    drop(browser);
    server.abort();
    let problems = run.problems.lock();
    assert_eq!(problems.len(), 2 * run.pages.len());
    let problems: Vec<_> = problems
        .iter()
        .flat_map(|(page, problems)| problems.iter().map(move |problem| format!("{page}: {problem}")))
        .collect();
    assert!(problems.is_empty(), "{}", problems.join("\n\n"));
}

/// Kills its whole process group on drop, because Debian starts Chromium as the child of a script.
struct Browser(Child);

impl Drop for Browser {
    fn drop(&mut self) {
        if let Some(group) = self.0.id() {
            signal::try_send(&format!("-{group}"), "KILL");
        }
    }
}

fn launch_browser(profile: &Path, address: &str) -> Browser {
    let mut chromium = Command::from(prerequisite::command("chromium-headless-shell"));
    chromium.args(ARGUMENTS).arg(format!("--user-data-dir={}", profile.display())).arg(address);
    // The debugging port keeps headless Chromium running after the page loads.
    chromium.arg("--remote-debugging-port=0");
    chromium.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
    Browser(chromium.spawn().expect("failed to start Chromium"))
}

async fn handle_request(State(run): State<Arc<Run>>, method: Method, uri: Uri, body: String) -> Response {
    let path = uri.path();
    if let Some(asset) = asset::find(path) {
        return (
            [("Content-Type", asset.content_type), ("Cache-Control", asset::CACHE_CONTROL)],
            asset.bytes,
        )
            .into_response();
    }
    // Caching lets the browser reuse the compiled scripts.
    let script = [("Content-Type", "text/javascript"), ("Cache-Control", asset::CACHE_CONTROL)];
    let segments: Vec<&str> = path.trim_start_matches('/').split('/').collect();
    match (method, segments.as_slice()) {
        (Method::GET, ["frames"]) => Html(FRAMES).into_response(),
        (Method::GET, ["axe.js"]) => (script, run.axe.clone()).into_response(),
        (Method::GET, ["no-axe.js"]) => (script, NO_AXE).into_response(),
        (Method::GET, ["check.js"]) => (script, include_str!("../browser/check.js")).into_response(),
        (Method::GET, [view @ ("wide" | "phone"), number]) => {
            (headers(), Html(run.instrumented_page(view, number))).into_response()
        }
        (Method::POST, ["found", view, number]) => run.record_report(view, number, &body).into_response(),
        // Background requests from htmx.
        _ => StatusCode::NO_CONTENT.into_response(),
    }
}

/// Returns the production headers, relaxed to allow same-origin framing.
fn headers() -> HeaderMap {
    let product = HEADERS.iter().map(|(name, value)| {
        let value = value.replace("frame-ancestors 'none'", "frame-ancestors 'self'");
        (HeaderName::from_bytes(name.as_bytes()).unwrap(), HeaderValue::from_str(&value).unwrap())
    });
    product.collect()
}

impl Run {
    /// Completes once no report has arrived for [`SILENCE_MAX`], with the number of reports.
    async fn stalled(&self) -> usize {
        let reports = || self.problems.lock().len();
        loop {
            let before = reports();
            tokio::time::sleep(SILENCE_MAX).await;
            if reports() == before {
                return before;
            }
        }
    }

    /// Injects the test scripts into a page. The phone run uses the dark theme and skips axe for variants.
    fn instrumented_page(&self, view: &str, number: &str) -> String {
        let (name, html) = &self.pages[number.parse::<usize>().unwrap()];
        let is_variant = self
            .pages
            .iter()
            .any(|(other, _)| name.strip_prefix(other).is_some_and(|rest| rest.starts_with('-')));
        let axe = if view == "phone" && is_variant { "no-axe" } else { "axe" };
        let scripts =
            format!("<head><script src=\"/check.js\"></script><script src=\"/{axe}.js\" defer></script>");
        let html = html.replace("<head>", &scripts);
        if view == "phone" {
            html.replace("<html lang=\"en\">", "<html lang=\"en\" data-theme=\"dark\">")
        } else {
            html
        }
    }

    /// Records a report and returns the next URL, or an empty string after the last page.
    fn record_report(&self, view: &str, number: &str, body: &str) -> String {
        let number: usize = number.parse().unwrap();
        let (name, html) = &self.pages[number];
        let Report { mut elements, mut problems } = serde_json::from_str(body).unwrap();
        // Remove the two injected scripts, which follow `html` and `head`.
        elements.drain(2..4);
        let markup = parse(html);
        let markup = markup.descendants().filter(|node| node.is_element()).map(|node| node.tag_name().name());
        if !markup.eq(elements.iter().map(String::as_str)) {
            problems.push(format!("parsed DOM differs from the markup: {elements:?}"));
        }
        self.problems.lock().insert(format!("{name}, {view}"), problems);
        if number + 1 < self.pages.len() {
            return format!("/{view}/{}", number + 1);
        }
        self.done.add_permits(1);
        String::new()
    }
}
