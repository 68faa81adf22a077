//! Entry point of the `aws_login` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(aws_login);
