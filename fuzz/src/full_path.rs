//! Full paths.

use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::mount::enclosing_paths;
use hyperion_vault_core::name::SecretName;

pub fn check(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let Ok(path) = FullPath::parse(&text) else { return false };
    assert!(SecretName::parse(&text).is_err(), "a full path is also a bare name");
    for mount in enclosing_paths(path.trimmed()) {
        let joined = path.within(mount).map(|name| FullPath::of(mount, name));
        assert_eq!(joined.as_ref().map(FullPath::trimmed), Some(path.trimmed()));
    }
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    ["/secret/shop/db", "/team/kv/ä b/", "/payroll"].map(Vec::from).into()
}
