//! The canonical spelling of API paths that contain a case-insensitive name: policies and users.
//!
//! Both rules and requests are converted, so a rule holds for every spelling of the name.

use std::borrow::Cow;

pub(super) fn canonical(path: &str) -> Cow<'_, str> {
    let Some((name, after)) = case_insensitive_name(path) else { return Cow::Borrowed(path) };
    let (before, _) = path.split_at(path.len() - name.len() - after.len());
    Cow::Owned(format!("{before}{}{after}", name.to_lowercase()))
}

/// Returns the name and the rest of the path after it.
fn case_insensitive_name(path: &str) -> Option<(&str, &str)> {
    if let Some(name) = path.strip_prefix("sys/policies/acl/").or_else(|| path.strip_prefix("sys/policy/")) {
        return Some((name, ""));
    }
    let (_mount, rest) = path.strip_prefix("auth/")?.split_once('/')?;
    let rest = rest.strip_prefix("users/")?;
    Some(rest.split_at(rest.find('/').unwrap_or(rest.len())))
}

#[cfg(test)]
mod tests {
    use super::*;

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
