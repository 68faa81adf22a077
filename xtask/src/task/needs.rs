//! What tests need beyond Rust, each with the exact command that provides it.

use std::path::Path;

use crate::say::say;
use crate::step::Step;

/// Something outside the workspace that some tests can't run without.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Need {
    /// What it is.
    pub(crate) what: &'static str,
    /// Which tests need it.
    pub(crate) used_by: &'static str,
    /// What becomes of them without it.
    pub(crate) without: Without,
    /// Succeeds where it is there.
    pub(crate) check: Step,
    /// Provides it, where a command can.
    pub(crate) provide: Option<Step>,
    /// What is left to a person to do.
    pub(crate) advice: &'static str,
}

/// What becomes of tests whose need isn't met.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Without {
    /// They say that they were skipped: not every machine can meet the need.
    Skipped,
    /// They fail: every machine with a network can.
    Failing,
}

impl Without {
    fn as_str(self) -> &'static str {
        match self {
            Without::Skipped => "will be skipped",
            Without::Failing => "will fail",
        }
    }
}

/// What the KMS emulator needs from PyPI, as `pip` reads it.
const EMULATOR_REQUIREMENTS: &str = "crates/fixtures/emulator/requirements.txt";
/// Where it is installed, in an environment of its own that holds a copy of the requirements it was made from.
const EMULATOR_ENVIRONMENT: &str = "target/tools/kms-emulator";
/// `$0` are the requirements, `$1` the environment. Its Python may be gone with that of the system.
const IS_INSTALLED: &str = r#"cmp -s "$0" "$1/requirements.txt" && "$1/bin/python" -c pass"#;
/// The copy comes last: what is half made is made anew. Nothing is built or resolved: all versions are named.
const INSTALL: &str = r#"python3 -m venv --clear "$1" &&
"$1/bin/pip" install --quiet --disable-pip-version-check --no-deps --only-binary :all: --requirement "$0" &&
"$1/bin/pip" check && cp "$0" "$1/requirements.txt""#;

/// A key management service for the tests, with the interface of AWS KMS.
pub(crate) const KMS_EMULATOR: Need = Need {
    what: "the KMS emulator",
    used_by: "the tests of AWS KMS",
    without: Without::Failing,
    check: Step::new("sh", &["-c", IS_INSTALLED, EMULATOR_REQUIREMENTS, EMULATOR_ENVIRONMENT]),
    provide: Some(Step::new("sh", &["-c", INSTALL, EMULATOR_REQUIREMENTS, EMULATOR_ENVIRONMENT])),
    advice: "it takes python3 with venv, and PyPI",
};

/// What the API's TLS and the files in `deploy/` are validated by.
const VALIDATORS_REQUIREMENTS: &str = "crates/cli/tests/validators.txt";
const VALIDATORS_ENVIRONMENT: &str = "target/tools/validators";

pub(crate) const VALIDATORS: Need = Need {
    what: "sslyze, kubernetes-validate, hadolint, check-jsonschema, Helm and CycloneDX",
    used_by: "the tests of TLS, of the files in deploy/ and of the packages",
    without: Without::Failing,
    check: Step::new("sh", &["-c", IS_INSTALLED, VALIDATORS_REQUIREMENTS, VALIDATORS_ENVIRONMENT]),
    provide: Some(Step::new("sh", &["-c", INSTALL, VALIDATORS_REQUIREMENTS, VALIDATORS_ENVIRONMENT])),
    advice: "it takes python3 with venv, and PyPI",
};

/// What reads the files that the vault writes for programs.
const READERS_REQUIREMENTS: &str = "crates/formats/tests/readers.txt";
const READERS_ENVIRONMENT: &str = "target/tools/readers";

pub(crate) const READERS: Need = Need {
    what: "dotenv and PyYAML",
    used_by: "a test of the files that are written for programs",
    without: Without::Failing,
    check: Step::new("sh", &["-c", IS_INSTALLED, READERS_REQUIREMENTS, READERS_ENVIRONMENT]),
    provide: Some(Step::new("sh", &["-c", INSTALL, READERS_REQUIREMENTS, READERS_ENVIRONMENT])),
    advice: "it takes python3 with venv, and PyPI",
};

/// The same for packages of npm's; `$0` is the folder that names them.
const IS_NPM_INSTALLED: &str = r#"cmp -s "$0/package-lock.json" "$1/installed.json""#;
const NPM_INSTALL: &str = r#"mkdir -p "$1" && cp "$0"/package*.json "$1" && cd "$1" &&
npm ci --ignore-scripts --no-audit --no-fund --loglevel error && cp package-lock.json installed.json"#;

/// The operator's types, and the compiler that holds objects against them.
const EXTERNAL_SECRETS_PACKAGES: &str = "crates/cli/tests/external-secrets";
const EXTERNAL_SECRETS_ENVIRONMENT: &str = "target/tools/external-secrets";

pub(crate) const EXTERNAL_SECRETS: Need = Need {
    what: "the types of the External Secrets operator",
    used_by: "a test of the files in deploy/",
    without: Without::Failing,
    check: Step::new(
        "sh",
        &["-c", IS_NPM_INSTALLED, EXTERNAL_SECRETS_PACKAGES, EXTERNAL_SECRETS_ENVIRONMENT],
    ),
    provide: Some(Step::new(
        "sh",
        &["-c", NPM_INSTALL, EXTERNAL_SECRETS_PACKAGES, EXTERNAL_SECRETS_ENVIRONMENT],
    )),
    advice: "it takes Node.js with npm, and the npm registry",
};

/// What builds for older systems than this one.
const ZIG_REQUIREMENTS: &str = "xtask/zig.txt";
pub(crate) const ZIG_ENVIRONMENT: &str = "target/tools/zig";

/// What `cargo xtask package` needs to build the binary.
pub(crate) const PACKAGE_NEEDS: &[Need] = &[Need {
    what: "cargo-zigbuild",
    used_by: "the build for older systems",
    without: Without::Failing,
    check: Step::new("sh", &["-c", IS_INSTALLED, ZIG_REQUIREMENTS, ZIG_ENVIRONMENT]),
    provide: Some(Step::new("sh", &["-c", INSTALL, ZIG_REQUIREMENTS, ZIG_ENVIRONMENT])),
    advice: "it takes python3 with venv, and PyPI; or pass --binary",
}];

/// Vault's own clients, and the server that they are held against.
const CLIENTS_REQUIREMENTS: &str = "vault-client-tests/requirements.txt";
const CLIENTS_ENVIRONMENT: &str = "target/tools/vault-clients";
const NODE_VAULT_PACKAGES: &str = "vault-client-tests/node";
const NODE_VAULT_ENVIRONMENT: &str = "target/tools/node-vault";

pub(crate) const VAULT_CLIENTS: Need = Need {
    what: "hvac and OpenBao's command",
    used_by: "the tests of Vault's API",
    without: Without::Failing,
    check: Step::new("sh", &["-c", IS_INSTALLED, CLIENTS_REQUIREMENTS, CLIENTS_ENVIRONMENT]),
    provide: Some(Step::new("sh", &["-c", INSTALL, CLIENTS_REQUIREMENTS, CLIENTS_ENVIRONMENT])),
    advice: "it takes python3 with venv, and PyPI",
};

pub(crate) const NODE_VAULT: Need = Need {
    what: "node-vault",
    used_by: "some tests of Vault's API",
    without: Without::Failing,
    check: Step::new("sh", &["-c", IS_NPM_INSTALLED, NODE_VAULT_PACKAGES, NODE_VAULT_ENVIRONMENT]),
    provide: Some(Step::new("sh", &["-c", NPM_INSTALL, NODE_VAULT_PACKAGES, NODE_VAULT_ENVIRONMENT])),
    advice: "it takes Node.js with npm, and the npm registry",
};

/// Where people of the tests sign in.
const OIDC_PROVIDER_PACKAGES: &str = "crates/cli/tests/oidc-provider";
const OIDC_PROVIDER_ENVIRONMENT: &str = "target/tools/oidc-provider";

pub(crate) const OIDC_PROVIDER: Need = Need {
    what: "oidc-provider",
    used_by: "the tests of signing in by OpenID Connect",
    without: Without::Failing,
    check: Step::new("sh", &["-c", IS_NPM_INSTALLED, OIDC_PROVIDER_PACKAGES, OIDC_PROVIDER_ENVIRONMENT]),
    provide: Some(Step::new("sh", &["-c", NPM_INSTALL, OIDC_PROVIDER_PACKAGES, OIDC_PROVIDER_ENVIRONMENT])),
    advice: "it takes Node.js with npm, and the npm registry",
};

/// What `cargo xtask compat` needs.
pub(crate) const COMPAT_NEEDS: &[Need] = &[VAULT_CLIENTS, NODE_VAULT];

/// What holds pages against the rules of accessibility.
const AXE_PACKAGES: &str = "crates/web/tests/browser";
const AXE_ENVIRONMENT: &str = "target/tools/axe";

pub(crate) const AXE: Need = Need {
    what: "axe",
    used_by: "the test of the pages in a browser",
    without: Without::Failing,
    check: Step::new("sh", &["-c", IS_NPM_INSTALLED, AXE_PACKAGES, AXE_ENVIRONMENT]),
    provide: Some(Step::new("sh", &["-c", NPM_INSTALL, AXE_PACKAGES, AXE_ENVIRONMENT])),
    advice: "it takes Node.js with npm, and the npm registry",
};

/// Installs a package of Debian's. Its lists come first: a new machine has none.
macro_rules! apt_get {
    ($package:literal) => {
        concat!("apt-get update && apt-get install --yes --no-install-recommends ", $package)
    };
}

/// What the vault is measured beside: its peer, by the checksum of its package.
const PEER_REQUIREMENTS: &str = "bench/peer.txt";
const PEER_ENVIRONMENT: &str = "target/tools/peer";

/// What `cargo xtask bench` needs.
pub(crate) const BENCH_NEEDS: &[Need] = &[
    Need {
        what: "wrk",
        used_by: "the benchmark",
        without: Without::Failing,
        check: Step::new("sh", &["-c", "command -v wrk"]),
        provide: Some(Step::new("sh", &["-c", apt_get!("wrk")])),
        advice: "install Debian's package of this name",
    },
    Need {
        what: "OpenBao",
        used_by: "the comparison with it",
        without: Without::Skipped,
        check: Step::new("sh", &["-c", IS_INSTALLED, PEER_REQUIREMENTS, PEER_ENVIRONMENT]),
        provide: Some(Step::new("sh", &["-c", INSTALL, PEER_REQUIREMENTS, PEER_ENVIRONMENT])),
        advice: "it takes python3 with venv, and PyPI",
    },
];

pub(crate) const DEBOOTSTRAP: Need = package(
    "the test of the packages on an old system",
    "debootstrap",
    &["--version"],
    &["-c", apt_get!("debootstrap")],
);

/// Succeeds if version `$1` of the Cargo subcommand `$0` is installed.
const IS_CARGO_TOOL_INSTALLED: &str =
    r#""target/tools/$0/bin/$0" "${0#cargo-}" --version | grep -qxF "$0 $1""#;
/// Uses conda-forge's binary where there is one. Otherwise builds without optimization, which would take far longer
/// than it saves. An interrupted build resumes.
const INSTALL_CARGO_TOOL: &str = r#"if [ "$2" = conda-forge ] && command -v micromamba; then
  micromamba create --quiet --yes --prefix "$PWD/target/tools/$0" --channel conda-forge "$0=$1" && exit
fi
cargo install "$0@$1" --quiet --locked --force --debug --root "target/tools/$0" --target-dir target/tools/build \
  --config profile.dev.debug=false --config 'profile.dev.package."*".opt-level=0'"#;

/// A Cargo subcommand, installed as `target/tools/NAME/bin/NAME`.
macro_rules! cargo_tool {
    ($name:literal, $version:literal, $source:literal, $used_by:literal) => {
        Need {
            what: $name,
            used_by: $used_by,
            without: Without::Failing,
            check: Step::new("sh", &["-c", IS_CARGO_TOOL_INSTALLED, $name, $version]),
            provide: Some(Step::new("sh", &["-c", INSTALL_CARGO_TOOL, $name, $version, $source])),
            advice: "installing it requires access to crates.io",
        }
    };
}

const CARGO_DENY: Need = cargo_tool!("cargo-deny", "0.19.0", "conda-forge", "the dependency check");
pub(crate) const CARGO_FUZZ: Need = cargo_tool!("cargo-fuzz", "0.13.2", "crates.io", "fuzzing");
pub(crate) const CXX: Need =
    package("the build of libFuzzer", "c++", &["--version"], &["-c", apt_get!("g++")]);
pub(crate) const CARGO_MUTANTS: Need =
    cargo_tool!("cargo-mutants", "27.1.0", "crates.io", "mutation testing");
pub(crate) const CARGO_SEMVER_CHECKS: Need =
    cargo_tool!("cargo-semver-checks", "0.51.0", "crates.io", "the client's API check");

const LINTERS_REQUIREMENTS: &str = "xtask/linters.txt";
const LINTERS_ENVIRONMENT: &str = "target/tools/linters";

const LINTERS: Need = Need {
    what: "ruff and mypy",
    used_by: "the Python checks",
    without: Without::Failing,
    check: Step::new("sh", &["-c", IS_INSTALLED, LINTERS_REQUIREMENTS, LINTERS_ENVIRONMENT]),
    provide: Some(Step::new("sh", &["-c", INSTALL, LINTERS_REQUIREMENTS, LINTERS_ENVIRONMENT])),
    advice: "installing them requires python3 with venv, and PyPI",
};

/// Prerequisites of `cargo xtask lint`. mypy reads the types of the Vault clients.
pub(crate) const LINT_NEEDS: &[Need] = &[LINTERS, VAULT_CLIENTS, CARGO_DENY];

/// What `cargo xtask test` needs.
pub(crate) const NEEDS: &[Need] = &[
    Need {
        what: "the right to mount a small tmpfs",
        used_by: "the tests of a full disk",
        without: Without::Skipped,
        // In a mount namespace of its own, of which nothing is left behind.
        check: Step::new("unshare", &["--mount", "mount", "-t", "tmpfs", "-o", "size=64k", "xtask", "/mnt"]),
        provide: None,
        advice: "run `cargo xtask test` as root",
    },
    Need {
        what: "the right to make network namespaces",
        used_by: "the tests that cut a cluster's network",
        without: Without::Skipped,
        check: Step::new("unshare", &["--net", "true"]),
        provide: None,
        advice: "run `cargo xtask test` as root",
    },
    Need {
        what: "permission to change file ownership",
        used_by: "the ownership test of the admin recovery file",
        without: Without::Skipped,
        check: Step::new("sh", &["-c", r#"f=$(mktemp) && trap 'rm "$f"' EXIT && chown 65534:65534 "$f""#]),
        provide: None,
        advice: "run `cargo xtask test` as root",
    },
    package("the tests that cut a cluster's network", "ip", &["-V"], &["-c", apt_get!("iproute2")]),
    package("the tests that cut a cluster's network", "nft", &["-v"], &["-c", apt_get!("nftables")]),
    package("the check of the alert rules", "promtool", &["--version"], &["-c", apt_get!("prometheus")]),
    package(
        "the tests of the overlay",
        "wireguard-go",
        &["--version"],
        &["-c", apt_get!("wireguard-go wireguard-tools")],
    ),
    package("the test of the image for containers", "umoci", &["--version"], &["-c", apt_get!("umoci")]),
    Need {
        without: Without::Failing,
        ..package("the tests of released data", "faketime", &["-v"], &["-c", apt_get!("faketime")])
    },
    package("the test of a hung disk", "strace", &["-V"], &["-c", apt_get!("strace")]),
    package("the test of the migration guide", "jq", &["--version"], &["-c", apt_get!("jq")]),
    package("the tests of systemd files", "systemd-analyze", &["--version"], &["-c", apt_get!("systemd")]),
    package("the test of Java properties", "javac", &["-version"], &["-c", apt_get!("default-jdk-headless")]),
    Need {
        what: "PostgreSQL 15",
        used_by: "the tests of rotation targets",
        without: Without::Failing,
        check: Step::new("/usr/lib/postgresql/15/bin/postgres", &["--version"]),
        provide: Some(Step::new("sh", &["-c", apt_get!("postgresql-15")])),
        advice: "install Debian's postgresql-15",
    },
    Need {
        what: "PgBouncer",
        used_by: "the tests of rotations through a pool of connections",
        without: Without::Failing,
        check: Step::new("/usr/sbin/pgbouncer", &["--version"]),
        provide: Some(Step::new("sh", &["-c", apt_get!("pgbouncer")])),
        advice: "install Debian's package of this name",
    },
    tool("curl"),
    tool("openssl"),
    tool("python3"),
    Need {
        what: "python3's venv",
        used_by: "the KMS emulator and the validators, and so many tests",
        without: Without::Failing,
        check: Step::new("python3", &["-c", "import ensurepip, venv"]),
        provide: Some(Step::new("sh", &["-c", apt_get!("python3-venv")])),
        advice: "install it with the system's packages",
    },
    KMS_EMULATOR,
    VALIDATORS,
    READERS,
    EXTERNAL_SECRETS,
    Need {
        what: "Chromium",
        used_by: "the test of the pages in a browser",
        without: Without::Failing,
        check: Step::new("chromium", &["--version"]),
        provide: Some(Step::new("sh", &["-c", apt_get!("chromium")])),
        advice: "install Debian's package of this name",
    },
    AXE,
    VAULT_CLIENTS,
    NODE_VAULT,
    OIDC_PROVIDER,
    LINTERS,
    CARGO_DENY,
];

/// A program that Debian has a package for; `install` is what `sh` installs it with.
const fn package(
    used_by: &'static str,
    program: &'static str,
    version: &'static [&'static str],
    install: &'static [&'static str],
) -> Need {
    Need {
        what: program,
        used_by,
        without: Without::Skipped,
        check: Step::new(program, version),
        provide: Some(Step::new("sh", install)),
        advice: "install it with the system's packages",
    }
}

/// A program that commands in the documents use.
const fn tool(program: &'static str) -> Need {
    Need {
        what: program,
        used_by: "tests that run the documents' commands",
        without: Without::Skipped,
        check: Step::new(program, &["--help"]),
        provide: None,
        advice: "install it with the system's packages",
    }
}

/// Installs missing prerequisites and reports those that remain missing.
///
/// # Errors
/// If an installer can't be started, or if a prerequisite remains missing and `CI` is `true` or `1`.
pub(crate) fn meet(needs: &[Need], root: &Path) -> anyhow::Result<()> {
    let mut missing = Vec::new();
    for need in needs {
        if is_met(need, root)? {
            say(&format!("there: {}", need.what));
        } else {
            let Need { what, used_by, without, advice, .. } = need;
            say(&format!("MISSING: {what}: {used_by} {}; {advice}", without.as_str()));
            missing.push(*what);
        }
    }
    #[expect(clippy::disallowed_methods, reason = "configures the test run, not the vault")]
    let is_ci = matches!(std::env::var("CI").as_deref(), Ok("true" | "1"));
    anyhow::ensure!(
        missing.is_empty() || !is_ci,
        "CI requires every prerequisite; missing: {}",
        missing.join(", ")
    );
    Ok(())
}

fn is_met(need: &Need, root: &Path) -> anyhow::Result<bool> {
    if need.check.succeeds(root) {
        return Ok(true);
    }
    let Some(provide) = need.provide else { return Ok(false) };
    Ok(provide.run(root)? && need.check.succeeds(root))
}

#[cfg(test)]
mod tests {
    use super::*;

    const YES: Step = Step::new("true", &[]);
    const NO: Step = Step::new("false", &[]);

    fn need(check: Step, provide: Option<Step>) -> Need {
        Need {
            what: "a thing",
            used_by: "a test",
            without: Without::Skipped,
            check,
            provide,
            advice: "get it",
        }
    }

    #[test]
    fn what_is_there_is_not_provided_again() {
        let absent = Step::new("/no/such/program", &[]);
        assert!(is_met(&need(YES, Some(absent)), Path::new("/")).unwrap());
    }

    #[test]
    fn what_was_provided_is_checked_again() {
        assert!(!is_met(&need(NO, Some(YES)), Path::new("/")).unwrap());
        assert!(!is_met(&need(NO, Some(NO)), Path::new("/")).unwrap());
        assert!(!is_met(&need(NO, None), Path::new("/")).unwrap());
    }

    #[test]
    fn what_can_be_provided_is() {
        let dir = std::env::temp_dir().join(format!("xtask-need-{}", std::process::id()));
        let path: &'static str = String::leak(dir.to_string_lossy().into_owned());
        let check = Step::new("test", Box::leak(Box::new(["-d", path])));
        let provide = Step::new("mkdir", Box::leak(Box::new([path])));
        let met = is_met(&need(check, Some(provide)), Path::new("/"));
        std::fs::remove_dir(dir).unwrap();
        assert!(met.unwrap());
    }
}
