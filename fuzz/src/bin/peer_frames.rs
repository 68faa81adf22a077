//! Entry point of the `peer_frames` fuzz target.

#![cfg_attr(fuzzing, no_main)]

hyperion_vault_fuzz::target!(peer_frames);
