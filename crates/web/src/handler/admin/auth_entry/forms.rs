//! The form of each kind of user, login role and group mapping. Fields that a form doesn't show keep their values.

use std::collections::BTreeMap;

use hyperion_vault_app::error::AppError;
use hyperion_vault_app::logins::{
    AppRoleInput, CertificateRoleInput, GroupInput, JwtRoleInput, KubernetesRoleInput, SettingInput,
    TokenSettingsInput, UserInput,
};
use hyperion_vault_audit::AuditContext;
use hyperion_vault_core::auth::{
    AppRole, CertificateRole, Group, JwtRole, KubernetesRole, MethodSetting, TokenSettings, User,
};
use hyperion_vault_core::policy::{Permit, call};

use crate::frontend::WebUi;
use crate::handler::admin::edits::Edits;
use crate::view::{Input, InputKind};

type WritePermit<S> = Permit<call::WriteSetting<S>>;

/// The names of the existing roles and policies.
pub(super) struct Assignable {
    pub roles: Vec<String>,
    pub policies: Vec<String>,
}

pub(super) trait Entry: MethodSetting {
    const NOUN: &str = "login role";
    /// The consequence of deleting one.
    const DELETION: &str = "Nobody can log in with it any more, and its tokens stop working immediately.";

    fn inputs(stored: Option<&Self>, assignable: &Assignable) -> Vec<Input>;

    fn save(
        ui: &WebUi,
        permit: &WritePermit<Self>,
        edits: &Edits<'_>,
        audit: &mut AuditContext,
    ) -> impl Future<Output = Result<(), AppError>> + Send;
}

fn grant_inputs(token: &TokenSettings, assignable: &Assignable) -> Vec<Input> {
    vec![
        Input::choices(
            "roles",
            "Roles",
            &assignable.roles,
            token.roles.iter().map(ToString::to_string).collect(),
        ),
        Input::choices(
            "policies",
            "Policies",
            &assignable.policies,
            token.policies.iter().map(ToString::to_string).collect(),
        )
        .hint("Changes to this list and to the roles apply at the next login."),
    ]
}

/// Appends the inputs that all users and login roles have.
fn with_token(own: Vec<Input>, token: Option<&TokenSettings>, assignable: &Assignable) -> Vec<Input> {
    let token = token.cloned().unwrap_or_default();
    let limits = vec![
        Input::ttl("ttl", "Token lifetime", token.ttl, "the auth method's default"),
        Input::lines("addresses", "Allowed IP addresses", token.allowed_ips.as_deref().unwrap_or_default())
            .hint("One address or network per line. Leave empty to allow any."),
    ];
    [own, grant_inputs(&token, assignable), limits].concat()
}

fn token(edits: &Edits<'_>) -> Result<TokenSettingsInput, AppError> {
    Ok(TokenSettingsInput {
        roles: edits.list("roles"),
        policies: edits.list("policies"),
        ttl: edits.seconds("ttl")?,
        allowed_ips: edits.list("addresses"),
        ..TokenSettingsInput::default()
    })
}

async fn write<I: SettingInput>(
    ui: &WebUi,
    permit: &WritePermit<I::Setting>,
    input: I,
    audit: &mut AuditContext,
) -> Result<(), AppError> {
    ui.auth_settings.write(permit, audit, |old| input.apply(old)).await
}

impl Entry for User {
    const NOUN: &str = "user";
    const DELETION: &str =
        "Their tokens stop working immediately. A new user with this name would get the same groups.";

    fn inputs(stored: Option<&User>, assignable: &Assignable) -> Vec<Input> {
        let password = match stored {
            Some(_) => Input::password("password", "New password").hint("Leave empty to keep the password."),
            None => Input::password("password", "Password").hint("The user can change it after signing in."),
        };
        with_token(vec![password], stored.map(|user| &user.token), assignable)
    }

    async fn save(
        ui: &WebUi,
        permit: &WritePermit<User>,
        edits: &Edits<'_>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        ui.logins
            .write_user(permit, UserInput { password: edits.secret("password"), token: token(edits)? }, audit)
            .await
    }
}

impl Entry for AppRole {
    fn inputs(stored: Option<&AppRole>, assignable: &Assignable) -> Vec<Input> {
        let uses = stored.and_then(|role| role.secret_id_uses_max).map(|uses| uses.to_string());
        let own = vec![
            Input::ttl(
                "secret_id_ttl",
                "Secret ID lifetime",
                stored.and_then(|role| role.secret_id_ttl),
                "unlimited",
            ),
            Input::text("secret_id_uses", "Logins per secret ID", &uses.unwrap_or_default())
                .hint("Leave empty for no limit."),
        ];
        with_token(own, stored.map(|role| &role.token), assignable)
    }

    async fn save(
        ui: &WebUi,
        permit: &WritePermit<AppRole>,
        edits: &Edits<'_>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let input = AppRoleInput {
            token: token(edits)?,
            secret_id_ttl: edits.seconds("secret_id_ttl")?,
            secret_id_uses_max: edits.number("secret_id_uses")?,
            ..AppRoleInput::default()
        };
        ui.logins.write_app_role(permit, &input, audit).await
    }
}

impl Entry for JwtRole {
    fn inputs(stored: Option<&JwtRole>, assignable: &Assignable) -> Vec<Input> {
        let role =
            stored.cloned().unwrap_or_else(|| JwtRole { user_claim: "sub".to_owned(), ..JwtRole::default() });
        let lines = role
            .bound_claims
            .iter()
            .flat_map(|(claim, values)| values.iter().map(move |value| format!("{claim}={value}")));
        let lines: Vec<_> = lines.collect();
        let is_editable = !lines.iter().any(|line| line.contains(['\r', '\n']))
            && claims(&lines).is_ok_and(|parsed| parsed == role.bound_claims);
        let types = [("jwt", "A JWT, as from a CI job"), ("oidc", "Single sign-on")];
        let matching = [("string", "Exactly"), ("glob", "With * as a wildcard")];
        let own = vec![
            Input::select("type", "Logs in with", &types, if role.is_interactive { "oidc" } else { "jwt" }),
            Input::text("user_claim", "User claim", &role.user_claim),
            Input::lines("audiences", "Allowed audiences", &role.bound_audiences),
            Input::text("subject", "Required subject", role.bound_subject.as_deref().unwrap_or_default()),
            match is_editable {
                true => Input::lines("claims", "Required claims", &lines)
                    .hint("One NAME=VALUE per line. Repeat a name to allow several values."),
                false => Input::select("fixed_claims", "Required claims", &[("", "Unchanged")], "")
                    .hint("These claims cannot be written as NAME=VALUE lines. Edit them with the CLI."),
            },
            Input::select(
                "matching",
                "Claims match",
                &matching,
                if role.bound_claims_are_globs { "glob" } else { "string" },
            ),
            Input::text("groups_claim", "Groups claim", role.groups_claim.as_deref().unwrap_or_default()),
            Input::lines(
                "redirects",
                "Redirect URIs",
                role.allowed_redirect_uris.as_deref().unwrap_or_default(),
            )
            .hint("One per line. Only for single sign-on, as are the scopes."),
            Input::lines("scopes", "Scopes", role.scopes.as_deref().unwrap_or_default()),
        ];
        with_token(own, Some(&role.token), assignable)
    }

    async fn save(
        ui: &WebUi,
        permit: &WritePermit<JwtRole>,
        edits: &Edits<'_>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let input = JwtRoleInput {
            role_type: edits.text("type"),
            user_claim: edits.text("user_claim"),
            bound_audiences: edits.list("audiences"),
            bound_subject: edits.text("subject"),
            bound_claims: edits.list("claims").as_deref().map(claims).transpose()?,
            bound_claims_type: edits.text("matching"),
            groups_claim: edits.text("groups_claim"),
            allowed_redirect_uris: edits.list("redirects"),
            scopes: edits.list("scopes"),
            token: token(edits)?,
            ..JwtRoleInput::default()
        };
        write(ui, permit, input, audit).await
    }
}

fn claims(lines: &[String]) -> Result<BTreeMap<String, Vec<String>>, AppError> {
    let mut claims = BTreeMap::<_, Vec<_>>::new();
    for line in lines {
        let (name, value) = line
            .split_once('=')
            .ok_or_else(|| AppError::Invalid("write each claim as NAME=VALUE".to_owned()))?;
        claims.entry(name.trim().to_owned()).or_default().push(value.trim().to_owned());
    }
    Ok(claims)
}

impl Entry for Group {
    const NOUN: &str = "group mapping";
    const DELETION: &str = "Its members lose its roles and policies at their next login.";

    fn inputs(stored: Option<&Group>, assignable: &Assignable) -> Vec<Input> {
        let Group { policies, roles } = stored.cloned().unwrap_or_default();
        grant_inputs(&TokenSettings { policies, roles, ..TokenSettings::default() }, assignable)
    }

    async fn save(
        ui: &WebUi,
        permit: &WritePermit<Group>,
        edits: &Edits<'_>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        write(ui, permit, GroupInput { policies: edits.list("policies"), roles: edits.list("roles") }, audit)
            .await
    }
}

impl Entry for KubernetesRole {
    fn inputs(stored: Option<&KubernetesRole>, assignable: &Assignable) -> Vec<Input> {
        let role = stored.cloned().unwrap_or_default();
        let own = vec![
            Input::lines("accounts", "Service accounts", &role.service_accounts),
            Input::lines("namespaces", "Namespaces", &role.namespaces),
            Input::text("audience", "Audience", role.audience.as_deref().unwrap_or_default()),
        ];
        with_token(own, Some(&role.token), assignable)
    }

    async fn save(
        ui: &WebUi,
        permit: &WritePermit<KubernetesRole>,
        edits: &Edits<'_>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let input = KubernetesRoleInput {
            service_accounts: edits.list("accounts"),
            namespaces: edits.list("namespaces"),
            audience: edits.text("audience"),
            token: token(edits)?,
            ..KubernetesRoleInput::default()
        };
        write(ui, permit, input, audit).await
    }
}

impl Entry for CertificateRole {
    fn inputs(stored: Option<&CertificateRole>, assignable: &Assignable) -> Vec<Input> {
        let role = stored.cloned().unwrap_or_default();
        let own = vec![
            Input::new(InputKind::Lines, "certificate", "Trusted certificate", &role.certificate_pem)
                .hint("A CA certificate or the client's own, in PEM."),
            Input::lines("common_names", "Allowed common names", &role.common_names),
            Input::lines("dns_names", "Allowed DNS names", &role.dns_names),
            Input::lines("uris", "Allowed URIs", &role.uris),
        ];
        with_token(own, Some(&role.token), assignable)
    }

    async fn save(
        ui: &WebUi,
        permit: &WritePermit<CertificateRole>,
        edits: &Edits<'_>,
        audit: &mut AuditContext,
    ) -> Result<(), AppError> {
        let input = CertificateRoleInput {
            certificate_pem: edits.text("certificate"),
            common_names: edits.list("common_names"),
            dns_names: edits.list("dns_names"),
            uris: edits.list("uris"),
            token: token(edits)?,
            ..CertificateRoleInput::default()
        };
        write(ui, permit, input, audit).await
    }
}
