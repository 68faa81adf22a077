//! Within a crate, a module knows only those in the layers below its own, so that its modules can't come to import each
//! other in a circle.

use super::finding::Finding;
use super::tree::{RustFile, Tree};

/// A crate's modules, those directly in its `src`.
struct Layers {
    src: &'static str,
    /// From the bottom up. Modules of one layer don't know each other.
    layers: &'static [&'static [&'static str]],
}

const CRATES: &[Layers] = &[Layers {
    src: "crates/raft/src/",
    layers: &[
        &["executor", "fault", "identity", "limits", "log_throttle", "network", "stats", "tls"],
        &["config", "types"],
        &["encoding", "quorum"],
        &["disk", "message"],
        &["log_store", "snapshot"],
        &["state", "transport"],
        &["consensus", "storage"],
        &["peers"],
        &["proposal"],
        &["membership"],
        &["node"],
    ],
}];

/// What puts the modules together.
const ROOTS: [&str; 2] = ["lib", "main"];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    tree.product().flat_map(|file| CRATES.iter().flat_map(move |layers| layers.wrong_arrows(file))).collect()
}

impl Layers {
    fn wrong_arrows(&self, file: &RustFile) -> Vec<Finding> {
        let Some(own) = file.path.strip_prefix(self.src).and_then(module) else { return Vec::new() };
        if ROOTS.contains(&own) {
            return Vec::new();
        }
        let Some(own_layer) = self.layer(own) else {
            let what = format!("`{own}` stands in no layer: give it one in `xtask/src/tidy/layers.rs`");
            return vec![Finding::new(&file.path, 1, what)];
        };
        let named = file.named.iter().filter(|path| path.begins_with(&["crate"]));
        let wrong = named.filter_map(|path| {
            let other = path.segments.get(1).filter(|other| *other != own)?;
            let is_below = self.layer(other)? < own_layer;
            let what =
                format!("`{own}` must not know `{other}`, which isn't below it: take what it would give");
            (!is_below).then(|| Finding::new(&file.path, path.line, what))
        });
        wrong.collect()
    }

    fn layer(&self, module: &str) -> Option<usize> {
        self.layers.iter().position(|layer| layer.contains(&module))
    }
}

/// The module directly in `src` that a file belongs to: `node/start.rs` and `node.rs` are both of `node`.
fn module(path: &str) -> Option<&str> {
    path.split('/').next()?.split('.').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(path: &str, text: &str) -> Vec<String> {
        check(&Tree::sketch(&[(path, text)])).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_module_may_know_itself_and_those_below() {
        let text =
            "use crate::message::{Call, frame}; use crate::transport::limits; fn f() { crate::types::g() }";
        assert!(found("crates/raft/src/transport/server.rs", text).is_empty());
        assert!(found("crates/raft/src/lib.rs", "pub use crate::node::Node;").is_empty());
    }

    #[test]
    fn a_module_above_or_beside_is_found() {
        let above = "`message` must not know `transport`, which isn't below it: take what it would give";
        let text = "\nuse crate::{transport::connection::Connection, types::Vote};";
        assert_eq!(
            found("crates/raft/src/message/frame.rs", text),
            [format!("crates/raft/src/message/frame.rs:2: {above}")]
        );
        assert_eq!(found("crates/raft/src/message.rs", "fn f() { crate::disk::g() }").len(), 1, "beside it");
    }

    #[test]
    fn a_module_without_a_layer_is_found() {
        let what = "`attic` stands in no layer: give it one in `xtask/src/tidy/layers.rs`";
        assert_eq!(found("crates/raft/src/attic.rs", ""), [format!("crates/raft/src/attic.rs:1: {what}")]);
    }

    #[test]
    fn tests_and_other_crates_may_import_as_they_like() {
        assert!(
            found("crates/raft/src/types.rs", "#[cfg(test)] mod tests { use crate::node::Node; }").is_empty()
        );
        assert!(found("crates/core/src/limits.rs", "use crate::state::Rows;").is_empty());
    }
}
