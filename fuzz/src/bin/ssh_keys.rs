//! Entry point of the `ssh_keys` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(ssh_keys);
