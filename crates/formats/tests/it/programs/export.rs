//! Third-party parsers read the values that were written, except those that the writer warns about.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use hyperion_vault_fixtures::prerequisite::can_use;
use hyperion_vault_formats::{Entries, InputFormat, OutputFormat, Program, read, write};

use super::parsers::{self, output};
use super::{Values, samples, to_values};
use crate::round_trip::value;
use crate::{entries, written};

/// Keeps a file within the limits on entries and on the size of an environment.
const VALUES_PER_FILE_MAX: usize = 1_000;
/// Reads files with the parser of `EnvironmentFile=`, and runs without systemd.
const SYSTEMD: &str = "/usr/lib/systemd/user-environment-generators/30-systemd-environment-d-generator";

fn maps() -> Vec<Values> {
    let to_map = |texts: &[String]| {
        texts.iter().enumerate().map(|(at, text)| (format!("K{at}"), text.clone())).collect()
    };
    samples(&value(), 2).chunks(VALUES_PER_FILE_MAX).map(to_map).collect()
}

fn to_entries(values: &Values) -> Entries {
    entries(values.iter().map(|(key, text)| (key.as_str(), text.as_str())))
}

fn files(maps: &[Values], format: OutputFormat<'_>) -> Vec<String> {
    maps.iter().map(|values| written(&to_entries(values), format)).collect()
}

/// Returns the values for which the `.env` writer reports no incompatibility with `program`.
fn supported_by(program: Program) -> Vec<Values> {
    let mut maps = maps();
    for values in &mut maps {
        let (count, misread) =
            (values.len(), write(&to_entries(values), OutputFormat::Env).ok().unwrap().misread);
        let misread: BTreeSet<String> =
            misread.into_iter().filter(|misread| misread.by == program).map(|misread| misread.key).collect();
        values.retain(|key, _| !misread.contains(key));
        assert!(values.len() > count / 3, "{} misreads {} of {count}", program.as_str(), misread.len());
    }
    maps
}

#[track_caller]
fn assert_same(read: &[Values], expected: &[Values]) {
    assert_eq!(read.len(), expected.len());
    for (read, expected) in read.iter().zip(expected) {
        expected.iter().for_each(|(key, text)| assert_eq!(read.get(key), Some(text), "{key}"));
    }
}

#[test]
fn shells_read_a_dot_env() {
    let maps = supported_by(Program::Shell);
    for shell in ["sh", "bash"] {
        let source = |text: &String| {
            let file = parsers::file(text);
            let printed =
                output(Command::new(shell).args(["-c", "set -a; . \"$0\"; env -0"]).arg(file.path()));
            let pairs = printed.split('\0').filter_map(|pair| pair.split_once('='));
            pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
        };
        assert_same(&files(&maps, OutputFormat::Env).iter().map(source).collect::<Vec<_>>(), &maps);
    }
}

#[test]
fn systemd_reads_a_dot_env() {
    if !can_use("systemd", Path::new(SYSTEMD).exists()) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("environment.d")).unwrap();
    for mut values in supported_by(Program::Systemd) {
        // Unlike `EnvironmentFile=`, the generator expands variables and drops empty values.
        values.retain(|_, text| !text.is_empty() && !text.contains('$'));
        // The generator does not quote non-ASCII whitespace, so it would be trimmed when parsed below.
        values.retain(|_, text| text.trim() == text.trim_matches([' ', '\t', '\n']));
        let file = folder.path().join("environment.d/test.conf");
        std::fs::write(file, written(&to_entries(&values), OutputFormat::Env)).unwrap();
        let printed = output(Command::new(SYSTEMD).env("XDG_CONFIG_HOME", folder.path()));
        // The generator's output uses `.env` quoting.
        assert_same(&[to_values(&read(printed.as_bytes(), Some(InputFormat::Env)).unwrap())], &[values]);
    }
}

#[test]
fn python_reads_a_dot_env() {
    let maps = supported_by(Program::DotenvForPython);
    assert_same(&parsers::python("read-env", &files(&maps, OutputFormat::Env)), &maps);
}

#[test]
fn node_reads_a_dot_env() {
    let maps = supported_by(Program::DotenvForNode);
    assert_same(&parsers::node(&files(&maps, OutputFormat::Env)), &maps);
}

#[test]
fn compose_reads_a_dot_env() {
    let maps = supported_by(Program::DockerCompose);
    let Some(read) = parsers::compose(&files(&maps, OutputFormat::Env)) else { return };
    assert_same(&read, &maps);
}

#[test]
fn python_reads_yaml() {
    let maps = maps();
    assert_same(&parsers::python("read-yaml", &files(&maps, OutputFormat::Yaml)), &maps);
}

#[test]
fn java_reads_properties() {
    let maps = maps();
    let files: Vec<_> = files(&maps, OutputFormat::Properties).into_iter().map(String::into_bytes).collect();
    let Some(read) = parsers::java(&files) else { return };
    assert_same(&read.into_iter().flatten().collect::<Vec<_>>(), &maps);
}
