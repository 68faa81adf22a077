//! `hyperion-vault completions` and `man`, generated from the command definitions.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, Command};
use clap_complete::Shell;
use hyperion_vault_commands::output::ignore_broken_pipe;

/// The generated bash script sets and tests different state names if the program name contains `-` (clap-rs/clap#6421).
const STATE_SET: &str = "hyperion__vault";
const STATE_TESTED: &str = "hyperion__subcmd__vault";

/// The line that registers the generated bash function.
const BASH_FUNCTION: &str = "complete -F _hyperion__vault ";
const BASH_FUNCTION_WITH_NAMES: &str = "complete -F _hyperion__vault_with_names ";
/// A wrapper that fetches secret names from the server when one is expected.
const BASH_NAMES: &str = r#"_hyperion__vault_with_names() {
    local cur="${COMP_WORDS[COMP_CWORD]}" prev="${COMP_WORDS[COMP_CWORD-1]}" words=" ${COMP_WORDS[*]:1:COMP_CWORD-1} "
    local vault=() names=() deleted=()
    local of_secrets=" get put edit rotate verify versions history diff rollback undelete export cp mv delete rm share "
    if [[ "$prev" == --vault ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$("$1" vaults 2>/dev/null | sed '1d; s/ .*//')" -- "$cur")
        return 0
    fi
    [[ "$words" == *" undelete "* ]] && deleted=(--deleted)
    [[ "$words" =~ " --vault "([^ ]+)" " ]] && vault=(--vault "${BASH_REMATCH[1]}")
    if [[ "$cur" != -* ]] && { [[ "$prev" == --all || "$prev" == --layer || "$prev" == --expand-from || "$prev" == --into ]] ||
        [[ "$prev" != -* && "$words" =~ " secret "([a-z]+)" " && "$of_secrets" == *" ${BASH_REMATCH[1]} "* ]]; }; then
        mapfile -t names < <("$1" "${vault[@]}" secret list "${deleted[@]}" --complete -- "$cur" 2>/dev/null)
        if [[ ${#names[@]} -gt 0 ]]; then
            mapfile -t COMPREPLY < <(printf '%q\n' "${names[@]}")
            [[ ${#names[@]} -eq 1 && "${names[0]}" == */ ]] && compopt -o nospace
            return 0
        fi
    fi
    _hyperion__vault "$@"
}

"#;
/// Line endings in the zsh script that select an argument's completer.
const ZSH_DEFAULT: &str = ":_default' \\";
const ZSH_NAME: &str = ":_hyperion-vault_names' \\";
const ZSH_VAULT: &str = ":_hyperion-vault_vaults' \\";
const ZSH_NAMES: &str = r#"
_hyperion-vault_names() {
    local -a names deleted
    (( ${words[(I)undelete]} )) && deleted=(--deleted)
    names=(${(f)"$(hyperion-vault secret list $deleted --complete -- "${(Q)PREFIX}" 2>/dev/null)"})
    compadd -S '' -- $names
}

_hyperion-vault_vaults() {
    compadd -- ${${(f)"$(hyperion-vault vaults 2>/dev/null)"}[2,-1]%% *}
}
"#;
/// Help text fragments that identify arguments taking a secret name.
const SECRET_ARG_MARKERS: [&str; 6] = [
    " -- Secret name, such as shop/db",
    " -- A secret or a folder",
    "--all=[",
    "--layer=[",
    "--expand-from=[",
    "--into=[",
];
const VAULT_ARG_MARKER: &str = "--vault=[";
const FISH_NAMES: &str = r#"
function __hyperion_vault_names
    hyperion-vault secret list --complete -- (commandline -ct) 2>/dev/null
end
complete -c hyperion-vault -n "__fish_seen_subcommand_from secret; and __fish_seen_subcommand_from get put edit rotate verify versions history diff rollback export cp mv delete rm share" -f -a "(__hyperion_vault_names)"
complete -c hyperion-vault -n "__fish_seen_subcommand_from secret; and __fish_seen_subcommand_from undelete" -f -a "(hyperion-vault secret list --deleted --complete -- (commandline -ct) 2>/dev/null)"
complete -c hyperion-vault -n "__fish_seen_subcommand_from run" -l all -x -a "(__hyperion_vault_names)"
complete -c hyperion-vault -n "__fish_seen_subcommand_from run export" -l layer -l expand-from -x -a "(__hyperion_vault_names)"
complete -c hyperion-vault -n "__fish_seen_subcommand_from import" -l into -x -a "(__hyperion_vault_names)"
complete -c hyperion-vault -l vault -x -a "(hyperion-vault vaults 2>/dev/null | tail -n +2 | string replace -r ' .*' '')"
"#;

/// Print a shell completion script.
///
/// The bash, zsh and fish scripts also complete the names of secrets that your token can list.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault completions bash > /etc/bash_completion.d/hyperion-vault")]
pub(crate) struct CompletionsArgs {
    /// Shell to generate completions for
    shell: Shell,
}

/// Generate a man page for each command.
#[derive(Args)]
#[command(after_help = "Example:
  hyperion-vault man /usr/local/share/man/man1")]
pub(crate) struct ManArgs {
    /// Output directory, created if missing
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

pub(crate) fn completions(args: &CompletionsArgs, mut command: Command) -> anyhow::Result<()> {
    // clap_complete panics on write errors, so generate into a buffer.
    let mut text = Vec::new();
    clap_complete::generate(args.shell, &mut command, "hyperion-vault", &mut text);
    let text = with_names(args.shell, &String::from_utf8(text)?);
    ignore_broken_pipe(io::stdout().write_all(text.as_bytes()))
}

/// Adds secret name completion to a generated script.
fn with_names(shell: Shell, script: &str) -> String {
    match shell {
        Shell::Bash => {
            let script = script.replace(STATE_TESTED, STATE_SET);
            BASH_NAMES.to_owned() + &script.replace(BASH_FUNCTION, BASH_FUNCTION_WITH_NAMES)
        }
        Shell::Zsh => {
            let is_name = |line: &str| SECRET_ARG_MARKERS.iter().any(|help| line.contains(help));
            let lines = script.lines().map(|line| match line.strip_suffix(ZSH_DEFAULT) {
                Some(argument) if is_name(line) => format!("{argument}{ZSH_NAME}\n"),
                Some(argument) if line.contains(VAULT_ARG_MARKER) => format!("{argument}{ZSH_VAULT}\n"),
                _ => format!("{line}\n"),
            });
            // zsh requires `#compdef` to remain the first line.
            lines.collect::<String>().replacen("\nautoload", &format!("{ZSH_NAMES}\nautoload"), 1)
        }
        Shell::Fish => script.to_owned() + FISH_NAMES,
        _ => script.to_owned(),
    }
}

pub(crate) fn man(args: &ManArgs, command: Command) -> anyhow::Result<()> {
    fs::create_dir_all(&args.directory).with_context(|| args.directory.display().to_string())?;
    let mut command = command.disable_help_subcommand(true);
    command.build();
    page(&args.directory, &command).with_context(|| args.directory.display().to_string())
}

/// Writes the man pages for a command and its subcommands.
fn page(directory: &Path, command: &Command) -> io::Result<()> {
    let name = command.get_display_name().unwrap_or_else(|| command.get_name()).to_owned();
    let mut text = Vec::new();
    clap_mangen::Man::new(command.clone().display_name(name.clone())).render(&mut text)?;
    fs::write(directory.join(format!("{name}.1")), text)?;
    command.get_subcommands().try_for_each(|subcommand| page(directory, subcommand))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    /// Fails if clap's output no longer contains the patterns that are replaced.
    #[test]
    fn scripts_complete_secret_names() {
        let script = |shell| {
            let mut text = Vec::new();
            clap_complete::generate(shell, &mut crate::Cli::command(), "hyperion-vault", &mut text);
            with_names(shell, &String::from_utf8(text).unwrap())
        };
        let bash = script(Shell::Bash);
        assert!(bash.contains(BASH_FUNCTION_WITH_NAMES) && !bash.contains(BASH_FUNCTION));
        let zsh = script(Shell::Zsh);
        assert!(
            zsh.contains(ZSH_NAMES) && zsh.matches(ZSH_NAME).count() > 10 && zsh.contains(ZSH_VAULT),
            "{zsh}"
        );
        assert!(script(Shell::Fish).ends_with(FISH_NAMES));
    }
}
