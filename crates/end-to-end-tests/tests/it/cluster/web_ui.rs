//! The web UI across nodes, and without a quorum.

use reqwest::{Method, Response};
use serde_json::json;

use super::Cluster;
use crate::browser_login::{PAGE, VERIFIER, code_in};

impl Cluster {
    async fn submit(&self, id: u64, cookie: &str, path: &str, body: String) -> Response {
        let request = self.request(id, Method::POST, path).header("cookie", cookie);
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        request.header("sec-fetch-site", "same-origin").body(body).send().await.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn browser_login_spans_nodes_and_yields_one_token() {
    let cluster = Cluster::start(3).await;
    let cookie = cluster.session(1).await;
    let token = cluster.submit(3, &cookie, "/ui/form-token", String::new()).await.text().await.unwrap();
    let approved = cluster.submit(2, &cookie, PAGE, format!("form_token={token}&approve=")).await;
    let body = json!({"code": code_in(&approved.text().await.unwrap()), "code_verifier": VERIFIER});
    let redeem = |id| cluster.request(id, Method::POST, "/v1/account/login").json(&body).send();
    let (first, second) = tokio::join!(redeem(1), redeem(3));
    let mut statuses = [first, second].map(|response| response.unwrap().status().as_u16());
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 404]);
}

/// Regression test: Save showed an error page without the form, and Sign out kept the session cookie. Each refusal waits for a
/// leader, which takes several seconds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keeps_input_and_signs_out_without_quorum() {
    let mut cluster = Cluster::start(3).await;
    let cookie = cluster.session(1).await;
    let token = cluster.submit(1, &cookie, "/ui/form-token", String::new()).await.text().await.unwrap();
    cluster.kill(2);
    cluster.kill(3);
    let new = format!("form_token={token}&name=db&value=typed&save=");
    let (save, forged, sign_out, check) = tokio::join!(
        cluster.submit(1, &cookie, "/ui/new", new),
        cluster.submit(1, &cookie, "/ui/new", "form_token=other&value=typed".to_owned()),
        cluster.submit(1, &cookie, "/ui/sign-out", format!("form_token={token}")),
        // The page's script makes this request before it submits a form.
        cluster.submit(1, &cookie, "/ui/form-token?consistency=linearizable", String::new()),
    );
    assert_eq!([&save, &forged, &sign_out, &check].map(Response::status), [503; 4]);
    let page = save.text().await.unwrap();
    for (name, value) in [("form_token", token.as_str()), ("name", "db"), ("value", "typed"), ("save", "")] {
        assert!(page.contains(&format!(r#"<input type="hidden" name="{name}" value="{value}"/>"#)), "{page}");
    }
    assert!(!forged.text().await.unwrap().contains("typed"));
    let removal = sign_out.headers()["set-cookie"].to_str().unwrap();
    assert!(removal.starts_with("vault_session=;") && removal.contains("Max-Age=0"), "{removal}");
    assert!(sign_out.text().await.unwrap().contains("could not be revoked"));
}
