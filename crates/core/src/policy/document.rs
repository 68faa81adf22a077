//! Policy documents and their parsed rules.

use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::acl::Granted;
use super::capability::{Capability, CapabilitySet};
use super::limits::POLICY_BYTES_MAX;
use super::parser::{self, Parsed};
use super::placeholder::Placeholder;
use super::rule_path::{RulePath, RulePathError};
use super::template::PathSource;

/// The policy attached to every token unless it is explicitly excluded.
pub const DEFAULT_POLICY: &str = "default";
/// The name of the policy that grants everything. It has no text.
pub const ROOT_POLICY: &str = "root";

const DEFAULT_TEXT: &str = r#"# Allow a token to inspect, renew and revoke itself.
path "auth/token/lookup-self" {
  capabilities = ["read"]
}
path "auth/token/renew-self" {
  capabilities = ["update"]
}
path "auth/token/revoke-self" {
  capabilities = ["update"]
}
path "sys/capabilities-self" {
  capabilities = ["update"]
}

# Allow a token to use its own cubbyhole.
path "cubbyhole/*" {
  capabilities = ["create", "read", "update", "delete", "list"]
}

# Allow a token to read its own entity.
path "identity/entity/id/{{identity.entity.id}}" {
  capabilities = ["read"]
}
path "identity/entity/name/{{identity.entity.name}}" {
  capabilities = ["read"]
}

# Allow a token to inspect and renew a lease whose ID it knows.
path "sys/leases/lookup" {
  capabilities = ["update"]
}
path "sys/leases/renew" {
  capabilities = ["update"]
}
path "sys/renew" {
  capabilities = ["update"]
}

# Allow hashing, which uses no key or stored data.
path "sys/tools/hash" {
  capabilities = ["update"]
}
path "sys/tools/hash/*" {
  capabilities = ["update"]
}

# Allow response wrapping.
path "sys/wrapping/wrap" {
  capabilities = ["update"]
}
path "sys/wrapping/lookup" {
  capabilities = ["update"]
}
path "sys/wrapping/unwrap" {
  capabilities = ["update"]
}
"#;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PolicyError {
    #[error("the policy is empty")]
    Empty,
    #[error("a policy must be at most {max} bytes")]
    TooLong { max: usize },
    #[error("line {line}: {fault}")]
    At { line: usize, fault: PolicyFault },
}

/// An error on one line of a policy. Messages quote only known keywords, never other input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PolicyFault {
    #[error("expected {0}")]
    Expected(&'static str),
    #[error("unexpected character")]
    Character,
    #[error("{0}")]
    StrayCharacter(&'static str),
    #[error("unterminated string")]
    UnterminatedString,
    #[error("unterminated comment: missing `*/`")]
    UnterminatedComment,
    #[error("invalid escape sequence in string")]
    Escape,
    #[error("unknown key: expected `path \"…\" {{ capabilities = […] }}`")]
    UnknownEntry,
    #[error("unknown key: expected `capabilities`, `comment`, a parameter constraint or a wrapping limit")]
    UnknownKey,
    #[error("unknown capability: expected create, delete, deny, list, patch, read, scan, sudo or update")]
    UnknownCapability,
    #[error("unknown policy value: expected read, write, sudo or deny; prefer `capabilities`")]
    UnknownLegacyPolicy,
    #[error("`{0}` is not supported and cannot be enforced")]
    Unenforceable(&'static str),
    #[error("max_wrapping_ttl cannot be less than min_wrapping_ttl")]
    WrappingLimitsReversed,
    #[error("a policy must have at most {max} paths")]
    TooManyPaths { max: usize },
    #[error(transparent)]
    Path(#[from] RulePathError),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Policy {
    text: Arc<str>,
    rules: Arc<[(PathSource, Granted)]>,
    ignored: Vec<PolicyError>,
}

impl Policy {
    /// Parses HCL or JSON, optionally base64-encoded.
    ///
    /// # Errors
    /// [`PolicyError`] if the policy is invalid or unsupported. Callers must not treat it as an empty policy, which would
    /// drop its `deny` rules.
    pub fn parse(input: &str) -> Result<Policy, PolicyError> {
        let too_long = PolicyError::TooLong { max: POLICY_BYTES_MAX };
        // Allow for the overhead of base64 and its line breaks.
        if input.len() > 2 * POLICY_BYTES_MAX {
            return Err(too_long);
        }
        let text = decode(input);
        if text.trim().is_empty() {
            return Err(PolicyError::Empty);
        }
        if text.len() > POLICY_BYTES_MAX {
            return Err(too_long);
        }
        Ok(Policy::new(&text, parser::parse(&text)?))
    }

    fn new(text: &str, Parsed { rules, ignored }: Parsed) -> Policy {
        Policy { text: text.into(), rules: rules.into(), ignored }
    }

    /// Returns the `default` policy that applies until it is overwritten.
    #[must_use]
    pub fn built_in_default() -> Policy {
        // Nearly every cached ACL keeps this policy, so they share its text and rules.
        static PARSED: LazyLock<Policy> =
            LazyLock::new(|| Policy::new(DEFAULT_TEXT, parser::parse(DEFAULT_TEXT).unwrap_or_default()));
        PARSED.clone()
    }

    /// Returns a policy without text that denies exactly `path`.
    pub(super) fn denying(path: &str) -> Policy {
        let path = PathSource::Fixed(RulePath::Exact(path.into()));
        let rules = vec![(path, CapabilitySet::from(Capability::Deny).into())];
        Policy::new("", Parsed { rules, ..Parsed::default() })
    }

    /// Sets whether the value of an [issuer's claim](Placeholder::is_issuer_claim) may fill several path segments.
    #[must_use]
    pub fn allowing_slashes(mut self, is_allowed: bool) -> Policy {
        for (path, _) in Arc::make_mut(&mut self.rules) {
            if let PathSource::Template(template) = path {
                template.allows_slashes = is_allowed;
            }
        }
        self
    }

    /// Whether the policy uses an issuer's claims, and all of them are the paths of repositories.
    #[must_use]
    pub fn expects_slashes(&self) -> bool {
        let mut claims = self.placeholders().filter(|placeholder| placeholder.is_issuer_claim()).peekable();
        claims.peek().is_some() && claims.all(Placeholder::is_repository_path)
    }

    /// Describes the grants that have no effect. Builds below feature level 16 reject a policy that has one.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let first = self.ignored.first()?;
        Some(match self.ignored.len() {
            1 => format!("a grant has no effect: {first}"),
            count => format!("{count} grants have no effect, the first at {first}"),
        })
    }

    /// Whether a rule may have been written for the routes of KV version 2 at `mount`, such as `MOUNT/data/`.
    #[must_use]
    pub fn names_versioned_routes(&self, mount: &str) -> bool {
        const ROUTES: [&str; 7] = ["+", "data", "delete", "destroy", "metadata", "subkeys", "undelete"];
        self.rules.iter().any(|(source, _)| {
            let path = match source {
                PathSource::Fixed(path) => path,
                PathSource::Template(template) => &template.enclosing,
            };
            let text = match path {
                RulePath::Exact(text) | RulePath::Prefix(text) => &**text,
                RulePath::Wildcard(wildcard) => wildcard.text().trim_end_matches('*'),
            };
            let mut segments = text.split('/');
            let is_route =
                |start: &str| !start.is_empty() && ROUTES.iter().any(|route| route.starts_with(start));
            let is_anywhere = text.is_empty() && matches!(source, PathSource::Template(_));
            is_anywhere
                || (segments.next().is_some_and(|first| first == mount || first == "+")
                    && segments.next().is_some_and(is_route))
        })
    }

    /// Whether a rule has `deny` or no capabilities.
    #[must_use]
    pub fn has_denials(&self) -> bool {
        self.rules.iter().any(|(_, granted)| !granted.capabilities.allows_any())
    }

    /// Names what the policy has that restricts the grants of other roles and policies, if anything.
    #[must_use]
    pub fn restriction(&self) -> Option<&'static str> {
        let requires_wrapping = || self.rules.iter().any(|(_, granted)| granted.wrapping.requires_wrapping());
        self.has_denials()
            .then_some("deny rules")
            .or_else(|| requires_wrapping().then_some("wrapping limits"))
    }

    /// Returns the submitted text, after any base64 decoding.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    #[must_use]
    pub fn rule_count(&self) -> usize {
        self.rules.len()
    }

    /// Iterates over the placeholders of all rules.
    pub fn placeholders(&self) -> impl Iterator<Item = &Placeholder> {
        let templates = self.rules.iter().filter_map(|(path, _)| match path {
            PathSource::Template(template) => Some(template),
            PathSource::Fixed(_) => None,
        });
        templates.flat_map(|template| template.placeholders())
    }

    /// Whether a `deny` rule has a template. Without a value, it denies more here than in Vault.
    #[must_use]
    pub fn has_templated_denial(&self) -> bool {
        self.rules
            .iter()
            .any(|(path, granted)| matches!(path, PathSource::Template(_)) && granted.capabilities.denies())
    }

    pub(super) fn rules(&self) -> &[(PathSource, Granted)] {
        &self.rules
    }
}

/// Decodes the input if it is base64-encoded UTF-8, and otherwise returns it unchanged.
pub(super) fn decode(input: &str) -> Cow<'_, str> {
    let is_base64 =
        |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'=' | b'\r' | b'\n');
    if !input.bytes().all(is_base64) {
        return input.into();
    }
    let encoded: Vec<u8> = input.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let decoded = STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    decoded.map_or(input.into(), Cow::Owned)
}
