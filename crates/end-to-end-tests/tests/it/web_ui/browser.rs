//! Drives Chromium with the DevTools protocol: NUL-terminated JSON messages over a pair of pipes
//! (<https://chromedevtools.github.io/devtools-protocol/>).

use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyperion_vault_fixtures::prerequisite::require_program;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::Instant;

/// Passes the pipes as file descriptors 3 and 4. `timeout` kills the browser if a test hangs, but leaves time for
/// a long crawl.
///
/// The headless shell is Chromium without its own user interface, and takes less than half of the CPU time. Unlike the
/// full browser, it has no back/forward cache by default. Pages are too short-lived to repay optimizing their scripts.
const LAUNCH: &str = "exec timeout 600 chromium-headless-shell --enable-bfcache --js-flags=--max-opt=1 \
    --no-sandbox --disable-gpu --disable-dev-shm-usage \
    --no-first-run --disable-background-networking --disable-component-update --disable-default-apps --disable-sync \
    --no-proxy-server --host-resolver-rules='MAP vault.test 127.0.0.1' \
    --remote-debugging-pipe --user-data-dir=\"$1/profile\" about:blank 3<\"$1/in\" 4>\"$1/out\"";
/// A name for the loopback address. Unlike the address itself, it is not a secure context over plain HTTP.
pub(super) const INSECURE_HOST: &str = "vault.test";
/// Long enough for a page to load on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(20);
const ROUND_TRIP: Duration = Duration::from_millis(200);
/// Whether the page's scripts have run, and htmx has attached its handlers to the content that it last swapped in.
const IS_READY: &str = "document.readyState === 'complete' && !document.querySelector('.htmx-added')";

pub(super) struct Browser {
    child: Child,
    commands: File,
    responses: BufReader<File>,
    last_id: u64,
    session: Option<String>,
    events: Vec<Value>,
    _home: TempDir,
}

impl Browser {
    /// Launches the browser and opens one tab with the given viewport size.
    pub(super) fn start(width: u32, height: u32) -> Browser {
        require_program("chromium-headless-shell");
        let home = TempDir::new().unwrap();
        let pipes = ["in", "out"].map(|name| home.path().join(name));
        assert!(Command::new("mkfifo").args(&pipes).status().unwrap().success());
        let mut shell = Command::new("sh");
        shell.args(["-c", LAUNCH, "sh"]).arg(home.path());
        let child = shell.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        // Opening a FIFO blocks until its other end is open, so use the same order as the shell.
        let commands = OpenOptions::new().write(true).open(&pipes[0]).unwrap();
        let responses = BufReader::new(File::open(&pipes[1]).unwrap());
        let mut browser = Browser {
            child,
            commands,
            responses,
            last_id: 0,
            session: None,
            events: Vec::new(),
            _home: home,
        };
        // The full browser grants this to every page.
        browser.call("Browser.grantPermissions", json!({"permissions": ["clipboardSanitizedWrite"]}));
        let target = browser.call("Target.createTarget", json!({"url": "about:blank"}))["targetId"].clone();
        let attached = browser.call("Target.attachToTarget", json!({"targetId": target, "flatten": true}));
        browser.session = Some(attached["sessionId"].as_str().unwrap().to_owned());
        let size = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600});
        browser.call("Emulation.setDeviceMetricsOverride", size);
        browser.call("Emulation.setFocusEmulationEnabled", json!({"enabled": true}));
        browser
    }

    /// Sends a command and waits for its response.
    pub(super) fn call(&mut self, method: &str, parameters: Value) -> Value {
        match self.send_request(method, parameters) {
            Ok(result) => result,
            Err(error) => panic!("{method}: {error}"),
        }
    }

    fn send_request(&mut self, method: &str, parameters: Value) -> Result<Value, Value> {
        self.last_id += 1;
        let mut message = json!({"id": self.last_id, "method": method, "params": parameters});
        if let Some(session) = &self.session {
            message["sessionId"] = json!(session);
        }
        self.commands.write_all(format!("{message}\0").as_bytes()).unwrap();
        loop {
            let mut response = Vec::new();
            self.responses.read_until(0, &mut response).unwrap();
            assert!(
                response.pop().is_some(),
                "Chromium crashed, reached its time limit, or is not installed (run `cargo xtask setup`)"
            );
            let response: Value = serde_json::from_slice(&response).unwrap();
            if response["id"] == self.last_id {
                return if response["error"].is_null() {
                    Ok(response["result"].clone())
                } else {
                    Err(response["error"].clone())
                };
            }
            self.events.push(response);
        }
    }

    /// Returns the events that arrived before the last response.
    pub(super) fn take_events(&mut self) -> Vec<Value> {
        std::mem::take(&mut self.events)
    }

    pub(super) fn open(&mut self, url: &str) {
        self.call("Page.navigate", json!({"url": url}));
        self.wait_for("document.readyState === 'complete' && location.href !== 'about:blank'");
    }

    pub(super) fn disable_scripts(&mut self) {
        self.call("Emulation.setScriptExecutionDisabled", json!({"value": true}));
    }

    /// Evaluates a JavaScript expression. Returns null if a navigation interrupts it.
    pub(super) fn eval(&mut self, expression: &str) -> Value {
        // Clipboard access requires a user gesture.
        let parameters = json!({"expression": expression, "returnByValue": true, "awaitPromise": true, "userGesture": true});
        let Ok(response) = self.send_request("Runtime.evaluate", parameters) else { return Value::Null };
        response["result"]["value"].clone()
    }

    /// Captures the viewport as a PNG, without scrollbars.
    pub(super) fn screenshot(&mut self) -> Vec<u8> {
        self.call("Emulation.setScrollbarsHidden", json!({"hidden": true}));
        let result = self.call("Page.captureScreenshot", json!({"format": "png"}));
        STANDARD.decode(result["data"].as_str().unwrap()).unwrap()
    }

    /// Waits until an expression is true.
    pub(super) fn wait_for(&mut self, expression: &str) {
        let started = Instant::now();
        while self.eval(expression) != true {
            if started.elapsed() > TIMEOUT {
                let page = self.eval("location.href + '\\n' + document.body.innerText");
                panic!("timed out waiting for {expression} at {}", page.as_str().unwrap_or_default());
            }
            #[expect(clippy::disallowed_methods, reason = "the test polls an external process")]
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    pub(super) fn wait_for_text(&mut self, text: &str) {
        self.wait_for(&format!("document.body.innerText.includes({})", json!(text)));
    }

    /// Clicks the first visible control labelled `name`, falling back to a prefix match. Waits for the page to load,
    /// because a button does nothing until its dialog has been parsed.
    pub(super) fn click(&mut self, name: &str) {
        self.with_control("a, button, summary, label", name, "it.click()");
    }

    /// Clicks a submit button twice. The second click comes after the first has reached the server, but before its response
    /// has crossed a [slow network](Browser::delay_network).
    pub(super) fn double_click(&mut self, name: &str) {
        let measure = "it.scrollIntoView({block: 'center'}), window.box = it.getBoundingClientRect()";
        self.with_control("form button:not([type=button])", name, measure);
        let [x, y] = ["box.x + box.width / 2", "box.y + box.height / 2"].map(|center| self.eval(center));
        for count in [1, 2] {
            for kind in ["mousePressed", "mouseReleased"] {
                let event = json!({"type": kind, "x": x, "y": y, "button": "left", "clickCount": count});
                self.call("Input.dispatchMouseEvent", event);
            }
            #[expect(clippy::disallowed_methods, reason = "the time between two clicks")]
            std::thread::sleep(ROUND_TRIP / 4);
        }
    }

    pub(super) fn delay_network(&mut self) {
        self.call("Network.enable", json!({}));
        let conditions = json!({"offline": false, "latency": ROUND_TRIP.as_millis(),
            "downloadThroughput": -1, "uploadThroughput": -1});
        self.call("Network.emulateNetworkConditions", conditions);
    }

    /// Reloads the page, and agrees to submit its form again if it has one.
    pub(super) fn reload(&mut self) {
        self.wait_for(&format!("{IS_READY} && (window.isOld = true)"));
        self.call("Page.reload", json!({}));
        self.wait_for(&format!("{IS_READY} && !window.isOld"));
    }

    /// Evaluates `expression`, in which `it` is the first visible match of `selector` that is labelled `name`.
    fn with_control(&mut self, selector: &str, name: &str, expression: &str) {
        let found = format!(
            "(() => {{ const name = {}; const all = [...document.querySelectorAll('{selector}')]; \
             const of = (it) => (it.getAttribute('aria-label') ?? it.innerText).replace(/\\s+/g, ' ').trim(); \
             const it = all.find((it) => of(it) === name && it.checkVisibility()) \
             ?? all.find((it) => of(it).startsWith(name) && it.checkVisibility()); \
             if (it) {expression}; return !!it }})()",
            json!(name)
        );
        self.wait_for(&format!("{IS_READY} && {found}"));
    }

    /// Replaces the content of a field with `text`. Waits for the page to load, because its scripts miss earlier input.
    pub(super) fn fill(&mut self, selector: &str, text: &str) {
        let selector = json!(selector);
        let found = format!(
            "(() => {{ const it = document.querySelector({selector}); it?.focus(); it?.select?.(); return !!it }})()"
        );
        self.wait_for(&format!("{IS_READY} && {found}"));
        self.call("Input.insertText", json!({"text": text}));
    }

    pub(super) fn paste(&mut self) {
        self.call("Input.dispatchKeyEvent", json!({"type": "rawKeyDown", "commands": ["paste"]}));
    }

    pub(super) fn press(&mut self, key: &str) {
        let (code, text) = match key {
            "Enter" => (13, "\r"),
            "Tab" => (9, ""),
            "Escape" => (27, ""),
            letter => (u32::from(letter.to_uppercase().as_bytes()[0]), letter),
        };
        let down = if text.is_empty() { "rawKeyDown" } else { "keyDown" };
        for kind in [down, "keyUp"] {
            let mut event = json!({"type": kind, "key": key, "windowsVirtualKeyCode": code});
            if kind == "keyDown" {
                event["text"] = json!(text);
            }
            self.call("Input.dispatchKeyEvent", event);
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
