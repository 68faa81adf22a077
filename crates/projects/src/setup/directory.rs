//! Builds the settings of an LDAP setup, and reports what the directory says about a sample user, so that the admin can
//! check the answers.

use hyperion_vault_auth::form::Submission;
use hyperion_vault_core::policy::fold_case;
use serde_json::Value;

use super::recipe::{Recipe, with_granted_role};
use super::{Answers, text};

const PAGE_ENTRIES: u32 = 500;

pub(super) fn recipe(answers: &Answers) -> Recipe {
    let attribute = answers.get("user_attribute").to_lowercase();
    let is_active_directory = matches!(attribute.as_str(), "samaccountname" | "userprincipalname");
    // Active Directory gives groups and computers an account name too, and indexes only `member`.
    let config = Submission::default()
        .with(
            "userfilter",
            is_active_directory.then_some("(&(objectCategory=person)({{.UserAttr}}={{.Username}}))"),
        )
        .with("groupfilter", is_active_directory.then_some("(member={{.UserDN}})"))
        .with("url", answers.get("url").to_lowercase())
        .with("starttls", true)
        .with("certificate", answers.optional("ca"))
        .with("binddn", answers.get("bind_dn"))
        .with_secret("bindpass", answers.secret("bind_password"))
        .with("userdn", answers.get("user_base"))
        .with("userattr", attribute)
        .with("groupdn", answers.get("group_base"))
        .with("nested_groups", true)
        .with("max_page_size", PAGE_ENTRIES);
    Recipe {
        config,
        provider_fields: (&["url", "binddn", "userdn", "userattr", "groupdn"], "other servers or DNs"),
        role: None,
        group: Some(with_granted_role(Submission::default(), answers)),
    }
}

/// Describes the response of `check/NAME` in shell comments.
pub(super) fn sample_report(found: &Value, answers: &Answers) -> String {
    let groups =
        found.get("groups").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
    let groups = Vec::from_iter(groups);
    let group = answers.get("group");
    let is_member = groups.iter().any(|name| fold_case(name) == fold_case(group));
    let lines = [
        format!("Entry: {}", text(found.get("dn"))),
        format!("Groups: {}", if groups.is_empty() { "none".to_owned() } else { groups.join(", ") }),
        format!(
            "{} {} a member of {group}.",
            answers.get("sample_user"),
            if is_member { "is" } else { "is not" }
        ),
    ];
    let warning =
        "The service account can read no permanent ID, so a renamed account counts as a new person.";
    let warning = text(found.get("account_id")).is_empty().then(|| warning.to_owned());
    lines
        .into_iter()
        .chain(warning)
        .map(|line| ["# ", &line.replace(char::is_control, " "), "\n"].concat())
        .collect()
}
