//! The token that `token show` and `token revoke` are about: its name, or the token itself.

use std::io::{self, IsTerminal};
use std::path::Path;

use anyhow::{Context, ensure};
use hyperion_vault_api::client::Client;
use hyperion_vault_api::text::SecretText;
use hyperion_vault_core::redact::{credentials_in, has_credential};
use hyperion_vault_core::text_file;
use zeroize::Zeroizing;

use crate::input::{TOKEN_FILE_BYTES_MAX, read_bytes};
use crate::prompt;

const STANDARD_INPUT: &str = "-";

pub(super) enum TokenArgument {
    /// A name or an accessor.
    Name(String),
    /// Must not be printed or put in a URL.
    Value(SecretText),
}

impl TokenArgument {
    /// Without an argument, reads the token itself from a prompt or from standard input.
    pub(super) fn read(argument: Option<&str>) -> anyhow::Result<TokenArgument> {
        let text = match argument.filter(|argument| *argument != STANDARD_INPUT) {
            Some(name) if !has_credential(name) => return Ok(TokenArgument::Name(name.to_owned())),
            // `$(cat FILE)` copies the file's byte-order mark.
            Some(value) => text_file::decode(value.as_bytes()).context("the token")?,
            None if io::stdin().is_terminal() => prompt::hidden("Token: ", TOKEN_FILE_BYTES_MAX.try_into()?)?,
            None => text_file::decode(&read_bytes(Path::new(STANDARD_INPUT), TOKEN_FILE_BYTES_MAX)?)
                .context("standard input")?,
        };
        let value = text.trim();
        ensure!(
            !value.is_empty(),
            "no token was given; pass its name, or the token itself on standard input"
        );
        // The server acts on the first one that it finds.
        ensure!(credentials_in(value).nth(1).is_none(), "several tokens were given; give one at a time");
        Ok(TokenArgument::Value(SecretText::new(Zeroizing::new(value.to_owned()))))
    }

    /// Like [`TokenArgument::read`], and recognizes a token's name that has the shape of a credential.
    pub(super) async fn resolve(argument: Option<&str>, client: &Client) -> anyhow::Result<TokenArgument> {
        if let Some(name) = argument.filter(|argument| has_credential(argument))
            && client.list_tokens().await.is_ok_and(|tokens| tokens.iter().any(|token| token.name == name))
        {
            return Ok(TokenArgument::Name(name.to_owned()));
        }
        TokenArgument::read(argument)
    }
}
