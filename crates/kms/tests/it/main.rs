//! Integration tests for key providers.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

// Lets fixtures skip a test or run it alone.
#[macro_use(test)]
extern crate hyperion_vault_harness as tokio;

mod aws_emulator;
mod aws_failover;
mod aws_provider;
mod aws_regions;
mod azure;
mod azure_lifecycle;
mod azure_logins;
mod azure_sdk;
mod cache;
mod check;
mod conformance;
mod fixture;
mod gcp;
mod gcp_credentials;
mod gcp_sdk;
mod http_stand_in;
mod local;
mod outage;
mod pacing;
mod pkcs11;
mod recovery;
mod refresh;
mod resilient;
mod scripted;
mod setup;
mod silence;
mod transit;
mod transit_logins;

use hyperion_vault_fixtures::emulator;
