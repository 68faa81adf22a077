//! The parts of the native API that need no running node. Testing them here avoids compiling that crate twice.

mod error;
mod if_match;
mod mount;
mod router;
