//! Checks that `--in`, `-e`, `--json` and `--dry-run` mean the same throughout the command tree.

#![allow(clippy::unwrap_used)]

use clap::{Arg, ArgAction, CommandFactory};

use super::*;
use crate::Cli;

/// Returns the commands without subcommands, each with its words.
fn leaves() -> Vec<(String, Command)> {
    let all = crate::help_tests::all().into_iter().filter(|(_, command)| !command.has_subcommands());
    all.map(|(path, command)| (path.replacen("hyperion-vault ", "", 1), command)).collect()
}

fn value_name(argument: &Arg) -> Option<&str> {
    Some(argument.get_value_names()?.first()?.as_str())
}

/// Returns the selected commands that lack an option.
fn lacking(long: &str, is_selected: impl Fn(&str) -> bool) -> Vec<String> {
    let mut selected = Vec::from_iter(leaves().into_iter().filter(|(path, _)| is_selected(path)));
    assert!(!selected.is_empty());
    selected.retain(|(_, command)| command.get_arguments().all(|it| it.get_long() != Some(long)));
    selected.into_iter().map(|(path, _)| path).collect()
}

fn is_daily(path: &str) -> bool {
    path.starts_with("env ") || ["init", "run"].contains(&path)
}

#[test]
fn shared_options_have_one_form() {
    let mut released = Vec::new();
    for (path, command) in leaves() {
        for argument in command.get_arguments() {
            let long = argument.get_long().unwrap_or_default();
            assert_eq!(argument.get_short() == Some('e'), long == "environment", "{path} --{long}");
            match long {
                "in" => assert_eq!(value_name(argument), Some("PROJECT"), "{path}"),
                "environment" => assert_eq!(value_name(argument), Some("NAME"), "{path}"),
                "json" | "dry-run" => {
                    assert!(matches!(argument.get_action(), ArgAction::SetTrue), "{path} --{long}")
                }
                "project" if value_name(argument) == Some("FILE") => {}
                "env" | "project" | "plan" | "preview" => released.push(format!("{path} --{long}")),
                _ => {}
            }
        }
    }
    released.sort();
    assert_eq!(released, ["run --env", "setup gitlab --project"]);
}

#[test]
fn commands_on_variables_select_a_project_and_an_environment() {
    for long in ["in", "environment"] {
        assert_eq!(lacking(long, |path| is_daily(path) || path == "secret export"), [""; 0], "--{long}");
    }
}

#[test]
fn reports_and_commands_on_projects_print_json() {
    let is_report = |path: &str| {
        ["list", "show", "status", "search", "tail", "history"].iter().any(|verb| path.ends_with(verb))
    };
    assert_eq!(
        lacking("json", |path| is_report(path) || is_daily(path) || path.starts_with("project ")),
        ["env edit"]
    );
}

/// An editor shows its own changes, a grant sets exactly what its command line says, and a proposal is its own preview.
#[test]
fn changes_to_projects_and_folders_have_a_dry_run() {
    let is_change = |path: &str| {
        let reads = ["list", "show", "get", "history", "export", "diff", "check", "scan", "proposals"]
            .iter()
            .any(|verb| path.ends_with(verb));
        let is_bulk = ["secret import", "secret cp", "secret mv", "secret delete"].contains(&path);
        is_bulk || (!reads && (is_daily(path) || path.starts_with("project ")))
    };
    assert_eq!(
        lacking("dry-run", is_change),
        ["env edit", "env approve", "env reject", "env withdraw", "env acknowledge", "project grant"]
    );
}

#[test]
fn an_unknown_option_suggests_the_commands_own() {
    for (line, advice) in [
        ("env list --env prod", "pass -e NAME"),
        ("project create shop --env=prod", "pass -e NAME"),
        ("token create web --in shop -e prod", "--read NAME or --write NAME"),
        ("audit search --project shop", "pass --in PROJECT"),
        ("project show --in shop", "as the first argument"),
        ("token list --in shop", "project show PROJECT"),
        ("secret get KEY -e prod", "PROJECT/ENVIRONMENT"),
        ("secret import .env -e prod", "env import"),
        ("role list --format json", "pass --json"),
        ("env get KEY --plain", "leave it out"),
        ("env set KEY --config prod", "pass -e NAME"),
        ("env list -a shop", "pass --in PROJECT"),
        ("env download --no-file", "env export"),
        ("env upload .env", "env import FILE --merge"),
        ("env delete A zq", "env unset NAME"),
        ("env edit zq", "env set NAME"),
        ("config:set A=zq", "`hyperion-vault env`"),
        ("env A=zq", "(not shown)"),
        ("env delete A=zq", "(not shown)"),
        ("env set KEY -----BEGIN_zq", "pass only the name"),
        ("env get", "env export"),
    ] {
        let arguments =
            Vec::from_iter(["hyperion-vault"].into_iter().chain(line.split(' ')).map(OsString::from));
        let error = Cli::command().try_get_matches_from(&arguments).unwrap_err();
        let message = suggest(error, &crate::all_commands(), &arguments).to_string();
        assert!(message.contains(advice) && !message.contains("zq"), "{line}: {message}");
    }
}
