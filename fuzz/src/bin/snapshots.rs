//! Entry point of the `snapshots` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(snapshots);
