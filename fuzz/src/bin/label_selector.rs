//! Entry point of the `label_selector` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(label_selector);
