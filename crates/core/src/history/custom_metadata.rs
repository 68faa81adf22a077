//! The custom metadata of a secret.
//!
//! The vault itself relies on some entries: expiry dates, and [`KEEP_CASE`]. A client that replaces the metadata does
//! not know of them, so they stay. Terraform also compares what it wrote with what it reads back, so the entries that stay
//! are *unlisted*: the Vault API leaves them out of `custom_metadata`.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::HistoryError;
use crate::limits::{
    CUSTOM_METADATA_KEY_BYTES_MAX, CUSTOM_METADATA_KEYS_MAX, CUSTOM_METADATA_VALUE_BYTES_MAX,
};
use crate::vendor_expiry;

/// The entry that keeps the variable of a secret in a folder from being uppercased.
pub const KEEP_CASE: (&str, &str) = ("variable_case", "keep");

/// User-defined key-value pairs attached to a secret. They are not encrypted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CustomMetadata {
    entries: BTreeMap<String, String>,
    /// A subset of the keys of `entries`.
    unlisted: BTreeSet<String>,
}

impl CustomMetadata {
    /// Validates the entries against the size limits. For duplicate keys, the last value wins.
    pub fn parse<'t>(
        entries: impl IntoIterator<Item = (&'t str, &'t str)>,
    ) -> Result<CustomMetadata, HistoryError> {
        let mut metadata = CustomMetadata::default();
        entries.into_iter().try_for_each(|(key, value)| metadata.insert(key, value))?;
        Ok(metadata)
    }

    fn insert(&mut self, key: &str, value: &str) -> Result<(), HistoryError> {
        if key.is_empty() || !is_valid_text(key, CUSTOM_METADATA_KEY_BYTES_MAX) {
            return Err(HistoryError::Key);
        }
        if !is_valid_text(value, CUSTOM_METADATA_VALUE_BYTES_MAX) {
            return Err(HistoryError::Value);
        }
        if self.entries.insert(key.to_owned(), value.to_owned()).is_none_or(|old| old != value) {
            self.unlisted.remove(key);
        }
        if self.entries.len() > CUSTOM_METADATA_KEYS_MAX { Err(HistoryError::TooManyKeys) } else { Ok(()) }
    }

    /// Iterates over all entries in key order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        self.entries.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }

    pub fn listed(&self) -> impl Iterator<Item = (&str, &str)> {
        self.iter().filter(|(key, _)| !self.unlisted.contains(*key))
    }

    pub fn unlisted(&self) -> impl Iterator<Item = (&str, &str)> {
        self.iter().filter(|(key, _)| self.unlisted.contains(*key))
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns a copy with the `removed` keys dropped and `set` inserted. Fails if the result has too many keys.
    pub fn merged(&self, set: &CustomMetadata, removed: &[String]) -> Result<CustomMetadata, HistoryError> {
        let mut merged = self.only(|(key, _)| !removed.iter().any(|removed| removed == key));
        set.iter().try_for_each(|(key, value)| merged.insert(key, value))?;
        Ok(merged)
    }

    /// Returns `new`, with the entries that the vault relies on and that `new` does not set itself.
    pub fn replaced_by(&self, new: &CustomMetadata) -> Result<CustomMetadata, HistoryError> {
        self.only(is_relied_on).merged(new, &[]).map_err(|_| HistoryError::TooManyWithKept)
    }

    /// Lists exactly the entries that `written` has. The result requires feature level `WHOLE_ENVIRONMENTS_SINCE`.
    #[must_use]
    pub fn listing_only(self, written: &CustomMetadata) -> CustomMetadata {
        let others = self.entries.keys().filter(|key| !written.entries.contains_key(*key));
        CustomMetadata { unlisted: others.cloned().collect(), ..self }
    }

    fn only(&self, keeps: impl Fn((&str, &str)) -> bool) -> CustomMetadata {
        let mut kept = self.clone();
        kept.entries.retain(|key, value| keeps((key, value)));
        kept.unlisted.retain(|key| kept.entries.contains_key(key));
        kept
    }
}

fn is_relied_on(entry: (&str, &str)) -> bool {
    entry == KEEP_CASE || vendor_expiry::key_of(entry.0).is_some()
}

fn is_valid_text(text: &str, bytes_max: usize) -> bool {
    text.len() <= bytes_max && !text.chars().any(char::is_control)
}

/// A map of texts, in which the value of an unlisted entry is wrapped in an array.
impl<C> Encode<C> for CustomMetadata {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        encoder.map(self.entries.len() as u64)?;
        for (key, value) in self.iter() {
            encoder.str(key)?;
            if self.unlisted.contains(key) {
                encoder.array(1)?;
            }
            encoder.str(value)?;
        }
        Ok(())
    }
}

impl<'b, C> Decode<'b, C> for CustomMetadata {
    fn decode(decoder: &mut Decoder<'b>, _: &mut C) -> Result<CustomMetadata, decode::Error> {
        let count = decoder.map()?.ok_or_else(|| decode::Error::message("metadata without a length"))?;
        let mut metadata = CustomMetadata::default();
        for _ in 0..count {
            let key = decoder.str()?;
            let is_unlisted = decoder.datatype()? == Type::Array;
            let value = if is_unlisted { decoder.decode::<(&str,)>()?.0 } else { decoder.str()? };
            metadata.insert(key, value).map_err(decode::Error::custom)?;
            if is_unlisted {
                metadata.unlisted.insert(key.to_owned());
            }
        }
        Ok(metadata)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_unlisted_entries_is_stable() {
        let written = CustomMetadata::parse([("a", "b")]).unwrap();
        let stored = CustomMetadata::parse([KEEP_CASE, ("old", "x")]).unwrap();
        let replaced = stored.replaced_by(&written).unwrap().listing_only(&written);
        let bytes = minicbor::to_vec(&replaced).unwrap();
        assert_eq!(hex::encode(&bytes), "a2616161626d7661726961626c655f6361736581646b656570");
        assert_eq!(decode::<CustomMetadata>(&bytes).unwrap(), replaced);
    }
}
