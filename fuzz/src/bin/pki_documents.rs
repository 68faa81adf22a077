//! Entry point of the `pki_documents` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(pki_documents);
