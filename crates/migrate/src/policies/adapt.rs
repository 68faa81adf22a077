//! Changes the rules that need another path to mean the same at the destination.

use hyperion_vault_core::policy::{Policy, PolicyError, PolicyFault, RulePathError};

use super::rewrite::replace_paths;
use crate::auth::{Method, Methods};
use crate::report::Category;
use crate::run::Run;

/// No route and no mount can be below this path.
const UNMATCHED: &str = "sys/never-matches";

pub(super) fn rules(run: &Run<'_>, path: &str, policy: &str, methods: Option<&Methods>) -> String {
    replace_paths(policy, |old| {
        let lowered = || methods?.values().find_map(|method| with_stored_name(old, method));
        let (new, reason, next_step) = match without_effect(old) {
            Some(new) => {
                (new, "matches nothing", "Remove or correct it at the source; `+` matches one segment.")
            }
            None => {
                (lowered()?, "names a role that is stored in lower case", "Use lower case at the source too.")
            }
        };
        run.report(Category::Manual.at(
            path,
            format!("The rule for \"{old}\" {reason}, and is copied as \"{new}\"."),
            next_step,
        ));
        Some(new)
    })
}

/// The source takes an inner `*` literally, and the destination would reject the whole policy for it. Moving the rule
/// keeps the rest of the text valid, in HCL and in JSON.
fn without_effect(pattern: &str) -> Option<String> {
    let error = Policy::parse(&format!("path \"{pattern}\" {{ capabilities = [\"read\"] }}")).err()?;
    let PolicyError::At {
        fault: PolicyFault::Path(RulePathError::InnerStar | RulePathError::Unreachable),
        ..
    } = error
    else {
        return None;
    };
    let escapes = [("*", "%2A"), (".", "%2E"), ("{", "%7B"), ("//", "/%2F")];
    Some(escapes.iter().fold(format!("{UNMATCHED}/{pattern}"), |path, (from, to)| path.replace(from, to)))
}

/// The source authorizes a role's name as it was sent, and the destination as it is stored.
fn with_stored_name(pattern: &str, method: &Method) -> Option<String> {
    let mount = format!("auth/{}/", method.path);
    let rest = pattern.trim_start_matches('/').strip_prefix(&mount)?;
    let is_named = ["role/", "certs/", "crls/"].iter().any(|folder| rest.starts_with(folder));
    let (literal, template) = rest.split_at(rest.find(['{', '\\']).unwrap_or(rest.len()));
    let lower = literal.to_ascii_lowercase();
    (is_named && lower != literal).then(|| format!("{mount}{lower}{template}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_with_dead_rules_becomes_valid() {
        for dead in ["secret/*/shared", "*/a/*", "a///b", "/a/../b", "a/*/{{identity.entity.id}}"] {
            let json =
                r#"{"path": {"DEAD": {"capabilities": ["read"]}, "a/+/*": {"capabilities": ["deny"]}}}"#;
            let adapted = replace_paths(&json.replace("DEAD", dead), without_effect);
            assert!(Policy::parse(&adapted).is_ok_and(|policy| policy.has_denials()), "{adapted}");
            assert_eq!(adapted.matches(UNMATCHED).count(), 1, "{adapted}");
        }
    }
}
