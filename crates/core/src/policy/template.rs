//! Rule paths that contain placeholders.
//!
//! A value is literal text within one segment, unless the policy allows slashes in an issuer's claims.
//! If a value is missing or can't be that, a rule that grants is
//! dropped, and a rule that denies covers every path that it could have meant.

use std::collections::BTreeMap;

use super::Policy;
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
    pub enclosing: RulePath,
    pub allows_slashes: bool,
}

/// Stands for a missing value. No rule or value contains a control character.
const MISSING: char = '\0';

/// Limits the backtracking over adjacent placeholders.
const BINDING_STEPS_MAX: usize = 10_000;

impl Policy {
    /// Returns, for each templated rule that can match `path`, values with which it does. They extend `known`.
    #[must_use]
    pub fn values_matching<'a>(
        &'a self,
        path: &'a str,
        known: &TemplateValues<'a>,
    ) -> Vec<TemplateValues<'a>> {
        let bound = self.rules().iter().filter_map(|(source, _)| match source {
            PathSource::Template(template) => {
                let mut values = known.clone();
                let mut steps_left = BINDING_STEPS_MAX;
                template.bind(0, path, &mut values, &mut steps_left).then_some(values)
            }
            PathSource::Fixed(_) => None,
        });
        bound.collect()
    }
}

/// Removes the text between two placeholders from the start of `path`. The flags tell whether it begins and ends the rule,
/// because `+` is a wildcard only as a whole segment.
fn strip_text<'a>(text: &str, (is_first, is_last): (bool, bool), mut path: &'a str) -> Option<&'a str> {
    let text = text.strip_prefix('/').filter(|_| is_first).unwrap_or(text);
    let slashes = text.matches('/').count();
    for (index, piece) in text.split('/').enumerate() {
        if index > 0 {
            path = path.strip_prefix('/')?;
        }
        let is_wildcard = piece == "+" && (index > 0 || is_first) && (index < slashes || is_last);
        path =
            if is_wildcard { path.trim_start_matches(|char| char != '/') } else { path.strip_prefix(piece)? };
    }
    Some(path)
}

impl PathSource {
    pub(super) fn parse(text: &str) -> Result<PathSource, RulePathError> {
        let Some((head, _)) = text.split_once("{{") else {
            return RulePath::parse(text).map(PathSource::Fixed);
        };
        let mut parts = Vec::new();
        let mut rest = text;
        let mut sample = String::new();
        while let Some((before, after)) = rest.split_once("{{") {
            let (expression, after) = after.split_once("}}").ok_or(RulePathError::Template)?;
            parts.push((before.into(), Placeholder::parse(expression).ok_or(RulePathError::Template)?));
            sample.extend([before, &"x".repeat(expression.len())]);
            rest = after;
        }
        RulePath::parse(&(sample + rest))?;
        let enclosing = RulePath::parse(&format!("{}*", head.trim_end_matches(|char| char != '/')))?;
        Ok(PathSource::Template(Template { parts, end: rest.into(), enclosing, allows_slashes: false }))
    }
}

impl Template {
    pub(super) fn placeholders(&self) -> impl Iterator<Item = &Placeholder> {
        self.parts.iter().map(|(_, placeholder)| placeholder)
    }

    fn spans_segments(&self, placeholder: &Placeholder) -> bool {
        self.allows_slashes && placeholder.is_issuer_claim()
    }

    fn accepts(&self, placeholder: &Placeholder, value: &str) -> bool {
        let is_path = || {
            self.spans_segments(placeholder)
                && value.split('/').all(|segment| !matches!(segment, "" | "." | ".." | "+"))
        };
        value != "+" && !value.contains('*') && (!value.contains('/') || is_path())
    }

    /// Searches for values with which the parts from `index` on match `path`, and adds them to `values`.
    fn bind<'a>(
        &'a self,
        index: usize,
        path: &'a str,
        values: &mut TemplateValues<'a>,
        steps_left: &mut usize,
    ) -> bool {
        let Some((before, placeholder)) = self.parts.get(index) else {
            return match self.end.strip_suffix('*') {
                Some(prefix) => strip_text(prefix, (false, false), path).is_some(),
                None => matches!(strip_text(&self.end, (false, true), path), Some("" | "/")),
            };
        };
        let Some(path) = strip_text(before, (index == 0, false), path) else { return false };
        if let Some(value) = values.get(placeholder).copied() {
            return path
                .strip_prefix(value)
                .is_some_and(|rest| self.bind(index + 1, rest, values, steps_left));
        }
        let segment_bytes =
            path.find('/').filter(|_| !self.spans_segments(placeholder)).unwrap_or(path.len());
        for (value, rest) in (1..=segment_bytes).rev().filter_map(|end| path.split_at_checked(end)) {
            let Some(left) = steps_left.checked_sub(1) else { break };
            *steps_left = left;
            values.insert(placeholder, value);
            if self.accepts(placeholder, value) && self.bind(index + 1, rest, values, steps_left) {
                return true;
            }
        }
        values.remove(placeholder);
        false
    }

    /// Returns the path with the values filled in. Otherwise returns, as the error, a pattern for all that it could mean.
    pub(super) fn fill(&self, values: &TemplateValues<'_>) -> Result<RulePath, RulePath> {
        let mut path = String::new();
        for (before, placeholder) in &self.parts {
            path.push_str(before);
            match values.get(placeholder) {
                Some(value) if !self.accepts(placeholder, value) => {
                    return Err(self.enclosing.clone());
                }
                Some(value) => path.push_str(value),
                None if self.spans_segments(placeholder) => return Err(self.enclosing.clone()),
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
