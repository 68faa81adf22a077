//! Without a quorum, the web UI keeps the user's input and still signs the browser out.

use reqwest::{Method, Response};

use super::Cluster;

impl Cluster {
    async fn submit(&self, id: u64, cookie: &str, path: &str, body: String) -> Response {
        let request = self.request(id, Method::POST, path).header("cookie", cookie);
        let request = request.header("content-type", "application/x-www-form-urlencoded");
        request.header("sec-fetch-site", "same-origin").body(body).send().await.unwrap()
    }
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
