//! Entry point of the `full_path` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(full_path);
