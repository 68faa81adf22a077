//! Tests of the PKI engine on an in-memory host.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

// Lets fixtures skip a test.
extern crate hyperion_vault_harness as tokio;

mod acme;
mod csrs;
mod hierarchy;
mod issuers;
mod issuing;
mod mount;
mod openbao;
mod openssl;
mod pkilint;
mod revocation;
mod roots;
mod self_issued;
mod upkeep;
