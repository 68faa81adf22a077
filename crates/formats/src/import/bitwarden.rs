//! Imports unencrypted Bitwarden exports, both personal and organizational.

use std::collections::HashMap;

use super::collector::{Collector, path};
use super::fields::Fields;
use super::rows::rows;
use super::{Import, Reason, bitwarden_projects, is_json};
use crate::json;
use crate::read_error::{ReadError, ReadErrorCause};
use crate::tree::Tree;

/// Field type of a link to another field.
const LINKED: &str = "3";

pub(super) fn read(text: &str) -> Result<Import, ReadError> {
    let mut collector = Collector::default();
    if is_json(text) { read_json(text, &mut collector) } else { read_csv(text, &mut collector) }?;
    Ok(collector.finish())
}

fn read_json(text: &str, collector: &mut Collector) -> Result<(), ReadError> {
    let export = json::read(text)?;
    if matches!(export.get("encrypted"), Some(Tree::Literal(is_encrypted)) if **is_encrypted == "true") {
        return Err(ReadErrorCause::Encrypted.into());
    }
    if let Some(secrets) = bitwarden_projects::secrets(&export) {
        return bitwarden_projects::read(&export, secrets, collector);
    }
    let Some(Tree::List(items)) = export.get("items") else {
        return Err(ReadErrorCause::UnknownExport.into());
    };
    let folders = export.get_list("folders").iter().chain(export.get_list("collections"));
    let folders: HashMap<&str, &str> =
        folders.filter_map(|folder| Some((folder.get_str("id")?, folder.get_str("name")?))).collect();
    for item in items {
        let collection = item.get_list("collectionIds").first().and_then(|id| match id {
            Tree::Text(id) => Some(id.as_str()),
            _ => None,
        });
        let folder = item.get_str("folderId").or(collection).and_then(|id| folders.get(id)).copied();
        let path = path(folder.unwrap_or_default(), item.get_str("name").unwrap_or_default());
        if item.get_str("deletedDate").is_some() {
            collector.skip(&path, None, Reason::Deleted)?;
        } else {
            let path = collector.claim(path);
            read_item(item, path, collector)?;
        }
    }
    Ok(())
}

fn read_item(item: &Tree, path: String, collector: &mut Collector) -> Result<(), ReadError> {
    let mut fields = Fields::default();
    if let Some(login) = item.get("login") {
        for name in ["username", "password", "totp"] {
            fields.add_value(name, login.get(name))?;
        }
        for uri in login.get_list("uris") {
            fields.add_value("url", uri.get("uri"))?;
        }
        if !login.get_list("fido2Credentials").is_empty() {
            collector.skip(&path, Some("passkey"), Reason::Passkey)?;
        }
    }
    // Cards, identities, SSH keys and other item types store their fields in a nested object.
    if let Tree::Map(mapping) = item {
        for (_, _, part) in mapping.iter().filter(|(name, _, _)| !matches!(*name, "login" | "secureNote")) {
            let Tree::Map(part) = part else { continue };
            for (name, _, value) in part.iter() {
                fields.add_value(name, Some(value))?;
            }
        }
    }
    fields.add_value("notes", item.get("notes"))?;
    for field in item.get_list("fields") {
        let name = field.get_str("name").unwrap_or_default();
        if matches!(field.get("type"), Some(Tree::Literal(kind)) if **kind == LINKED) {
            collector.skip(&path, Some(name), Reason::Reference)?;
        } else {
            fields.add_value(name, field.get("value"))?;
        }
    }
    if !item.get_list("passwordHistory").is_empty() {
        collector.skip(&path, Some("passwordHistory"), Reason::History)?;
    }
    collector.add(path, fields.finish())?;
    Ok(())
}

fn read_csv(text: &str, collector: &mut Collector) -> Result<(), ReadError> {
    for row in rows(text, &["name", "login_username", "login_password"])? {
        let row = row?;
        let mut fields = Fields::default();
        for (name, column) in
            [("username", "login_username"), ("password", "login_password"), ("totp", "login_totp")]
        {
            fields.add(name, row.get(column))?;
        }
        // Multiple URLs are comma-separated.
        for url in row.get("login_uri").split(',') {
            fields.add("url", url)?;
        }
        fields.add("notes", row.get("notes"))?;
        for (name, value) in custom_fields(row.get("fields")) {
            fields.add(name, &value)?;
        }
        // An item may belong to several collections. Use the first.
        let collection = row.get("collections").split(',').next().unwrap_or_default();
        let folder = if row.get("folder").is_empty() { collection } else { row.get("folder") };
        let path = collector.claim(path(folder, row.get("name")));
        collector.add(path, fields.finish())?;
    }
    Ok(())
}

/// Parses `name: value` lines. A line without a separator continues the previous value.
fn custom_fields(cell: &str) -> Vec<(&str, String)> {
    let mut fields: Vec<(&str, String)> = Vec::new();
    for line in cell.lines() {
        match (line.split_once(": "), fields.last_mut()) {
            (Some((name, value)), _) => fields.push((name, value.to_owned())),
            (None, Some((_, value))) => {
                value.push('\n');
                value.push_str(line);
            }
            (None, None) => fields.push(("", line.to_owned())),
        }
    }
    fields
}
