//! Programs that were written against the client of a release compile against today's. `hyperion-vault` runs them too,
//! against a vault.

#![cfg(feature = "client")]
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

#[path = "../released/53bdfd7.rs"]
mod program_of_53bdfd7;
#[path = "../released/a63a323.rs"]
mod program_of_a63a323;

/// A vault that isn't there is as far as it comes without one.
#[tokio::test]
async fn a_program_of_a63a323_compiles_and_is_told_that_there_is_no_vault() {
    program_of_a63a323::expect_nobody().await;
}

#[tokio::test]
async fn a_program_of_53bdfd7_compiles_and_reports_an_unreachable_server() {
    program_of_53bdfd7::expect_unreachable().await;
}
