//! The CLI reference, from the definitions of the commands.

use clap::{Arg, Command, CommandFactory};
use hyperion_vault_commands::failure::EXIT_CODES;

use super::shared_rows::SharedRows;
use super::{code_list, escaped, table};
use crate::Cli;
use crate::help::GROUPS;

pub(super) fn page() -> Vec<String> {
    let mut root = Cli::command().disable_help_subcommand(true);
    root.build();
    let index = GROUPS.iter().map(|(title, names)| {
        format!(
            "- {title}: {}",
            Vec::from_iter(names.iter().map(|name| format!("[`{name}`](#{name})"))).join(", ")
        )
    });
    let mut sections = Vec::new();
    for name in GROUPS.iter().flat_map(|(_, names)| *names) {
        collect(root.find_subcommand(name).unwrap(), &root, name, &mut sections);
    }
    // A required argument, such as `<NAME>`, is always explained in place.
    let optional =
        sections.iter().flat_map(|section| &section.arguments).filter(|argument| !argument.is_required_set());
    let common = SharedRows::among(["Argument", "Meaning"], optional.copied().map(row));
    let mut blocks = vec![
        "# CLI reference".to_owned(),
        Vec::from_iter(index).join("\n"),
        escaped(EXIT_CODES),
        "Commands that connect to a server take these options. The options of a command also apply to its subcommands.".to_owned(),
        table(["Option", "Meaning"], root.get_arguments().map(row)),
        common.section("## Common arguments"),
    ];
    for Section { path, command, arguments } in sections {
        blocks.push(format!("{} {path}", if path.contains(' ') { "###" } else { "##" }));
        blocks.extend(
            command.get_long_about().or(command.get_about()).map(|about| escaped(&about.to_string())),
        );
        let examples = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        blocks.push(format!("```text\n{}\n\n{}\n```", command.clone().render_usage(), examples.trim_end()));
        blocks.extend(
            common.abridge(arguments.into_iter().map(row).collect(), "[Common arguments](#common-arguments)"),
        );
    }
    blocks
}

/// A command, with the arguments that it does not inherit.
struct Section<'a> {
    path: String,
    command: &'a Command,
    arguments: Vec<&'a Arg>,
}

fn collect<'a>(command: &'a Command, parent: &Command, path: &str, sections: &mut Vec<Section<'a>>) {
    let is_inherited = |argument: &Arg| {
        let is_shared = argument.is_global_set() || argument.get_id() == "help";
        is_shared && parent.get_arguments().any(|other| other.get_id() == argument.get_id())
    };
    let own = command.get_arguments().filter(|argument| !argument.is_hide_set() && !is_inherited(argument));
    sections.push(Section { path: path.to_owned(), command, arguments: own.collect() });
    for child in command.get_subcommands().filter(|child| !child.is_hide_set()) {
        collect(child, command, &format!("{path} {}", child.get_name()), sections);
    }
}

fn row(argument: &Arg) -> [String; 2] {
    let mut help =
        argument.get_long_help().or(argument.get_help()).map(ToString::to_string).unwrap_or_default();
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        let values =
            code_list(values.iter().filter(|value| !value.is_hide_set()).map(|value| value.get_name()));
        let default = code_list(argument.get_default_values().iter().filter_map(|value| value.to_str()));
        for (label, text) in [("one of", values), ("default", default)] {
            help.extend((!text.is_empty()).then(|| format!(" [{label}: {text}]")));
        }
    }
    let short = argument.get_long().and(argument.get_short()).map(|short| format!("`-{short}`, "));
    [format!("{}`{argument}`", short.unwrap_or_default()), help]
}
