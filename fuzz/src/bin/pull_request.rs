//! Entry point of the `pull_request` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(pull_request);
