//! The options that make a command act within one project, so that its owners can run it.

use std::collections::BTreeMap;

use clap::Args;

use super::parse_environment;
use crate::failure::UsageError;

/// The ID of `--in`.
pub(crate) const IN_PROJECT: &str = "in_project";

#[derive(Args)]
pub(crate) struct Scope {
    /// Act within this project, as one of its owners can
    #[arg(id = IN_PROJECT, long = "in", value_name = "PROJECT")]
    pub(crate) project: Option<String>,
}

#[derive(Args)]
pub(crate) struct Levels {
    /// Environment of the project that they can only read
    #[arg(long, value_name = "ENVIRONMENT", value_delimiter = ',', value_parser = parse_environment, requires = IN_PROJECT)]
    read: Vec<String>,
    /// Environment of the project that they can read and change
    #[arg(long, value_name = "ENVIRONMENT", value_delimiter = ',', value_parser = parse_environment, requires = IN_PROJECT)]
    write: Vec<String>,
}

impl Levels {
    /// Returns the level for at least one environment. Those in `none` lose their access.
    pub(crate) fn by_environment(&self, none: &[String]) -> Result<BTreeMap<String, String>, UsageError> {
        let mut access = BTreeMap::new();
        for (level, names) in
            [("read", self.read.as_slice()), ("write", self.write.as_slice()), ("none", none)]
        {
            for name in names {
                if access.insert(name.clone(), level.to_owned()).is_some() {
                    return Err(UsageError(format!(
                        "{name} is named twice; give each environment one level"
                    )));
                }
            }
        }
        if access.is_empty() {
            return Err(UsageError("name an environment with --read or --write".to_owned()));
        }
        Ok(access)
    }

    /// Returns the environment and the level of a token or CI login.
    pub(crate) fn single(&self) -> Result<(String, String), UsageError> {
        let mut access = self.by_environment(&[])?;
        let only = access.pop_first().filter(|_| access.is_empty());
        only.ok_or_else(|| {
            UsageError("a project's token or CI login is for one environment and its layers; create one for each, or let \
                 one environment inherit the others with `project layer`".to_owned())
        })
    }

    /// clap waives `requires` if `--in` conflicts with another option that is present.
    pub(crate) fn expect_none(&self) -> Result<(), UsageError> {
        match self.read.is_empty() && self.write.is_empty() {
            true => Ok(()),
            false => Err(UsageError("--read and --write need --in PROJECT".to_owned())),
        }
    }
}
