//! Checks that the previous release's commands, arguments and exit codes still work. See the README in `tests/released`.

use std::collections::BTreeMap;
use std::fs;
use std::process::ExitCode;

use clap::{Arg, Command, Parser};
use hyperion_vault_api::client::ClientError;
use hyperion_vault_commands::failure::{SpawnError, exit_code, with_hint};
use hyperion_vault_fixtures::release::{Break, assert_listed, folder, previous};
use serde::{Deserialize, Serialize};

use super::Cli;

/// Keyed by full command path.
type Commands = BTreeMap<String, Arguments>;
/// Keyed by flag or position.
type Arguments = BTreeMap<String, Argument>;

/// The properties of an argument that scripts depend on.
#[derive(Clone, Serialize, Deserialize)]
struct Argument {
    is_required: bool,
    /// Minimum and maximum number of values; zero for a boolean flag.
    values: (usize, usize),
    defaults: Vec<String>,
    /// The allowed values, or empty if unrestricted.
    words: Vec<String>,
}

fn current_commands() -> Commands {
    let mut found = Commands::new();
    collect(&crate::all_commands(), "hyperion-vault", &mut found);
    found
}

fn collect(command: &Command, words: &str, found: &mut Commands) {
    let arguments = command.get_arguments();
    let arguments = arguments
        .flat_map(|argument| spellings(argument).into_iter().map(|spelling| (spelling, known(argument))));
    found.insert(words.to_owned(), arguments.collect());
    for subcommand in command.get_subcommands().filter(|subcommand| subcommand.get_name() != "help") {
        for name in std::iter::once(subcommand.get_name()).chain(subcommand.get_all_aliases()) {
            collect(subcommand, &format!("{words} {name}"), found);
        }
    }
}

/// Returns the argument's flags, aliases and position.
fn spellings(argument: &Arg) -> Vec<String> {
    let long = argument.get_long().into_iter().chain(argument.get_all_aliases().unwrap_or_default());
    let short = argument.get_short().into_iter().chain(argument.get_all_short_aliases().unwrap_or_default());
    let place = argument.get_index().map(|index| format!("<{index}>"));
    long.map(|long| format!("--{long}")).chain(short.map(|short| format!("-{short}"))).chain(place).collect()
}

fn known(argument: &Arg) -> Argument {
    let takes_values = argument.get_action().takes_values();
    let values = argument.get_num_args().filter(|_| takes_values);
    let defaults = argument.get_default_values().iter().filter(|_| takes_values);
    let words = argument.get_possible_values().into_iter().filter(|_| takes_values);
    Argument {
        is_required: argument.is_required_set(),
        values: values.map_or((0, 0), |values| (values.min_values(), values.max_values())),
        defaults: defaults.map(|value| value.to_string_lossy().into_owned()).collect(),
        words: words.map(|word| word.get_name().to_owned()).collect(),
    }
}

fn broken(before: &Commands, now: &Commands) -> Vec<Break> {
    let mut found = Vec::new();
    for (words, arguments) in before {
        let Some(arguments_now) = now.get(words) else {
            found.push(Break::removal(words));
            continue;
        };
        let break_of = |name, change| Break::new(words, "has new arguments", format!("{name} {change}"));
        for (name, argument) in arguments {
            let change = arguments_now.get(name).map_or(Some("was removed"), |now| changed(argument, now));
            found.extend(change.map(|change| break_of(name, change)));
        }
        let new = arguments_now.iter().filter(|(name, _)| !arguments.contains_key(*name));
        let requested = new.filter(|(_, argument)| argument.is_required);
        found.extend(requested.map(|(name, _)| break_of(name, "is new and required")));
    }
    found
}

fn changed(before: &Argument, now: &Argument) -> Option<&'static str> {
    let takes_all = now.words.is_empty()
        || !before.words.is_empty() && before.words.iter().all(|word| now.words.contains(word));
    let takes_as_many = now.values.0 <= before.values.0 && before.values.1 <= now.values.1;
    let changes = [
        (now.is_required && !before.is_required, "is now required"),
        (!takes_all, "accepts fewer values"),
        (!takes_as_many, "takes a different number of values"),
        (now.defaults != before.defaults, "has a different default"),
    ];
    changes.into_iter().find(|(applies, _)| *applies).map(|(_, change)| change)
}

#[test]
fn released_commands_remain_compatible() {
    let known = fs::read(previous().join("commands.json")).unwrap();
    assert_listed(broken(&serde_json::from_slice(&known).unwrap(), &current_commands()));
}

#[test]
#[ignore = "records a release; see tests/released/README.md"]
#[expect(clippy::disallowed_methods, reason = "a test parameter, not a server setting")]
fn write_the_release() {
    let Ok(name) = std::env::var("VAULT_RELEASED_NAME") else { return };
    fs::create_dir_all(folder().join(&name)).unwrap();
    let commands = serde_json::to_string_pretty(&current_commands()).unwrap();
    fs::write(folder().join(name).join("commands.json"), commands + "\n").unwrap();
}

#[test]
fn detects_breaking_changes() {
    let known = current_commands();
    let put = "hyperion-vault server";
    let without = |change: &dyn Fn(&mut Arguments)| {
        let mut now = known.clone();
        change(now.get_mut(put).unwrap());
        broken(&known, &now)
    };
    let port = |change: &dyn Fn(&mut Argument)| without(&|all| change(all.get_mut("--port").unwrap()));
    for (broken, notice) in [
        (broken(&known, &Commands::new()), "hyperion-vault server was removed"),
        (without(&|all| drop(all.remove("--port"))), "--port was removed"),
        (port(&|port| port.is_required = true), "is now required"),
        (port(&|port| port.defaults = vec!["1".to_owned()]), "different default"),
        (port(&|port| port.values = (0, 0)), "number of values"),
        (port(&|port| port.words = vec!["8200".to_owned()]), "fewer values"),
    ] {
        assert!(broken.iter().any(|broken| broken.detail.contains(notice)), "{notice}: {broken:?}");
    }
    assert!(broken(&known, &known).is_empty());
}

/// Scripts depend on the exit codes of release a63a323.
#[test]
fn exit_codes_are_stable() {
    let rejection = |status| ClientError::refused(status, String::new());
    let lost = || ClientError::Unconfirmed { address: String::new(), why: String::new() };
    let not_started = |kind: std::io::ErrorKind| anyhow::Error::new(SpawnError(kind.into()));
    for (error, code) in [
        (with_hint(rejection(400)), 1),
        (with_hint(rejection(401)), 4),
        (with_hint(rejection(403)), 4),
        (with_hint(rejection(404)), 3),
        (with_hint(rejection(409)), 1),
        (with_hint(rejection(429)), 4),
        (with_hint(rejection(500)), 1),
        (with_hint(rejection(503)), 5),
        (with_hint(ClientError::Unreachable(Vec::new())), 5),
        (with_hint(lost()), 5),
        (with_hint(ClientError::BrokeOff { why: String::new() }), 5),
        (with_hint(ClientError::Unreadable), 1),
        (anyhow::anyhow!("anything else"), 1),
        (not_started(std::io::ErrorKind::PermissionDenied), 126),
        (not_started(std::io::ErrorKind::NotFound), 127),
    ] {
        // Compare the codes by their debug output.
        assert_eq!(format!("{:?}", exit_code(&error)), format!("{:?}", ExitCode::from(code)), "{error:#}");
    }
    let usage_error = Cli::try_parse_from(["hyperion-vault", "secret", "--no-such-flag"]).map(drop);
    assert_eq!(usage_error.unwrap_err().exit_code(), 2);
}
