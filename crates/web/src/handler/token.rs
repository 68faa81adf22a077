//! Issuing a token.

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::tokens::NewToken;
use hyperion_vault_core::allowlist::Allowlist;
use hyperion_vault_core::limits::TOKEN_ALLOWED_IPS_MAX;
use hyperion_vault_core::name::{RoleName, TokenName};
use hyperion_vault_core::time::Seconds;
use hyperion_vault_pipeline::Call;
use zeroize::Zeroizing;

use crate::answer::{extent, screen};
use crate::failure::{Answered, Failure, sentence};
use crate::form::Form;
use crate::frontend::Page;
use crate::session::Visitor;
use crate::view::{Field, IssueToken, IssuedToken, Plaintext};

/// Default lifetime, so that a non-expiring token requires an explicit choice.
const LIFE: Seconds = Seconds::new(90 * 86_400);

pub(crate) async fn ask(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    screen(StatusCode::OK, &blank(page, &visitor, call)?, extent(&call.headers))
}

pub(crate) async fn issue(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let form = visitor.form(call).await?;
    let mut issue = IssueToken {
        name: Field::new(form.text("name").trim()),
        role: Field::new(form.text("role")),
        life: form.seconds("life"),
        from: Field::new(form.text("from").trim()),
        ..blank(page, &visitor, call)?
    };
    let name = match TokenName::parse(&issue.name.value) {
        Ok(name) => name,
        Err(error) => {
            issue.name.error = Some(sentence(&format!("a name {error}")));
            return screen(StatusCode::BAD_REQUEST, &issue, extent(&call.headers));
        }
    };
    call.audit.about(name.as_str());
    if let Some(reason) = wrong_address(&issue.from.value) {
        issue.from.error = Some(reason);
        return screen(StatusCode::BAD_REQUEST, &issue, extent(&call.headers));
    }
    match issued(page, &visitor, name, &form, call).await {
        Ok(issued) => {
            issue.issued = Some(issued);
            screen(StatusCode::OK, &issue, extent(&call.headers))
        }
        Err(failure) => {
            issue.problem = Some(failure.correctable()?);
            screen(StatusCode::BAD_REQUEST, &issue, extent(&call.headers))
        }
    }
}

/// Splits a list of addresses on commas and whitespace.
fn addresses(typed: &str) -> impl Iterator<Item = &str> {
    typed.split([',', ' ', '\n', '\t']).filter(|range| !range.is_empty())
}

/// Validates the address list. Unlike the API's error, the message does not refer to JSON fields.
fn wrong_address(typed: &str) -> Option<String> {
    if addresses(typed).count() > TOKEN_ALLOWED_IPS_MAX {
        return Some(format!("At most {TOKEN_ALLOWED_IPS_MAX} addresses and networks."));
    }
    let wrong = addresses(typed).find(|range| Allowlist::parse(range).is_err())?;
    Some(format!("“{wrong}” is neither an address nor a network such as 10.4.0.0/16."))
}

async fn issued(
    page: &Page,
    visitor: &Visitor,
    name: TokenName,
    form: &Form,
    call: &mut Call,
) -> Result<IssuedToken, Failure> {
    let permit = visitor.admin()?;
    let role = RoleName::parse(form.text("role"));
    let role = role.map_err(|_| AppError::Invalid("choose a role".to_owned()))?;
    let from: Vec<String> = addresses(form.text("from")).map(str::to_owned).collect();
    let life = Some(form.seconds("life")).filter(|life| *life > Seconds::ZERO);
    let new = NewToken::parse(name.clone(), role, life, Some(from).filter(|from| !from.is_empty()))?;
    let token = page.tokens.issue(permit, new, &mut call.audit).await?;
    let token = Plaintext::new(Zeroizing::new(token.as_bytes().to_vec()));
    Ok(IssuedToken { name: name.to_string(), token })
}

fn blank(page: &Page, visitor: &Visitor, call: &Call) -> Result<IssueToken, Failure> {
    let roles = page.roles.list(visitor.admin()?)?;
    let roles: Vec<String> = roles.iter().map(|role| role.name.to_string()).collect();
    // Never preselect the `admin` role.
    let first = roles.iter().find(|name| *name != "admin").cloned().unwrap_or_default();
    Ok(IssueToken {
        frame: visitor.frame(call),
        problem: None,
        name: Field::default(),
        role: Field::new(first),
        roles,
        life: LIFE,
        from: Field::default(),
        issued: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_address_is_named_as_it_was_typed() {
        assert_eq!(wrong_address("10.0.0.0/8, ::1\t10.9.0.3"), None);
        let said = wrong_address("10.0.0.0/8 office").unwrap_or_default();
        assert_eq!(said, "“office” is neither an address nor a network such as 10.4.0.0/16.");
    }
}
