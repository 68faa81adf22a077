//! Loads every sample in Chromium at desktop and phone sizes. Checks for accessibility violations, horizontal overflow,
//! CSP violations and differences between the markup and the parsed DOM.

use std::collections::HashMap;
use std::path::Path;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri};
use axum::response::{Html, IntoResponse, Response};
use hyperion_vault_web::{HEADERS, asset};
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::sync::Semaphore;

use super::markup::parse;
use super::samples;

const AXE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/tools/axe/node_modules/axe-core/axe.min.js");
/// Replaces axe for variants of a page that is already checked.
const NO_AXE: &str = "const axe = { run: async () => ({ violations: [] }) }";
/// Tests both viewport sizes concurrently, each in an iframe.
const FRAMES: &str = "<!DOCTYPE html><iframe width=1280 height=800 src=/wide/0></iframe>\
    <iframe width=360 height=740 src=/phone/0></iframe>";
/// Generous limit, intended only to detect a hung browser.
const PATIENCE: Duration = Duration::from_secs(110);

const ARGUMENTS: &[&str] = &[
    "--headless=new",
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
struct Told {
    elements: Vec<String>,
    found: Vec<String>,
}

/// The pages to visit and the problems found in each.
struct Run {
    pages: Vec<(&'static str, String)>,
    found: Mutex<HashMap<String, Vec<String>>>,
    /// Gains a permit when an iframe finishes.
    done: Semaphore,
}

/// Loads about 130 pages, which takes at least 10 seconds.
#[tokio::test(flavor = "multi_thread")]
async fn every_page_is_for_everybody() {
    let samples = samples::all(&|text| text.to_owned());
    // Skip fragments and the page that redirects immediately.
    let pages =
        samples.iter().filter(|sample| !sample.name.contains("fragment") && sample.name != "01-onward");
    let pages = pages.map(|sample| (sample.name, sample.render().unwrap().as_str().to_owned())).collect();
    let run = Arc::new(Run { pages, found: Mutex::default(), done: Semaphore::new(0) });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}/frames", listener.local_addr().unwrap());
    let router = Router::new().fallback(answer).with_state(Arc::clone(&run));
    let server = tokio::spawn(async move { axum::serve(listener, router).await });
    let profile = tempfile::tempdir().unwrap();
    let mut browser = browser(profile.path(), &address);
    tokio::select! {
        done = run.done.acquire_many(2) => drop(done.unwrap()),
        ended = browser.wait() => panic!("chromium ended by itself: {ended:?}"),
        () = tokio::time::sleep(PATIENCE) => panic!("chromium hangs after {} pages", run.found.lock().unwrap().len()),
    }
    browser.kill().await.unwrap();
    server.abort();
    let found = run.found.lock().unwrap();
    assert_eq!(found.len(), 2 * run.pages.len());
    let found: Vec<_> = found
        .iter()
        .flat_map(|(page, found)| found.iter().map(move |what| format!("{page}: {what}")))
        .collect();
    assert!(found.is_empty(), "{}", found.join("\n\n"));
}

/// The samples that the documents show, and the names of their pictures.
const PICTURES: [(&str, &str); 1] = [("02-secrets", "page.png")];
const DOCUMENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/images");

#[tokio::test(flavor = "multi_thread")]
#[ignore = "writes files of the documents: cargo xtask pictures"]
async fn the_pictures_of_the_documents() {
    let samples = samples::all(&|text| text.to_owned());
    for (name, file) in PICTURES {
        let sample = samples.iter().find(|sample| sample.name == name).unwrap();
        let html = sample.render().unwrap().as_str().to_owned();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}/", listener.local_addr().unwrap());
        let answer = |uri: Uri| async move {
            match asset::find(uri.path()) {
                Some(asset) => ([("Content-Type", asset.content_type)], asset.bytes).into_response(),
                None => Html(html).into_response(),
            }
        };
        let server = tokio::spawn(async move { axum::serve(listener, Router::new().fallback(answer)).await });
        let profile = tempfile::tempdir().unwrap();
        let picture = format!("--screenshot={DOCUMENTS}/{file}");
        let mut chromium = chromium(profile.path(), &address);
        let done = chromium.args([&picture, "--window-size=1280,760", "--hide-scrollbars"]).status().await;
        assert!(done.unwrap().success());
        server.abort();
    }
}

fn browser(profile: &Path, address: &str) -> Child {
    // Without a way to be debugged it doesn't stay.
    let mut chromium = chromium(profile, address);
    chromium
        .arg("--remote-debugging-port=0")
        .spawn()
        .expect("chromium is missing: cargo xtask setup installs it")
}

fn chromium(profile: &Path, address: &str) -> Command {
    let mut chromium = Command::new("chromium");
    chromium.args(ARGUMENTS).arg(format!("--user-data-dir={}", profile.display())).arg(address);
    chromium.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    chromium
}

async fn answer(State(run): State<Arc<Run>>, method: Method, uri: Uri, body: String) -> Response {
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
    let words: Vec<&str> = path.trim_start_matches('/').split('/').collect();
    match (method, words.as_slice()) {
        (Method::GET, ["frames"]) => Html(FRAMES).into_response(),
        (Method::GET, ["axe.js"]) => {
            (script, std::fs::read(AXE).expect("cargo xtask setup installs axe")).into_response()
        }
        (Method::GET, ["no-axe.js"]) => (script, NO_AXE).into_response(),
        (Method::GET, ["check.js"]) => (script, include_str!("../browser/check.js")).into_response(),
        (Method::GET, [view @ ("wide" | "phone"), number]) => {
            (headers(), Html(run.shown(view, number))).into_response()
        }
        (Method::POST, ["found", view, number]) => run.note(view, number, &body).into_response(),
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
    /// Injects the test scripts into a page. The phone run uses the dark theme and skips axe for variants.
    fn shown(&self, view: &str, number: &str) -> String {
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
    fn note(&self, view: &str, number: &str, told: &str) -> String {
        let number: usize = number.parse().unwrap();
        let (name, html) = &self.pages[number];
        let Told { mut elements, mut found } = serde_json::from_str(told).unwrap();
        // Remove the two injected scripts, which follow `html` and `head`.
        elements.drain(2..4);
        let written = parse(html);
        let written =
            written.descendants().filter(|node| node.is_element()).map(|node| node.tag_name().name());
        if !written.eq(elements.iter().map(String::as_str)) {
            found.push(format!("the browser reads other elements than were written: {elements:?}"));
        }
        self.found.lock().unwrap().insert(format!("{name}, {view}"), found);
        if number + 1 < self.pages.len() {
            return format!("/{view}/{}", number + 1);
        }
        self.done.add_permits(1);
        String::new()
    }
}
