//! What the documents say, done: the commands of the README and of the pages, run as they stand there against vaults that
//! were started as they say; and lists in the documents, held against the product.

mod backup;
mod dev_vault;
mod examples;
mod key_management;
mod rotation;

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use dev_vault::DevVault;
use examples::{examples, examples_with_setup, run};
use hyperion_vault_audit::{Action, Outcome};
use hyperion_vault_fixtures::port::free_port;
use hyperion_vault_fixtures::prerequisite::has;
use hyperion_vault_native::endpoints::ROUTES;
use tempfile::TempDir;
use tokio::time::Instant;

const README_TOUR: (&str, &str) = ("README.md", "## Five commands");

/// A document of the project, by its path from the root.
fn document(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// What a command line prints, pasted into a shell.
fn paste(line: &str) -> String {
    let output = Command::new("sh").args(["-c", line]).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Where the commands of the documents find the vault and the system's programs.
fn path() -> String {
    let binaries = Path::new(env!("CARGO_BIN_EXE_hyperion-vault")).parent().unwrap();
    format!("{}:/usr/local/bin:/usr/bin:/bin", binaries.display())
}

/// Runs tours, each a page and a section of it, one after the other against the same development vault.
fn run_against_a_dev_vault(tours: &[(&str, &str)]) {
    if !has("curl") {
        return;
    }
    let home = TempDir::new().unwrap();
    let vault = DevVault::start(home.path());
    let (path, demo) = (path(), home.path().join("demo"));
    let variables = [
        ("VAULT_ADDR", vault.printed("address")),
        ("VAULT_TOKEN", vault.printed("token")),
        ("PATH", &path),
        ("DEMO", demo.to_str().unwrap()),
    ];
    for (page, section) in tours {
        std::fs::create_dir_all(&demo).unwrap();
        run(&examples_with_setup(&document(page), section), home.path(), &variables);
    }
    // The output of the vault is the tests' own, and so is the folder where a tour doesn't ask for one.
    assert_git_passes_over(home.path(), &["stdout", "stderr", "demo"]);
}

/// Runs the examples of a page that works in a folder of its own, and sees that its last commands remove it.
fn run_in_a_demo_folder(document: &str, section: &str, variables: &[(&str, &str)]) {
    let home = TempDir::new().unwrap();
    let (path, demo) = (path(), home.path().join("demo"));
    std::fs::create_dir(&demo).unwrap();
    let mut variables = variables.to_vec();
    variables.extend([("PATH", path.as_str()), ("DEMO", demo.to_str().unwrap())]);
    run(&examples_with_setup(document, section), home.path(), &variables);
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0, "the last commands clean up");
}

/// What is left in `folder`, but for some names, git would not take into a clone: these are tokens, keys and data.
fn assert_git_passes_over(folder: &Path, but_for: &[&str]) {
    let left =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut left: Vec<_> = left.filter(|name| !but_for.contains(&name.as_str())).collect();
    left.sort();
    let mut ask = Command::new("git");
    ask.args(["check-ignore", "--no-index", "--"]).args(&left);
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let ignored = String::from_utf8(ask.current_dir(root).output().unwrap().stdout).unwrap();
    assert_eq!(ignored.lines().collect::<Vec<_>>(), left);
}

#[test]
fn the_tour_of_the_readme_runs_as_it_is_written() {
    run_against_a_dev_vault(&[README_TOUR]);
}

/// Each uses names of its own, so that a reader can go from one to the next.
#[test]
fn the_tours_of_the_pages_run_after_that_of_the_readme_on_the_same_vault() {
    run_against_a_dev_vault(&[
        README_TOUR,
        ("docs/cli.md", "## A tour"),
        ("docs/import.md", "## Try it"),
        ("docs/api-examples.md", ""),
    ]);
}

#[test]
fn what_a_development_vault_prints_works_when_pasted_and_is_all_it_prints() {
    if !has("curl") {
        return;
    }
    let home = TempDir::new().unwrap();
    let mut vault = DevVault::start(home.path());
    let created = paste(vault.printed("create"));
    assert!(created.contains(r#""value":"world""#), "{created}");
    assert_eq!(paste(vault.printed("read")), created);
    assert!(vault.printed("token").starts_with("hvt_"));
    let page = paste(&format!("curl -sS -L {}", vault.printed("page")));
    assert!(page.contains("/ui/sign-in"), "{page}");
    assert!(vault.printed("sign in").contains("/ui/sign-in#"));

    assert_eq!(vault.interrupt().code(), Some(0));
    assert_eq!(vault.output().lines().count(), 6, "{}", vault.output());
    assert_eq!(vault.errors(), "");
}

#[test]
fn a_second_start_on_the_same_directory_has_the_same_token_and_the_same_secrets() {
    if !has("curl") {
        return;
    }
    let home = TempDir::new().unwrap();
    let mut first = DevVault::start(home.path());
    let created = paste(first.printed("create"));
    let path = first.printed("read").split_once("/v1/").unwrap().1.to_owned();
    assert_eq!(first.interrupt().code(), Some(0));

    let mut second = DevVault::start(home.path());
    assert_eq!(second.printed("token"), first.printed("token"));
    assert_eq!(paste(&format!("curl -sS {}/v1/{path}", second.printed("address"))), created);
    assert_ne!(second.printed("read"), first.printed("read"), "the next create line would be a conflict");
    paste(second.printed("create"));
    assert_eq!(second.interrupt().code(), Some(0));
}

#[test]
fn only_its_owner_can_read_what_a_development_vault_writes() {
    let home = TempDir::new().unwrap();
    let _vault = DevVault::start(home.path());
    let found = modes(&home.path().join("vault-dev"));
    assert!(found.iter().any(|(path, mode)| path.ends_with("master.key") && *mode == 0o600), "{found:?}");
    for (path, mode) in found {
        assert_eq!(mode, if path.is_dir() { 0o700 } else { 0o600 }, "{}", path.display());
    }
}

/// The directory and all below it, with their permissions.
fn modes(path: &Path) -> Vec<(PathBuf, u32)> {
    let metadata = std::fs::metadata(path).unwrap();
    let mut found = vec![(path.to_owned(), metadata.permissions().mode() & 0o777)];
    if metadata.is_dir() {
        for entry in std::fs::read_dir(path).unwrap() {
            found.extend(modes(&entry.unwrap().path()));
        }
    }
    found
}

#[test]
fn the_production_start_runs_as_it_is_written() {
    if !(has("curl") && has("openssl")) {
        return;
    }
    let home = TempDir::new().unwrap();
    let all = examples(&document("docs/production.md"), "## Start a node");
    let [prepare, start, ask] = all.as_slice() else { panic!("three blocks: prepare, start, ask") };
    run(std::slice::from_ref(prepare), home.path(), &[]);

    let port = free_port().to_string();
    let commands = start.commands_with(&[("VAULT_API_PORT", &port)]);
    // `exec`, so that what is killed in the end is the vault and not the shell before it.
    let commands =
        commands.replace("\nhyperion-vault ", concat!("\nexec ", env!("CARGO_BIN_EXE_hyperion-vault"), " "));
    let mut server = Server(
        Command::new("sh")
            .args(["-c", &commands])
            .current_dir(home.path())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
    );
    server.wait_until_it_listens(&port);
    let address = format!("https://localhost:{port}");
    run(std::slice::from_ref(ask), home.path(), &[("VAULT_ADDR", &address)]);
    assert_git_passes_over(home.path(), &[]);
}

#[test]
fn three_nodes_come_from_pasting_requests() {
    if !has("curl") {
        return;
    }
    on_three_nodes("docs/three-nodes.md", "## With curl");
}

/// Runs the examples of a page that starts three nodes on this machine.
fn on_three_nodes(page: &str, section: &str) {
    let [api, raft] = free_decades();
    let document = document(page)
        .replace("127.0.0.1:820", &format!("127.0.0.1:{api}"))
        .replace("127.0.0.1:830", &format!("127.0.0.1:{raft}"));
    run_in_a_demo_folder(&document, section, &[]);
}

#[test]
fn three_nodes_come_from_pasting_commands() {
    if !has("curl") {
        return;
    }
    on_three_nodes("docs/three-nodes.md", "## With the command line");
}

#[test]
fn secrets_and_roles_are_copied_as_the_document_says() {
    if !has("curl") || !has("jq") {
        return;
    }
    let (old_home, new_home) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let (old, new) = (DevVault::start(old_home.path()), DevVault::start(new_home.path()));
    let url = |vault: &DevVault| vault.printed("address").to_owned();
    let post = |path: &str, body: &str| {
        let token = old.printed("token");
        paste(&format!(
            "curl -sS -f {}{path} -H 'Authorization: Bearer {token}' -H 'Content-Type: application/json' -d '{body}'",
            url(&old)
        ))
    };
    post("/v1/secrets", r#"{"name": "a/text", "kind": "manual", "value": "line\\nand \"quotes\""}"#);
    post(
        "/v1/secrets",
        r#"{"name": "a/login", "kind": "automatic", "username": "app", "rotation_interval_secs": 86400}"#,
    );
    post("/v1/roles", r#"{"name": "reader", "permissions": [{"action": "read", "path": "a/*"}]}"#);
    let variables = [
        ("OLD", url(&old)),
        ("NEW", url(&new)),
        ("OLD_TOKEN", old.printed("token").to_owned()),
        ("NEW_TOKEN", new.printed("token").to_owned()),
    ];
    let variables = variables.each_ref().map(|(name, value)| (*name, value.as_str()));
    run(&examples(&document("docs/migration.md"), "## Copying"), new_home.path(), &variables);
    for path in ["/v1/secrets/a/text", "/v1/secrets/a/login"] {
        let material = |vault: &DevVault| {
            paste(&format!("curl -sS -f {}{path} | jq -c '[.value, .username, .password]'", url(vault)))
        };
        assert_eq!(material(&old), material(&new));
    }
    let roles = paste(&format!(
        "curl -sS -f {}/v1/roles/reader -H 'Authorization: Bearer {}' | jq -c .permissions",
        url(&new),
        new.printed("token")
    ));
    assert_eq!(roles.trim(), r#"[{"action":"read","path":"a/*"}]"#);
}

#[test]
fn a_node_takes_the_certificate_that_the_clustering_document_makes() {
    if !has("openssl") {
        return;
    }
    let home = TempDir::new().unwrap();
    run(&examples(&document("docs/clustering.md"), "## How nodes identify each other"), home.path(), &[]);
    let port = free_port().to_string();
    let start = |node_id: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_hyperion-vault"));
        command.arg("server").current_dir(home.path()).env_clear().envs([
            ("NODE_ID", node_id),
            ("VAULT_PEERS", &format!("1=127.0.0.1:{},2=127.0.0.1:{}", free_port(), free_port())),
            ("VAULT_RAFT_TLS_CERT", "node2.crt"),
            ("VAULT_RAFT_TLS_KEY", "node2.key"),
            ("VAULT_RAFT_TLS_CA", "ca.crt"),
            ("VAULT_KMS_MODE", "local"),
            ("VAULT_LOCAL_MASTER_KEY", "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="),
            ("VAULT_API_LISTEN", &format!("127.0.0.1:{port}")),
        ]);
        command.stdout(Stdio::null()).stderr(Stdio::piped());
        command
    };
    let other = start("1").output().unwrap();
    let refusal = String::from_utf8(other.stderr).unwrap();
    assert!(refusal.contains("must carry the DNS name node-1.hyperion-vault.internal"), "{refusal}");
    let mut node = Server(start("2").stderr(Stdio::null()).spawn().unwrap());
    node.wait_until_it_listens(&port);
}

/// All but the last digit of two times three ports, which end in 1, 2 and 3 and were free a moment ago. Below those
/// that the system gives to whoever asks for any.
fn free_decades() -> [u16; 2] {
    let free = |port: u16| std::net::TcpListener::bind(("127.0.0.1", port)).is_ok();
    let first = 1_100 + u16::try_from(std::process::id() % 1_000).unwrap();
    let mut decades = (first..first + 1_000).filter(|decade| (1..=3).all(|node| free(decade * 10 + node)));
    [decades.next().unwrap(), decades.next().unwrap()]
}

struct Server(Child);

impl Server {
    fn wait_until_it_listens(&mut self, port: &str) {
        let begun = Instant::now();
        while std::net::TcpStream::connect(format!("127.0.0.1:{port}")).is_err() {
            assert!(self.0.try_wait().unwrap().is_none(), "the vault ended");
            assert!(begun.elapsed() < Duration::from_secs(30), "the vault doesn't start");
            #[expect(clippy::disallowed_methods, reason = "a test that waits for a process")]
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn every_metric_stands_in_its_document() {
    if !has("curl") {
        return;
    }
    let home = TempDir::new().unwrap();
    let vault = DevVault::start(home.path());
    let ask = format!("curl -sS {}/metrics", vault.printed("address"));
    // A family shows once it has been counted in: the second answer counts the first request.
    paste(&ask);
    let metrics = paste(&ask);
    let names: Vec<&str> = metrics.lines().filter_map(|line| line.strip_prefix("# HELP ")).collect();
    assert!(names.len() > 10, "{metrics}");
    let text = document("docs/monitoring.md");
    for name in names.iter().filter_map(|line| line.split(' ').next()) {
        assert!(text.contains(&format!("`{name}")), "{name}");
    }
}

#[test]
fn every_word_of_the_audit_log_stands_in_its_document() {
    let text = document("docs/audit.md");
    let actions = Action::ALL.iter().map(|action| action.as_str());
    for word in actions.chain(Outcome::ALL.iter().map(|outcome| outcome.as_str())) {
        assert!(text.contains(&format!("`{word}`")), "{word}");
    }
}

#[test]
fn every_endpoint_stands_in_the_api_document() {
    // The routes call every parameter `name`.
    let text = document("docs/api.md").replace("{address}", "{name}").replace("{id}", "{name}");
    for route in &ROUTES {
        let row = format!("\n| `{} {}` |", route.method, route.path);
        assert!(text.contains(&row), "{row}");
    }
}

/// The first block of `language`.
fn block(document: &str, language: &str) -> String {
    let (_, after) = document.split_once(&format!("```{language}\n")).unwrap();
    after.split_once("```").unwrap().0.to_owned()
}
