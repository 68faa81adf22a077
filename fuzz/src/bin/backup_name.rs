//! Entry point of the `backup_name` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(backup_name);
