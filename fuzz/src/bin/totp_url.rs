//! Entry point of the `totp_url` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(totp_url);
