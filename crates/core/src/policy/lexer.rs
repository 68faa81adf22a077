//! Tokenizer for HCL and JSON policies.

use std::str::Chars;

use super::document::{PolicyError, PolicyFault};

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// One of `{ } [ ] = : ,`.
    Punctuation(char),
    /// An unquoted key, number or boolean.
    Word(String),
    /// The contents of a quoted string.
    Text(String),
    End,
}

pub(super) struct Lexer<'a> {
    rest: &'a str,
    line: usize,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(text: &'a str) -> Lexer<'a> {
        // Vault's clients send a file's byte-order mark, and the policy is stored with it.
        Lexer { rest: crate::text_file::without_mark(text), line: 1 }
    }

    /// Returns the next token with its line number.
    pub(super) fn next_token(&mut self) -> Result<(usize, Token), PolicyError> {
        self.skip_trivia()?;
        let line = self.line;
        let mut chars = self.rest.chars();
        let token = match chars.next() {
            None => Token::End,
            Some('"') => Token::Text(self.text(chars)?),
            Some(symbol @ ('{' | '}' | '[' | ']' | '=' | ':' | ',')) => {
                self.rest = chars.as_str();
                Token::Punctuation(symbol)
            }
            Some(_) => Token::Word(self.word()?),
        };
        Ok((line, token))
    }

    /// Skips whitespace and comments.
    fn skip_trivia(&mut self) -> Result<(), PolicyError> {
        loop {
            let blanks = self.rest.find(|char: char| !matches!(char, ' ' | '\t' | '\r' | '\n'));
            self.take(blanks.unwrap_or(self.rest.len()));
            if self.rest.starts_with('#') || self.rest.starts_with("//") {
                self.take(self.rest.find('\n').unwrap_or(self.rest.len()));
            } else if let Some(comment) = self.rest.strip_prefix("/*") {
                let length =
                    comment.find("*/").ok_or_else(|| self.fault(PolicyFault::UnterminatedComment))?;
                self.take(length + "/**/".len());
            } else {
                return Ok(());
            }
        }
    }

    fn word(&mut self) -> Result<String, PolicyError> {
        let is_outside = |char: char| !(char.is_ascii_alphanumeric() || matches!(char, '_' | '-' | '.'));
        match self.rest.find(is_outside).unwrap_or(self.rest.len()) {
            0 => {
                let stray = self.rest.chars().next().and_then(crate::syntax::stray_character);
                Err(self.fault(stray.map_or(PolicyFault::Character, PolicyFault::StrayCharacter)))
            }
            length => Ok(self.take(length).to_owned()),
        }
    }

    /// Reads a quoted string. `chars` starts after the opening quote.
    fn text(&mut self, mut chars: Chars<'a>) -> Result<String, PolicyError> {
        let mut text = String::new();
        loop {
            match chars.next() {
                None | Some('\n') => return Err(self.fault(PolicyFault::UnterminatedString)),
                Some('"') => {
                    self.rest = chars.as_str();
                    return Ok(text);
                }
                Some('\\') => {
                    text.push(unescape(&mut chars).ok_or_else(|| self.fault(PolicyFault::Escape))?);
                }
                Some(char) => text.push(char),
            }
        }
    }

    /// Consumes `length` bytes and updates the line number.
    fn take(&mut self, length: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at_checked(length).unwrap_or((self.rest, ""));
        self.line += taken.matches('\n').count();
        self.rest = rest;
        taken
    }

    fn fault(&self, fault: PolicyFault) -> PolicyError {
        PolicyError::At { line: self.line, fault }
    }
}

/// Decodes a JSON escape sequence (RFC 8259, section 7).
fn unescape(chars: &mut Chars<'_>) -> Option<char> {
    match chars.next()? {
        char @ ('"' | '\\' | '/') => Some(char),
        'b' => Some('\u{8}'),
        'f' => Some('\u{c}'),
        'n' => Some('\n'),
        'r' => Some('\r'),
        't' => Some('\t'),
        'u' => {
            let first = code_unit(chars)?;
            let mut units = vec![first];
            if (0xd800..0xdc00).contains(&first) {
                chars.next().filter(|char| *char == '\\')?;
                chars.next().filter(|char| *char == 'u')?;
                units.push(code_unit(chars)?);
            }
            char::decode_utf16(units).next()?.ok()
        }
        _ => None,
    }
}

fn code_unit(chars: &mut Chars<'_>) -> Option<u16> {
    (0..4).try_fold(0, |unit: u16, _| Some(unit << 4 | u16::try_from(chars.next()?.to_digit(16)?).ok()?))
}
