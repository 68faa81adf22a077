//! Asks on the terminal for an option that was not given.

use std::io::{self, IsTerminal, Write};

use anyhow::ensure;
use clap::ValueEnum;
use hyperion_vault_commands::prompt;

/// Without a terminal, takes the default, or fails and names `option`.
pub(crate) fn ask(option: &str, question: &str, default: Option<&str>) -> anyhow::Result<String> {
    match default {
        Some(default) if !io::stdin().is_terminal() => Ok(default.to_owned()),
        Some(default) => repeat(option, &format!("{question} [{default}]"), |text| {
            Ok(if text.is_empty() { default } else { text }.to_owned())
        }),
        None => repeat(option, question, |text| match text {
            "" => Err("must not be empty".to_owned()),
            _ => Ok(text.to_owned()),
        }),
    }
}

/// Asks until `parse` accepts the answer.
pub(super) fn repeat<T>(
    option: &str,
    question: &str,
    parse: impl Fn(&str) -> Result<T, String>,
) -> anyhow::Result<T> {
    require_terminal(option, question)?;
    writeln!(io::stderr(), "\n{question}")?;
    loop {
        match parse(&prompt::line(&format!("{option}: "))?) {
            Ok(answer) => return Ok(answer),
            Err(reason) => writeln!(io::stderr(), "The answer {reason}.")?,
        }
    }
}

/// There is no default, so every choice is explicit.
pub(super) fn choose<T: ValueEnum>(option: &str, question: &str) -> anyhow::Result<T> {
    let choices = T::value_variants().iter().filter_map(T::to_possible_value).map(|choice| {
        format!(
            "  {:<11} {}",
            choice.get_name(),
            choice.get_help().map(ToString::to_string).unwrap_or_default()
        )
    });
    repeat(option, &format!("{question}\n{}", Vec::from_iter(choices).join("\n")), |text| {
        T::from_str(text, true).map_err(|_| "must be one of the words on the left".to_owned())
    })
}

pub(super) fn require_terminal(option: &str, question: &str) -> anyhow::Result<()> {
    ensure!(
        io::stdin().is_terminal(),
        "standard input is not a terminal, so pass {option} to answer:\n{question}"
    );
    Ok(())
}
