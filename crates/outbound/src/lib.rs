//! The HTTP client for every outside service.
//!
//! A [`Client`] follows no redirect, sends nothing for this machine through a proxy, verifies certificates with
//! `hyperion_vault_trust`, and gives up its connections to a server that has fallen silent. A caller chooses only what
//! [`Settings`] offers.

mod address;
mod client;
mod proxy;
mod reply;
mod resolver;
mod settings;

pub use address::is_loopback;
pub use client::Client;
pub use reply::{Error, Reply, cause, is_refusal};
pub use settings::{Route, Settings, Trusted};
