//! Imports `kv get` responses and secret trees from Vault and OpenBao.

use super::collector::Collector;
use super::{Import, Reason};
use crate::read_error::{ReadError, ReadErrorCause};
use crate::tree::Tree;

pub(super) fn read(tree: Tree) -> Result<Import, ReadError> {
    if is_other_tool_export(&tree) {
        return Err(ReadErrorCause::UnknownExport.into());
    }
    let mut collector = Collector::default();
    visit(String::new(), tree, &mut collector)?;
    Ok(collector.finish())
}

/// Detects Bitwarden and 1Password exports, which would otherwise be imported as one large secret.
fn is_other_tool_export(tree: &Tree) -> bool {
    let has_list = |name| matches!(tree.get(name), Some(Tree::List(_)));
    (tree.get("encrypted").is_some() && has_list("items")) || has_list("accounts")
}

fn visit(path: String, tree: Tree, collector: &mut Collector) -> Result<(), ReadError> {
    if !is_folder(&tree) {
        return add(path, tree, collector);
    }
    let Tree::Map(mapping) = tree else { return Ok(()) };
    for (name, _, member) in mapping.into_parts() {
        let name = name.trim_matches('/');
        let path = if path.is_empty() { name.to_owned() } else { format!("{path}/{name}") };
        visit(path, member, collector)?;
    }
    Ok(())
}

fn add(path: String, mut secret: Tree, collector: &mut Collector) -> Result<(), ReadError> {
    // Unwrap the `kv get` response envelope (KV v1 or v2).
    if secret.get("request_id").is_some()
        && let Some(data) = secret.take("data")
    {
        secret = data;
    }
    if let Some(metadata) = version_metadata(&secret) {
        if metadata.get("custom_metadata").is_some_and(|custom| !custom.is_null()) {
            collector.skip(&path, Some("custom_metadata"), Reason::Description)?;
        }
        secret = secret.take("data").unwrap_or_else(Tree::null);
        if secret.is_null() {
            collector.skip(&path, None, Reason::Deleted)?;
            return Ok(());
        }
    }
    let path = collector.claim(path);
    collector.add(path, secret.into_entries()?)?;
    Ok(())
}

/// Returns the KV v2 version metadata, if present.
fn version_metadata(tree: &Tree) -> Option<&Tree> {
    tree.get("metadata").filter(|metadata| metadata.get("version").is_some() && tree.get("data").is_some())
}

fn is_folder(tree: &Tree) -> bool {
    let Tree::Map(mapping) = tree else { return false };
    let is_all = mapping.iter().all(|(_, _, member)| matches!(member, Tree::Map(_)));
    is_all && mapping.iter().next().is_some() && version_metadata(tree).is_none()
}
