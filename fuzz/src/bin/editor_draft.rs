//! Entry point of the `editor_draft` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(editor_draft);
