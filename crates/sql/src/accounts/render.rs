//! Substitutes values into statement templates. A value is escaped for its context, or refused where no escaping is
//! safe, so it never becomes SQL.

use hyperion_vault_core::rotation::RotationFault;
use hyperion_vault_core::target::DatabaseIdentifier;
use hyperion_vault_core::time::Timestamp;
use zeroize::Zeroizing;

use super::Dialect;
use super::statements::{Context, Field, Part, Placeholder, Statements, Template, normalized};
use crate::DatabaseError;

#[derive(Clone, Copy)]
pub(crate) struct Values<'a> {
    pub(crate) name: &'a DatabaseIdentifier,
    pub(crate) password: Option<&'a str>,
    /// Replaces the password wherever the statement accepts a hash. Must need no escaping.
    pub(crate) password_hash: Option<&'a str>,
    pub(crate) expires_at: Option<Timestamp>,
}

impl<'a> Values<'a> {
    pub(crate) fn of(name: &'a DatabaseIdentifier) -> Values<'a> {
        Values { name, password: None, password_hash: None, expires_at: None }
    }
}

/// A statement that is ready to run.
pub(crate) struct Rendered {
    pub(crate) sql: Zeroizing<String>,
    /// The template's text in lower case with single spaces, without values.
    pub(crate) outline: String,
    /// Whether it contains the password or its hash.
    pub(crate) has_password: bool,
}

impl Statements {
    pub(crate) fn mentions_password(&self) -> bool {
        self.0.iter().any(Template::mentions_password)
    }

    /// Whether these MySQL statements are at most one change to one account, which a failure leaves as it was.
    pub(crate) fn is_single_change(&self) -> bool {
        let [template] = self.0.as_slice() else { return self.is_empty() };
        let outline = template.outline();
        (outline.starts_with("alter user ") || outline.starts_with("set password ")) && !outline.contains(',')
    }

    pub(crate) fn render(
        &self,
        dialect: Dialect,
        values: Values<'_>,
    ) -> Result<Vec<Rendered>, DatabaseError> {
        let rendered = self.0.iter().enumerate().map(|(at, template)| {
            let refused = |reason| DatabaseError::new(RotationFault::Refused, reason).in_statement(at);
            template.render(dialect, values).map_err(refused)
        });
        rendered.collect()
    }
}

impl Template {
    fn mentions_password(&self) -> bool {
        self.0
            .iter()
            .any(|part| matches!(part, Part::Placeholder(Placeholder { field: Field::Password, .. })))
    }

    fn text(&self, at: usize) -> &str {
        match self.0.get(at) {
            Some(Part::Text(text)) => text,
            _ => "",
        }
    }

    fn outline(&self) -> String {
        normalized(&(0..self.0.len()).map(|at| self.text(at)).collect::<String>())
    }

    fn render(&self, dialect: Dialect, values: Values<'_>) -> Result<Rendered, String> {
        let outline = self.outline();
        let mut pieces: Vec<Zeroizing<String>> = Vec::new();
        let mut skipped = 0;
        for (at, part) in self.0.iter().enumerate() {
            let Part::Placeholder(placeholder) = part else {
                pieces.push(self.text(at).get(skipped..).unwrap_or_default().to_owned().into());
                skipped = 0;
                continue;
            };
            let site =
                Site { dialect, outline: &outline, before: self.text(at - 1), after: self.text(at + 1) };
            let hash = values.password_hash.filter(|_| placeholder.field == Field::Password);
            let hashed = hash.and_then(|hash| site.with_hash(*placeholder, hash));
            if let Some(replacement) = hashed.or_else(|| without_dollars(*placeholder, values.password?)) {
                if let Some(before) = pieces.last_mut() {
                    let kept = before.len().saturating_sub(replacement.bytes_before);
                    before.truncate(kept);
                }
                pieces.push(replacement.text.into());
                skipped = replacement.bytes_after;
            } else {
                pieces.push(site.substitute(*placeholder, values)?);
            }
        }
        let sql = pieces.iter().map(|piece| piece.as_str()).collect::<Vec<_>>().concat();
        Ok(Rendered { sql: Zeroizing::new(sql), outline, has_password: self.mentions_password() })
    }
}

/// The text around a placeholder.
struct Site<'a> {
    dialect: Dialect,
    outline: &'a str,
    before: &'a str,
    after: &'a str,
}

/// Text that replaces a password placeholder and some bytes on either side.
struct Replacement {
    text: String,
    bytes_before: usize,
    bytes_after: usize,
}

/// A dollar sign could end the body of a `DO` block, so a password with one becomes an escape string there.
fn without_dollars(placeholder: Placeholder, password: &str) -> Option<Replacement> {
    if placeholder.field != Field::Password || !placeholder.is_in_body || !password.contains('$') {
        return None;
    }
    let (bytes_before, bytes_after) = match placeholder.context {
        Context::Bare => (0, 0),
        Context::String { has_backslash_escapes, .. } => (1 + usize::from(has_backslash_escapes), 1),
        _ => return None,
    };
    let escaped = Zeroizing::new(doubled(password, '\'', true, "'").replace('$', r"\044"));
    Some(Replacement { text: [" E", escaped.as_str()].concat(), bytes_before, bytes_after })
}

impl Site<'_> {
    fn with_hash(&self, placeholder: Placeholder, hash: &str) -> Option<Replacement> {
        match self.dialect {
            Dialect::Postgres => self.with_postgres_hash(placeholder.context, hash),
            Dialect::MySql => self.with_mariadb_hash(placeholder.context, hash),
        }
    }

    /// Matches a role's `PASSWORD '…'`, also within a string of dynamic SQL.
    fn with_postgres_hash(&self, context: Context, hash: &str) -> Option<Replacement> {
        let is_quoted = self.before.ends_with('\'') && self.after.starts_with('\'');
        let lead = normalized(self.before.trim_end_matches('\''));
        let lead = lead.strip_suffix(" e").unwrap_or(&lead).strip_suffix(" password")?;
        // The options of a user mapping or foreign server need the password itself.
        if lead.ends_with([',', '('])
            || ["options (", "options("].iter().any(|word| self.outline.contains(word))
        {
            return None;
        }
        let text = match context {
            Context::Bare => format!("'{hash}'"),
            Context::String { .. } | Context::Embedded if is_quoted => hash.to_owned(),
            _ => return None,
        };
        Some(Replacement { text, bytes_before: 0, bytes_after: 0 })
    }

    /// Matches `IDENTIFIED BY '…'`, and `PASSWORD('…')` where it means a `mysql_native_password` hash.
    fn with_mariadb_hash(&self, context: Context, hash: &str) -> Option<Replacement> {
        let quote_bytes = match context {
            Context::String { .. } => 1,
            Context::Bare => 0,
            _ => return None,
        };
        let lead = self.before.get(..self.before.len().checked_sub(quote_bytes)?)?.to_ascii_lowercase();
        if normalized(&lead).ends_with("identified by") {
            let text = format!(" PASSWORD '{hash}'");
            return Some(Replacement { text, bytes_before: quote_bytes, bytes_after: quote_bytes });
        }
        let lead = lead.trim_end().strip_suffix('(')?.trim_end().strip_suffix("password")?;
        let rest = self.after.get(quote_bytes..)?.trim_start().strip_prefix(')')?;
        let words = normalized(lead);
        let is_native = (self.outline.starts_with("set password") && words.ends_with('='))
            || words.ends_with("mysql_native_password using")
            || words.ends_with("mysql_native_password as");
        is_native.then(|| Replacement {
            text: format!("'{hash}'"),
            bytes_before: self.before.len() - lead.len(),
            bytes_after: self.after.len() - rest.len(),
        })
    }

    fn substitute(&self, placeholder: Placeholder, values: Values<'_>) -> Result<Zeroizing<String>, String> {
        let unavailable = |name: &str| format!("{{{{{name}}}}} has no value in these statements");
        let (name, value) = match placeholder.field {
            Field::Name => ("username", values.name.as_str()),
            Field::Password => ("password", values.password.ok_or_else(|| unavailable("password"))?),
            Field::Expiration => {
                let time = expiration(values.expires_at.ok_or_else(|| unavailable("expiration"))?);
                let is_bare = placeholder.context == Context::Bare;
                return Ok(Zeroizing::new(if is_bare { format!("'{time}'") } else { time }));
            }
        };
        self.escape(placeholder, value).ok_or_else(|| {
            format!(
                "the {name} has characters that cannot be escaped where the statement uses it; put the placeholder \
                 in quotes of its own, or use only letters, digits and underscores"
            )
        })
    }

    fn escape(&self, placeholder: Placeholder, value: &str) -> Option<Zeroizing<String>> {
        let is_mysql = self.dialect == Dialect::MySql;
        // In a MySQL grant, a database name is a pattern.
        let is_pattern = is_mysql && self.outline.starts_with("grant ") && self.after.contains(".*");
        if (placeholder.is_in_body && value.contains('$')) || (is_pattern && value.contains(['%', '\\'])) {
            return None;
        }
        let only = |others: &str| {
            let is_safe =
                value.chars().all(|character| character.is_alphanumeric() || others.contains(character));
            is_safe.then(|| Zeroizing::new(value.to_owned()))
        };
        match placeholder.context {
            Context::Bare if placeholder.field == Field::Name => Some(identifier(self.dialect, value).into()),
            Context::Bare => Some(literal(self.dialect, value)),
            Context::Word => only("_"),
            Context::Embedded => only("_-.@"),
            // With `ANSI_QUOTES` a name is an identifier, in which a doubled backslash would change the value.
            Context::String { quote: '"', .. }
                if placeholder.field == Field::Name && value.contains('\\') =>
            {
                None
            }
            Context::String { quote, has_backslash_escapes } => {
                Some(doubled(value, quote, has_backslash_escapes, ""))
            }
            Context::Identifier { quote } => Some(doubled(value, quote, false, "")),
        }
    }
}

/// Doubles each `quote`, and each backslash if those are escapes, and puts the result between `delimiter`s.
fn doubled(value: &str, quote: char, has_backslash_escapes: bool, delimiter: &str) -> Zeroizing<String> {
    let mut text = Zeroizing::new(String::with_capacity(2 * (value.len() + delimiter.len())));
    text.push_str(delimiter);
    for character in value.chars() {
        if character == quote || (character == '\\' && has_backslash_escapes) {
            text.push(character);
        }
        text.push(character);
    }
    text.push_str(delimiter);
    text
}

/// Returns `value` as a quoted string.
pub(crate) fn literal(dialect: Dialect, value: &str) -> Zeroizing<String> {
    doubled(value, '\'', dialect == Dialect::MySql, "'")
}

/// Returns `name` as a quoted identifier.
pub(crate) fn identifier(dialect: Dialect, name: &str) -> String {
    match dialect {
        Dialect::Postgres => doubled(name, '"', false, "\"").to_string(),
        Dialect::MySql => doubled(name, '`', false, "`").to_string(),
    }
}

/// Formats a time as Vault does, for example `2026-12-25 01:20:11+0000`.
pub(crate) fn expiration(at: Timestamp) -> String {
    let time = i64::try_from(at.as_unix_ms()).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.unwrap_or(jiff::Timestamp::MAX).strftime("%Y-%m-%d %H:%M:%S+0000").to_string()
}

#[cfg(test)]
#[path = "render_tests.rs"]
mod tests;
