//! Entry point of the `password_policy` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(password_policy);
