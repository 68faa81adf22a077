//! Entry point of the `audit_export` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(audit_export);
