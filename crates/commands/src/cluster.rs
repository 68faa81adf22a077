//! The `cluster` commands that use the API, other than those in [`crate::members`].

pub mod rewind_time;
