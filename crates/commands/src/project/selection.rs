//! Selects a project's environment: by `-e`, else by a variable, else by the project file.
//!
//! `run` sets the variable for its program as `NAME@PROJECT`, so that a command in that program uses the same
//! environment, and a command for another project does not take the name for one of its own.

use std::sync::Once;

use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::BUILT_IN_MOUNT;

use super::{Project, parse_selection};
use crate::failure::UsageError;
use crate::input::variable;
use crate::output::{printable, report_error};
use crate::remote::{MountRemote, is_token_set};

pub(crate) const ENVIRONMENT_VARIABLE: &str = "VAULT_ENVIRONMENT";

/// What a command does with the environment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Read,
    /// A script that changes the default environment must not change production because it was started with its values.
    Change,
}

/// Returns the variable's value for a program that runs in `environment`. `project` is a full path.
pub(crate) fn scoped(environment: &str, project: &str) -> String {
    format!("{environment}@{project}")
}

/// Explains why a command has no token, if an outer `run` is the likely cause.
pub(crate) fn nested_run_hint() -> Option<&'static str> {
    let is_nested = variable(ENVIRONMENT_VARIABLE)?.to_string_lossy().contains('@');
    (is_nested && !is_token_set()).then_some(
        "this command is inside another `run`, which never passes its token on. The outer `run` has already set its \
         variables, so start the program directly, or leave out the outer `run`",
    )
}

impl Project {
    /// Replaces the default environment.
    pub(crate) fn choose(&mut self, environment: Option<&str>) -> anyhow::Result<()> {
        if let Some(environment) = environment {
            self.name()?;
            self.environment = Some(environment.to_owned());
        }
        Ok(())
    }

    /// Chooses the environment of `-e`, or else that of the variable.
    pub(crate) fn choose_or_inherit(
        &mut self,
        option: Option<&str>,
        remote: &MountRemote,
        purpose: Purpose,
    ) -> anyhow::Result<()> {
        let inherited = if option.is_none() { self.inherited_choice(remote, purpose)? } else { None };
        self.choose(option.or(inherited.as_deref()))
    }

    fn inherited_choice(&self, remote: &MountRemote, purpose: Purpose) -> Result<Option<String>, UsageError> {
        let Some(text) = variable(ENVIRONMENT_VARIABLE).filter(|text| !text.is_empty()) else {
            return Ok(None);
        };
        let text = text.to_string_lossy();
        let (name, scope) = text.split_once('@').map_or((&*text, None), |(name, scope)| (name, Some(scope)));
        let name =
            parse_selection(name).map_err(|rule| UsageError(format!("{ENVIRONMENT_VARIABLE}: {rule}")))?;
        let Some(scope) = scope else { return Ok(Some(name)) };
        let Some(own) = &self.name else { return Ok(None) };
        let remote = remote.with_defaults(None, self.mount.as_deref());
        let outer = match FullPath::is_full(scope) {
            true => scope.to_owned(),
            false => FullPath::of(BUILT_IN_MOUNT, scope).to_string(),
        };
        let reason = match (FullPath::of(remote.mount(), own).as_str() == outer, purpose) {
            (true, Purpose::Read) => return Ok(Some(name)),
            (true, Purpose::Change) => "which does not apply to changes",
            (false, Purpose::Read | Purpose::Change) => "which is another project",
        };
        if let Some(default) = self.environment.as_ref().filter(|default| **default != name) {
            static WARNED: Once = Once::new();
            WARNED.call_once(|| {
                report_error(&printable(&format!(
                    "warning: using {own}/{default}; the outer `run` selected {name} of {scope}, {reason}. To choose, pass -e NAME"
                )));
            });
        }
        Ok(None)
    }
}
