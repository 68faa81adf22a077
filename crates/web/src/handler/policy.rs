//! Handlers for ACL policies. They require the same capabilities as the corresponding Vault API routes.

use axum::http::StatusCode;
use hyperion_vault_app::error::AppError;
use hyperion_vault_app::tokenless_reads;
use hyperion_vault_audit::Action as Deed;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_core::policy::call::{
    DeletePolicy, ListPolicies, PolicyApi, PolicyListRoute, ReadPolicy, WritePolicy,
};
use hyperion_vault_core::policy::{Acl, Operation, Policy};
use hyperion_vault_core::policy_name::PolicyName;
use hyperion_vault_pipeline::Call;

use crate::answer::{address_of, extent, screen};
use crate::failure::{Answered, Failure};
use crate::form::Form;
use crate::frontend::Page;
use crate::notice::{Done, Notice};
use crate::session::Visitor;
use crate::view::{Field, Grants, Role};

const LIST: &str = "/ui/access?show=policies";
const EVERYTHING: &str = "# Everything.\n";
/// Initial text of a new policy.
const EXAMPLE: &str = "path \"secret/data/team/*\" {\n  capabilities = [\"read\"]\n}\n";

impl Page {
    /// Returns all policy names, or an empty list if the user may not list policies.
    pub(super) fn policy_names(&self, visitor: &Visitor) -> Result<Vec<String>, AppError> {
        let permit = visitor.principal.permit(ListPolicies(PolicyListRoute::List(PolicyApi::Current)));
        permit.map_or(Ok(Vec::new()), |permit| self.policies.list(&permit))
    }

    /// Whether `policy` alone allows `operation` on the secret.
    pub(super) fn policy_grants(
        &self,
        visitor: &Visitor,
        policy: &str,
        operation: Operation,
        name: &SecretName,
    ) -> Result<bool, Failure> {
        Ok(self.policy_acl(visitor, policy)?.allows(operation, name))
    }

    /// Compiles an ACL from a single policy.
    fn policy_acl(&self, visitor: &Visitor, name: &str) -> Result<Acl, Failure> {
        let text = self.policy_text(visitor, name)?;
        if parse_name(name)?.is_root() {
            return Ok(Acl::root());
        }
        let policy = Policy::parse(&text).map_err(AppError::internal)?;
        Ok(Acl::compile(&[], &[&policy]))
    }

    fn policy_text(&self, visitor: &Visitor, name: &str) -> Result<String, Failure> {
        let permit = visitor.principal.permit(ReadPolicy(parse_name(name)?.into()))?;
        let text = self.policies.read(&permit)?;
        Ok(text.ok_or(AppError::NotFound("no such policy"))?)
    }

    async fn write_policy(
        &self,
        visitor: &Visitor,
        name: &str,
        text: &str,
        call: &mut Call,
    ) -> Result<(), Failure> {
        let name = PolicyName::parse(name);
        let name = name.map_err(|error| AppError::Invalid(format!("a name {error}")))?;
        let permit = visitor.principal.permit(WritePolicy(name.into()))?;
        if !permit.target().name.can_be_written() {
            return Err(AppError::Invalid("this policy is the vault’s own".to_owned()).into());
        }
        Ok(self.policies.write(&permit, text, call.reads_without_token(), &mut call.audit).await?)
    }
}

fn parse_name(name: &str) -> Result<PolicyName, AppError> {
    PolicyName::parse(name).map_err(|_| AppError::NotFound("no such policy"))
}

pub(crate) async fn new(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    visitor.admin()?;
    screen(StatusCode::OK, &policy(&visitor, None, Field::new(EXAMPLE), call), extent(&call.headers))
}

pub(crate) async fn create(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let form = visitor.form(call).await?;
    save(page, &visitor, None, &form, call).await
}

pub(crate) async fn show(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let name = call.parameter.clone();
    call.audit.about(&name);
    let mut text = page.policy_text(&visitor, &name)?;
    if text.is_empty() {
        // The `root` policy has no text.
        EVERYTHING.clone_into(&mut text);
    }
    screen(StatusCode::OK, &policy(&visitor, Some(name), Field::new(text), call), extent(&call.headers))
}

pub(crate) async fn act(page: &Page, call: &mut Call) -> Answered {
    let visitor = page.visitor(call)?;
    let name = call.parameter.clone();
    let form = visitor.form(call).await?;
    if form.button("delete").is_none() {
        return save(page, &visitor, Some(name), &form, call).await;
    }
    call.audit.asks(Deed::PolicyDelete, 303);
    call.audit.about(&name);
    let permit = visitor.principal.permit(DeletePolicy(parse_name(&name)?.into()))?;
    page.policies.delete(&permit, &mut call.audit).await?;
    page.done(call, &Notice::new(Done::Deleted, &name), LIST)
}

async fn save(
    page: &Page,
    visitor: &Visitor,
    existing: Option<String>,
    form: &Form,
    call: &mut Call,
) -> Answered {
    let name = existing.clone().unwrap_or_else(|| form.text("name").trim().to_owned());
    let text = form.text("policy");
    call.audit.about(&name);
    match page.write_policy(visitor, &name, text, call).await {
        Ok(()) => page.done(call, &Notice::new(Done::Saved, &name), &address_of("/ui/policies/", &name)),
        Err(failure) => {
            let wrong = Field::wrong(text, failure.correctable()?);
            let again = Role { name: Field::new(name), ..policy(visitor, existing, wrong, call) };
            screen(StatusCode::BAD_REQUEST, &again, extent(&call.headers))
        }
    }
}

fn policy(visitor: &Visitor, existing: Option<String>, text: Field, call: &Call) -> Role {
    let may_change = match &existing {
        Some(name) => PolicyName::parse(name).is_ok_and(|name| name.can_be_written()),
        None => true,
    };
    Role {
        frame: visitor.frame(call),
        name: Field::new(existing.clone().unwrap_or_default()),
        existing,
        problem: None,
        warning: call.reads_without_token().then_some(tokenless_reads::WARNING),
        description: Field::default(),
        grants: Grants::Policy(text),
        holders: Vec::new(),
        may_change,
    }
}
