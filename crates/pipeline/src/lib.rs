//! What every request goes through, whichever frontend it is for: an id, its client's address, the lockout, a state to answer
//! from, the endpoint, the audit record, the metrics.
//!
//! A frontend is one of the vault's APIs. What it has of its own are routes, a way to show a token and a form of errors, which
//! it tells by [`Frontend`]; all else is here. Start with `pipeline.rs`, the steps in their order.

pub mod answer;
pub mod body;
mod call;
mod caller;
mod error;
mod freshness;
mod frontend;
mod host;
mod idempotency;
mod pipeline;
pub mod query;
mod route;
pub mod router;
mod strategy;
mod token;
mod trace;

pub use call::Call;
pub use caller::Guard;
pub use error::RequestError;
pub use freshness::Consistency;
pub use frontend::Frontend;
pub use host::{AllowedHosts, HostNames};
pub use pipeline::Pipeline;
pub use route::{Admission, Freshness, Matched, Route};
pub use token::{ShownToken, bearer};
