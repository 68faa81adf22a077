//! Finds the commands that use roles and policies in a way that older members don't know.

use crate::auth::AuthSetting;
use crate::identity::Identity;
use crate::policy::Rule;
use crate::state::content::ContentRecord;
use crate::state::{AccessRecord, Command};

pub(super) fn are_extended(command: &Command) -> bool {
    match command {
        Command::CreateRole(command) => has_full_path(&command.rules),
        Command::SetRules(command) => has_full_path(&command.rules),
        Command::IssueToken(command) => command.permissions.single_role().is_none(),
        Command::IssueMarkedToken(command) => command.issue.permissions.single_role().is_none(),
        Command::PutAuthSetting(command) => is_extended_token_role(&command.setting),
        Command::ChangeIdentities(command) => {
            command.new.iter().any(|new| is_extended_identity(&new.identity))
        }
        Command::PutPolicy(command) => command.allows_slashes.is_some(),
        Command::StageRecords(command) => command.records.iter().any(is_extended_record),
        _ => false,
    }
}

fn is_extended_record(record: &ContentRecord) -> bool {
    match record {
        ContentRecord::Role(role) => has_full_path(&role.rules),
        ContentRecord::Token(token) => token.permissions.single_role().is_none(),
        ContentRecord::Access(record) => match &**record {
            AccessRecord::Policy(stored) => stored.allows_slashes.is_some(),
            AccessRecord::Identity(stored) => is_extended_identity(&stored.identity),
            AccessRecord::AuthSetting(stored) => is_extended_token_role(&stored.setting),
            _ => false,
        },
        _ => false,
    }
}

fn has_full_path(rules: &[Rule]) -> bool {
    rules.iter().any(|rule| rule.path.is_full())
}

fn is_extended_token_role(setting: &AuthSetting) -> bool {
    matches!(setting, AuthSetting::TokenRole(role) if !role.token.roles.is_empty() || role.entity_aliases.is_some())
}

fn is_extended_identity(identity: &Identity) -> bool {
    identity.roles.is_some() || identity.factors.is_some()
}
