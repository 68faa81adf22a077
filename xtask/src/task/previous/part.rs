//! The combinations of CLI and server, and the tests that each one runs.

use anyhow::Context;

/// The exception runs `cluster recover` outside its nodes' network namespaces. The command now connects to the peers, so it
/// would try their addresses on the machine's real network. The current suite has the same test inside a namespace.
const ALL_TESTS: &str = "all() - test(=cluster::recovery::recovered_cluster_rejects_old_members)";

/// The main tests of the CLI against a server. This leaves out those that need no server, or that are about other
/// programs, signals and the terminal. [`Part::Binary`] runs them all.
const CLI_TESTS: &str = "\
(test(/^(terminal|operator|usage|browser_login)::/) \
- test(/^terminal::(migrate|admin::loaders|program|paste|shell|typo)::/) \
- test(=terminal::generates_man_pages_and_completions)) \
| test(/^cluster::(terminal|problems::commands)::/) \
| test(/^(backup::snapshot|kms::rotation|engines::(aws|ssh|identity_tokens))::/) \
| test(=terminal::migrate::native::moves_a_development_server) \
| test(=kms::verify::announced_integrity_key_follows_a_rewrap) \
| test(=notifications::a_restored_copy_sends_nothing_until_it_is_resumed) \
| test(=docs::all_tours_work_on_one_server) \
| test(=docs::three_node_cli_example_works)";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    /// The current binary is both CLI and server.
    Binary,
    /// The release's CLI calls the current server.
    OldCli,
    /// The current CLI calls the release's server.
    OldServer,
    /// The current binary replaces the release's under a server that is in use. This is one of the current tests.
    Upgraded,
}

impl Part {
    pub(super) const ALL: [Part; 4] = [Part::Upgraded, Part::Binary, Part::OldCli, Part::OldServer];

    pub(super) fn parse(name: &str) -> anyhow::Result<Part> {
        let part = Part::ALL.into_iter().find(|part| part.name() == name);
        part.with_context(|| {
            format!("`{name}` is not a part; use one of: {}", Part::ALL.map(Part::name).join(", "))
        })
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Part::Binary => "binary",
            Part::OldCli => "old-cli",
            Part::OldServer => "old-server",
            Part::Upgraded => "upgraded",
        }
    }

    /// Returns nextest's expression for the part's tests.
    pub(super) fn filterset(self) -> &'static str {
        match self {
            Part::Binary => ALL_TESTS,
            Part::OldCli | Part::OldServer => CLI_TESTS,
            Part::Upgraded => "test(/^server_init::upgrade::/)",
        }
    }
}
