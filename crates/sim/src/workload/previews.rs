//! Jobs create and delete previews while others expire. No fault or restore may leave a map that is not a preview, which
//! would block its pull request and never expire.

use std::sync::OnceLock;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::POLL_INTERVAL;
use super::client::{Client, Request};

const PROJECT: &str = "/v1/admin/projects/review";
const PUBLIC_KEY: &str = "-----BEGIN PUBLIC KEY-----
MCowBQYDK2VwAyEAERcoFOhyOaigTA8O4jk02wh1q8NhNAgxn1flc/pRTXs=
-----END PUBLIC KEY-----";
/// The source branch of each merge request, and the signature of its [`id_token`].
const JOBS: [(&str, &str); 2] = [
    ("one", "QlSFIrWyCGYQ-zjT219bh17O0MQ5G30Sf2do1sgB50-YF2OSxIGuUP_C5SRbIslyf_V8YJn_JtsyUCF327LiDg"),
    ("two", "dwsDmyS5GQA0H2nHRkohtOZH94_apY2-OxW1fSPN2Ze4j-rl7oI0m5vSMVyefiWW63B2V_8cYdPR7K7ZeWESAw"),
];

#[derive(Default)]
pub(super) struct Previews {
    login_role: OnceLock<String>,
}

impl Previews {
    pub(super) async fn set_up(&self, client: &Client) {
        client.set_up("POST /v1/sys/auth/gitlab", json!({"type": "jwt"})).await;
        let config = json!({"jwt_validation_pubkeys": [PUBLIC_KEY], "jwt_supported_algs": "EdDSA"});
        client.set_up("POST /v1/auth/gitlab/config", config).await;
        client.set_up(&format!("PUT {PROJECT}"), json!({"environments": [{"name": "preview"}]})).await;
        let login = json!({"name": "jobs", "environment": "preview", "level": "previews", "provider": "gitlab",
            "answers": {"project": "org/shop", "vault_url": "https://vault", "preview_ttl": "3s"}});
        let request = Request::new("preview setup", format!("POST {PROJECT}/logins"), &[201]).json(login);
        let created =
            client.send(&request).await.1.map(|report| report.text("/created/0")).unwrap_or_default();
        self.login_role.get_or_init(|| created.rsplit('/').next().unwrap_or_default().to_owned());
        if self.run_job(client, "previews").await != Some(true) {
            client.cluster.world.trace.violation("a preview failed without any fault".to_owned());
        }
    }

    pub(super) async fn step(&self, client: &Client) {
        let route = client.cluster.world.random.pick(&["previews", "previews", "delete-preview"]);
        self.run_job(client, route).await;
    }

    /// Returns whether the change succeeded. A restore or a jump of the clock can end the job's login.
    async fn run_job(&self, client: &Client, route: &str) -> Option<bool> {
        let [first, second] = JOBS;
        let ((own, signature), (other, _)) =
            client.cluster.world.random.pick(&[(first, second), (second, first)]);
        let login = json!({"role": self.login_role.get(), "jwt": id_token(own, signature)});
        let login = Request::new("preview login", "POST /v1/auth/gitlab/login", &[200]).json(login);
        let token = client.send(&login).await.1?.text("/auth/client_token");
        let read =
            Request::new("foreign preview", format!("GET /v1/secret/data/review/preview/{other}"), &[403]);
        client.send(&Request { token: token.clone(), ..read }).await;
        let change = Request::new("preview change", format!("POST {PROJECT}/{route}"), &[200, 401, 403]);
        let change = Request { token, ..change.json(json!({"environment": "preview", "name": own})) };
        Some(client.send(&change).await.1?.is_success())
    }

    /// No job is running, so a map that is missing from the list must be gone.
    pub(super) async fn verify(client: &Client) -> Result<(), String> {
        let listed = read(client, &format!("{PROJECT}/previews")).await.unwrap_or_default().to_string();
        for (name, _) in JOBS {
            let path = format!("review/preview/{name}");
            if !listed.contains(&path) && read(client, &format!("/v1/secrets/{path}")).await.is_some() {
                return Err(format!("{path} exists, but the previews are {listed}"));
            }
        }
        let shared = read(client, "/v1/secrets/review/preview").await;
        shared.map(drop).ok_or_else(|| "the environment expired with its previews".to_owned())
    }
}

fn id_token(branch: &str, signature: &str) -> String {
    let common = r#""aud":"https://vault","exp":9000000000,"sub":"job","project_path":"org/shop""#;
    let claims = format!(r#"{{{common},"pipeline_source":"merge_request_event","ref":"{branch}"}}"#);
    format!("{}.{}.{signature}", URL_SAFE_NO_PAD.encode(r#"{"alg":"EdDSA"}"#), URL_SAFE_NO_PAD.encode(claims))
}

async fn read(client: &Client, path: &str) -> Option<Value> {
    let request = Request::new("preview check", format!("GET {path}?consistency=linearizable"), &[200, 404]);
    loop {
        match client.send(&request).await.1 {
            Some(response) => return response.is_success().then(|| response.field("")),
            None => sleep(POLL_INTERVAL).await,
        }
    }
}
