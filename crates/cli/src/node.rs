//! What the full build adds to the client. The client-only build replaces this module with `node_absent.rs`.

pub(crate) use hyperion_vault_node_commands::{
    audit_verify, backup_recover, check, kms_check, recover, recover_admin, report_error, salvage, server,
    verify_with_identity, write_join_file,
};
// This dependency only passes on the feature.
#[cfg(feature = "otlp")]
use hyperion_vault_telemetry as _;

pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Audit records and responses are often freed on another thread, which takes a lock in the system allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[cfg(test)]
mod tests {

    use hyperion_vault_commands::admin::engines::ENGINES;

    #[test]
    fn client_knows_every_engine_of_the_server() {
        let engines = hyperion_vault_server::engines();
        for engine in &engines {
            let declared = (engine.kind(), engine.description().1, engine.routes());
            assert!(ENGINES.contains(&declared), "add {} to commands/src/admin/engines.rs", engine.kind());
        }
        assert_eq!(ENGINES.len(), engines.len());
    }
}
