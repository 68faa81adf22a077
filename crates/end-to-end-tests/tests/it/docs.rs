//! Runs the examples in the documentation, and checks that its reference lists are complete.

mod azure;
mod backup;
mod dev_vault;
pub(crate) mod examples;
mod google_cloud;
mod key_management;
mod key_providers;
mod rotation;
mod tasks;

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use dev_vault::DevVault;
use examples::{examples, examples_with_setup, run};
use hyperion_vault_audit::{Action, Outcome};
use hyperion_vault_fixtures::executable;
use hyperion_vault_fixtures::port::{free_port, reserve_ports};
use hyperion_vault_fixtures::prerequisite::{self, has, has_git_checkout};
use hyperion_vault_native::endpoints::ROUTES;
use tempfile::TempDir;
use tokio::time::Instant;

use crate::emulator::Emulator;
use crate::vault::{ADMIN, Vault};

const README_TOUR: (&str, &str) = ("README.md", "## Quick start");

/// Reads a file, given its path from the repository root.
pub(crate) fn document(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Runs a shell command and returns its standard output.
fn shell(line: &str) -> String {
    let output = Command::new("sh").args(["-c", line]).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Returns a `PATH` with the tested binary and the system directories.
fn path() -> String {
    let binary = crate::test_env::binary();
    let binaries = Path::new(&binary).parent().unwrap();
    format!("{}:/usr/local/bin:/usr/bin:/bin", binaries.display())
}

/// Starts a development server in `home`, runs the README's quick start against it, and leaves it running.
pub(crate) fn follow_quick_start(home: &Path) -> DevVault {
    follow_tours(home, &[README_TOUR])
}

/// Runs the tours against one development server, and asserts that Git ignores the files that they leave.
fn run_on_dev_server(tours: &[(&str, &str)]) {
    let home = TempDir::new().unwrap();
    let _vault = follow_tours(home.path(), tours);
    // The test itself created these entries.
    assert_git_ignores(home.path(), &["stdout", "stderr"]);
}

/// Starts a development server in `home`, and runs each `(page, section)` against it in order.
fn follow_tours(home: &Path, tours: &[(&str, &str)]) -> DevVault {
    let vault = DevVault::start(home);
    let path = path();
    let demo = home.join("demo");
    let variables = [
        ("VAULT_ADDR", vault.printed("address")),
        ("VAULT_TOKEN", vault.printed("token")),
        ("PATH", &path),
        ("DEMO", demo.to_str().unwrap()),
    ];
    for (page, section) in tours {
        std::fs::create_dir(&demo).unwrap();
        run(&examples_with_setup(&document(page), section), home, &variables);
        std::fs::remove_dir_all(&demo).unwrap();
    }
    vault
}

/// Runs a page's examples in `$DEMO`, and asserts that they leave no file beside that directory.
fn run_in_demo_directory(document: &str, section: &str, variables: &[(&str, &str)]) {
    let home = TempDir::new().unwrap();
    let (path, demo) = (path(), home.path().join("demo"));
    std::fs::create_dir(&demo).unwrap();
    let mut variables = variables.to_vec();
    variables.extend([("PATH", path.as_str()), ("DEMO", demo.to_str().unwrap())]);
    run(&examples_with_setup(document, section), home.path(), &variables);
    std::fs::remove_dir_all(&demo).unwrap();
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0, "the examples must stay in $DEMO");
}

/// Asserts that Git ignores the entries of `folder`, which may hold tokens, keys and data.
fn assert_git_ignores(folder: &Path, except: &[&str]) {
    if !has_git_checkout() {
        return;
    }
    let left =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut left: Vec<_> = left.filter(|name| !except.contains(&name.as_str())).collect();
    left.sort();
    let mut git = prerequisite::command("git");
    git.args(["check-ignore", "--no-index", "--"]).args(&left);
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let ignored = String::from_utf8(git.current_dir(root).output().unwrap().stdout).unwrap();
    assert_eq!(ignored.lines().collect::<Vec<_>>(), left);
}

#[test]
fn readme_tour_works() {
    run_on_dev_server(&[README_TOUR]);
}

/// The tours use distinct names, so a reader can follow all of them on one server.
#[test]
fn all_tours_work_on_one_server() {
    run_on_dev_server(&[
        README_TOUR,
        ("docs/guides/command-line.md", "## A tour"),
        ("docs/guides/layers-and-project-files.md", "## Example"),
        ("docs/concepts/mounts.md", "## Full paths"),
        ("docs/guides/transit.md", ""),
        ("docs/guides/pki.md", ""),
        ("docs/guides/run.md", "## Certificates"),
        ("docs/guides/totp.md", ""),
        ("docs/guides/identity-tokens.md", ""),
        ("docs/guides/second-factors.md", ""),
        ("docs/guides/ssh.md", ""),
        ("docs/guides/native-api-with-curl.md", ""),
        ("docs/guides/read-an-environment.md", "## Example"),
    ]);
}

#[test]
fn variables_change_as_the_guide_shows() {
    run_on_dev_server(&[("docs/guides/changing-variables.md", "## Example")]);
}

#[test]
fn a_scan_finds_a_value_as_the_guide_shows() {
    run_on_dev_server(&[("docs/guides/scan.md", "## Example")]);
}

#[test]
fn a_team_imports_and_exports_as_the_guide_shows() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let address = format!("http://{}", vault.address());
    let page = document("docs/guides/import-and-export.md");
    run_in_demo_directory(&page, "", &[("VAULT_ADDR", &address), ("VAULT_TOKEN", ADMIN)]);
}

#[test]
fn each_application_of_a_monorepo_gets_its_own_values() {
    run_on_dev_server(&[("docs/guides/monorepos-and-direnv.md", "## A monorepo")]);
}

#[test]
fn owners_run_a_project_as_the_guide_shows() {
    run_on_dev_server(&[("docs/guides/projects.md", ""), ("docs/guides/temporary-access.md", "")]);
}

#[test]
fn a_member_gets_access_as_the_guide_shows() {
    run_on_dev_server(&[("docs/guides/access-requests.md", "")]);
}

#[test]
fn a_change_is_approved_as_the_guide_shows() {
    run_on_dev_server(&[("docs/guides/approve-changes.md", "")]);
}

/// The transcript has the whole output of each block, including standard error.
#[test]
fn an_owner_shares_values_between_six_services() {
    let vault = Vault::start(&[("VAULT_READ_AUTH", "token")]);
    let address = format!("http://{}", vault.address());
    let page = format!("```sh\nexec 2>&1\n```\n{}", include_str!("docs/six_services.md"));
    run_in_demo_directory(&page, "", &[("VAULT_ADDR", &address), ("VAULT_TOKEN", ADMIN)]);
}

#[test]
fn delegated_tasks_work_and_grant_nothing_else() {
    run_on_dev_server(&[("docs/guides/delegation.md", "")]);
}

#[test]
fn approle_example_logs_in() {
    run_on_dev_server(&[("docs/guides/auth-methods.md", "## AppRole")]);
}

#[test]
fn guides_replace_a_ca() {
    if !has("curl") || !has("jq") {
        return;
    }
    run_on_dev_server(&[("docs/guides/pki.md", "## Create a CA"), ("docs/guides/replace-a-ca.md", "")]);
}

#[test]
fn dev_server_prints_only_working_commands() {
    if !has("curl") {
        return;
    }
    let home = TempDir::new().unwrap();
    let mut vault = DevVault::start(home.path());
    let created = shell(vault.printed("create"));
    assert!(created.contains(r#""value":"world""#), "{created}");
    assert_eq!(shell(vault.printed("read")), created);
    assert!(vault.printed("token").starts_with("hvt_"));
    let page = shell(&format!("curl -sS -L {}", vault.printed("web UI")));
    assert!(page.contains("/ui/sign-in"), "{page}");
    assert!(vault.printed("sign in").contains("/ui/sign-in#"));

    assert_eq!(vault.interrupt().code(), Some(0));
    assert_eq!(vault.output().lines().count(), 7, "{}", vault.output());
    let notice = "hyperion-vault: this build is unoptimized; for production or benchmarks, run \
                  `cargo install --locked --path crates/cli`\n";
    assert_eq!(vault.errors(), if cfg!(debug_assertions) { notice } else { "" });
}

#[test]
fn dev_server_keeps_token_and_secrets_across_restarts() {
    if !has("curl") {
        return;
    }
    let home = TempDir::new().unwrap();
    let mut first = DevVault::start(home.path());
    let created = shell(first.printed("create"));
    let path = first.printed("read").split_once("/v1/").unwrap().1.to_owned();
    assert_eq!(first.interrupt().code(), Some(0));

    let mut second = DevVault::start(home.path());
    assert_eq!(second.printed("token"), first.printed("token"));
    assert_eq!(shell(&format!("curl -sS {}/v1/{path}", second.printed("address"))), created);
    assert_ne!(second.printed("read"), first.printed("read"), "reusing the name would cause a conflict");
    shell(second.printed("create"));
    assert_eq!(second.interrupt().code(), Some(0));
}

#[test]
fn dev_server_files_are_private() {
    let home = TempDir::new().unwrap();
    let _vault = DevVault::start(home.path());
    let found = modes(&home.path().join("vault-dev"));
    assert!(found.iter().any(|(path, mode)| path.ends_with("master.key") && *mode == 0o600), "{found:?}");
    for (path, mode) in found {
        assert_eq!(mode, if path.is_dir() { 0o700 } else { 0o600 }, "{}", path.display());
    }
}

/// Regression test: `git add .` staged the master key.
#[test]
fn dev_server_names_its_directory_and_git_ignores_it() {
    for (has_other_files, staged) in
        [(false, ""), (true, "add 'vault-dev/.gitignore'\nadd 'vault-dev/notes'\n")]
    {
        let home = TempDir::new().unwrap();
        let dir = home.path().canonicalize().unwrap().join("vault-dev");
        let git = |words: &[&str]| {
            let output = prerequisite::command("git").args(words).current_dir(home.path()).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        git(&["init"]);
        if has_other_files {
            std::fs::create_dir(&dir).unwrap();
            std::fs::write(dir.join("notes"), "").unwrap();
        }
        let vault = DevVault::start(home.path());
        assert!(vault.printed("data").starts_with(dir.to_str().unwrap()));
        assert_eq!(git(&["add", "--dry-run", "vault-dev"]), staged);
    }
}

/// Returns the permissions of `path` and its descendants.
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
fn manual_setup_works() {
    if !(has("curl") && has("openssl")) {
        return;
    }
    let home = TempDir::new().unwrap();
    let all = examples(&document("docs/operations/manual-setup.md"), "## Start a node");
    let [prepare, start, query] = all.as_slice() else {
        panic!("expected three blocks: prepare, start, query")
    };
    let emulator = Emulator::start();
    let aws = format!(
        "## Create the keys\n{}{}",
        key_management::aws_setup(&emulator),
        document("docs/operations/manual-setup.md")
    );
    run(&examples(&aws, "## Create the keys"), home.path(), &[]);
    run(std::slice::from_ref(prepare), home.path(), &[]);

    let port = free_port().to_string();
    let commands = start.commands_with(&[("VAULT_API_PORT", &port)]);
    // With `exec`, killing the child kills the server instead of its shell.
    let commands = commands.replace("\nhyperion-vault ", &format!("\nexec {} ", executable::path()));
    let mut server = Server(
        Command::new("sh")
            .args(["-c", &commands])
            .envs(emulator.env())
            .current_dir(home.path())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
    );
    server.wait_for_listener(&port);
    let address = format!("https://localhost:{port}");
    run(std::slice::from_ref(query), home.path(), &[("VAULT_ADDR", &address)]);
    assert_git_ignores(home.path(), &[]);
}

/// Runs the examples of a page that starts three nodes on this machine.
fn on_three_nodes(page: &str, section: &str) {
    // The pages append the node's ID as the last digit of its ports.
    let [api, raft] = [reserve_ports(), reserve_ports()].map(|ports| ports.start / 10);
    let document = document(page)
        .replace("127.0.0.1:820", &format!("127.0.0.1:{api}"))
        .replace("127.0.0.1:830", &format!("127.0.0.1:{raft}"));
    run_in_demo_directory(&document, section, &[]);
}

/// Both calls start their search at the same block, so only the reservation separates them, as it does two processes.
#[test]
fn reserved_ports_are_not_handed_out_again() {
    let (first, second) = (reserve_ports(), reserve_ports());
    assert_eq!((first.start % 10, first.len()), (1, 9));
    assert!(!second.contains(&first.start), "{first:?} and {second:?}");
    assert!(!first.contains(&free_port()));
}

#[test]
fn three_node_cli_example_works() {
    if !has("curl") {
        return;
    }
    on_three_nodes("docs/operations/cluster-membership.md", "## Try it on one machine");
}

#[test]
fn migration_example_copies_secrets_and_roles() {
    if !has("curl") || !has("jq") {
        return;
    }
    let (old_home, new_home) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let (old, new) = (DevVault::start(old_home.path()), DevVault::start(new_home.path()));
    let url = |vault: &DevVault| vault.printed("address").to_owned();
    let post = |path: &str, body: &str| {
        let token = old.printed("token");
        shell(&format!(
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
    run(
        &examples(&document("docs/guides/migrate-from-original-hyperion-vault.md"), "## Copying"),
        new_home.path(),
        &variables,
    );
    for path in ["/v1/secrets/a/text", "/v1/secrets/a/login"] {
        let value = |vault: &DevVault| {
            shell(&format!("curl -sS -f {}{path} | jq -c '[.value, .username, .password]'", url(vault)))
        };
        assert_eq!(value(&old), value(&new));
    }
    let roles = shell(&format!(
        "curl -sS -f {}/v1/roles/reader -H 'Authorization: Bearer {}' | jq -c .permissions",
        url(&new),
        new.printed("token")
    ));
    assert_eq!(roles.trim(), r#"[{"action":"read","path":"a/*"}]"#);
}

#[test]
fn node_accepts_documented_certificate() {
    if !has("openssl") {
        return;
    }
    let home = TempDir::new().unwrap();
    run(
        &examples(&document("docs/concepts/clustering.md"), "## How nodes identify each other"),
        home.path(),
        &[],
    );
    let port = free_port().to_string();
    let start = |node_id: &str| {
        let mut command = Command::new(executable::path());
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
    node.wait_for_listener(&port);
}

struct Server(Child);

impl Server {
    fn wait_for_listener(&mut self, port: &str) {
        let started = Instant::now();
        while std::net::TcpStream::connect(format!("127.0.0.1:{port}")).is_err() {
            assert!(self.0.try_wait().unwrap().is_none(), "the server exited");
            assert!(started.elapsed() < Duration::from_secs(30), "the server did not start in time");
            #[expect(clippy::disallowed_methods, reason = "polls a child process")]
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
fn all_metrics_are_documented() {
    if !has("curl") {
        return;
    }
    let home = TempDir::new().unwrap();
    let vault = DevVault::start(home.path());
    let scrape = format!("curl -sS {}/metrics", vault.printed("address"));
    // A metric family appears after its first sample, which the first scrape provides.
    shell(&scrape);
    let metrics = shell(&scrape);
    let names: Vec<&str> = metrics.lines().filter_map(|line| line.strip_prefix("# HELP ")).collect();
    assert!(names.len() > 10, "{metrics}");
    let text = document("docs/operations/monitoring.md");
    for name in names.iter().filter_map(|line| line.split(' ').next()) {
        assert!(text.contains(&format!("`{name}")), "{name}");
    }
}

#[test]
fn all_audit_actions_and_outcomes_are_documented() {
    let text = document("docs/reference/audit-records.md");
    let actions = Action::ALL.iter().map(|action| action.as_str());
    for word in actions.chain(Outcome::ALL.iter().map(|outcome| outcome.as_str())) {
        assert!(text.contains(&format!("`{word}`")), "{word}");
    }
}

#[test]
fn all_endpoints_are_documented() {
    // The route table names every parameter `name`.
    let text = document("docs/reference/native-api.md")
        .replace("{address}", "{name}")
        .replace("{id}", "{name}")
        .replace("{provider}", "{name}");
    for route in &ROUTES {
        let row = format!("\n| `{} {}` |", route.method, route.path);
        let line = format!("\n{} {}\n", route.method, route.path);
        assert!(text.contains(&row) || text.contains(&line), "{line}");
    }
}

/// Returns the first code block in `language`.
pub(crate) fn block(document: &str, language: &str) -> String {
    let (_, after) = document.split_once(&format!("```{language}\n")).unwrap();
    after.split_once("```").unwrap().0.to_owned()
}
