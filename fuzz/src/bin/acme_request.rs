//! Entry point of the `acme_request` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(acme_request);
