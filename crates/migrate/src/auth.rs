//! Copies auth methods with their configuration, roles, role IDs and users.

mod aws;
mod directory;
mod ldap_aliases;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::error::{MigrationError, StepResult};
use crate::fields::{self, Fields};
use crate::journal::Item;
use crate::mounts::{self, AUTH_METHODS, Mount, Table};
use crate::report::{Category, Kind};
use crate::resource::Resource;
use crate::rights::{Comparison, MethodReview};
use crate::run::Run;
use crate::transition::report_left_behind;

/// Where a type of auth method keeps its settings, below the mount.
#[derive(Clone, Copy)]
enum Layout {
    /// The path of its configuration, if it has one, and the folder of its roles or users.
    Roles(Option<&'static str>, &'static str),
    /// Everyone logs in through `config`, and `groups` and `users` add policies.
    Directory,
}

const LAYOUTS: &[(&str, Layout)] = &[
    ("approle", Layout::Roles(None, "role")),
    ("aws", Layout::Roles(None, "role")),
    ("cert", Layout::Roles(Some("config"), "certs")),
    ("jwt", Layout::Roles(Some("config"), "role")),
    ("kubernetes", Layout::Roles(Some("config"), "role")),
    ("ldap", Layout::Directory),
    ("oidc", Layout::Roles(Some("config"), "role")),
    ("token", Layout::Roles(None, "roles")),
    ("userpass", Layout::Roles(None, "users")),
];

/// Deprecated fields, which Vault returns in addition to their replacements.
const DEPRECATED: [(&str, &str); 8] = [
    ("bound_cidr_list", "secret_id_bound_cidrs"),
    ("bound_cidrs", "token_bound_cidrs"),
    ("explicit_max_ttl", "token_explicit_max_ttl"),
    ("max_ttl", "token_max_ttl"),
    ("num_uses", "token_num_uses"),
    ("period", "token_period"),
    ("policies", "token_policies"),
    ("ttl", "token_ttl"),
];
/// Fields that a response has, but that are not settings.
const READ_ONLY: [&str; 3] = ["name", "status", REVIEWER_IS_SET];
const REVIEWER_IS_SET: &str = "token_reviewer_jwt_set";
pub(crate) const CERT_CONFIG: [&str; 2] = ["disable_binding", "enable_identity_alias_metadata"];

/// The source's auth methods by their accessor there.
pub(crate) type Methods = BTreeMap<String, Method>;

pub(crate) struct Method {
    /// Without `auth/` and the trailing slash. It is the same on both sides.
    pub(crate) path: String,
    pub(crate) kind: String,
    pub(crate) copy: MethodCopy,
}

pub(crate) enum MethodCopy {
    /// The destination has the method, with this accessor.
    Enabled(String),
    /// A dry run would have enabled it.
    Planned,
    /// The report has the reason.
    Missing,
}

/// Returns `None` if the source's methods can't be listed.
pub(crate) async fn enable_methods(run: &Run<'_>) -> Result<Option<Methods>, MigrationError> {
    if !run.options.copies_logins {
        let problem = "--without-logins leaves out people, groups, auth methods with their CI logins, MFA, rate limits \
            and the default policy.";
        run.report(Category::Manual.at(
            AUTH_METHODS,
            problem,
            "Invite people and set up logins at the destination.",
        ));
        return Ok(Some(Methods::new()));
    }
    let Some(table) = run.recover(run.source.read::<Table>(AUTH_METHODS).await)?.flatten() else {
        return Ok(None);
    };
    let methods = run.each(table, async |(path, mount)| {
        let path = path.trim_end_matches('/').to_owned();
        let mut mount = mount;
        crate::ttls::inherit(run, &format!("auth/{path}"), &mut mount).await?;
        let copy = run.recover(enable(run, &path, &mount).await)?.unwrap_or(MethodCopy::Missing);
        Ok((mount.accessor.clone(), Method { path, kind: mount.kind().to_owned(), copy }))
    });
    Ok(Some(methods.await?.into_iter().collect()))
}

async fn enable(run: &Run<'_>, path: &str, mount: &Mount) -> StepResult<MethodCopy> {
    let mut resource = mount.resource(AUTH_METHODS, path, path);
    if layout(mount.kind()).is_none() {
        let problem = format!("The {} auth method is not supported.", mount.kind());
        let next_step = format!(
            "Move its clients to one of: {}.",
            Vec::from_iter(LAYOUTS.iter().map(|(kind, _)| *kind)).join(", ")
        );
        return Err(Category::Manual.at(&resource.item.path, problem, next_step).into());
    }
    if fields::is_set(&mount.config, "user_lockout_config") {
        let problem = "User lockout settings are not copied, because the destination has one lockout policy for all mounts.";
        run.report(Category::Manual.at(&resource.item.path, problem, "Review VAULT_AUTH_MAX_FAILURES."));
    }
    let found = mounts::read(run, AUTH_METHODS, path).await?;
    if found.as_ref().is_some_and(|found| !mount.is_compatible(found)) {
        let problem = "The destination has another type of auth method at these paths.";
        return Err(Category::Conflict.at(&resource.item.path, problem, "Disable it and run again.").into());
    }
    mount.report_flags(run, &resource.item.path, found.as_ref());
    if mount.kind() == "token" {
        resource.wanted = fields::select(&resource.wanted, &["default_lease_ttl", "max_lease_ttl"]);
        resource.initial = Some(Fields::new());
    }
    let copied = run.recover(mounts::copy(run, &resource, (AUTH_METHODS, path), found.as_ref()).await)?;
    Ok(match mounts::read(run, AUTH_METHODS, path).await? {
        Some(mount) => MethodCopy::Enabled(mount.accessor),
        None if copied.is_some() => MethodCopy::Planned,
        None => MethodCopy::Missing,
    })
}

fn layout(kind: &str) -> Option<Layout> {
    LAYOUTS.iter().find(|(known, _)| *known == kind).map(|(_, layout)| *layout)
}

impl Method {
    pub(crate) fn config_path(&self) -> String {
        let own = if let Some(Layout::Roles(config, _)) = layout(&self.kind) { config } else { None };
        format!("auth/{}/{}", self.path, own.unwrap_or("config"))
    }

    /// Drops the defaults that this vault reports for an LDAP method without a configuration. They name no server.
    pub(crate) fn stored(&self, login: Option<Fields>) -> Option<Fields> {
        login.filter(|login| self.kind != "ldap" || fields::is_set(login, "url"))
    }
}

pub(crate) async fn copy_settings(run: &Run<'_>, methods: Option<&Methods>) -> Result<(), MigrationError> {
    let Some(methods) = methods else { return Ok(()) };
    let comparison = Comparison::new(run, methods).await?;
    for method in methods.values().filter(|method| !matches!(method.copy, MethodCopy::Missing)) {
        let mount = format!("auth/{}", method.path);
        let kind = method.kind.as_str();
        let Some(Layout::Roles(config, folder)) = layout(kind) else {
            run.recover(directory::copy(run, &comparison, method).await)?;
            continue;
        };
        let config_path = method.config_path();
        let config = match config {
            Some(_) => run.recover(run.source.read::<Fields>(&config_path).await)?.flatten(),
            None => None,
        };
        if let Some(config) = &config {
            run.recover(copy_config(run, &config_path, kind, config.clone()).await)?;
        }
        if kind == "cert" {
            report_revocation_lists(run, &mount).await?;
        }
        let folder = format!("{mount}/{folder}");
        let config = config.unwrap_or_default();
        let difference = if kind == "aws" { aws::copy_config(run, method).await? } else { None };
        let review = MethodReview::new(run, &comparison, method, &config).await?.with_difference(difference);
        let copy = async |name: String| {
            let path = format!("{folder}/{name}");
            review.guard(run, &path, copy_role(run, &path, kind)).await
        };
        // Setting the password of `Ada` makes the source list that name beside `ada`, although they are one user.
        let names = run.list(&folder).await?.into_iter();
        let names: BTreeSet<_> =
            names.map(|name| if kind == "userpass" { name.to_lowercase() } else { name }).collect();
        run.each(names, copy).await?;
    }
    Ok(())
}

async fn copy_config(run: &Run<'_>, path: &str, kind: &str, config: Fields) -> StepResult<()> {
    if let Some(credential) = credential(&config) {
        let next_step = format!("Write the configuration at the destination again, with {credential}.");
        run.report(Category::Manual.at(path, format!("The source does not reveal {credential}."), next_step));
    }
    let mut resource = Resource::new(Item::at(path), Kind::ClusterSettings, settings(config));
    let read = async || run.destination.read::<Fields>(path).await;
    let mut found = read().await?;
    // This configuration exists from the start.
    if kind == "cert" {
        resource.wanted = fields::select(&resource.wanted, &CERT_CONFIG);
        (resource.item, resource.initial) = (Item::dependent(path), Some(Fields::new()));
        found.get_or_insert_with(|| fields::select(&Fields::new(), &CERT_CONFIG));
    }
    // A configuration is always written as a whole.
    let changed = found.as_ref().filter(|found| !fields::differing(&resource.wanted, found).is_empty());
    if let Some(credential) = changed.and_then(credential) {
        run.conflict(&resource.item, &format!("These differ, and an update would erase {credential}."))?;
    }
    resource.copy_over(run, found, read).await
}

/// Returns the name of the write-only field that a configuration may have.
fn credential(config: &Fields) -> Option<&'static str> {
    let markers = [("oidc_client_id", "oidc_client_secret"), (REVIEWER_IS_SET, "token_reviewer_jwt")];
    markers.into_iter().find(|(marker, _)| fields::is_set(config, marker)).map(|(_, name)| name)
}

async fn report_revocation_lists(run: &Run<'_>, mount: &str) -> Result<(), MigrationError> {
    for name in run.list(&format!("{mount}/crls")).await? {
        let problem = "The source does not return CRLs.";
        run.report(Category::Manual.at(&format!("{mount}/crls/{name}"), problem, "Upload each CRL again."));
    }
    Ok(())
}

async fn copy_role(run: &Run<'_>, path: &str, kind: &str) -> StepResult<()> {
    let Some(role) = run.source.read::<Fields>(path).await? else { return Ok(()) };
    let mut resource = Resource::new(Item::at(path), Kind::ClusterSettings, settings(role));
    // Vault omits these fields while they are unset.
    let optional: &[_] = match kind {
        "kubernetes" => &[("audience", Value::Null)],
        "jwt" | "oidc" if run.source.is_native => &[(fields::MERGE_REQUESTS, Value::Null)],
        "token" => &[("token_bound_cidrs", Value::Null), ("token_num_uses", json!(0))],
        _ => &[],
    };
    for (name, unset) in optional {
        resource.wanted.entry(*name).or_insert(unset.clone());
    }
    match kind {
        "approle" => copy_app_role(run, resource).await,
        "userpass" => {
            let problem = "Passwords can't be read. A copied user has none until one is set.";
            report_left_behind(run, path, problem, "Write a new password to PATH/password.");
            resource.created_with(path, json!({"credentials_at_source": true})).copy(run).await
        }
        _ => {
            if fields::is_set(&resource.wanted, "groups_claim") && !run.source.is_native {
                resource.wanted.insert("groups_claim_required".to_owned(), json!(true));
            }
            if fields::implies_refusal(&resource.wanted) && !run.source.is_native {
                let problem =
                    "Unlike the source, this vault refuses GitLab's merge requests for these claims.";
                let next_step = "To admit them, write refuse_merge_requests=false to the role.";
                run.report(Category::Manual.at(path, problem, next_step));
            }
            resource.copy(run).await
        }
    }
}

/// A new role gets its role ID in the same request, so that an interrupted run can't leave a random one.
async fn copy_app_role(run: &Run<'_>, role: Resource) -> StepResult<()> {
    let path = role.item.path.clone();
    let id_path = format!("{}/role-id", role.item.path);
    let Some(id) = run.source.read::<Fields>(&id_path).await? else { return Ok(()) };
    let id = fields::select(&id, &["role_id"]);
    if fields::is_set(&role.wanted, "bind_secret_id") {
        let next_step = "Issue new ones, or register the existing ones with PATH/custom-secret-id.";
        report_left_behind(run, &path, "Secret IDs can't be read.", next_step);
    }
    let read = async || run.destination.read::<Fields>(&path).await;
    let found = read().await?;
    let is_new = found.is_none();
    role.created_with(&path, json!({"role_id": id.get("role_id"), "credentials_at_source": true}))
        .copy_over(run, found, read)
        .await?;
    let id = Resource {
        is_confidential: true,
        ..Resource::new(Item::dependent(&id_path), Kind::ClusterSettings, id)
    };
    match is_new {
        true => id.adopt(run).await,
        false => id.copy(run).await,
    }
}

/// Converts a response to the fields of a request.
pub(crate) fn settings(mut response: Fields) -> Fields {
    for (deprecated, replacement) in DEPRECATED {
        let is_used = fields::is_set(&response, deprecated) && !fields::is_set(&response, replacement);
        if let Some(value) = response.remove(deprecated).filter(|_| is_used) {
            response.insert(replacement.to_owned(), value);
        }
    }
    // This only keeps secret IDs out of Vault's replication between clusters.
    if let Some(is_local) = response.get_mut("local_secret_ids") {
        *is_local = json!(false);
    }
    // OpenBao's default for `callback_mode` is the only mode here.
    response.retain(|name, value| {
        !(READ_ONLY.contains(&name.as_str()) || name == "callback_mode" && value == "client")
    });
    response
}
