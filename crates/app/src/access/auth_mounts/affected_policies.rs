//! Finds the policies that apply to an auth method at only one of two paths. A move does not rewrite them.

use hyperion_vault_core::auth::AuthName;
use hyperion_vault_core::policy::Principal;
use hyperion_vault_core::policy::call::{ListPolicies, PolicyApi, PolicyListRoute};
use hyperion_vault_core::state::table::policies::StoredPolicy;

use crate::error::AppError;
use crate::ports::View;
use crate::state::scan::visit_table;

const POLICIES_MAX: usize = 50_000;
/// The most policies that a notice names. It counts the others.
const NAMED_MAX: usize = 200;
/// The routes that continue with the path of an auth method.
pub(super) const ROUTES: [&str; 5] =
    ["auth", "sys/auth", "sys/mounts/auth", "sys/leases/revoke-prefix/auth", "sys/leases/revoke-force/auth"];

/// Returns the notices for a move. A caller who cannot list policies gets only their numbers.
pub(super) async fn describe(
    view: &View,
    caller: &Principal,
    from: &AuthName,
    to: &AuthName,
) -> Result<Vec<String>, AppError> {
    let old = Location::new(from.as_str());
    let new = Location::new(to.as_str());
    let mut left = Vec::new();
    let mut entered = Vec::new();
    let visit = |StoredPolicy { name, text, .. }| {
        left.extend(old.has_own_rule(&text, &new).then(|| name.to_string()));
        entered.extend(new.has_own_rule(&text, &old).then(|| name.to_string()));
    };
    let extent = visit_table(view, POLICIES_MAX, visit).await?;
    let shows_names = caller.permit(ListPolicies(PolicyListRoute::List(PolicyApi::Current))).is_ok();
    let notices = [
        list(&left, shows_names).map(|names| {
            format!("policies whose rules for auth/{from}/, including denials, no longer apply to this method: {names}")
        }),
        list(&entered, shows_names)
            .map(|names| format!("policies whose rules for auth/{to}/ now apply to this method: {names}")),
        (!extent.is_complete()).then(|| format!("only the first {POLICIES_MAX} policies were checked")),
    ];
    Ok(notices.into_iter().flatten().collect())
}

fn list(names: &[String], shows_names: bool) -> Option<String> {
    let (shown, rest) = names.split_at(names.len().min(NAMED_MAX));
    Some(match rest.len() {
        _ if names.is_empty() => return None,
        _ if !shows_names => format!("{} (their names need list on sys/policies/acl)", names.len()),
        0 => shown.join(", "),
        more => format!("{}, and {more} more", shown.join(", ")),
    })
}

/// The ways in which a rule can refer to a method's path.
struct Location {
    folders: [String; ROUTES.len()],
    placeholders: [String; 2],
}

impl Location {
    fn new(path: &str) -> Location {
        Location {
            folders: ROUTES.map(|route| format!("{route}/{path}")),
            placeholders: [".", "/."].map(|end| format!("identity.entity.aliases.{path}{end}")),
        }
    }

    /// Whether a rule applies here and not at `other`. Paths are quoted in both HCL and JSON.
    fn has_own_rule(&self, policy: &str, other: &Location) -> bool {
        policy.split('"').any(|rule| self.is_in(rule) && !other.is_in(rule))
    }

    fn is_in(&self, rule: &str) -> bool {
        self.folders.iter().any(|folder| reaches(rule, folder))
            || self.placeholders.iter().any(|placeholder| rule.contains(placeholder))
    }
}

/// Whether a rule matches the folder or something below it.
fn reaches(rule: &str, folder: &str) -> bool {
    let mut patterns = rule.trim_start_matches('/').split('/');
    for segment in folder.split('/') {
        let Some(pattern) = patterns.next() else { return false };
        if let Some(start) = pattern.strip_suffix('*') {
            return segment.starts_with(start);
        }
        if pattern != segment && pattern != "+" {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_rules_that_tell_two_paths_apart() {
        for (rule, is_affected) in [
            ("auth/staff/users/*", true),
            ("/sys/auth/staff", true),
            ("auth/st*", true),
            ("auth/+/users/ada", true),
            ("secret/data/{{identity.entity.aliases.staff.name}}", true),
            ("auth/staffing/*", false),
            ("auth/*", false),
            ("sys/auth", false),
            ("*", false),
        ] {
            let policy = format!("path \"{rule}\" {{ capabilities = [\"read\"] }}");
            assert_eq!(
                Location::new("staff").has_own_rule(&policy, &Location::new("eu/people")),
                is_affected,
                "{rule}"
            );
        }
    }
}
