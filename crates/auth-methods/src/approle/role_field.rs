//! `role/NAME/FIELD`: reads, writes and resets one field. A change is validated as a write of the role with only that field.

use hyperion_vault_auth::{AuthError, Request, Response, Verb};
use hyperion_vault_core::auth::AppRole;
use hyperion_vault_engine::fields::Fields;
use serde_json::{Map, Value};

use super::role;

const NO_SUCH_ROLE: AuthError = AuthError::NotFound("no such role");

struct RoleField {
    /// The name in requests and responses.
    name: &'static str,
    /// A deprecated name, which is also the one in the path.
    old_name: Option<&'static str>,
    /// The JSON value that a deletion writes. `null` changes nothing.
    unset: &'static str,
}

const FIELDS: &[RoleField] = &[
    RoleField::new("bind_secret_id", "true"),
    // As in Vault, a write sets `secret_id_bound_cidrs`, and a deletion does not lift that restriction.
    RoleField::new("bound_cidr_list", "null"),
    RoleField::new("local_secret_ids", "null"),
    RoleField::new("secret_id_bound_cidrs", "[]"),
    RoleField::new("secret_id_num_uses", "0"),
    RoleField::new("secret_id_ttl", "0"),
    RoleField::new("token_bound_cidrs", "[]"),
    RoleField::new("token_max_ttl", "0"),
    RoleField::new("token_num_uses", "0"),
    RoleField::new("token_ttl", "0"),
    RoleField { name: "token_period", old_name: Some("period"), unset: "0" },
    RoleField { name: "token_policies", old_name: Some("policies"), unset: "[]" },
];

impl RoleField {
    const fn new(name: &'static str, unset: &'static str) -> RoleField {
        RoleField { name, old_name: None, unset }
    }

    fn of(pattern: &str) -> Option<&'static RoleField> {
        let name = pattern.rsplit('/').next()?.replace('-', "_");
        FIELDS.iter().find(|field| field.old_name.unwrap_or(field.name) == name)
    }

    /// Vault accepts a write without the addresses, and returns `null` if there are none.
    fn holds_addresses(&self) -> bool {
        self.name.contains("cidr")
    }

    fn view(&self, role: AppRole) -> Map<String, Value> {
        let all = role::response(role);
        let is_unset = |value: &Value| self.holds_addresses() && value.as_array().is_some_and(Vec::is_empty);
        let value = all.get(self.name).filter(|value| !is_unset(value));
        let mut view = Map::new();
        view.insert(self.name.to_owned(), value.cloned().unwrap_or_default());
        view.extend(self.old_name.and_then(|name| Some((name.to_owned(), all.get(name)?.clone()))));
        view
    }

    /// Returns the request's body without any other field.
    fn select(&self, fields: &Fields<'_>) -> Result<String, AuthError> {
        let names = self.old_name.into_iter().chain([self.name]);
        let members: Vec<_> =
            names.filter_map(|name| Some(format!(r#""{name}":{}"#, fields.raw(name)?.get()))).collect();
        if members.is_empty() && !self.holds_addresses() {
            return Err(AuthError::invalid(format!("missing {}", self.name)));
        }
        // As in Vault, so that a script with an unset variable does not lift the restriction.
        let restricts_logins = matches!(self.name, "secret_id_bound_cidrs" | "bound_cidr_list");
        if restricts_logins && fields.strings(self.name)?.is_some_and(|addresses| addresses.is_empty()) {
            return Err(AuthError::invalid(format!(
                "missing {}; to lift the restriction, delete secret-id-bound-cidrs",
                self.name
            )));
        }
        Ok(format!("{{{}}}", members.join(",")))
    }
}

pub(super) async fn manage(request: &mut Request<'_>) -> Result<Response, AuthError> {
    let field = RoleField::of(request.route.pattern).ok_or_else(AuthError::undeclared)?;
    let body = match request.route.verb {
        Verb::Read => return request.read(|role| field.view(role)),
        Verb::Write if request.stored::<AppRole>()?.is_none() => return Err(NO_SUCH_ROLE),
        Verb::Write => field.select(request.fields)?,
        Verb::Delete if request.stored::<AppRole>()?.is_none() => return Ok(Response::Empty),
        Verb::Delete => format!(r#"{{"{}":{}}}"#, field.name, field.unset),
        Verb::List | Verb::Patch => return Err(AuthError::undeclared()),
    };
    let fields = Fields::parse(body.as_bytes())?;
    let change = |old: Option<AppRole>| role::apply(old.ok_or(NO_SUCH_ROLE)?, &fields);
    request.change(change).await
}
