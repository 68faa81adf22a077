//! Entry point of the `project_values` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(project_values);
