//! The parts of `cargo xtask soak`, each with the command that runs it.

use crate::step::Step;
use crate::task::executable::END_TO_END_TESTS;
use crate::task::needs::{self, NEEDS, Need};
use crate::task::release_build::LATEST_RELEASE;

pub(super) struct Soak {
    pub name: &'static str,
    pub description: &'static str,
    pub needs: &'static [Need],
    pub step: Step,
    /// Appended to the step's arguments.
    pub args: &'static [&'static str],
}

const TESTS: Step = Step::cargo(&["nextest", "run", "--profile", "soak"]);
const LONG_TESTS: Step = TESTS.with_env(&[("VAULT_TEST_LONG", "1")]);
const CLIPPY: Step =
    Step::cargo(&["clippy", "--workspace", "--exclude", "hyperion-vault-dev-features", "--locked"]);
/// Configured in `.cargo/mutants.toml`. A failing property test kills the mutant, so shrinking it wastes time.
const MUTANTS: Step = Step::new("target/tools/cargo-mutants/bin/cargo-mutants", &["mutants"]).with_env(&[
    ("CARGO_INCREMENTAL", "1"),
    ("CARGO_PROFILE_DEV_DEBUG", "false"),
    ("PROPTEST_MAX_SHRINK_ITERS", "0"),
]);

/// Uses its own target directory, because the tests run the full build in `target/debug`.
const CLIENT: &str = "cargo build --locked --package hyperion-vault --no-default-features --target-dir target/client
cargo xtask package --quick --binary target/client/debug/hyperion-vault --out target/client/package client script
cargo nextest run --profile soak --package hyperion-vault-end-to-end-tests --run-ignored only first_week_with_installed_client";

const KUBERNETES: &str = r#"sh xtask/tests/kubernetes/run.sh "$VAULT_TEST_BUILT_EXECUTABLE" "$0""#;
const DECADE: &str = r#"python3 -Bu -m xtask.tests.decade.life "$VAULT_TEST_BUILT_EXECUTABLE""#;
/// Runs the module `$0` of `vault-client-tests`.
const VAULT_CLIENT_TEST: &str = r#"PYTHONPATH=vault-client-tests target/tools/vault-clients/bin/python -Bu -m "$0" "$VAULT_TEST_BUILT_EXECUTABLE""#;
/// Release `$0` packages itself. Its copy of the source has no commit from which to take the time.
const SYSTEMD_SCRIPT: &str = r#"rm -rf target/systemd
mkdir target/systemd
export VAULT_RELEASE_KEY=target/systemd/publisher.pem
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out target/systemd/publisher.key
openssl pkey -in target/systemd/publisher.key -pubout -out "$VAULT_RELEASE_KEY"
cargo xtask release --quick --binary "$VAULT_TEST_BUILT_EXECUTABLE" --key target/systemd/publisher.key --out target/systemd/new
released=$PWD/target/systemd/released
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct "$0") CARGO_TARGET_DIR=target \
    env --unset RUSTC_WORKSPACE_WRAPPER --chdir "target/released/$0/source" \
    cargo run --locked --package xtask -- package --quick --binary "$VAULT_RELEASED_BINARY" --out "$released" deb
VAULT_RELEASED_PACKAGE=$(echo "$released"/*.deb) bash xtask/tests/systemd.sh target/systemd/new/*.deb"#;
/// The profile `bench` keeps the symbols by which allocations are recognized.
const COUNTS: &str = "cargo build --locked --profile bench --package hyperion-vault --target-dir target
cargo run --locked --package hyperion-vault-bench -- run --only counts --rounds 3 --check \
    --vault target/release/hyperion-vault --folder target/bench --json target/counts.json";

/// This test and the next need the executable of the latest release.
pub(super) const UPGRADE: &str = "upgrade";
pub(super) const PROBLEMS: &str = "problems";
pub(super) const SYSTEMD: &str = "systemd";

pub(super) const SOAKS: &[Soak] = &[
    Soak {
        name: "kill",
        description: "no acknowledged write is lost in 2,000 kills under write load",
        needs: NEEDS,
        step: TESTS.with_env(&[("VAULT_TEST_ROUNDS", "2000")]),
        args: &["--package", END_TO_END_TESTS, "kill::"],
    },
    Soak {
        name: "key-retirement",
        description: "everything stays readable in 600 random steps per key mode that retire whatever `kms verify` calls safe in OpenBao",
        needs: NEEDS,
        step: TESTS.with_env(&[("VAULT_TEST_ROUNDS", "600")]),
        args: &["--package", END_TO_END_TESTS, "cluster::key_retirement"],
    },
    Soak {
        name: "crash-images",
        description: "no acknowledged write is lost after a kill or power loss at any point of a run",
        needs: &[],
        step: TESTS,
        args: &["--package", "hyperion-vault-raft", "--run-ignored", "only", "at_every_moment"],
    },
    Soak {
        name: "properties",
        description: "the properties of core and crypto hold in 20,000 cases each",
        needs: &[],
        step: TESTS.with_env(&[
            ("PROPTEST_CASES", "20000"),
            // The limit on discarded cases does not grow with the number of cases.
            ("PROPTEST_MAX_GLOBAL_REJECTS", "20000"),
        ]),
        // An unoptimized run takes hours. Debug assertions and overflow checks stay on.
        args: &[
            "--config=profile.dev.package.hyperion-vault-core.opt-level=2",
            "--config=profile.dev.package.hyperion-vault-crypto.opt-level=2",
            "--config=profile.dev.package.proptest.opt-level=2",
            "--package=hyperion-vault-core",
            "--package=hyperion-vault-crypto",
        ],
    },
    Soak {
        name: "formats",
        description: "import and export agree with third-party parsers on 40 times as many generated files",
        needs: NEEDS,
        step: TESTS.with_env(&[("PROPTEST_CASES", "10240")]),
        args: &["--package", "hyperion-vault-formats", "programs::"],
    },
    Soak {
        name: "loaders",
        description: "the loaders and test runners of Next.js, Vite, Rails, Symfony and Django give the same values after `init` and its advice",
        needs: needs::LOADERS,
        step: TESTS,
        args: &["--package", END_TO_END_TESTS, "--run-ignored", "only", "admin::loaders::"],
    },
    Soak {
        name: "clusters",
        description: "clusters handle starts a minute apart, 100 MB of state, 20 leader failures, 100 interrupted rotations and certbot",
        needs: NEEDS,
        step: LONG_TESTS,
        args: &["--package", END_TO_END_TESTS, "--no-capture", "cluster::"],
    },
    Soak {
        name: "production",
        description: "three nodes behind HAProxy serve 1,000 clients through KMS, network, disk and DNS faults and restarts, in both key modes, and are recovered from S3",
        needs: NEEDS,
        step: TESTS,
        args: &[
            "--release",
            "--package",
            END_TO_END_TESTS,
            "--run-ignored",
            "only",
            "--no-capture",
            "--no-fail-fast",
            "cluster::production",
        ],
    },
    Soak {
        name: UPGRADE,
        description: "a cluster of the latest release, built from git, is upgraded and downgraded under write load and as the manual says, and each CLI works with the other server",
        needs: &[needs::PROGRAMS],
        step: TESTS,
        args: &["--package", END_TO_END_TESTS, "--run-ignored", "only", "cluster::rolling_upgrade"],
    },
    Soak {
        name: "released",
        description: "every node of each release's cluster gives every recorded response",
        needs: NEEDS,
        step: LONG_TESTS,
        args: &["--package", END_TO_END_TESTS, "released::opens_data_of_cluster"],
    },
    Soak {
        name: "snapshot",
        description: "a follower that missed 5,500 writes installs a snapshot and can then lead",
        needs: &[],
        step: TESTS,
        args: &["--package", END_TO_END_TESTS, "--run-ignored", "only", "lead_after_snapshot_install"],
    },
    Soak {
        name: "slow-links",
        description: "real processes catch up at 10 Mbit/s and survive failures on distant links",
        needs: &[],
        step: TESTS,
        args: &["--package", END_TO_END_TESTS, "--run-ignored", "only", "cluster::slow_links"],
    },
    Soak {
        name: PROBLEMS,
        description: "every problem outlasts a restart, a leader change and a restore, and ends when fixed",
        needs: NEEDS,
        step: LONG_TESTS,
        args: &["--package", END_TO_END_TESTS, "--run-ignored", "all", "-E", "test(cluster::problems::)"],
    },
    Soak {
        name: "crawl",
        description: "no control of the web UI fails in 400 random clicks by each of three users",
        needs: NEEDS,
        step: TESTS.with_env(&[("VAULT_TEST_LONG", "1"), ("VAULT_TEST_ROUNDS", "400")]),
        args: &["--package", END_TO_END_TESTS, "web_ui::crawl"],
    },
    Soak {
        name: "schema",
        description: "responses match the OpenAPI document for 100 generated requests per operation",
        needs: NEEDS,
        step: TESTS.with_env(&[("VAULT_TEST_ROUNDS", "100")]),
        args: &["--package", END_TO_END_TESTS, "openapi::responses_match_schema"],
    },
    Soak {
        name: "rotation",
        description: "300 simultaneous rotations do not overload the database",
        needs: NEEDS,
        step: LONG_TESTS,
        args: &["--package", END_TO_END_TESTS, "rotation::concurrent"],
    },
    Soak {
        name: "leases",
        description: "no account remains after 1,000 leases issued through leader kills and database outages have expired",
        needs: NEEDS,
        step: LONG_TESTS,
        args: &["--package", END_TO_END_TESTS, "--no-capture", "engines::database::faults"],
    },
    Soak {
        name: "databases",
        description: "accounts are rotated and revoked safely on PostgreSQL 18 and MySQL, by superusers and limited admins",
        needs: needs::DATABASES,
        step: TESTS,
        args: &["--package", "hyperion-vault-database", "--run-ignored", "only", "production::"],
    },
    Soak {
        name: "lease-crash",
        description: "a crash between creating an account and confirming its lease leaves no account",
        needs: NEEDS,
        step: TESTS,
        args: &["--package", END_TO_END_TESTS, "--run-ignored", "only", "crash_before_confirmation"],
    },
    Soak {
        name: "growth",
        description: "with 20,000 secrets, the data files are less than four times the size of their rows",
        needs: &[],
        step: LONG_TESTS,
        args: &["--package", "hyperion-vault-raft", "growth::"],
    },
    Soak {
        name: "clouds",
        description: "at stand-ins for Google Cloud and Azure, three nodes rotate their key, survive an outage, move to the other cloud and are rebuilt",
        needs: NEEDS,
        step: TESTS,
        args: &["--package", END_TO_END_TESTS, "--run-ignored", "all", "server_init::clouds::"],
    },
    Soak {
        name: "volume",
        description: "a million secrets are backed up and restored in bounded memory",
        needs: NEEDS,
        step: LONG_TESTS,
        args: &[
            "--release",
            "--package",
            END_TO_END_TESTS,
            "--run-ignored=all",
            "--no-capture",
            "backup::volume",
        ],
    },
    Soak {
        name: "load",
        description: "file size, memory and latency stay bounded with 20,000 secrets and a million logins from 32 clients",
        needs: NEEDS,
        step: LONG_TESTS,
        args: &[
            "--release",
            "--package",
            END_TO_END_TESTS,
            "--run-ignored=all",
            "--no-capture",
            "-E",
            "test(/^load::|the_longest_history/)",
        ],
    },
    Soak {
        name: "counts",
        description: "the benchmark's requests stay within their budgets of instructions",
        needs: &[needs::VALGRIND],
        step: Step::new("sh", &["-ec", COUNTS]),
        args: &[],
    },
    Soak {
        name: "trickle",
        description: "a slow request body times out after 30 seconds",
        needs: NEEDS,
        step: TESTS,
        args: &["--package", END_TO_END_TESTS, "--run-ignored", "only", "a_body_that_trickles"],
    },
    Soak {
        name: "packages",
        description: "the packages install and start on Debian 11, the oldest supported release",
        needs: &[needs::DEBOOTSTRAP],
        step: TESTS,
        args: &["--package", "xtask", "--run-ignored", "only", "packages_run_on_debian_11"],
    },
    Soak {
        name: "rpm",
        description: "the RPM has the Debian package's files, and keeps a node's settings through an upgrade and a removal (needs root)",
        needs: needs::RPM,
        step: TESTS,
        args: &["--package", "xtask", "--run-ignored", "only", "rpm::"],
    },
    Soak {
        name: SYSTEMD,
        description: "the getting-started guides take booted Debian machines from a signed release to a team's cluster and through its loss, the kit rebuilds an upgraded node after each changed answer, the setup by hand works, and installing the prerequisites starts no server (needs root)",
        needs: needs::SYSTEMD,
        step: Step::new("sh", &["-ec", SYSTEMD_SCRIPT]),
        args: &[LATEST_RELEASE],
    },
    Soak {
        name: "decade",
        description: "nginx, certbot, sshd and certificate logins follow a CA through ten years of replacements, a leak, a restore and a wrong clock",
        needs: needs::DECADE,
        step: Step::new("sh", &["-ec", DECADE]),
        args: &[],
    },
    Soak {
        name: "kubernetes",
        description: "the chart is installed, upgraded, resized, drained, exposed, scaled and restored on a real control plane, and no write fails",
        needs: needs::KUBERNETES,
        step: Step::new("sh", &["-ec", KUBERNETES]),
        args: &[LATEST_RELEASE],
    },
    Soak {
        name: "client",
        description: "the client-only build, installed by the script without privileges, passes the first-week test",
        needs: NEEDS,
        step: Step::new("sh", &["-ec", CLIENT]),
        args: &[],
    },
    Soak {
        name: "arm",
        description: "under qemu-user, a build for Linux on Arm runs the quick start, opens each release's data, and shares a cluster with x86-64 nodes",
        needs: needs::ARM,
        step: Step::new("sh", &["xtask/tests/arm.sh"]),
        args: &[],
    },
    Soak {
        name: "least-features",
        description: "the workspace passes clippy without trace export",
        needs: &[],
        step: CLIPPY,
        args: &["--no-default-features", "--features=hyperion-vault/server", "--", "--deny", "warnings"],
    },
    Soak {
        name: "simulation",
        description: "2,000 simulated clusters stay linearizable, and lose no key or lease, under network, disk, clock, membership and database faults",
        needs: &[],
        step: Step::cargo(&["test", "--config", "crates/sim/optimized.toml"]),
        args: &["--package", "hyperion-vault-sim", "--", "--ignored", "--nocapture", "tests::soak"],
    },
    Soak {
        name: "simulation-bugs",
        description: "the simulation finds every bug in crates/sim/bugs",
        needs: &[],
        step: Step::new("sh", &["crates/sim/bugs/run.sh"]),
        args: &[],
    },
    Soak {
        name: "corruption",
        description: "truncating, zeroing or flipping any region of a node's files ends in recovery or a refusal",
        needs: &[],
        step: TESTS,
        args: &[
            "--package",
            "hyperion-vault-raft",
            "--run-ignored",
            "only",
            "--no-capture",
            "every_corruption",
        ],
    },
    Soak {
        name: "differential",
        description: "200,000 random operations get the same responses as from OpenBao",
        needs: needs::COMPAT_NEEDS,
        step: TESTS.with_env(&[("VAULT_TEST_OPERATIONS", "200000")]),
        args: &[
            "--release",
            "--package",
            END_TO_END_TESTS,
            "--no-capture",
            "vault_clients::random_operations",
        ],
    },
    Soak {
        name: "blanks",
        description: "Null, an empty value and nothing in every declared field act as in OpenBao or HashiCorp Vault",
        needs: &[needs::PROGRAMS, needs::VAULT_CLIENTS, needs::POSTGRESQL, needs::MOTO, needs::SLAPD],
        step: TESTS,
        args: &["--package", END_TO_END_TESTS, "--run-ignored", "only", "--no-capture", "all_blank_fields"],
    },
    Soak {
        name: "hashicorp",
        description: "Missing resources and 20,000 AWS and LDAP operations get the same responses as from HashiCorp Vault",
        needs: &[needs::PROGRAMS, needs::VAULT_CLIENTS, needs::POSTGRESQL, needs::MOTO, needs::SLAPD],
        step: TESTS.with_env(&[("VAULT_TEST_OPERATIONS", "20000")]),
        args: &[
            "--package",
            END_TO_END_TESTS,
            "--run-ignored",
            "only",
            "--no-capture",
            "same_responses_as_from_hashicorp_vault",
        ],
    },
    Soak {
        name: "programs",
        description: "Terraform, HashiCorp's CLI and agent, and logins and pushes with a real Kubernetes API server work",
        needs: &[needs::VAULT_CLIENTS, needs::PROGRAMS, needs::POSTGRESQL, needs::MOTO, needs::SLAPD],
        step: TESTS,
        args: &["--package", END_TO_END_TESTS, "--run-ignored", "only", "terraform_agent_and_kubernetes"],
    },
    Soak {
        name: "provisioning",
        description: "Ansible and Salt configure engines, logins and a CA, and a second run changes only what it changes on HashiCorp Vault",
        needs: needs::PROVISIONING,
        step: Step::new("sh", &["-ec", VAULT_CLIENT_TEST]),
        args: &["provisioning"],
    },
    Soak {
        name: "consul",
        description: "Consul Connect rotates its root and back with a least-privilege token, and its certificates verify against both roots",
        needs: needs::CONSUL,
        step: Step::new("sh", &["-ec", VAULT_CLIENT_TEST]),
        args: &["consul"],
    },
    Soak {
        name: "active-directory",
        description: "logins, nested groups and renewals work with a Samba domain controller (needs root)",
        needs: needs::SAMBA,
        step: TESTS,
        args: &["--package", END_TO_END_TESTS, "--run-ignored", "only", "ldap::active_directory"],
    },
    Soak {
        name: "migration",
        description: "a team moves over from HashiCorp Vault despite a kill, generated logins keep their rights, and 10,000 secrets take less than a minute",
        needs: &[needs::SLAPD, needs::LDAP_UTILS, needs::VAULT_CLIENTS, needs::PROGRAMS],
        step: TESTS,
        args: &[
            "--release",
            "--package",
            END_TO_END_TESTS,
            "--run-ignored",
            "only",
            "--no-capture",
            "migrate::",
        ],
    },
    Soak {
        name: "switch",
        description: "the migration guide moves a Vault that Terraform built, applications notice only what the report names, and no leased credential works after every mount is moved and destroyed",
        needs: needs::SWITCH,
        step: Step::new("sh", &["-ec", VAULT_CLIENT_TEST]),
        args: &["switch"],
    },
    Soak {
        name: "agreement",
        description: "all frontends and the access check agree on 500 random policies",
        needs: &[],
        step: TESTS.with_env(&[("VAULT_TEST_ROUNDS", "500")]),
        args: &["--package", END_TO_END_TESTS, "agreement::all_frontends_agree", "any_path::check_agrees"],
    },
    Soak {
        name: "careers",
        description: "after 100 random careers, offboarding names every value and credential that still works, each access report lists every route that still works, no help desk becomes an admin, and the audit log tells what each token can do",
        needs: NEEDS,
        step: TESTS.with_env(&[("VAULT_TEST_ROUNDS", "100")]),
        args: &["--package", END_TO_END_TESTS, "careers::"],
    },
    Soak {
        name: "owners",
        description: "in 20 random rounds through every frontend, the owners of two projects gain nothing of each other's, `project show` agrees with what everyone can read, and 200 projects don't slow a group's reads",
        needs: &[],
        step: TESTS.with_env(&[("VAULT_TEST_ROUNDS", "20"), ("VAULT_TEST_LONG", "1")]),
        args: &[
            "--package",
            END_TO_END_TESTS,
            "owners::random::",
            "owners::overview::",
            "owners::many_projects::",
        ],
    },
    Soak {
        name: "denied-value",
        description: "a denied value appears in no response, in 50 random rounds",
        needs: &[],
        step: TESTS.with_env(&[("VAULT_TEST_ROUNDS", "50")]),
        args: &["--package", END_TO_END_TESTS, "agreement::canary::denied_value"],
    },
    Soak {
        name: "fuzz",
        description: "the parsers keep their invariants through five minutes of fuzzing each",
        needs: &[needs::CARGO_FUZZ, needs::CXX],
        step: Step::new("sh", &["fuzz/run.sh"]),
        args: &["300"],
    },
    Soak {
        name: "mutants",
        description: "tests detect every mutation of the ACL, token limits, allowlist and envelope",
        needs: &[needs::CARGO_MUTANTS],
        step: MUTANTS,
        args: &["--package=hyperion-vault-core", "--package=hyperion-vault-crypto"],
    },
];
