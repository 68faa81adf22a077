//! A method that neither `core` nor `app` knows gets the host's services from its declaration alone.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::{
    Alias, AuthError, Declaration, Host, Method, PresentedCertificates, Request, Route, Verified, required,
    token_fields,
};
use hyperion_vault_core::auth::{GuardedBytes, MethodData, MethodRole, SettingKind};
use hyperion_vault_core::identity::{self, AliasName, Identity, IdentityId, IdentityKind, IdentityName};
use hyperion_vault_core::service_token::TokenGrant;
use hyperion_vault_core::state::command::ChangeIdentities;
use hyperion_vault_core::state::table::identities;
use hyperion_vault_engine::{Field, FieldKind, join};

use super::*;

const PASSWORD: &str = "password-of-ada";
const FIELDS: &[Field] =
    join!([Field::new("password", FieldKind::Text, "").credential()].as_slice(), token_fields::FIELDS);

static DECLARATION: Declaration = Declaration {
    method: AuthMethod::named("directory"),
    types: &[("directory", "Directory")],
    routes: &[
        Route::PASSWORD_LOGIN,
        Route::new(Write, "config", SettingKind::MethodRole).with_fields(FIELDS),
        Route::new(Delete, "config", SettingKind::MethodRole),
        Route::new(List, "users", SettingKind::MethodData),
        Route::new(Write, "users/{}", SettingKind::MethodData).upsert().with_fields(FIELDS),
        Route::new(Delete, "users/{}", SettingKind::MethodData),
        Route::new(Write, "bind", SettingKind::MethodData).with_fields(FIELDS),
        Route::new(Write, "groups/{*}", SettingKind::Group),
        // The handler writes a `MethodData` row for these two as well.
        Route::new(Read, "faulty", SettingKind::MethodData).with_fields(FIELDS),
        Route::new(Write, "faulty", SettingKind::MethodRole).with_fields(FIELDS),
        Route::new(Write, "undeclared", SettingKind::MethodData),
    ],
    ..Declaration::EMPTY
};

/// Like LDAP, it takes passwords, reports groups, has its token settings in its configuration, and checks renewals.
pub(super) struct Directory;

fn account(host: &dyn Host, name: &str) -> Result<Option<MethodData>, AuthError> {
    host.setting(&auth_name(&format!("users/{name}")))
}

impl Method for Directory {
    fn declaration(&self) -> &'static Declaration {
        &DECLARATION
    }

    fn manage<'a>(&'a self, request: &'a mut Request<'_>) -> BoxFuture<'a, Result<Response, AuthError>> {
        Box::pin(async move {
            let data =
                GuardedBytes::new(required(request.fields.text("password")?, "password")?.into_bytes());
            if request.route.pattern != "config" {
                return request.change(|_| Ok(MethodData { data: data.clone() })).await;
            }
            let token = token_fields::read(request.fields)?.apply(Default::default())?;
            let role = MethodRole {
                token,
                summary: "directory".to_owned(),
                is_for_people: true,
                has_groups: true,
                data,
            };
            request.change(|_| Ok(role.clone())).await
        })
    }

    fn verify<'a>(
        &'a self,
        host: &'a dyn Host,
        credential: Credential<'a>,
    ) -> BoxFuture<'a, Result<Verified, AuthError>> {
        Box::pin(async move {
            let Credential::Password { name, password } = credential else {
                return Err(AuthError::undeclared());
            };
            // An empty password is an anonymous bind.
            let found = account(host, name)?
                .filter(|found| password.is_empty() || found.data.as_bytes() == password.as_bytes());
            found.ok_or(AuthError::WrongCredentials("wrong"))?;
            let role = auth_name("config");
            Ok(Verified {
                token: host.setting::<MethodRole>(&role)?.unwrap().token,
                role,
                alias: Alias { name: name.to_owned(), is_person: true, ..Alias::default() },
                subject: name.to_owned(),
                metadata: vec![
                    ("username".to_owned(), name.to_owned()),
                    ("role".to_owned(), "claimed".to_owned()),
                ],
                groups: Some(vec!["staff".to_owned(), "Ärzte".to_owned()]),
                ..Verified::default()
            })
        })
    }

    fn check_renewal<'a>(
        &'a self,
        host: &'a dyn Host,
        _: &'a ClusterSetting,
        grant: &'a TokenGrant,
        _: &'a PresentedCertificates,
    ) -> BoxFuture<'a, Result<(), AuthError>> {
        Box::pin(async move {
            let found = account(host, grant.metadata.get("username").unwrap())?;
            found
                .map(drop)
                .ok_or_else(|| AuthError::not_admitted("account removed", "the account was removed"))
        })
    }
}

async fn configure(fixture: &Fixture) -> MountedAuthMethod {
    let mounted = fixture.enable("corp", fixture.logins.method_of_type("directory").unwrap());
    fixture.write("corp/config", json!({"password": PASSWORD, "token_ttl": 60})).await;
    fixture.write("corp/users/Ada", json!({"password": PASSWORD})).await;
    fixture.write("corp/groups/staff", json!({"token_policies": "staff"})).await;
    mounted
}

#[tokio::test]
async fn gets_tokens_entities_groups_and_audit_records() {
    let fixture = Fixture::new().await;
    let mounted = configure(&fixture).await;
    assert_eq!(fixture.logins.for_passwords("").unwrap().as_ref(), Some(&mounted));
    let login = fixture.log_in_as(&mounted, "ada", PASSWORD).await.unwrap();
    let grant = &login.row.grant;
    assert!(fixture.is_admitted(&login.token) && grant.entity.is_some());
    assert_eq!(Vec::from_iter(grant.policies.iter().map(PolicyName::as_str)), ["default", "staff"]);
    assert_eq!((grant.ttl, grant.metadata.get("role")), (Some(Seconds::new(60)), Some("config")));
    assert_eq!(fixture.env.records().pop().unwrap().actor, Actor::Token("corp/ada".to_owned()).into_text());
    for wrong in ["wrong", ""] {
        assert!(is_wrong_credentials(&fixture.log_in_as(&mounted, "ada", wrong).await));
    }
    fixture.call(&admin(), Delete, "corp/config", Value::Null).await.unwrap();
    assert!(!fixture.is_admitted(&login.token));
}

#[tokio::test]
async fn renewal_asks_the_method_and_the_group_mappings() {
    for (verb, path, reason) in
        [(Delete, "corp/users/ada", "was removed"), (Write, "corp/groups/staff", "have changed")]
    {
        let fixture = Fixture::new().await;
        let login = fixture.log_in_as(&configure(&fixture).await, "ada", PASSWORD).await.unwrap();
        let renewal = permit(call::RenewToken(TokenSelector::Token(&login.token)));
        let (tokens, mut audit) = (fixture.tokens(), fixture.node.audit_context());
        tokens.renew(&renewal, None, (&fixture.logins, &[]), &mut audit).await.unwrap();
        fixture.call(&admin(), verb, path, json!({"token_policies": "other"})).await.unwrap();
        let error = tokens.renew(&renewal, None, (&fixture.logins, &[]), &mut audit).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[tokio::test]
async fn routes_are_authorized_and_reach_only_their_rows() {
    let fixture = Fixture::new().await;
    let login = fixture.log_in_as(&configure(&fixture).await, "ada", PASSWORD).await.unwrap();
    let (ada, body) = (fixture.node.authenticate(&login.token).unwrap(), json!({"password": "new"}));
    for route in DECLARATION.routes.iter().filter(|route| **route != Route::PASSWORD_LOGIN) {
        let result =
            fixture.call(&ada, route.verb, &format!("corp/{}", route.path("ada")), body.clone()).await;
        assert!(matches!(result, Err(AppError::Denied { .. })), "{route:?}");
    }
    for verb in [Read, Write] {
        let result = fixture.call(&admin(), verb, "corp/faulty", body.clone()).await;
        assert!(matches!(result, Err(AppError::Internal { .. })), "{verb:?}");
    }
    fixture.write("corp/bind", body).await;
    let listed = fixture.call(&admin(), List, "corp/users", Value::Null).await;
    assert!(matches!(listed, Ok(Response::Keys(names)) if names == ["ada"]));
}

#[cfg(debug_assertions)]
#[tokio::test]
async fn a_handler_cannot_store_an_undeclared_field() {
    let fixture = Fixture::new().await;
    configure(&fixture).await;
    let result = fixture.call(&admin(), Write, "corp/undeclared", json!({"password": "new"})).await;
    assert_eq!(
        result.err(),
        Some(AppError::internal(r#"undeclared reads the undeclared fields ["password"]"#))
    );
}

#[tokio::test]
async fn rows_are_encrypted() {
    let fixture = Fixture::new().await;
    let mounted = configure(&fixture).await;
    let rows = fixture.env.disk.rows();
    assert!(rows.keys().any(|key| key.ends_with(b"users/ada")));
    assert!(!rows.values().any(|row| row.windows(PASSWORD.len()).any(|part| part == PASSWORD.as_bytes())));
    assert!(fixture.log_in_as(&mounted, "ada", PASSWORD).await.is_ok());
}

/// Earlier versions stored external groups whose names differ only in the case of letters outside ASCII.
#[tokio::test]
async fn external_groups_that_now_collide_all_apply() {
    let fixture = Fixture::new().await;
    let mounted = configure(&fixture).await;
    let accessor = TokenText::parse("auth_directory_01010101").unwrap();
    let new = [(1, "ärzte"), (2, "Ärzte")].map(|(number, name)| {
        let id = IdentityId::from_bytes([number; 16]);
        let alias =
            identity::Alias::new(id, accessor.clone(), AliasName::parse(name).unwrap(), Timestamp::EPOCH);
        let group =
            Identity::new(IdentityKind::Group, id, IdentityName::parse(name).unwrap(), Timestamp::EPOCH);
        let identity = Identity { is_external: true, aliases: vec![alias], ..group };
        StoredIdentity { mac: fixture.node.grants.mac(&identity.mac_input().unwrap()).unwrap(), identity }
    });
    let command = Command::ChangeIdentities(ChangeIdentities { old: Vec::new(), new: new.into() });
    assert!(fixture.node.replica.change(command, &mut fixture.node.audit_context()).await.is_ok());
    let login = fixture.log_in_as(&mounted, "ada", PASSWORD).await.unwrap();
    let view = fixture.node.replica.view();
    let entity = identities::get(&*view, IdentityKind::Entity, login.row.grant.entity.unwrap()).unwrap();
    let entity = entity.unwrap().identity;
    assert_eq!((entity.groups.len(), entity.aliases[0].last_groups()), (2, vec!["staff", "Ärzte"]));
    for warnings in [login.warnings, fixture.logins.groups(&admin()).unwrap().warnings] {
        assert!(warnings.concat().contains("several groups stand for \"ärzte\""), "{warnings:?}");
    }
}
