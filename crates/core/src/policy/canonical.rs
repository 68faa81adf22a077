//! The canonical spelling of API paths that contain a case-insensitive name: policies, users, entities and groups.
//!
//! Both rules and requests are converted, so a rule holds for every spelling of the name.

use std::borrow::Cow;

/// Canonicalizes a request path or an exact rule. Policy names are also trimmed, as they are when a token is created.
#[must_use]
pub fn canonical(path: &str) -> Cow<'_, str> {
    let Some(name) = policy_name(path) else { return canonical_pattern(path) };
    let (before, _) = path.split_at(path.len() - name.len());
    Cow::Owned(format!("{before}{}", fold_case(name.trim())))
}

/// Canonicalizes a rule with wildcards. Trimming would widen it: `team *` must not match `teams`.
pub(super) fn canonical_pattern(path: &str) -> Cow<'_, str> {
    let Some((name, after)) = case_insensitive_name(path) else { return Cow::Borrowed(path) };
    let (before, _) = path.split_at(path.len() - name.len() - after.len());
    Cow::Owned(format!("{before}{}{after}", fold_case(name)))
}

/// The rule for comparing names that ignore case, in paths, group mappings and external groups.
///
/// `to_lowercase` alone maps `Σ` to `ς` at the end of a word and to `σ`
/// elsewhere, so a prefix would not match the names that start with it.
#[must_use]
pub fn fold_case(name: &str) -> String {
    if name.is_ascii() { name.to_ascii_lowercase() } else { name.to_lowercase().replace('ς', "σ") }
}

fn policy_name(path: &str) -> Option<&str> {
    path.strip_prefix("sys/policies/acl/").or_else(|| path.strip_prefix("sys/policy/"))
}

fn identity_name(path: &str) -> Option<&str> {
    path.strip_prefix("identity/entity/name/").or_else(|| path.strip_prefix("identity/group/name/"))
}

/// The names below a JWT method's `group/` are case-sensitive, and may contain `/groups/`.
fn directory_group_name(path: &str) -> Option<&str> {
    let (mount, name) = path.strip_prefix("auth/")?.split_once("/groups/")?;
    mount.split('/').skip(1).all(|segment| segment != "group").then_some(name)
}

/// Returns the name and the rest of the path after it.
fn case_insensitive_name(path: &str) -> Option<(&str, &str)> {
    if let Some(name) =
        policy_name(path).or_else(|| identity_name(path)).or_else(|| directory_group_name(path))
    {
        return Some((name, ""));
    }
    // Only the first segment of an auth path may be `users`.
    let (_mount, rest) = path.strip_prefix("auth/")?.split_once("/users/")?;
    Some(rest.split_at(rest.find('/').unwrap_or(rest.len())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_of_a_directory_ignore_case() {
        assert_eq!(canonical("auth/Corp/groups/Domain Admins/EU"), "auth/Corp/groups/domain admins/eu");
        assert_eq!(canonical("auth/oidc/group/groups/Ops"), "auth/oidc/group/groups/Ops");
    }

    #[test]
    fn only_policy_and_user_names_are_lowercased() {
        assert_eq!(canonical("sys/policies/acl/Team/Ä"), "sys/policies/acl/team/ä");
        assert_eq!(canonical("sys/policy/Ops"), "sys/policy/ops");
        assert_eq!(canonical("auth/People/users/Ada/Password"), "auth/People/users/ada/Password");
        for path in ["secret/data/users/Ada", "auth/approle/role/Shop", "sys/Policy/Ops"] {
            assert_eq!(canonical(path), path);
        }
    }
}
