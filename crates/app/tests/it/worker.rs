//! Background jobs and their scheduling.

mod rewrap;
mod settle_time;
mod stale_tokens;
mod supervisor;
