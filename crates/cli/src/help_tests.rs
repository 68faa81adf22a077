//! Checks that every command has help text and an example.

use clap::{Command, CommandFactory};

use super::{Cli, all_commands, help};

/// Collects all commands with their full paths.
fn collect(command: &Command, path: &str, found: &mut Vec<(String, Command)>) {
    found.push((path.to_owned(), command.clone()));
    for subcommand in command.get_subcommands().filter(|subcommand| subcommand.get_name() != "help") {
        collect(subcommand, &format!("{path} {}", subcommand.get_name()), found);
    }
}

/// Returns every subcommand, excluding the root.
pub(crate) fn all() -> Vec<(String, Command)> {
    let mut found = Vec::new();
    collect(&all_commands(), "hyperion-vault", &mut found);
    found.split_off(1)
}

#[test]
fn every_command_has_example() {
    assert!(all().len() > 35);
    for (path, command) in all() {
        let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        assert!(help.contains("Example") && help.contains(&path), "{path}: {help}");
    }
}

#[test]
fn every_command_and_argument_has_help() {
    for (path, command) in all() {
        assert!(command.get_about().is_some(), "{path}");
        for argument in command.get_arguments() {
            assert!(argument.get_help().is_some(), "{path} {}", argument.get_id());
        }
    }
}

/// A doc comment on an enum variant would override the long help of its argument struct.
#[test]
fn long_help_is_preserved() {
    let all = all();
    for (path, expected) in [
        ("server", "environment variables"),
        ("secret put", "never from an argument"),
        ("secret get", "scrollback"),
        ("secret verify", "Exits with 0"),
        ("run", "Signals are forwarded"),
        ("login", "VAULT_TOKEN_FILE"),
        ("status", "requires an admin token"),
        ("cluster recover", "Stop this node and the other members first"),
        ("kms check", "Nothing is changed or stored"),
        ("backup", "without the master key"),
        ("restore", "fully verified"),
        ("audit verify", "--against"),
        ("audit tail", "its own audit log"),
    ] {
        let (_, command) = all.iter().find(|(found, _)| *found == format!("hyperion-vault {path}")).unwrap();
        let help = command.get_long_about().map(ToString::to_string).unwrap_or_default().replace('\n', " ");
        assert!(help.contains(expected), "{path}: {help}");
    }
}

#[test]
fn clap_definition_is_valid() {
    Cli::command().debug_assert();
}

/// Defining all commands took most of the time of `run`.
#[test]
fn commands_are_defined_only_when_needed() {
    for command in Cli::command().get_subcommands() {
        let definitions = command.get_arguments().count() + command.get_subcommands().count();
        assert_eq!(definitions, 0, "{}", command.get_name());
    }
}

#[test]
fn every_command_is_in_one_group() {
    let command = Cli::command();
    let visible = command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set());
    let mut names: Vec<_> = visible.map(Command::get_name).collect();
    let mut grouped: Vec<_> = help::GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
    names.sort_unstable();
    grouped.sort_unstable();
    assert_eq!(names, grouped, "update GROUPS in help.rs");
    let text = help::grouped(all_commands()).render_help().to_string();
    assert!(names.iter().all(|name| text.contains(&format!("\n  {name} "))), "{text}");
    let order = ["Usage:", "Daily use:", "\n  secret ", "Operations:", "--address", "Exit codes"];
    assert!(order.map(|part| text.find(part).unwrap()).is_sorted(), "{text}");
}
