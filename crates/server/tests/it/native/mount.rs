//! The paths that mounts must leave to the native API.

use std::collections::BTreeSet;

use hyperion_vault_core::mount::NATIVE_ROOTS;
use hyperion_vault_native::endpoints::ROUTES;

#[test]
fn no_mount_can_shadow_a_route() {
    let roots = ROUTES.iter().filter_map(|route| route.path.strip_prefix("/v1/")?.split('/').next());
    assert_eq!(roots.collect::<BTreeSet<_>>(), BTreeSet::from(NATIVE_ROOTS));
}
