//! Parses the parameter constraints of a rule.

use std::collections::{BTreeMap, BTreeSet};

use super::{Parser, error_at};
use crate::policy::document::{PolicyError, PolicyFault};
use crate::policy::lexer::Token;
use crate::policy::parameters::{ParameterValue, ValueLists, add_values};

/// Maximum nesting of lists and objects in a value, which bounds the recursion.
const VALUE_DEPTH_MAX: usize = 8;

impl Parser<'_> {
    /// Parses `= { "name" = [values] }`. HCL allows omitting the first `=`.
    pub(super) fn value_lists(&mut self, lists: &mut ValueLists) -> Result<(), PolicyError> {
        if self.is_json || self.token != Token::Punctuation('{') {
            self.assignment()?;
        }
        self.expect('{')?;
        while !self.accept('}')? {
            let (_, name) = self.key()?;
            self.assignment()?;
            add_values(lists, &name.to_lowercase(), &self.list(|parser| parser.parameter_value(0))?);
            self.end_member('}')?;
        }
        Ok(())
    }

    pub(super) fn parameter_names(&mut self, names: &mut BTreeSet<String>) -> Result<(), PolicyError> {
        self.assignment()?;
        names.extend(self.list(|parser| Ok(parser.quoted("a parameter name in quotes")?.1.to_lowercase()))?);
        Ok(())
    }

    fn list<T>(&mut self, item: impl Fn(&mut Self) -> Result<T, PolicyError>) -> Result<Vec<T>, PolicyError> {
        self.expect('[')?;
        let mut items = Vec::new();
        while !self.accept(']')? {
            items.push(item(self)?);
            if !self.accept(',')? && self.token != Token::Punctuation(']') {
                return Err(self.expected("`,` or `]`"));
            }
        }
        Ok(items)
    }

    fn parameter_value(&mut self, depth: usize) -> Result<ParameterValue, PolicyError> {
        let line = self.line;
        if depth > VALUE_DEPTH_MAX {
            return Err(self.expected("a value with less nesting"));
        }
        if self.token == Token::Punctuation('[') {
            return self.list(|parser| parser.parameter_value(depth + 1)).map(ParameterValue::List);
        }
        match self.advance()? {
            Token::Text(text) => Ok(ParameterValue::Text(text.into())),
            Token::Word(word) if is_literal(&word) => Ok(ParameterValue::Literal(word.into())),
            Token::Punctuation('{') => {
                let mut members = BTreeMap::new();
                while !self.accept('}')? {
                    let (_, name) = self.key()?;
                    self.assignment()?;
                    members.insert(name, self.parameter_value(depth + 1)?);
                    self.end_member('}')?;
                }
                Ok(ParameterValue::Object(members))
            }
            _ => {
                Err(error_at(line, PolicyFault::Expected("a quoted string, number, boolean, list or object")))
            }
        }
    }
}

fn is_literal(word: &str) -> bool {
    matches!(word, "true" | "false" | "null") || word.parse().is_ok_and(f64::is_finite)
}
