//! Builds packages and starts a vault from them.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use hyperion_vault_fixtures::prerequisite::has_git_checkout;
use hyperion_vault_fixtures::{executable, tools};
use tempfile::TempDir;

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

pub(crate) struct Packages(TempDir);

impl Packages {
    /// Packages a stripped copy of the test binary.
    pub(crate) fn make(names: &[&str]) -> Packages {
        let (packages, folder) = (Packages(TempDir::new().unwrap()), TempDir::new().unwrap());
        let stripped = folder.path().join("hyperion-vault");
        run(Command::new("strip").arg("-o").arg(&stripped).arg(executable::path()));
        packages.make_with(&["--quick", "--binary", stripped.to_str().unwrap()], names);
        packages
    }

    /// Packages a small program in place of the binary, for tests that never run or inspect it.
    pub(crate) fn make_with_stand_in(names: &[&str]) -> Packages {
        let packages = Packages(TempDir::new().unwrap());
        packages.make_with(&["--quick", "--binary", "/bin/true"], names);
        packages
    }

    /// Builds packages with the release settings, compiling the binary if they need one.
    pub(crate) fn make_release(names: &[&str]) -> Packages {
        let packages = Packages(TempDir::new().unwrap());
        packages.make_with(&[], names);
        packages
    }

    fn make_with(&self, options: &[&str], names: &[&str]) {
        let mut package = Command::new(env!("CARGO_BIN_EXE_xtask"));
        package.arg("package").args(options).arg("--out").arg(self.0.path()).args(names);
        if !has_git_checkout() {
            // The packages are otherwise dated by the last commit.
            package.env("SOURCE_DATE_EPOCH", "1700000000");
        }
        run(package.current_dir(root()));
        run(Command::new("sha256sum").args(["--check", "--strict", "SHA256SUMS"]).current_dir(self.0.path()));
    }

    pub(crate) fn checksums(&self) -> String {
        std::fs::read_to_string(self.0.path().join("SHA256SUMS")).unwrap()
    }

    /// Returns the package whose file name ends with `ending`.
    pub(crate) fn file(&self, ending: &str) -> PathBuf {
        let mut files = std::fs::read_dir(self.0.path()).unwrap().map(|entry| entry.unwrap().path());
        files.find(|path| path.to_str().unwrap().ends_with(ending)).unwrap()
    }
}

/// Asserts that the command succeeds and returns its standard output and standard error.
pub(crate) fn run(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{command:?}: {text}");
    text
}

/// Returns the Python interpreter that has the validators installed.
pub(crate) fn python() -> Command {
    Command::new(tools::installed("validators").join("bin/python"))
}

/// Starts `program` as a development server and returns whether `/readyz` succeeds.
pub(crate) fn is_ready(program: &mut Command, data: &str) -> bool {
    program.args(["server", "--dev", "--port", "0", "--data-dir", data]);
    let mut vault = program.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    let mut printed = BufReader::new(vault.stdout.take().unwrap()).lines().map(Result::unwrap);
    let address = printed.find_map(|line| Some(line.strip_prefix("address  http://")?.to_owned()));
    let mut connection = TcpStream::connect(address.expect("the server should print its address")).unwrap();
    connection.write_all(b"GET /readyz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").unwrap();
    let mut response = String::new();
    connection.read_to_string(&mut response).unwrap();
    vault.kill().unwrap();
    vault.wait().unwrap();
    response.starts_with("HTTP/1.1 200") && response.ends_with("ready")
}
