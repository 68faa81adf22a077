//! Integration tests for the audit log.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

mod append;
mod audit_fixture;
mod fixture;
mod format;
mod outage;
mod query;
mod tamper;
