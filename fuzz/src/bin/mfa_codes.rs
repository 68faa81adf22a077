//! Entry point of the `mfa_codes` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(mfa_codes);
