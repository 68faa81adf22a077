//! Data keys, master keys and a failing KMS.

mod slow_kms;
mod wrap_stamps;
