//! One-time share links. The code is in the URL fragment, which browsers do not send, and is submitted by form.

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::shares::{NewShare, parse_code};
use hyperion_vault_audit::Action as Deed;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_crypto::Plaintext as Bytes;
use hyperion_vault_pipeline::{Call, RequestError};
use zeroize::Zeroizing;

use super::secret::opened;
use crate::answer::{extent, screen};
use crate::failure::{Answered, Failure, sentence};
use crate::form::Form;
use crate::frontend::Page;
use crate::html::Extent;
use crate::material::handed_over;
use crate::origin;
use crate::session::Visitor;
use crate::view::{Content, Field, MadeLink, Plaintext, Receive, Received, Share, Shown};

const LIFE: Seconds = Seconds::new(86_400);

pub(crate) async fn ask(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let [secret] = call.query(["secret"])?;
    show(&visitor, Field::new(secret.unwrap_or_default()), None, LIFE, None, call)
}

pub(crate) async fn make(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let form = visitor.form(call).await?;
    let (secret, life) = (form.text("secret").trim(), form.seconds("life"));
    match share(page, &visitor, &form, call).await {
        Ok(made) => show(&visitor, Field::new(secret), None, life, Some(made), call),
        Err(failure) => {
            let reason = match failure {
                Failure::Request(RequestError::App(AppError::NotFound(_))) => {
                    "There is no such secret.".to_owned()
                }
                other => other.correctable()?,
            };
            let typed = Zeroizing::new(form.text("text").as_bytes().to_vec());
            show(&visitor, Field::wrong(secret, reason), Some(Plaintext::new(typed)), life, None, call)
        }
    }
}

async fn share(page: &Page, visitor: &Visitor, form: &Form, call: &mut Call) -> Result<MadeLink, Failure> {
    let value = match form.text("secret").trim() {
        "" => Bytes::from(form.text("text").as_bytes()),
        name => {
            // Audit the read separately from the creation of the share.
            let name = SecretName::parse(name)
                .map_err(|error| AppError::Invalid(sentence(&format!("a name {error}"))))?;
            call.audit.about(name.as_str());
            call.audit.asks(Deed::SecretRead, 200);
            let opened = opened(page, visitor, &name, None, call).await?;
            call.audit.record_before_change().await.map_err(AppError::from)?;
            Bytes::from(handed_over(&opened.material)?.as_slice())
        }
    };
    if value.is_empty() {
        return Err(AppError::Invalid("name a secret, or type something".to_owned()).into());
    }
    call.audit.asks(Deed::ShareCreate, 200);
    let new = NewShare::parse(value, Some(form.seconds("life")))?;
    let share = page.shares.create(&visitor.principal, new, &mut call.audit).await?;
    let scheme = if page.is_secure(&call.headers) { "https" } else { "http" };
    let address = Zeroizing::new(format!("{scheme}://{}/ui/once#{}", call.host(), share.code.as_str()));
    let address = Plaintext::new(Zeroizing::new(address.as_bytes().to_vec()));
    Ok(MadeLink { address, ends_at: share.expires_at })
}

fn show(
    visitor: &Visitor,
    secret: Field,
    text: Option<Plaintext>,
    life: Seconds,
    made: Option<MadeLink>,
    call: &Call,
) -> Answered {
    let status = if secret.error.is_some() { StatusCode::BAD_REQUEST } else { StatusCode::OK };
    let vault = call.host().to_owned();
    let share = Share { frame: visitor.frame(call), vault, secret, text, life, made };
    screen(status, &share, extent(&call.headers))
}

pub(crate) async fn receive(_: &Page, call: &mut Call) -> Answered {
    screen(StatusCode::OK, &Receive { vault: call.host().to_owned(), error: None }, Extent::Page)
}

/// Redeems a share code. No session is required.
pub(crate) async fn open(page: &Page, call: &mut Call) -> Answered {
    if !origin::is_own(&call.headers, call.host()) || !call.names_own_host() {
        call.audit.detail("a form from another origin");
        return Err(Failure::Forged);
    }
    let form = Form::read(call).await?;
    let again = |status, reason: &str, call: &Call| {
        let receive = Receive { vault: call.host().to_owned(), error: Some(reason.to_owned()) };
        screen(status, &receive, Extent::Page)
    };
    let Ok(code) = parse_code(form.text("code")) else {
        let reason = "This isn’t the code of a link. Copy all that stands after the #.";
        return again(StatusCode::BAD_REQUEST, reason, call);
    };
    let found = page.shares.find(&code).await?;
    call.judge_guess(found.is_some())?;
    let opened = match found {
        Some(found) => page.shares.open(found, &mut call.audit).await,
        None => Err(AppError::NotFound("")),
    };
    match opened {
        Ok(value) => {
            let value = Plaintext::new(Zeroizing::new(value.expose().to_vec()));
            screen(StatusCode::OK, &Received { content: Content::One(Shown::Open(value)) }, Extent::Page)
        }
        Err(AppError::NotFound(_)) => {
            let reason = "There is nothing to open any more: the link ended, or it was opened already. If that wasn’t \
                          you, tell whoever sent it at once: the value has to be changed.";
            again(StatusCode::NOT_FOUND, reason, call)
        }
        Err(other) => Err(other.into()),
    }
}
