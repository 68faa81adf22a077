//! The text that completes a setup on the other side. Only answers of the style `Word` are substituted.

use super::recipe::{POD_AUDIENCE, redirect_uris};
use super::{Answers, Provider};

/// Installs the client if the runner lacks it. There is no public download, so the user must name a release.
const INSTALL: &str = r#"if ! command -v hyperion-vault; then
  : "${HYPERION_VAULT_RELEASE:?set this CI variable to the URL of a release}"
  curl -sSfL "$HYPERION_VAULT_RELEASE/install.sh" | sh -s -- --from "$HYPERION_VAULT_RELEASE"
  export PATH="$HOME/.local/bin:$PATH"
fi"#;

/// A job keeps its token in a variable, so that even a killed job leaves nothing on the runner. This revokes the token
/// when the shell exits, without changing the job's result.
const REVOKE_ON_EXIT: &str = "trap 'hyperion-vault write auth/token/revoke-self || true' EXIT";

/// Returns the instructions and the snippet.
pub(super) fn for_answers(answers: &Answers, folder: &str) -> (&'static str, String) {
    let [url, path, role] = ["vault_url", "path", "login_role"].map(|key| answers.get(key));
    let login = format!("hyperion-vault write auth/{path}/login role={role} jwt=- --field token");
    let install = |indent| INSTALL.replace('\n', &format!("\n{}", " ".repeat(indent)));
    match answers.provider() {
        Provider::GitHub => (
            "Add this job to a workflow. Unless the runner has hyperion-vault, host the output of `cargo xtask \
             package` and set the CI variable HYPERION_VAULT_RELEASE to its URL. \
             Replace ./deploy with your command. The job can read secrets only if the runner's address is in the \
             server's IP allowlist, VAULT_ALLOWED_IPS. Standard GitHub-hosted runners have no fixed address, so use \
             a self-hosted runner, one with a static address, or a VPN.",
            format!(
                r#"jobs:
  deploy:
    runs-on: self-hosted
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v4
      - env:
          VAULT_ADDR: "{url}"
          HYPERION_VAULT_RELEASE: ${{{{ vars.HYPERION_VAULT_RELEASE }}}}
        run: |
          {}
          VAULT_TOKEN=$(echo "Authorization: Bearer $ACTIONS_ID_TOKEN_REQUEST_TOKEN" |
            curl -sSf -H @- "$ACTIONS_ID_TOKEN_REQUEST_URL&audience={url}" | jq -r .value |
            {login})
          export VAULT_TOKEN
          {REVOKE_ON_EXIT}
          hyperion-vault run --all {folder} -- ./deploy
"#,
                install(10)
            ),
        ),
        Provider::GitLab => (
            "Add this job to .gitlab-ci.yml. Unless its image has hyperion-vault, host the output of `cargo xtask \
             package` and set the CI variable HYPERION_VAULT_RELEASE to its URL. \
             Replace ./deploy with your command.",
            format!(
                r#"deploy:
  id_tokens:
    VAULT_ID_TOKEN:
      aud: "{url}"
  variables:
    VAULT_ADDR: "{url}"
  script:
    - |
      {}
      (
        VAULT_TOKEN=$(echo "$VAULT_ID_TOKEN" | {login})
        export VAULT_TOKEN
        {REVOKE_ON_EXIT}
        trap 'exit 1' INT TERM
        hyperion-vault run --all {folder} -- ./deploy
      )
"#,
                install(6)
            ),
        ),
        Provider::Kubernetes => (
            "Add this to the pod's spec. Its image needs hyperion-vault. Replace IMAGE and ./app with your own.",
            pod(answers.get("service_account"), [url, path, role, folder]),
        ),
        Provider::Ldap => (
            "The directory has found the sample user. People sign in to the web UI, or with this command.",
            format!("hyperion-vault login --method ldap --mount {path} --username NAME\n"),
        ),
        Provider::SingleSignOn => (
            "Allow these redirect URIs at the provider. People then sign in to the web UI, or with hyperion-vault login \
             --method oidc.",
            redirect_uris(answers).join("\n") + "\n",
        ),
    }
}

/// `run` logs in by itself, and revokes its token when it exits.
fn pod(account: &str, [url, path, role, folder]: [&str; 4]) -> String {
    format!(
        r#"serviceAccountName: "{account}"
containers:
  - name: app
    image: IMAGE
    command: [hyperion-vault, run, --all, "{folder}", --on-rotate, restart, --, ./app]
    env:
      - {{name: VAULT_ADDR, value: "{url}"}}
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
