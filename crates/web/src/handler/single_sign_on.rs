//! OpenID Connect sign-in: the redirect to the identity provider and the callback.

use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::logins::{LoginError, Origin, SignOn, SignedOn};
use hyperion_vault_app::service_tokens::MadeToken;
use hyperion_vault_pipeline::{Call, RequestError};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use zeroize::Zeroizing;

use super::sign_in::{first_page, own_page};
use crate::answer::{self, screen};
use crate::failure::{Answered, sentence};
use crate::form::Form;
use crate::frontend::Page;
use crate::html::Extent;
use crate::session::{SESSION_MAX, cookie};
use crate::view::{Onward, SignInProblem};

/// Path of the OIDC redirect URI.
pub(crate) const CALLBACK: &str = "/ui/signed-in";
const COOKIE: &str = "vault_sign_on";
/// Time allowed to complete a sign-in.
const COOKIE_LIFE_SECONDS: u32 = 600;
/// Length of the nonce that binds a sign-in to the browser that started it.
const CLIENT_NONCE_BYTES: usize = 32;

/// State stored in a cookie while the user is at the identity provider.
#[derive(Debug, Default, PartialEq, Eq)]
struct Kept {
    client_nonce: String,
    /// Redirect target after sign-in, or empty for the default.
    next: String,
}

impl Kept {
    /// Uses `SameSite=Lax` because the callback is a cross-site navigation. The cookie is scoped to the callback path.
    fn cookie(&self, life_seconds: u32, is_secure: bool) -> Zeroizing<String> {
        let (nonce, next) = (&self.client_nonce, utf8_percent_encode(&self.next, NON_ALPHANUMERIC));
        let secure = if is_secure { "; Secure" } else { "" };
        Zeroizing::new(format!(
            "{COOKIE}={nonce}.{next}; HttpOnly; SameSite=Lax; Path={CALLBACK}; Max-Age={life_seconds}{secure}"
        ))
    }

    fn parse(cookie: &[u8]) -> Option<Kept> {
        let (nonce, next) = std::str::from_utf8(cookie).ok()?.split_once('.')?;
        let next = percent_decode_str(next).decode_utf8().ok()?;
        let kept = Kept { client_nonce: nonce.to_owned(), next: own_page(&next).to_owned() };
        Some(kept).filter(|kept| !kept.client_nonce.is_empty())
    }
}

pub(crate) async fn lead_there(page: &Page, call: &mut Call) -> Answered {
    if !call.names_own_host() {
        let message = "this isn't one of the vault's own host names: list it in VAULT_ALLOWED_HOSTS";
        return Err(AppError::Denied { message }.into());
    }
    let next = call.query(["next"]).map(|[next]| next.unwrap_or_default()).unwrap_or_default();
    let next = own_page(&next).to_owned();
    let way = page.logins.for_single_sign_on(call.host(), CALLBACK)?.ok_or(RequestError::NoSuchPath)?;
    let mut nonce = [0; CLIENT_NONCE_BYTES];
    page.entropy.fill(&mut nonce);
    let kept = Kept { client_nonce: URL_SAFE_NO_PAD.encode(nonce), next };
    let asked = SignOn { role: "", redirect_uri: &way.redirect_uri, client_nonce: &kept.client_nonce };
    match page.logins.begin_sign_on(&way.mounted, asked).await {
        Ok(address) => {
            let mut response = answer::see(&address)?;
            let cookie = kept.cookie(COOKIE_LIFE_SECONDS, page.is_secure(&call.headers));
            answer::set_cookie(&mut response, &cookie)?;
            Ok(response)
        }
        Err(error) => refuse(page, error, &kept.next, call),
    }
}

pub(crate) async fn come_back(page: &Page, call: &mut Call) -> Answered {
    let kept = cookie(&call.headers, COOKIE).and_then(Kept::parse).unwrap_or_default();
    let mut response = match page.finish(&kept, call).await {
        Ok(made) => {
            // An HTTP redirect would still count as cross-site and omit the session cookie, so redirect from a page.
            let onward = Onward { address: first_page(&kept.next).to_owned() };
            let mut response = screen(StatusCode::OK, &onward, Extent::Page)?;
            page.give_session(&mut response, &made, call)?;
            response
        }
        Err(error) => refuse(page, error, &kept.next, call)?,
    };
    answer::set_cookie(&mut response, &Kept::default().cookie(0, page.is_secure(&call.headers)))?;
    Ok(response)
}

impl Page {
    async fn finish(&self, kept: &Kept, call: &mut Call) -> Result<MadeToken, LoginError> {
        let brought = Form::parse(call.raw_query())?;
        if let Some(error) = brought.button("error") {
            return Err(LoginError::UnknownRole(told_by_issuer(error)));
        }
        // Without what the browser that began was given, somebody could be signed in as somebody else.
        let way = self.logins.for_single_sign_on(call.host(), CALLBACK)?;
        let way = way.filter(|_| !kept.client_nonce.is_empty() && call.names_own_host());
        let way =
            way.ok_or(LoginError::UnknownRole("this browser didn't begin to sign in here: begin anew"))?;
        let path = format!("auth/{}/oidc/callback", way.mounted.name());
        let origin = Origin { path: &path, client: call.client, session_max: Some(SESSION_MAX) };
        let signed_on = SignedOn {
            state: brought.text("state"),
            code: Zeroizing::new(brought.text("code").to_owned()),
            issuer: brought.button("iss"),
            client_nonce: &kept.client_nonce,
        };
        self.logins.finish_sign_on(&way.mounted, signed_on, origin, &mut call.audit).await
    }
}

/// Maps the provider's error code to a fixed message. The query string is untrusted and must not be echoed.
fn told_by_issuer(error: &str) -> &'static str {
    match error {
        "access_denied" => "you didn't sign in, or whoever knows you doesn't let you sign in here",
        "temporarily_unavailable" => "nobody can be signed in now: try again in a minute",
        _ => "you couldn't be signed in: ask whoever looks after this vault",
    }
}

fn refuse(page: &Page, error: LoginError, next: &str, call: &Call) -> Answered {
    if let LoginError::App(error) = error {
        return Err(error.into());
    }
    let problem = SignInProblem::SingleSignOn { reason: sentence(&error.to_string()) };
    screen(StatusCode::UNAUTHORIZED, &page.sign_in(call.host(), next, Some(problem)), Extent::Page)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn what_the_browser_keeps_comes_back_and_leads_nowhere_else() {
        let kept = |next: &str| Kept { client_nonce: "a-_Z".to_owned(), next: next.to_owned() };
        let returned = |kept: &Kept| {
            let cookie = kept.cookie(1, true);
            let value = cookie.strip_prefix("vault_sign_on=").unwrap().split(';').next().unwrap();
            Kept::parse(value.as_bytes())
        };
        for next in ["", "/ui/audit?actor=a;b&x=%20"] {
            assert_eq!(returned(&kept(next)), Some(kept(next)));
        }
        assert_eq!(returned(&kept("https://attacker.example/ui/")), Some(kept("")));
        assert_eq!(returned(&Kept::default()), None);
        let cookie = kept("").cookie(600, true);
        assert!(cookie.ends_with("; HttpOnly; SameSite=Lax; Path=/ui/signed-in; Max-Age=600; Secure"));
    }
}
