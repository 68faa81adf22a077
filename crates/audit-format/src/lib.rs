//! Verifies the lines of an audit log and whole exports. The client-only build needs both, and cannot link `audit`.

pub mod chain;
pub mod export;
pub mod gap;
pub mod lines;
pub mod period;
