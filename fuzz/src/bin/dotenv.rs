//! Entry point of the `dotenv` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(dotenv);
