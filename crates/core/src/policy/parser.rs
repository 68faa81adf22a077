//! Parser for the subset of HCL and JSON used in policies.
//!
//! Vault policies use HCL 1, while `hcl-edit` 0.10 parses HCL 2. It rejects syntax that Vault accepts: several paths or
//! keys on one line, a comma after a value, quoted keys and JSON. The subset has a limited nesting depth, so no
//! input can overflow the stack.

mod constraints;
pub(super) mod password;
mod wrapping;

use std::mem;

use super::acl::Granted;
use super::capability::{Capability, CapabilitySet};
use super::document::{PolicyError, PolicyFault};
use super::lexer::{Lexer, Token};
use super::limits::POLICY_PATHS_MAX;
use super::parameters::ParameterRules;
use super::rule_path::RulePathError;
use super::template::PathSource;
use super::wrapping::WrappingLimits;

/// Rule keys of Vault or OpenBao that are not supported.
const UNENFORCEABLE_KEYS: [&str; 5] =
    ["control_group", "expiration", "list_scan_response_keys_filter_path", "mfa_methods", "pagination_limit"];

/// The capabilities granted by the legacy `policy = "…"` syntax.
const LEGACY_POLICIES: [(&str, CapabilitySet); 4] = {
    use Capability::{Create, Delete, Deny, List, Read, Sudo, Update};
    [
        ("deny", CapabilitySet::of(&[Deny])),
        ("read", CapabilitySet::of(&[List, Read])),
        ("sudo", CapabilitySet::of(&[Create, Delete, List, Read, Sudo, Update])),
        ("write", CapabilitySet::of(&[Create, Delete, List, Read, Update])),
    ]
};

type Rules = Vec<(PathSource, Granted)>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Parsed {
    /// In source order.
    pub rules: Rules,
    /// The reasons for the grants that were left out.
    pub ignored: Vec<PolicyError>,
}

pub(super) fn parse(text: &str) -> Result<Parsed, PolicyError> {
    let mut parser = Parser::new(text)?;
    if parser.is_json {
        parser.json()?
    } else {
        parser.hcl()?
    }
    Ok(Parsed { rules: parser.rules, ignored: parser.ignored })
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    /// The lookahead token.
    token: Token,
    line: usize,
    is_json: bool,
    rules: Rules,
    ignored: Vec<PolicyError>,
}

impl Parser<'_> {
    fn new(text: &str) -> Result<Parser<'_>, PolicyError> {
        let mut lexer = Lexer::new(text);
        let (line, token) = lexer.next_token()?;
        let is_json = token == Token::Punctuation('{');
        Ok(Parser { lexer, token, line, is_json, rules: Vec::new(), ignored: Vec::new() })
    }

    fn hcl(&mut self) -> Result<(), PolicyError> {
        while self.token != Token::End {
            let (line, key) = self.key()?;
            match key.as_str() {
                "path" => self.rule()?,
                "name" => self.value()?,
                _ => return Err(error_at(line, PolicyFault::UnknownEntry)),
            }
            self.end_member('}')?;
        }
        Ok(())
    }

    fn json(&mut self) -> Result<(), PolicyError> {
        self.expect('{')?;
        while !self.accept('}')? {
            let (line, key) = self.key()?;
            match key.as_str() {
                "path" => self.blocks(Parser::json_paths)?,
                "name" => self.value()?,
                _ => return Err(error_at(line, PolicyFault::UnknownEntry)),
            }
            self.end_member('}')?;
        }
        if self.token == Token::End { Ok(()) } else { Err(self.expected("the end of the text")) }
    }

    /// Parses a block, or in JSON an array of blocks. `body` starts after the opening brace and consumes the closing one.
    fn blocks(
        &mut self,
        mut body: impl FnMut(&mut Self) -> Result<(), PolicyError>,
    ) -> Result<(), PolicyError> {
        if self.is_json {
            self.expect(':')?;
        }
        if !(self.is_json && self.accept('[')?) {
            self.expect('{')?;
            return body(self);
        }
        while !self.accept(']')? {
            self.expect('{')?;
            body(self)?;
            self.end_member(']')?;
        }
        Ok(())
    }

    fn json_paths(&mut self) -> Result<(), PolicyError> {
        while !self.accept('}')? {
            self.rule()?;
            self.end_member('}')?;
        }
        Ok(())
    }

    /// Parses a path and its block.
    fn rule(&mut self) -> Result<(), PolicyError> {
        let (line, path) = self.quoted("a path in quotes")?;
        if self.rules.len() == POLICY_PATHS_MAX {
            return Err(error_at(line, PolicyFault::TooManyPaths { max: POLICY_PATHS_MAX }));
        }
        if self.is_json {
            self.expect(':')?;
        }
        self.expect('{')?;
        let mut granted = CapabilitySet::default();
        let mut constraints = ParameterRules::default();
        let mut wrapping = WrappingLimits::NONE;
        while !self.accept('}')? {
            granted = granted.union(self.setting(&mut constraints, &mut wrapping)?);
            self.end_member('}')?;
        }
        if wrapping.min.is_some() && wrapping.shortest().is_none() {
            return Err(error_at(line, PolicyFault::WrappingLimitsReversed));
        }
        let granted = Granted::new(granted, constraints, wrapping);
        let only_grants = granted.capabilities.allows_any()
            && granted.constraints.is_none()
            && !wrapping.requires_wrapping();
        match PathSource::parse(&path) {
            Ok(path) => self.rules.push((path, granted)),
            // Such a path matches nothing in Vault either.
            Err(error @ (RulePathError::InnerStar | RulePathError::Unreachable)) if only_grants => {
                self.ignored.push(error_at(line, error.into()));
            }
            Err(error) => return Err(error_at(line, error.into())),
        }
        Ok(())
    }

    /// Parses one attribute of a rule and returns the capabilities that it grants.
    fn setting(
        &mut self,
        constraints: &mut ParameterRules,
        wrapping: &mut WrappingLimits,
    ) -> Result<CapabilitySet, PolicyError> {
        let (line, key) = self.key()?;
        let nothing = |()| CapabilitySet::default();
        match key.as_str() {
            "capabilities" => self.capabilities(),
            "policy" => self.legacy_policy(),
            "subscribe_event_types" => self.parameter_names(&mut Default::default()).map(nothing),
            "comment" => self.value().map(nothing),
            "allowed_parameters" => self.value_lists(&mut constraints.allowed).map(nothing),
            "denied_parameters" => self.value_lists(&mut constraints.denied).map(nothing),
            "required_parameters" => self.parameter_names(&mut constraints.required).map(nothing),
            "min_wrapping_ttl" => {
                self.wrapping_limit(u128::div_ceil).map(|ttl| wrapping.min = ttl).map(nothing)
            }
            "max_wrapping_ttl" => {
                self.wrapping_limit(u128::div_euclid).map(|ttl| wrapping.max = ttl).map(nothing)
            }
            _ => Err(error_at(
                line,
                unenforceable(&UNENFORCEABLE_KEYS, &key).unwrap_or(PolicyFault::UnknownKey),
            )),
        }
    }

    fn capabilities(&mut self) -> Result<CapabilitySet, PolicyError> {
        self.assignment()?;
        self.expect('[')?;
        let mut granted = CapabilitySet::default();
        while !self.accept(']')? {
            let (line, name) = self.quoted("a capability in quotes")?;
            // There are no loaded snapshots to recover from and no events to subscribe to, so these grant nothing.
            if name == "recover" {
                self.ignored.push(error_at(line, PolicyFault::Unenforceable("recover")));
            } else if name != "subscribe" {
                let capability =
                    Capability::parse(&name).ok_or(error_at(line, PolicyFault::UnknownCapability))?;
                granted = granted.union(capability.into());
            }
            if !self.accept(',')? && self.token != Token::Punctuation(']') {
                return Err(self.expected("`,` or `]`"));
            }
        }
        Ok(granted)
    }

    fn legacy_policy(&mut self) -> Result<CapabilitySet, PolicyError> {
        self.assignment()?;
        let (line, name) = self.quoted("a policy in quotes")?;
        let known = LEGACY_POLICIES.iter().find(|(policy, _)| *policy == name);
        known.map(|(_, granted)| *granted).ok_or(error_at(line, PolicyFault::UnknownLegacyPolicy))
    }

    /// Parses and discards an assignment of a string, number or boolean.
    fn value(&mut self) -> Result<(), PolicyError> {
        self.assignment()?;
        let line = self.line;
        match self.advance()? {
            Token::Text(_) | Token::Word(_) => Ok(()),
            Token::Punctuation(_) | Token::End => {
                Err(error_at(line, PolicyFault::Expected("a quoted string")))
            }
        }
    }

    fn key(&mut self) -> Result<(usize, String), PolicyError> {
        let line = self.line;
        match self.advance()? {
            Token::Text(key) | Token::Word(key) => Ok((line, key)),
            Token::Punctuation(_) | Token::End => Err(error_at(line, PolicyFault::Expected("a key"))),
        }
    }

    fn quoted(&mut self, description: &'static str) -> Result<(usize, String), PolicyError> {
        let line = self.line;
        match self.advance()? {
            Token::Text(text) => Ok((line, text)),
            _ => Err(error_at(line, PolicyFault::Expected(description))),
        }
    }

    fn assignment(&mut self) -> Result<(), PolicyError> {
        self.expect(if self.is_json { ':' } else { '=' })
    }

    /// Consumes the separating comma, which is required in JSON and optional in HCL.
    fn end_member(&mut self, closing: char) -> Result<(), PolicyError> {
        if !self.accept(',')? && self.is_json && self.token != Token::Punctuation(closing) {
            return Err(self.expected("`,` or the end of the list or object"));
        }
        Ok(())
    }

    fn accept(&mut self, symbol: char) -> Result<bool, PolicyError> {
        let is_next = self.token == Token::Punctuation(symbol);
        if is_next {
            self.advance()?;
        }
        Ok(is_next)
    }

    fn expect(&mut self, symbol: char) -> Result<(), PolicyError> {
        let description = match symbol {
            '{' => "`{`",
            '[' => "`[`",
            ':' => "`:`",
            _ => "`=`",
        };
        if self.accept(symbol)? { Ok(()) } else { Err(self.expected(description)) }
    }

    fn advance(&mut self) -> Result<Token, PolicyError> {
        let (line, next) = self.lexer.next_token()?;
        self.line = line;
        Ok(mem::replace(&mut self.token, next))
    }

    fn expected(&self, description: &'static str) -> PolicyError {
        error_at(self.line, PolicyFault::Expected(description))
    }
}

fn error_at(line: usize, fault: PolicyFault) -> PolicyError {
    PolicyError::At { line, fault }
}

fn unenforceable(known: &[&'static str], name: &str) -> Option<PolicyFault> {
    known.iter().find(|known| **known == name).map(|known| PolicyFault::Unenforceable(known))
}
