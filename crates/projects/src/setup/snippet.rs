//! Writes the instructions and the snippet that complete a setup at the provider: a CI job, a pod's spec, a login
//! command or a list of redirect URIs.
//!
//! Only answers that mean nothing special in a shell or in YAML are inserted, such as those of the style `Word`.

use hyperion_vault_app::access::client_setup::ClientSetup;
use hyperion_vault_core::push::{Destination, Platform};
use hyperion_vault_core::server_ca::{CaFingerprint, FINGERPRINT_VARIABLE, login_command};
use hyperion_vault_core::setup::PUSH_TO;
use hyperion_vault_core::shell::ShellCommand;

use super::recipe::{POD_AUDIENCE, redirect_uris};
use super::trigger::Trigger;
use super::{Answers, Provider};

const REPLACE_COMMAND: &str = "Replace ./deploy with your command.";
/// There is no public download, so the user must name a release.
const FROM_RELEASE: &str = r#"  : "${HYPERION_VAULT_RELEASE:?set this CI variable to the URL of a release}"
  curl -sSfL "$HYPERION_VAULT_RELEASE/install.sh" | sh -s -- --from "$HYPERION_VAULT_RELEASE""#;
const NEEDS_RELEASE: &str = " Unless the runner has hyperion-vault, host the output of `cargo xtask package` and set the \
    CI variable HYPERION_VAULT_RELEASE to its URL. A vault with HTTPS and VAULT_SERVE_CLIENT=true prints a job that \
    needs neither.";
const RUNNERS_REFUSED: &str = " Warning: hosted runners have no fixed address, so the server's IP allowlist, \
    VAULT_ALLOWED_IPS, will refuse them. Use a runner at an allowed address, or set VAULT_READ_AUTH=token on every \
    node and then add 0.0.0.0/0 to the list.";

/// `KUBECONFIG` is a path, and a CI secret is text. A pipe leaves no file on the runner.
const READ_KUBECONFIG: &str = "printenv KUBECONFIG_TEXT | KUBECONFIG=/dev/stdin";
const KUBECONFIG_ADVICE: &str = "Store the output of `kubectl config view --minify --flatten`, for an account that may \
    write the Secret, as KUBECONFIG_TEXT among the secrets of your CI. To replace pods after a change, add --restart \
    deployment/NAME to the push.";

/// A job keeps its token in a variable, so that even a killed job leaves nothing on the runner. This revokes the token
/// when the shell exits, without changing the job's result.
const REVOKE_ON_EXIT: &str =
    "trap 'hyperion-vault write auth/token/revoke-self keep_shares=true || true' EXIT";

const GITHUB_PREVIEW_EVENTS: &str = "on:
  pull_request:
    types: [opened, reopened, synchronize, closed]
concurrency: ${{ github.workflow }}-${{ github.event.number }}
";
/// The jobs that create and delete a preview. GitLab runs `delete-preview` when the merge request is merged or closed.
/// The branch and the artifacts of other jobs may be gone by then, so that job uses neither.
const GITLAB_PREVIEW_JOBS: &str = "preview:
  extends: .preview
  environment:
    name: preview/$CI_COMMIT_REF_SLUG
    on_stop: delete-preview
delete-preview:
  extends: .preview
  needs: []
  when: manual
  allow_failure: true
  variables:
    GIT_STRATEGY: none
    PREVIEW_ACTION: closed
  environment:
    name: preview/$CI_COMMIT_REF_SLUG
    action: stop
";

/// What a workload reads.
#[derive(Clone, Copy)]
pub enum WorkloadSource<'a> {
    Folder(&'a str),
    Environment { project: &'a str, name: &'a str },
}

impl<'a> WorkloadSource<'a> {
    /// Returns the options with which `hyperion-vault run` reads this source.
    fn options(self) -> Vec<(&'static str, &'a str)> {
        match self {
            WorkloadSource::Folder(folder) => vec![("--all", folder)],
            WorkloadSource::Environment { project, name } => vec![("--in", project), ("-e", name)],
        }
    }
}

/// Returns the instructions and the snippet.
pub fn for_answers(answers: &Answers, source: WorkloadSource<'_>, clients: &ClientSetup) -> (String, String) {
    let [url, path, role] = ["vault_url", "path", "login_role"].map(|key| answers.get(key));
    let ca = clients.ca_fingerprint();
    let login = login_command(if url.is_empty() { "URL" } else { url }, ca);
    match answers.provider() {
        Provider::GitHub | Provider::GitLab => deployment(answers, source, clients),
        Provider::Kubernetes => (
            "Add this to the pod's spec. Its image needs hyperion-vault. Replace IMAGE and ./app with your own.".to_owned(),
            pod(answers.get("service_account"), [url, path, role], source, ca),
        ),
        Provider::Ldap => (
            "The directory has found the sample user. People sign in to the web UI, or with this command.".to_owned(),
            format!("{}\n", login.literal("--method ldap").option("--mount", path).literal("--username NAME")),
        ),
        Provider::SingleSignOn => (
            format!("Allow these redirect URIs at the provider. People then sign in to the web UI, or with {login}."),
            redirect_uris(answers).join("\n") + "\n",
        ),
    }
}

/// What a CI job does once it has logged in, and when it runs.
struct Task {
    name: &'static str,
    script: String,
    /// Lines of YAML, each after a line break.
    variables: String,
    /// What the user must do to complete the job.
    advice: String,
    trigger: Trigger,
}

fn deployment(answers: &Answers, source: WorkloadSource<'_>, clients: &ClientSetup) -> (String, String) {
    let command = |name| {
        let options = source.options().into_iter();
        options.fold(ShellCommand::new(name), |command, (option, value)| command.option(option, value))
    };
    let mut action = command("run").literal("--mask -- ./deploy").to_string();
    let mut variables = String::new();
    let mut advice = REPLACE_COMMAND.to_owned();
    if let Ok(destination) = Destination::parse(answers.get(PUSH_TO.key)) {
        action = command("env push").option("--to", answers.get(PUSH_TO.key)).literal("--yes").to_string();
        let names = destination.platform().variables();
        advice = format!("Store {} among the secrets of your CI.", names.join(", "));
        if answers.provider() == Provider::GitHub {
            variables = names.iter().map(|name| format!("\n{name}: ${{{{ secrets.{name} }}}}")).collect();
        }
        if destination.platform() == Platform::Kubernetes {
            action = format!("{READ_KUBECONFIG} {action}");
            advice = KUBECONFIG_ADVICE.to_owned();
            variables = variables.replace("KUBECONFIG", "KUBECONFIG_TEXT");
        }
    }
    let script = match source {
        WorkloadSource::Folder(_) => action,
        WorkloadSource::Environment { .. } => format!("{}\n{action}", command("env check")),
    };
    let task = Task { name: "deploy", script, variables, advice, trigger: Trigger::new(answers) };
    job(answers, &task, clients)
}

/// Returns the instructions and the snippet for jobs that create, use and delete their previews.
pub fn for_previews(
    answers: &Answers,
    project: &str,
    environment: &str,
    clients: &ClientSetup,
) -> (String, String) {
    let command = |name| ShellCommand::new(name).option("--in", project);
    let script = format!(
        "if [ \"$PREVIEW_ACTION\" = closed ]; then\n  {}\nelse\n  {}\n  {}\n  {}\nfi",
        command("env delete").literal(r#""$PREVIEW" --yes"#),
        command("env create").literal(r#""$PREVIEW""#),
        command("env check").literal(r#"-e "$PREVIEW""#),
        command("run").literal(r#"-e "$PREVIEW" --mask -- ./deploy"#),
    );
    let variables =
        |name: &str, action: &str| format!("\nPREVIEW: \"{environment}/{name}\"\nPREVIEW_ACTION: {action}");
    let mut trigger = Trigger::new(answers);
    let advice = REPLACE_COMMAND.to_owned();
    if answers.provider() == Provider::GitHub {
        trigger.instructions = "Save this as a workflow.".to_owned();
        trigger.header = GITHUB_PREVIEW_EVENTS.to_owned();
        let variables = variables("pr-${{ github.event.number }}", "${{ github.event.action }}");
        return job(answers, &Task { name: "preview", script, variables, advice, trigger }, clients);
    }
    let variables = variables("$CI_COMMIT_REF_SLUG", "opened");
    let (instructions, template) =
        job(answers, &Task { name: ".preview", script, variables, advice, trigger }, clients);
    (instructions, template + GITLAB_PREVIEW_JOBS)
}

/// Returns the instructions and the snippet.
fn job(answers: &Answers, task: &Task, clients: &ClientSetup) -> (String, String) {
    let [url, path, role] = ["vault_url", "path", "login_role"].map(|key| answers.get(key));
    let login = ShellCommand::new("write")
        .args([format!("auth/{path}/login"), format!("role={role}")])
        .literal("jwt=- --field token");
    let ca = clients.ca_fingerprint();
    let pin = ca.map(|ca| format!("\n{FINGERPRINT_VARIABLE}: \"{ca}\"")).unwrap_or_default();
    // Over plain HTTP, anyone on the path could replace the program.
    let platform =
        clients.program.as_ref().filter(|_| url.starts_with("https://")).map(|program| program.platform());
    let (fetch, release, release_note) = match platform {
        Some(_) => (from_vault(clients), "", ""),
        None => (
            FROM_RELEASE.to_owned(),
            "\nHYPERION_VAULT_RELEASE: ${{ vars.HYPERION_VAULT_RELEASE }}",
            NEEDS_RELEASE,
        ),
    };
    let install = format!(
        "if ! command -v hyperion-vault; then\n{fetch}\n  export PATH=\"$HOME/.local/bin:$PATH\"\nfi"
    );
    let warning = if clients.admits_hosted_runners() { "" } else { RUNNERS_REFUSED };
    let notes = format!(
        "{} {} The runner must be able to reach {url}.{release_note}{warning}",
        task.trigger.instructions, task.advice
    );
    let is_arm = platform.as_deref() == Some("Linux-aarch64");
    let job = Job { task, url, login, install, is_arm };
    let job =
        if answers.provider() == Provider::GitHub { job.github(pin + release) } else { job.gitlab(pin) };
    (notes, format!("{}{job}", task.trigger.header))
}

struct Job<'a> {
    task: &'a Task,
    url: &'a str,
    login: ShellCommand,
    install: String,
    is_arm: bool,
}

impl Job<'_> {
    fn github(&self, variables: String) -> String {
        let Job { task, url, login, .. } = self;
        format!(
            r#"jobs:
  {name}:{keys}
    runs-on: {runner}
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v7
      - env:
          VAULT_ADDR: "{url}"{variables}
        run: |
          {install}
          VAULT_TOKEN=$(echo "Authorization: Bearer $ACTIONS_ID_TOKEN_REQUEST_TOKEN" |
            curl -sSf -H @- "$ACTIONS_ID_TOKEN_REQUEST_URL&audience={url}" | jq -r .value |
            {login})
          export VAULT_TOKEN
          {REVOKE_ON_EXIT}
          {script}
"#,
            name = task.name,
            keys = indented(&task.trigger.keys, 4),
            runner = if self.is_arm { "ubuntu-24.04-arm" } else { "ubuntu-latest" },
            variables = indented(&(variables + &task.variables), 10),
            install = indented(&self.install, 10),
            script = indented(&task.script, 10),
        )
    }

    fn gitlab(&self, variables: String) -> String {
        let Job { task, url, login, .. } = self;
        format!(
            r#"{name}:{tags}{keys}
  id_tokens:
    VAULT_ID_TOKEN:
      aud: "{url}"
  variables:
    VAULT_ADDR: "{url}"{variables}
  script:
    - |
      {install}
      (
        VAULT_TOKEN=$(echo "$VAULT_ID_TOKEN" | {login})
        export VAULT_TOKEN
        {REVOKE_ON_EXIT}
        trap 'exit 1' INT TERM
        {script}
      )
"#,
            name = task.name,
            tags = if self.is_arm { "\n  tags: [saas-linux-small-arm64]" } else { "" },
            keys = indented(&task.trigger.keys, 2),
            variables = indented(&(variables + &task.variables), 4),
            install = indented(&self.install, 6),
            script = indented(&task.script, 8),
        )
    }
}

/// Returns the shell commands that download the client from the vault. They include the CA's certificate, because curl
/// cannot verify a CA by its fingerprint.
fn from_vault(clients: &ClientSetup) -> String {
    let (save_ca, use_ca) = match &clients.ca {
        Some(ca) => {
            (format!("\n  cat >\"$work/ca.crt\" <<'END'\n{}END", ca.pem()), r#" --cacert "$work/ca.crt""#)
        }
        None => (String::new(), ""),
    };
    format!(
        r#"  mkdir -p "$HOME/.local/bin"
  work=$(mktemp -d "$HOME/.local/bin/.download.XXXXXX"){save_ca}
  curl -sS --fail-with-body --retry 3{use_ca} -o "$work/client" \
    "$VAULT_ADDR/ui/client/$(uname -s)-$(uname -m)" || {{ grep -Is . "$work/client"; exit 1; }}
  chmod +x "$work/client"
  mv "$work/client" "$HOME/.local/bin/hyperion-vault"
  rm -r "$work""#
    )
}

/// Indents every line but the first.
fn indented(text: &str, spaces: usize) -> String {
    text.replace('\n', &format!("\n{}", " ".repeat(spaces)))
}

/// Returns a pod's spec. It needs no login step, because `run` logs in by itself and revokes its token when it exits.
fn pod(
    account: &str,
    [url, path, role]: [&str; 3],
    source: WorkloadSource<'_>,
    ca: Option<CaFingerprint>,
) -> String {
    let options: String =
        source.options().iter().map(|(option, value)| format!("{option}, \"{value}\", ")).collect();
    let pin = ca
        .map(|ca| format!("\n      - {{name: {FINGERPRINT_VARIABLE}, value: \"{ca}\"}}"))
        .unwrap_or_default();
    format!(
        r#"serviceAccountName: "{account}"
containers:
  - name: app
    image: IMAGE
    command: [hyperion-vault, run, {options}--on-rotate, restart, --, ./app]
    env:
      - {{name: VAULT_ADDR, value: "{url}"}}{pin}
      - {{name: VAULT_JWT_FILE, value: /var/run/vault/token}}
      - {{name: VAULT_LOGIN_MOUNT, value: "{path}"}}
      - {{name: VAULT_LOGIN_ROLE, value: "{role}"}}
    volumeMounts:
      - {{name: vault-token, mountPath: /var/run/vault}}
volumes:
  - name: vault-token
    projected:
      sources:
        - serviceAccountToken: {{path: token, audience: {POD_AUDIENCE}}}
"#
    )
}
