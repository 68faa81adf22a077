//! The expressions between the braces of a template, and their values.

use hyperion_vault_core::identity::{Alias, Identity};
use hyperion_vault_core::service_token::TokenMetadata;
use hyperion_vault_engine::duration;
use serde_json::{Value, json};

use super::Context;

pub(super) enum Parameter<'a> {
    Entity(Attribute<'a>),
    /// With the accessor or path of an auth method.
    Alias(&'a str, Attribute<'a>),
    /// The ID or name of each group.
    Groups(Attribute<'a>),
    /// With the seconds to add.
    Time(i64),
}

/// Metadata without a key is the whole object.
#[derive(Clone, Copy)]
pub(super) enum Attribute<'a> {
    Id,
    Name,
    Metadata(Option<&'a str>),
    CustomMetadata(Option<&'a str>),
}

impl<'a> Parameter<'a> {
    pub(super) fn parse(text: &'a str) -> Option<Parameter<'a>> {
        if let Some(offset) = text.strip_prefix("time.now") {
            return parse_offset(offset).map(Parameter::Time);
        }
        let text = text.strip_prefix("identity.entity.")?;
        match text.split_once('.') {
            Some(("groups", "ids")) => Some(Parameter::Groups(Attribute::Id)),
            Some(("groups", "names")) => Some(Parameter::Groups(Attribute::Name)),
            // The path of an auth method may contain dots.
            Some(("aliases", rest)) => rest.match_indices('.').find_map(|(dot, _)| {
                let mount = rest.get(..dot).filter(|mount| !mount.is_empty())?;
                Some(Parameter::Alias(mount, Attribute::parse(rest.get(dot + 1..)?)?))
            }),
            _ => match Attribute::parse(text)? {
                Attribute::CustomMetadata(_) => None,
                attribute => Some(Parameter::Entity(attribute)),
            },
        }
    }

    pub(super) fn auth_mount(&self) -> Option<&'a str> {
        if let Parameter::Alias(mount, _) = self { Some(mount) } else { None }
    }

    /// As in Vault, a missing text is empty, missing metadata is an empty object, and no groups are `null`.
    pub(super) fn value(&self, context: &Context<'_>) -> Value {
        let groups = &context.caller.groups;
        match *self {
            Parameter::Entity(attribute) => attribute.of_identity(&context.caller.entity),
            Parameter::Alias(mount, attribute) => attribute.of_alias(context.aliases.get(mount).copied()),
            Parameter::Groups(_) if groups.is_empty() => Value::Null,
            Parameter::Groups(attribute) => {
                let mut sorted = Vec::from_iter(groups);
                sorted.sort_by_key(|group| group.name.as_str());
                sorted.into_iter().map(|group| attribute.of_identity(group)).collect()
            }
            Parameter::Time(offset) => json!(context.now.saturating_add_signed(offset)),
        }
    }
}

fn parse_offset(text: &str) -> Option<i64> {
    if text.is_empty() {
        return Some(0);
    }
    let (direction, length) =
        text.strip_prefix('.')?.split_once('.').filter(|(_, length)| !length.is_empty())?;
    let seconds = i64::try_from(duration::parse_stored(length).ok()?.get()).ok()?;
    match direction {
        "plus" => Some(seconds),
        "minus" => Some(-seconds),
        _ => None,
    }
}

impl<'a> Attribute<'a> {
    fn parse(text: &'a str) -> Option<Attribute<'a>> {
        match text.split_once('.').map_or((text, None), |(name, key)| (name, Some(key))) {
            (_, Some("")) => None,
            ("id", None) => Some(Attribute::Id),
            ("name", None) => Some(Attribute::Name),
            ("metadata", key) => Some(Attribute::Metadata(key)),
            ("custom_metadata", key) => Some(Attribute::CustomMetadata(key)),
            _ => None,
        }
    }

    fn of_identity(self, identity: &Identity) -> Value {
        match self {
            Attribute::Id => json!(identity.id.to_string()),
            Attribute::Name => json!(identity.name.as_str()),
            Attribute::Metadata(key) => select(Some(&identity.metadata), key),
            Attribute::CustomMetadata(key) => select(None, key),
        }
    }

    fn of_alias(self, alias: Option<&Alias>) -> Value {
        match self {
            Attribute::Id => json!(alias.map(|alias| alias.id.to_string()).unwrap_or_default()),
            Attribute::Name => json!(alias.map(|alias| alias.name.as_str()).unwrap_or_default()),
            Attribute::Metadata(key) => select(alias.map(|alias| &alias.metadata), key),
            Attribute::CustomMetadata(key) => select(alias.map(|alias| &alias.custom_metadata), key),
        }
    }
}

fn select(metadata: Option<&TokenMetadata>, key: Option<&str>) -> Value {
    match key {
        Some(key) => json!(metadata.and_then(|metadata| metadata.get(key)).unwrap_or_default()),
        None => metadata.into_iter().flat_map(|metadata| metadata.iter()).collect(),
    }
}
