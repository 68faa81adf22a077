//! Entry point of the `x509_v1` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(x509_v1);
