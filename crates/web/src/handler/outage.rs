//! Responds to forms that the pipeline rejects because the cluster is unavailable. Nothing here reads the session.

use hyperion_vault_pipeline::{Call, RequestError};

use super::sign_in::{safe_redirect_path, sign_out_locally};
use crate::endpoints::Endpoint;
use crate::failure::HandlerResult;
use crate::form::Form;
use crate::frontend::WebUi;
use crate::html::RenderMode;
use crate::origin::is_same_origin;
use crate::response::render_view;
use crate::session::matches_cookie;
use crate::view::{Plaintext, RetryPage, SignInProblem};

/// Returns `None` if the request is not one of the UI's own forms.
pub(crate) async fn respond(
    ui: &WebUi,
    endpoint: Endpoint,
    error: &RequestError,
    call: &mut Call,
) -> Option<HandlerResult> {
    if !call.has_allowed_host() || !is_same_origin(&call.headers, call.host()) {
        return None;
    }
    let form = Form::read(call).await.ok()?;
    Some(match endpoint {
        Endpoint::PageSignIn => {
            let next = safe_redirect_path(form.text("next"));
            let page = ui.sign_in(call.host(), next, Some(SignInProblem::Unavailable));
            render_view(error.status(), &page, RenderMode::Page)
        }
        _ if !matches_cookie(&form, &call.headers) => return None,
        Endpoint::PageSignOut => sign_out_locally(ui, error.status(), call),
        _ => {
            let fields =
                form.fields().map(|(name, value)| (name.to_owned(), Plaintext::from(value.to_owned())));
            render_view(error.status(), &RetryPage { fields: fields.collect() }, RenderMode::Page)
        }
    })
}
