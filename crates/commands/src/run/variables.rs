//! Checks the child's variables before it is started, so that a restart does not stop a program that it cannot replace.

use std::collections::HashSet;
use std::ffi::OsString;
use std::io;
use std::path::Path;

use anyhow::{Context, bail};
use hyperion_vault_platform::process::{environment_bytes_max, variable_bytes_max, variable_value};

use super::RunArgs;
use super::inheritance::{Inheritance, LIST_BYTES_MAX};
use crate::failure::SpawnError;
use crate::project::{ENVIRONMENT_VARIABLE, is_restricted};
use crate::sources::{Selector, Sources, Value};

/// Returns the checked environment, in which each file's variable is set to its path in `directory`.
pub(super) fn for_program(
    values: &[Value],
    sources: &Sources,
    directory: &Path,
    args: &RunArgs,
) -> anyhow::Result<Vec<Value>> {
    let mut values = values.to_vec();
    if let Some(environment) = &sources.environment
        && values.iter().all(|value| value.name != ENVIRONMENT_VARIABLE)
    {
        values.push(Value::given(ENVIRONMENT_VARIABLE, environment.as_bytes(), "`run`"));
    }
    let values = with_paths(values, sources, directory)?;
    let inheritance = Inheritance::read(&args.keep_env);
    inheritance.check(&values)?;
    check(&values, &inheritance, &args.program).map(|()| values)
}

/// Like [`for_program`], where the program and the directory of its files are not known yet.
pub(crate) fn check_variables(values: &[Value], sources: &Sources) -> anyhow::Result<()> {
    let values = with_paths(values.to_vec(), sources, Path::new(""))?;
    check(&values, &Inheritance::read(&[]), &[])
}

fn with_paths(mut values: Vec<Value>, sources: &Sources, directory: &Path) -> anyhow::Result<Vec<Value>> {
    for name in &sources.files {
        let value = values.iter_mut().find(|value| value.name == *name);
        let value = value.with_context(|| format!("no source defines {name}; use --file {name}=SECRET"))?;
        value.bytes = directory.join(name).into_os_string().into_encoded_bytes().into();
    }
    Ok(values)
}

/// Fails if a program cannot be given this variable.
fn check_value(value: &Value) -> anyhow::Result<()> {
    let bytes_max = variable_bytes_max();
    let Value { name, source, .. } = value;
    if value.selector == Selector::ProjectFile && is_restricted(name, std::str::from_utf8(&value.bytes).ok())
    {
        bail!(
            "only the command line can set {}, because that variable can run code or redirect a token; to allow it, \
             add --env {name}=SECRET#FIELD",
            value.describe()
        );
    }
    if value.bytes.contains(&0) {
        bail!("{source} contains a NUL byte and cannot be assigned to {name}");
    }
    variable_value(&value.bytes).with_context(|| value.describe())?;
    if size(value) > bytes_max {
        let variable = value.describe();
        return Err(too_long(format!(
            "{variable} exceeds the system's limit of {bytes_max} bytes per variable"
        )));
    }
    Ok(())
}

fn check(values: &[Value], inheritance: &Inheritance<'_>, program: &[OsString]) -> anyhow::Result<()> {
    values.iter().try_for_each(check_value)?;
    let total_max = environment_bytes_max();
    match values.iter().max_by_key(|value| size(value)) {
        Some(largest) if total_bytes(values, inheritance, program) > total_max => Err(too_long(format!(
            "the variables exceed the system's limit of {total_max} bytes in total; the largest is {}",
            largest.describe()
        ))),
        _ => Ok(()),
    }
}

fn size(value: &Value) -> usize {
    value.name.len() + value.bytes.len() + 2
}

/// Counts each string and the pointer to it, as the kernel does.
fn total_bytes(values: &[Value], inheritance: &Inheritance<'_>, program: &[OsString]) -> usize {
    let replaced: HashSet<_> = values.iter().map(|value| value.name.as_str()).collect();
    let list_bytes = replaced.iter().map(|name| name.len() + 2).sum::<usize>().min(LIST_BYTES_MAX);
    let inherited =
        inheritance.variables().filter(|(name, _)| name.to_str().is_none_or(|name| !replaced.contains(name)));
    let inherited = inherited.map(|(name, text)| name.len() + text.len() + 2);
    let arguments = program.iter().map(|argument| argument.len() + 1);
    values
        .iter()
        .map(size)
        .chain(inherited)
        .chain(arguments)
        .chain([list_bytes])
        .map(|bytes| bytes + size_of::<usize>())
        .sum()
}

/// Has the exit code of a program that cannot be executed.
fn too_long(message: String) -> anyhow::Error {
    let message = format!("{message}. Pass large values in a file, with --file");
    SpawnError(io::Error::new(io::ErrorKind::ArgumentListTooLong, message)).into()
}
