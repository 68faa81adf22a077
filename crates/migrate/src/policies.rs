//! Copies ACL policies.

mod rewrite;

use hyperion_vault_core::policy::{DEFAULT_POLICY, Policy, ROOT_POLICY};
use serde_json::json;

use self::rewrite::Rewritten;
use crate::auth::{MethodCopy, Methods};
use crate::error::{MigrationError, Step};
use crate::fields::{self, Fields};
use crate::journal::Item;
use crate::report::{Category, Kind};
use crate::resource::Resource;
use crate::run::Run;

const FOLDER: &str = "sys/policies/acl";
/// Precedes the accessor of an auth method in a template.
const ALIAS_TEMPLATE: &str = "identity.entity.aliases.";

pub(crate) async fn copy(run: &Run<'_>, methods: Option<&Methods>) -> Result<(), MigrationError> {
    let mut names = run.list(FOLDER).await?;
    names.retain(|name| name != ROOT_POLICY);
    run.each(names, async |name| copy_policy(run, &name, methods).await).await.map(drop)
}

async fn copy_policy(run: &Run<'_>, name: &str, methods: Option<&Methods>) -> Step<()> {
    let path = format!("{FOLDER}/{name}");
    let Some(policy) = run.source.read::<Fields>(&path).await? else { return Ok(()) };
    let Rewritten { text, ambiguous } =
        rewrite::rename_mounts(fields::text(&policy, "policy"), &run.options.renames);
    for pattern in ambiguous {
        let problem = format!(
            "After renaming the mounts, the rule for \"{pattern}\" matches other secrets than before."
        );
        run.report(Category::Manual.at(
            &path,
            problem,
            "Name the mount in the rule at the source, and run again.",
        ));
    }
    let text = replace_accessors(run, &path, text, methods)?;
    let policy = Policy::parse(&text).map_err(|error| {
        let problem =
            format!("These policies were not copied, so their deny rules don't apply either: {error}");
        Category::Limit.at(&path, problem, "Change them at the source and run again.")
    })?;
    if policy.has_templated_denial() {
        let problem = "A templated deny rule without a value denies every path that it could match. The source ignores it.";
        run.report(Category::Manual.at(&path, problem, "Check that every holder has the value."));
    }
    let as_fields = |text: &str| fields::object(json!({ "policy": text }));
    let initial = (name == DEFAULT_POLICY).then(|| as_fields(Policy::built_in_default().text()));
    Resource { initial, ..Resource::new(Item::at(&path), Kind::Policies, as_fields(&text)) }.copy(run).await
}

/// Makes templates refer to the destination's auth methods.
fn replace_accessors(run: &Run<'_>, path: &str, text: String, methods: Option<&Methods>) -> Step<String> {
    let Some((start, rest)) = text.split_once(ALIAS_TEMPLATE) else { return Ok(text) };
    let Some(methods) = methods else {
        let problem = "The templates in these policies name auth methods, which could not be listed.";
        return Err(Category::Denied.at(path, problem, "Grant `read` on sys/auth and run again.").into());
    };
    let mut replaced = start.to_owned();
    for template in rest.split(ALIAS_TEMPLATE) {
        let (accessor, rest) = template.split_at(template.find('.').unwrap_or_default());
        let accessor = match methods.get(accessor).map(|method| &method.copy) {
            Some(MethodCopy::Enabled(accessor)) => accessor,
            Some(MethodCopy::Planned) => accessor,
            Some(MethodCopy::Missing) | None => {
                let problem =
                    "A template names an auth method that was not copied, so its rule never applies.";
                run.report(Category::Manual.at(path, problem, "Add a rule for the method that replaces it."));
                accessor
            }
        };
        replaced.extend([ALIAS_TEMPLATE, accessor, rest]);
    }
    Ok(replaced)
}
