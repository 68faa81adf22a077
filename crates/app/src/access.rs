//! Who a caller is and what they may do: tokens, logins, people, roles and policies.
//!
//! Start with `access/authentication.rs`, which every request passes through.

pub(crate) mod app_role_paths;
pub mod auth_mounts;
pub mod authentication;
pub mod client_setup;
pub mod cluster_settings;
pub mod identity;
pub mod logins;
pub mod owners;
pub mod ownership;
pub mod password_policies;
pub mod people;
pub mod policies;
pub mod record;
pub(crate) mod reused_names;
pub mod review;
pub mod roles;
pub mod service_tokens;
pub mod setup;
pub(crate) mod token_selection;
pub mod tokenless_reads;
pub mod tokens;
