//! Entry point of the `log_segments` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(log_segments);
