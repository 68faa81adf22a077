//! The project's chores: `cargo xtask <task>`.
//!
//! Exit codes: 0 when all is well, 1 when something was found or failed, 2 when the task isn't known.

mod package;
mod say;
mod step;
mod task;
mod tidy;

use std::path::Path;
use std::process::ExitCode;

use say::say;

const USAGE: &str = "\
cargo xtask <task>

  test     check everything, as continuous integration does: format, tidy, clippy, tests, rustdoc, lint
  lint     run ruff, mypy and cargo-deny
  fix      format, apply clippy's suggestions, regenerate docs/settings.md and docs/openapi.json
  setup    set up what the tests need beyond Rust, and say what stays missing
  soak     run what is long or random, for hours if need be; --help says what there is
  bench    measure the vault beside this machine's limits and beside OpenBao; --help says with what
  package  make what is installed: .deb, tarball, image, Helm chart, list of parts; --help says more
  pictures make the pictures in docs/images anew
  compat   run Vault's own clients against OpenBao or this vault; --help says with what
  tidy     check what no compiler checks: lengths, names, rooms, dependencies, links";

fn main() -> ExitCode {
    let task: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = task.iter().map(String::as_str).collect();
    let root = workspace_root();
    let outcome = match words.as_slice() {
        // `verify` is what it was called before.
        ["test" | "verify"] => task::check(root),
        ["lint"] => task::lint(root),
        ["fix"] => task::fix(root),
        ["setup"] => task::setup(root),
        ["soak", arguments @ ..] => task::soak(root, arguments),
        ["bench", arguments @ ..] => task::bench(root, arguments),
        ["package", arguments @ ..] => package::run(root, arguments),
        ["pictures"] => task::pictures(root),
        ["compat", arguments @ ..] => task::compat(root, arguments),
        ["tidy"] => tidy::run(root),
        _ => {
            say(USAGE);
            return ExitCode::from(2);
        }
    };
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            say(&format!("error: {error:#}"));
            ExitCode::from(1)
        }
    }
}

fn workspace_root() -> &'static Path {
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    own.parent().unwrap_or(own)
}
