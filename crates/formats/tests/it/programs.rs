//! Tests that third-party parsers read the generated files correctly.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use hyperion_vault_fixtures::prerequisite::skip;
use hyperion_vault_fixtures::tools;
use hyperion_vault_formats::{Entries, InputFormat, OutputFormat, Program, read, write};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

use crate::round_trip::value;
use crate::{entries, written};

const VALUES: usize = 400;
/// Reads files with the parser of `EnvironmentFile=`, and runs without systemd.
const SYSTEMD: &str = "/usr/lib/systemd/user-environment-generators/30-systemd-environment-d-generator";

type Values = BTreeMap<String, String>;

/// Generates a deterministic set of values.
fn values() -> Values {
    let (strategy, mut runner) = (value(), TestRunner::deterministic());
    let mut value = || strategy.new_tree(&mut runner).unwrap().current();
    (0..VALUES).map(|number| (format!("K{number}"), value())).collect()
}

fn to_entries(values: &Values) -> Entries {
    entries(values.iter().map(|(key, text)| (key.as_str(), text.as_str())))
}

/// Returns the values for which the `.env` writer reports no incompatibility with `program`.
fn supported_values(program: Program) -> Values {
    let mut values = values();
    let misread = write(&to_entries(&values), OutputFormat::Env).ok().unwrap().misread;
    let misread: BTreeSet<String> =
        misread.into_iter().filter(|misread| misread.by == program).map(|misread| misread.key).collect();
    values.retain(|key, _| !misread.contains(key));
    assert!(values.len() > VALUES / 3, "{} misreads {} of {VALUES}", program.as_str(), misread.len());
    values
}

fn assert_same(read: &Values, expected: &Values, program: &str) {
    for (key, text) in expected {
        assert_eq!(read.get(key), Some(text), "{program}, {key}");
    }
}

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Parses the output of `env -0`.
fn environment(output: &str) -> Values {
    let pairs = output.split('\0').filter_map(|pair| pair.split_once('='));
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn program(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/programs").join(name)
}

#[test]
fn shells_read_a_dot_env() {
    let (folder, values) = (tempfile::tempdir().unwrap(), supported_values(Program::Shell));
    let file = folder.path().join("test.env");
    std::fs::write(&file, written(&to_entries(&values), OutputFormat::Env)).unwrap();
    for shell in ["sh", "bash"] {
        let read = output(Command::new(shell).args(["-c", "set -a; . \"$0\"; env -0"]).arg(&file));
        assert_same(&environment(&read), &values, shell);
    }
}

#[test]
fn systemd_reads_a_dot_env() {
    if !Path::new(SYSTEMD).exists() {
        skip("systemd");
        return;
    }
    let (folder, mut values) = (tempfile::tempdir().unwrap(), supported_values(Program::Systemd));
    // Unlike `EnvironmentFile=`, the generator expands variables and drops empty values.
    values.retain(|_, text| !text.is_empty() && !text.contains('$'));
    // The generator does not quote non-ASCII whitespace, so it would be trimmed when parsed below.
    values.retain(|_, text| text.trim() == text.trim_matches([' ', '\t', '\n']));
    std::fs::create_dir(folder.path().join("environment.d")).unwrap();
    let file = folder.path().join("environment.d/test.conf");
    std::fs::write(file, written(&to_entries(&values), OutputFormat::Env)).unwrap();
    let printed = output(Command::new(SYSTEMD).env("XDG_CONFIG_HOME", folder.path()));
    // The generator's output uses `.env` quoting.
    let read = read(printed.as_bytes(), Some(InputFormat::Env)).unwrap();
    let read = read.iter().map(|(key, entry)| (key.to_owned(), entry.text().to_owned())).collect();
    assert_same(&read, &values, "systemd");
}

#[test]
fn python_reads_a_dot_env_and_yaml() {
    let (folder, env, yaml) =
        (tempfile::tempdir().unwrap(), supported_values(Program::DotenvForPython), values());
    let (env_file, yaml_file) = (folder.path().join("test.env"), folder.path().join("test.yaml"));
    std::fs::write(&env_file, written(&to_entries(&env), OutputFormat::Env)).unwrap();
    std::fs::write(&yaml_file, written(&to_entries(&yaml), OutputFormat::Yaml)).unwrap();
    let python = tools::folder().join("readers/bin/python");
    assert!(python.exists(), "the readers are not set up: run `cargo xtask setup`");
    let read = output(Command::new(python).arg(program("read.py")).args([env_file, yaml_file]));
    let read: BTreeMap<String, Values> = serde_json::from_str(&read).unwrap();
    assert_same(&read["env"], &env, "dotenv");
    assert_same(&read["yaml"], &yaml, "PyYAML");
}

#[test]
fn java_reads_properties() {
    if Command::new("javac").arg("-version").output().is_err() {
        skip("a JDK");
        return;
    }
    let (folder, values) = (tempfile::tempdir().unwrap(), values());
    let file = folder.path().join("test.properties");
    std::fs::write(&file, written(&to_entries(&values), OutputFormat::Properties)).unwrap();
    let read =
        output(Command::new("java").arg("-XX:TieredStopAtLevel=1").arg(program("Read.java")).arg(file));
    assert_same(&environment(&read), &values, "Java");
}
