//! Issuing a token.

use axum::http::StatusCode;
use hyperion_vault_app::access::tokens::NewToken;
use hyperion_vault_app::error::AppError;
use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::limits::TOKEN_ALLOWED_IPS_MAX;
use hyperion_vault_core::name::TokenName;
use hyperion_vault_core::permissions::Permissions;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_pipeline::Call;
use zeroize::Zeroizing;

use crate::failure::{HandlerError, HandlerResult, Problem, sentence};
use crate::form::Form;
use crate::frontend::WebUi;
use crate::response::{render_mode, render_view};
use crate::session::User;
use crate::view::{Field, Input, IssueToken, IssuedToken, Plaintext};

/// Default lifetime, so that a non-expiring token requires an explicit choice.
pub(super) const DEFAULT_LIFETIME: Seconds = Seconds::new(90 * 86_400);

pub(crate) async fn show_form(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    render_view(StatusCode::OK, &blank(ui, &user, call)?, render_mode(&call.headers))
}

pub(crate) async fn issue(ui: &WebUi, call: &mut Call) -> HandlerResult {
    let user = ui.authenticate(call)?;
    let form = user.form(call).await?;
    let mut issue = IssueToken {
        name: Field::new(form.text("name").trim()),
        lifetime: form.seconds("life"),
        from: Field::new(form.text("from").trim()),
        ..blank(ui, &user, call)?
    };
    issue.roles.field = Field::new(chosen(&form, "role").join("\n"));
    issue.policies.field = Field::new(chosen(&form, "policy").join("\n"));
    let name = match TokenName::parse(&issue.name.value) {
        Ok(name) => name,
        Err(error) => {
            issue.name.error = Some(sentence(&format!("name {error}")));
            return render_view(StatusCode::BAD_REQUEST, &issue, render_mode(&call.headers));
        }
    };
    call.audit.set_name(name.as_str());
    if let Some(reason) = address_error(&issue.from.value) {
        issue.from.error = Some(reason);
        return render_view(StatusCode::BAD_REQUEST, &issue, render_mode(&call.headers));
    }
    match issue_token(ui, &user, name, &form, call).await {
        Ok(issued) => {
            issue.issued = Some(issued);
            render_view(StatusCode::OK, &issue, render_mode(&call.headers))
        }
        Err(failure) => {
            let Problem { status, message } = failure.into_problem()?;
            issue.problem = Some(message);
            render_view(status, &issue, render_mode(&call.headers))
        }
    }
}

/// Reads checkboxes, or the text area that replaces many of them.
pub(super) fn chosen(form: &Form, key: &str) -> Vec<String> {
    form.all(key)
        .flat_map(str::lines)
        .map(str::trim)
        .filter(|name| !name.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Splits a list of addresses on commas and whitespace.
fn addresses(input: &str) -> impl Iterator<Item = &str> {
    input.split([',', ' ', '\n', '\t']).filter(|range| !range.is_empty())
}

/// Validates the address list. Unlike the API's error, the message does not refer to JSON fields.
pub(super) fn address_error(input: &str) -> Option<String> {
    if addresses(input).count() > TOKEN_ALLOWED_IPS_MAX {
        return Some(format!("Enter at most {TOKEN_ALLOWED_IPS_MAX} addresses or networks."));
    }
    let invalid = addresses(input).find(|range| Allowlist::parse(range).is_err())?;
    Some(format!("“{invalid}” is not an IP address or a CIDR range such as 10.4.0.0/16."))
}

async fn issue_token(
    ui: &WebUi,
    user: &User,
    name: TokenName,
    form: &Form,
    call: &mut Call,
) -> Result<IssuedToken, HandlerError> {
    let permit = user.admin()?;
    let permissions =
        Permissions::parse(&chosen(form, "role"), &chosen(form, "policy")).map_err(AppError::from)?;
    let from: Vec<String> = addresses(form.text("from")).map(str::to_owned).collect();
    // Zero means no expiry, so an invalid lifetime must not become zero.
    let lifetime = hyperion_vault_core::duration::parse_typed(form.button("life").unwrap_or("0"))
        .map_err(|error| AppError::Invalid(format!("the lifetime {error}")))?;
    let lifetime = Some(lifetime).filter(|lifetime| *lifetime > Seconds::ZERO);
    let new =
        NewToken::parse(name.clone(), permissions, lifetime, Some(from).filter(|from| !from.is_empty()))?;
    let token = ui.tokens.issue(permit, new, &mut call.audit).await?;
    let token = Plaintext::new(Zeroizing::new(token.as_bytes().to_vec()));
    Ok(IssuedToken { name: name.to_string(), token })
}

fn blank(ui: &WebUi, user: &User, call: &Call) -> Result<IssueToken, HandlerError> {
    Ok(IssueToken {
        frame: user.frame(call),
        problem: None,
        name: Field::default(),
        roles: Input::choices("role", "Roles", &ui.role_names(user)?, Vec::new()),
        policies: Input::choices("policy", "Policies", &ui.assignable_policies(user), Vec::new()),
        lifetime: DEFAULT_LIFETIME,
        from: Field::default(),
        issued: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_quotes_invalid_address() {
        assert_eq!(address_error("10.0.0.0/8, ::1\t10.9.0.3"), None);
        let message = address_error("10.0.0.0/8 office").unwrap_or_default();
        assert_eq!(message, "“office” is not an IP address or a CIDR range such as 10.4.0.0/16.");
    }
}
