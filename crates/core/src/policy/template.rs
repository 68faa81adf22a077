//! Rule paths that contain placeholders.
//!
//! A value is always literal text within one segment. If a value is missing or can't be that, a rule that grants is
//! dropped, and a rule that denies covers every path that it could have meant.

use std::collections::BTreeMap;

use super::placeholder::Placeholder;
use super::rule_path::{RulePath, RulePathError};

/// The values of an entity's placeholders. A missing value has no entry.
pub type TemplateValues<'a> = BTreeMap<&'a Placeholder, &'a str>;

/// The path of a rule, as written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PathSource {
    Fixed(RulePath),
    Template(Template),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Template {
    /// Each placeholder with the text before it.
    parts: Vec<(Box<str>, Placeholder)>,
    end: Box<str>,
    /// Everything below the last folder before the first placeholder.
    enclosing: RulePath,
}

/// Stands for a missing value. No rule or value contains a control character.
const MISSING: char = '\0';

impl PathSource {
    pub(super) fn parse(text: &str) -> Result<PathSource, RulePathError> {
        let Some((head, _)) = text.split_once("{{") else {
            return RulePath::parse(text).map(PathSource::Fixed);
        };
        let (mut parts, mut rest, mut sample) = (Vec::new(), text, String::new());
        while let Some((before, after)) = rest.split_once("{{") {
            let (expression, after) = after.split_once("}}").ok_or(RulePathError::Template)?;
            parts.push((before.into(), Placeholder::parse(expression).ok_or(RulePathError::Template)?));
            sample.extend([before, &"x".repeat(expression.len())]);
            rest = after;
        }
        RulePath::parse(&(sample + rest))?;
        let enclosing = RulePath::parse(&format!("{}*", head.trim_end_matches(|char| char != '/')))?;
        Ok(PathSource::Template(Template { parts, end: rest.into(), enclosing }))
    }
}

impl Template {
    pub(super) fn placeholders(&self) -> impl Iterator<Item = &Placeholder> {
        self.parts.iter().map(|(_, placeholder)| placeholder)
    }

    /// Returns the path with the values filled in. Otherwise returns, as the error, a pattern for all that it could mean.
    pub(super) fn fill(&self, values: &TemplateValues<'_>) -> Result<RulePath, RulePath> {
        let mut path = String::new();
        for (before, placeholder) in &self.parts {
            path.push_str(before);
            match values.get(placeholder) {
                Some(value) if *value == "+" || value.contains(['/', '*']) => {
                    return Err(self.enclosing.clone());
                }
                Some(value) => path.push_str(value),
                None => path.push(MISSING),
            }
        }
        path.push_str(&self.end);
        if !path.contains(MISSING) {
            return RulePath::parse(&path).map_err(|_| self.enclosing.clone());
        }
        let widen = |segment| match segment {
            known if !str::contains(known, MISSING) => known,
            prefix if str::ends_with(prefix, '*') => "*",
            _ => "+",
        };
        let widened = Vec::from_iter(path.split('/').map(widen)).join("/");
        Err(RulePath::parse(&widened).unwrap_or_else(|_| self.enclosing.clone()))
    }
}
