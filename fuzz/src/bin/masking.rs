//! Entry point of the `masking` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(masking);
