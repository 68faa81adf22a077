//! PostgreSQL 10 and later, which are the versions that support SCRAM.
//!
//! # Password exposure
//!
//! The `postgres` target sends a SCRAM-SHA-256 verifier, so only the verifier can appear in the server log,
//! `pg_stat_activity` or `pg_stat_statements`. With `postgres_plaintext` or `password_authentication=password`, the
//! password itself can appear there.
//!
//! The `pg_replica` target passes the password as a function parameter, which settings such as `log_statement = all`
//! and `log_min_duration_statement` would log. In that case the vault sets `log_parameter_max_length = 0` for its
//! transaction, and aborts the change if it lacks permission. A superuser can fix this with `ALTER ROLE <login> SET
//! log_parameter_max_length = 0` or, since version 15, `GRANT SET ON PARAMETER log_parameter_max_length TO <login>`.
//!
//! The vault cannot control how the function uses the password. A nested statement that contains it is exposed in the
//! error context if it fails, and by `auto_explain.log_nested_statements` and `pg_stat_statements.track = all`.
//!
//! The client library does not zeroize its copies of passwords.
//!
//! # Authentication methods
//!
//! SCRAM provides mutual authentication and uses channel binding when available. `md5` is allowed for changing a
//! password. Because it does not authenticate the server, it is allowed for verification only if the database function
//! may have stored an MD5 hash or the server certificate was verified. Cleartext `password` authentication requires a
//! verified certificate. Passwordless methods (`trust`, `peer`, `cert`) are rejected because any password would appear
//! correct.
//!
//! # Password verification
//!
//! Successful authentication confirms the password, even if the server then rejects the session because of a missing
//! LOGIN or CONNECT privilege or a connection limit. Only "password authentication failed" (28P01) indicates a wrong
//! password. The server also returns it for roles that do not exist, have no password or have expired. A missing
//! `pg_hba.conf` entry (28000) is inconclusive.

pub(crate) mod accounts;
mod certificate;
mod change;
mod channel;
mod channel_binding;
mod fault;
mod logging;
mod login_watch;
mod primary;
mod privileges;
mod release;
mod revoke;
mod session;
mod terminate;
mod tls;
mod transaction;
mod unfinished;

pub(crate) use self::logging::log_settings;
pub(crate) use self::privileges::inspect;
pub(crate) use self::revoke::revoke;
pub(crate) use self::unfinished::check_settled;
