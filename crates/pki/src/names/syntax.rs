//! The form that names must have, whatever the role.

use std::borrow::Cow;

use hyperion_vault_engine::EngineError;

use crate::x509::Names;

const NAMES_MAX: usize = 1_000;
const NAME_BYTES_MAX: usize = 2_048;
const DNS_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// A DNS name, or the part of an email address after the `@`.
pub(super) struct Parts<'a> {
    /// The text before and after the `*` in the first label.
    pub(super) wildcard: Option<(&'a str, &'a str)>,
    /// Excludes that label.
    pub(super) domain: &'a str,
}

impl<'a> Parts<'a> {
    /// Fails if `@` or `*` is misplaced or repeated.
    pub(super) fn of(name: &'a str) -> Option<Parts<'a>> {
        let (label, parent) = name.split_once('.').unwrap_or((name, ""));
        let parts = match (name.split_once('@'), label.split_once('*')) {
            (Some((_, domain)), _) => Parts { wildcard: None, domain },
            (None, Some((before, after))) if !after.contains('*') => {
                Parts { wildcard: Some((before, after)), domain: parent }
            }
            (None, _) => Parts { wildcard: None, domain: name },
        };
        (!parts.domain.contains(['@', '*'])).then_some(parts)
    }

    pub(super) fn is_hostname(&self) -> bool {
        let (before, after) = self.wildcard.unwrap_or_default();
        let is_lone_wildcard = self.wildcard.is_some() && self.domain.is_empty();
        [before, after].into_iter().all(|part| part.is_empty() || is_label(part))
            && (is_lone_wildcard || to_ascii(self.domain).is_some_and(|domain| is_hostname(&domain)))
    }
}

pub(crate) fn check(names: &Names) -> Result<(), EngineError> {
    ensure!(
        names.alternative_count() + names.user_ids.len() <= NAMES_MAX,
        "too many names: the limit is {NAMES_MAX}"
    );
    let texts = [&names.dns, &names.emails, &names.uris, &names.user_ids].into_iter().flatten();
    let others = names.others.iter().map(|other| &other.value);
    for text in texts.chain(others).chain([&names.common_name, &names.serial_number]) {
        ensure!(text.len() <= NAME_BYTES_MAX, "a name is too long: the limit is {NAME_BYTES_MAX} bytes");
        ensure!(!text.contains(char::is_control), "the name {text:?} contains a control character");
    }
    for name in &names.dns {
        ensure!(is_dns_name(name), "{name:?} is not a valid DNS name");
    }
    for name in &names.emails {
        let is_valid =
            name.split_once('@').is_some_and(|(user, domain)| is_graphic(user) && is_dns_name(domain));
        ensure!(is_valid, "{name:?} is not a valid email address");
    }
    for name in &names.uris {
        ensure!(is_uri(name), "{name:?} is not a valid URI");
    }
    Ok(())
}

/// Converts international labels to Punycode. Fails if a label is empty or too long.
pub(super) fn to_ascii(name: &str) -> Option<Cow<'_, str>> {
    let ascii = match name.is_ascii() || name.len() > NAME_BYTES_MAX {
        true => Cow::Borrowed(name),
        false => Cow::Owned(idna::domain_to_ascii(name).ok()?),
    };
    has_dns_lengths(&ascii).then_some(ascii)
}

/// Accepts a leading `*.`.
pub(crate) fn is_hostname(name: &str) -> bool {
    has_dns_lengths(name) && name.strip_prefix("*.").unwrap_or(name).split('.').all(is_label)
}

/// Unlike a host name, this may have underscores and wildcards.
pub(crate) fn is_dns_name(name: &str) -> bool {
    has_dns_lengths(name) && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._*".contains(&byte))
}

pub(crate) fn is_uri(text: &str) -> bool {
    let Some((scheme, rest)) = text.split_once(':') else { return false };
    scheme.starts_with(|ch: char| ch.is_ascii_alphabetic())
        && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
        && is_graphic(rest)
        && !rest.contains(['"', '<', '>', '\\', '^', '`', '{', '|', '}'])
}

fn has_dns_lengths(name: &str) -> bool {
    name.len() <= DNS_BYTES_MAX && name.split('.').all(|label| (1..=LABEL_BYTES_MAX).contains(&label.len()))
}

fn is_label(label: &str) -> bool {
    !label.starts_with('-')
        && !label.ends_with('-')
        && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

fn is_graphic(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}
