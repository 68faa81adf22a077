//! Entry point of the `ldap_messages` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(ldap_messages);
