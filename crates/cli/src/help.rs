//! Groups the commands in `--help` by task. clap has only one heading for subcommands.

use clap::Command;

/// The daily commands come first. A test fails for a command that is missing here.
pub(crate) const GROUPS: &[(&str, &[&str])] = &[
    (
        "Daily use",
        &["login", "init", "env", "secret", "run", "watch", "ssh", "share", "vaults", "whoami", "logout"],
    ),
    (
        "People and access",
        &["project", "setup", "user", "group", "role", "policy", "token", "session", "auth", "mfa", "access"],
    ),
    ("Mounts and engines", &["mount", "database", "transit", "pki", "lease"]),
    ("Any API path", &["read", "write", "list", "delete", "path-help"]),
    (
        "Operations",
        &[
            "server", "status", "notify", "cluster", "backup", "restore", "migrate", "kms", "audit", "usage",
            "lockout",
        ],
    ),
    ("Integrations", &["compose", "credential", "completions", "man"]),
];
const PATHS: &str = "A full path names a secret with its mount: /payroll/key. A bare name such as shop/db means /secret/shop/db.
Run `hyperion-vault help COMMAND` for details and examples.";
/// The arguments in `run -h`, each with a description that fits on its line.
const RUN_OPTIONS: [(&str, &str); 7] = [
    ("program", "The program and its arguments"),
    ("environment", "Environment of the project, such as prod"),
    ("in_project", "Project to use instead of the project file"),
    ("env", "Set one variable from a secret"),
    ("all", "Set a variable for each value in it"),
    ("no_personal", "Ignore your personal overrides"),
    ("dry_run", "Only show the variables and their sources"),
];
const RUN_EXAMPLES: &str = "Examples:
  hyperion-vault run -- ./app
  hyperion-vault run -e prod --on-rotate restart -- ./app

--help also covers restarts, layers, files, leases, certificates and the cache.";

pub(crate) fn grouped(command: Command) -> Command {
    let header = command.get_styles().get_header();
    let literal = command.get_styles().get_literal();
    let width = command.get_subcommands().map(|subcommand| subcommand.get_name().len()).max().unwrap_or(0);
    let mut lines = vec!["{about-with-newline}\n{usage-heading} {usage}".to_owned()];
    for (title, names) in GROUPS {
        lines.push(format!("\n{header}{title}:{header:#}"));
        lines.extend(names.iter().filter_map(|name| {
            let about = command.find_subcommand(name).filter(|found| !found.is_hide_set())?.get_about()?;
            Some(format!("  {literal}{name:width$}{literal:#}  {about}"))
        }));
    }
    lines.push(format!("\n{header}Options:{header:#}\n{{options}}\n\n{PATHS}{{after-help}}"));
    lines.extend(crate::COMMIT.map(|commit| format!("\nCommit: {commit}")));
    command.help_template(lines.join("\n")).mut_subcommand("run", shorten_run)
}

/// Makes `run -h` fit on a screen, and leaves `run --help` as it is.
fn shorten_run(run: Command) -> Command {
    let examples = run.get_after_help().cloned().unwrap_or_default();
    run.after_long_help(examples).after_help(RUN_EXAMPLES).mut_args(|argument| {
        let long = argument.get_long_help().or(argument.get_help()).cloned().unwrap_or_default();
        match RUN_OPTIONS.iter().find(|(id, _)| argument.get_id() == *id) {
            Some((_, short)) => argument.long_help(long).help(*short),
            None if argument.get_id() == "help" => argument,
            None => argument.hide_short_help(true),
        }
    })
}
