//! Domain types, access rules and the replicated state machine.
//!
//! This crate performs no I/O and takes time and random bytes as arguments, so every node computes the same state from
//! the same commands.

pub mod access_event;
pub mod access_request;
pub mod allowlist;
pub mod audit_device;
pub mod auth;
pub mod boxed;
pub mod client_address;
pub mod duration;
pub mod engine_row;
pub mod error_code;
pub mod full_path;
pub mod generator;
pub mod grant;
pub mod history;
pub mod host_port;
pub mod identity;
pub mod limits;
pub mod lockout;
pub mod mount;
pub mod name;
pub mod notification;
pub mod oauth;
pub mod permissions;
pub mod policy;
pub mod policy_name;
pub mod ports;
pub mod project;
pub mod project_credential;
pub mod project_preview;
pub mod project_rename;
pub mod redact;
pub mod rotation;
pub mod secret;
pub mod secret_buffer;
pub mod server_ca;
pub mod server_url;
pub mod service_token;
pub mod setup;
pub mod shell;
pub mod short_text;
pub mod state;
pub mod syntax;
pub mod target;
pub mod text_file;
pub mod time;
pub mod token;
pub mod token_limits;
pub mod urlencoded;
pub mod usage;
pub mod user_password;
pub mod vendor_expiry;
pub mod watch;
pub mod wrap;
