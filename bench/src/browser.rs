//! Uses the web UI as a browser without scripts would.

use std::time::Duration;

use anyhow::{Context, ensure};
use reqwest::RequestBuilder;
use reqwest::header::{CONTENT_DISPOSITION, CONTENT_TYPE, COOKIE, LOCATION, SET_COOKIE};
use reqwest::redirect::Policy;

const TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) struct Browser {
    http: reqwest::Client,
    address: String,
    cookie: String,
    form_token: String,
}

impl Browser {
    pub(crate) async fn sign_in(address: &str, token: &str) -> anyhow::Result<Browser> {
        let builder = reqwest::Client::builder().no_proxy().tls_certs_only(None).redirect(Policy::none());
        let http = builder.timeout(TIMEOUT).build()?;
        let request =
            with_form(http.post(format!("{address}/ui/sign-in")), format!("with=token&token={token}"));
        let response = request.send().await?.error_for_status()?;
        let lines = response.headers().get_all(SET_COOKIE);
        let mut cookies = lines.iter().filter_map(|line| line.to_str().ok()?.split(';').next());
        let cookie =
            cookies.find(|cookie| cookie.starts_with("vault_session=")).context("no session cookie")?;
        // Every page has the form that signs out.
        let page =
            http.get(format!("{address}/ui/share")).header(COOKIE, cookie).send().await?.text().await?;
        let form_token =
            page.split_once(r#"name="form_token" value=""#).and_then(|(_, rest)| rest.split('"').next());
        let form_token = form_token.context("no form token")?.to_owned();
        Ok(Browser { http, address: address.to_owned(), cookie: cookie.to_owned(), form_token })
    }

    /// Opens a path, or submits the form that follows it after a space. Follows a redirect.
    pub(crate) async fn request(&self, task: &str) -> anyhow::Result<Page> {
        let url = |path: &str| format!("{}{path}", self.address);
        let request = match task.split_once(' ') {
            Some((path, form)) => {
                with_form(self.http.post(url(path)), format!("{form}&form_token={}", self.form_token))
            }
            None => self.http.get(url(task)),
        };
        let mut response = request.header(COOKIE, &self.cookie).send().await?;
        if let Some(location) = response.headers().get(LOCATION) {
            response = self.http.get(url(location.to_str()?)).header(COOKIE, &self.cookie).send().await?;
        }
        let status = response.status();
        let is_download = response.headers().contains_key(CONTENT_DISPOSITION);
        let body = response.text().await?;
        let page = if is_download { Page::Plain(body) } else { Page::Html(body) };
        ensure!(status.is_success(), "status {status}: {:.1000}", page.text());
        Ok(page)
    }
}

pub(crate) enum Page {
    Html(String),
    Plain(String),
}

impl Page {
    /// Returns the text, with a space in place of each tag.
    pub(crate) fn text(self) -> String {
        let mut html = match self {
            Page::Html(html) => html,
            Page::Plain(text) => return text,
        };
        // These tags occur within names.
        for tag in ["<wbr/>", "<mark>", "</mark>"] {
            html = html.replace(tag, "");
        }
        let texts = html.split('<').filter_map(|part| Some(part.split_once('>')?.1));
        texts.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
    }
}

fn with_form(request: RequestBuilder, form: String) -> RequestBuilder {
    request
        .header("Sec-Fetch-Site", "same-origin")
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(form)
}
