//! Gives every development command the same build of the dependencies.
//!
//! Cargo enables only the features that the selected packages ask for, so `cargo run`, `cargo test` and
//! `cargo test -p NAME` would each compile their own copy. This crate has no code. Its manifest asks for all the
//! features, it is a default member of the workspace, and every crate with tests has it as a development dependency.
//! `cargo xtask lint` reports any feature that it lacks.
//!
//! `cargo install` and `cargo build --package hyperion-vault` do not use it.
