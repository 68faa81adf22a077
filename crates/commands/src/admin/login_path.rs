//! The `--path` option of the commands that name people.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use hyperion_vault_admin::USERPASS;

const ID: &str = "path";

/// Tells the default from the same path on the command line, which rules out other auth methods.
pub(super) struct LoginPath(Option<String>);

impl LoginPath {
    pub(super) fn given(&self) -> Option<&str> {
        self.0.as_deref()
    }
}

impl Args for LoginPath {
    fn augment_args(command: Command) -> Command {
        let help = "Path of the auth method with which they log in. Without it, a name that no password user has had can mean one person at another method";
        command.arg(Arg::new(ID).long(ID).value_name("PATH").default_value(USERPASS).help(help))
    }

    fn augment_args_for_update(command: Command) -> Command {
        LoginPath::augment_args(command)
    }
}

impl FromArgMatches for LoginPath {
    fn from_arg_matches(matches: &ArgMatches) -> Result<LoginPath, clap::Error> {
        let is_given = matches.value_source(ID) == Some(ValueSource::CommandLine);
        Ok(LoginPath(matches.get_one::<String>(ID).filter(|_| is_given).cloned()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = LoginPath::from_arg_matches(matches)?;
        Ok(())
    }
}
