//! The routes and forms of the LDAP auth method.

use hyperion_vault_auth::Verb::{Delete, List, Read, Write};
use hyperion_vault_auth::form::{Form, Input, InputKind};
use hyperion_vault_auth::{Declaration, Route};
use hyperion_vault_core::auth::{AuthKind, AuthMethod};

pub(super) static DECLARATION: Declaration = Declaration {
    method: AuthMethod::named("ldap"),
    types: &[("ldap", "LDAP or Active Directory")],
    routes: ROUTES,
    role_form: Some(Form { pattern: "users/{}", inputs: USER_INPUTS }),
    config_form: Some(Form { pattern: "config", inputs: CONFIG_INPUTS }),
    ..Declaration::EMPTY
};

const ROUTES: &[Route] = &[
    Route::PASSWORD_LOGIN,
    Route::new(Read, "config", AuthKind::MethodRole),
    Route::new(Write, "config", AuthKind::MethodRole),
    Route::new(Read, "check/{}", AuthKind::MethodData),
    Route::new(List, "groups", AuthKind::Group),
    Route::new(Read, "groups/{*}", AuthKind::Group),
    Route::new(Write, "groups/{*}", AuthKind::Group),
    Route::new(Delete, "groups/{*}", AuthKind::Group),
    Route::new(List, "users", AuthKind::UserMapping),
    Route::new(Read, "users/{}", AuthKind::UserMapping),
    Route::new(Write, "users/{}", AuthKind::UserMapping),
    Route::new(Delete, "users/{}", AuthKind::UserMapping),
];

const USER_INPUTS: &[Input] = &[Input::new("groups", "Groups", InputKind::List)
    .hint("One per line, in addition to those in the directory.")];

const CONFIG_INPUTS: &[Input] = &[
    Input::new("url", "Servers", InputKind::Text)
        .hint("Such as ldaps://dc1.example.com. Separate several with commas, for failover."),
    Input::new("starttls", "StartTLS", InputKind::Flag)
        .with_default("true")
        .hint("Encrypts ldap:// connections."),
    Input::new("certificate", "CA certificate", InputKind::Document).hint("In PEM, for a private CA."),
    Input::new("binddn", "Service account", InputKind::Text)
        .hint("The DN that searches for users and groups."),
    Input::new("bindpass", "Service account password", InputKind::Secret),
    Input::new("userdn", "User base DN", InputKind::Text).hint("Such as ou=people,dc=example,dc=com."),
    Input::new("userattr", "Username attribute", InputKind::Text)
        .with_default("uid")
        .hint("Use sAMAccountName with Active Directory."),
    Input::new("userfilter", "User filter", InputKind::Text)
        .hint("Can use {{.UserAttr}} and {{.Username}}. Leave empty for the default."),
    Input::new("upndomain", "UPN domain", InputKind::Text)
        .hint("Finds users by the userPrincipalName USERNAME@DOMAIN."),
    Input::new("groupdn", "Group base DN", InputKind::Text).hint("Leave empty to search for no groups."),
    Input::new("groupfilter", "Group filter", InputKind::Text)
        .hint("Can use {{.UserDN}} and {{.Username}}. Leave empty for the default."),
    Input::new("groupattr", "Group name attribute", InputKind::Text).with_default("cn"),
    Input::new("nested_groups", "Nested groups", InputKind::Flag)
        .hint("Also finds the groups that contain a user's groups."),
    Input::new("use_token_groups", "Use tokenGroups", InputKind::Flag)
        .hint("Takes all security groups from Active Directory, in place of the group filter."),
];
