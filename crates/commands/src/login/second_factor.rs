//! Asks for the codes of a login that needs MFA, and shows a new key.

use std::io::{self, IsTerminal};
use std::path::Path;

use anyhow::ensure;
use hyperion_vault_api::client::{Client, GivenToken, LoginStep, MfaEnrollment};
use hyperion_vault_api::text::SecretText;
use hyperion_vault_totp::qr_modules;
use zeroize::Zeroizing;

use crate::failure::with_hint;
use crate::output::{line, printable, report_error, secret_line};
use crate::value_input::{self, InputMode};

const EMPTY_INPUT_HINT: &str = "this needs an MFA code: pass --code-file, or run the command on a terminal";
const PROMPTS_MAX: usize = 3;
/// Scanners need dark on light, whatever the terminal's theme.
const BLACK_ON_WHITE: &str = "\x1b[30;107m";
const RESET: &str = "\x1b[0m";

pub(super) async fn finish(
    client: &Client,
    step: LoginStep,
    code_file: Option<&Path>,
) -> anyhow::Result<GivenToken> {
    let challenge = match step {
        LoginStep::Token(token) => return Ok(token),
        LoginStep::SecondFactor(challenge) => challenge,
    };
    let methods = challenge.methods();
    let can_ask = code_file.is_none() && io::stdin().is_terminal();
    ensure!(can_ask || methods.len() == 1, "this login needs several MFA codes; log in on a terminal");
    for method in methods.iter().filter(|method| method.self_enrollment_enabled) {
        ensure!(
            can_ask && io::stdout().is_terminal(),
            "you must enroll a second factor; log in on a terminal or in the web UI"
        );
        show_enrollment(&client.self_enroll(&challenge, method).await.map_err(with_hint)?)?;
    }
    let mut retries = 1..PROMPTS_MAX;
    loop {
        let mut codes = Vec::new();
        for method in &methods {
            let name = (methods.len() > 1)
                .then(|| format!(" for {}", printable(method.name.as_ref().unwrap_or(&method.id))));
            codes.push((
                method.id.as_str(),
                read_code(&format!("MFA code{}", name.unwrap_or_default()), code_file)?,
            ));
        }
        match client.finish_login(&challenge, &codes).await {
            Ok((token, warnings)) => {
                warnings.iter().for_each(|warning| report_error(&format!("warning: {}", printable(warning))));
                return Ok(token);
            }
            Err(error) if error.status() != Some(403) => return Err(with_hint(error)),
            Err(error) if can_ask && retries.next().is_some() => report_error(&printable(&error.to_string())),
            Err(error) => return Err(error.into()),
        }
    }
}

pub(crate) fn read_code(label: &str, file: Option<&Path>) -> anyhow::Result<SecretText> {
    value_input::read(label, file, InputMode::Text, false, EMPTY_INPUT_HINT)
}

pub(crate) fn show_enrollment(enrollment: &MfaEnrollment) -> anyhow::Result<()> {
    line("Add this key to an authenticator app:")?;
    if io::stdout().is_terminal() {
        qr_modules(enrollment.url.expose())?
            .chunks(2)
            .try_for_each(|rows| secret_line(draw(rows).as_bytes()))?;
    }
    secret_line(enrollment.url.expose().as_bytes())?;
    line("Save these recovery codes now. Each works once in place of a code from the app:")?;
    enrollment.recovery_codes.iter().try_for_each(|code| secret_line(code.expose().as_bytes()))
}

/// Draws two rows of a QR code as one line, which makes its modules square.
fn draw(rows: &[Vec<bool>]) -> Zeroizing<String> {
    let width = rows.first().map_or(0, Vec::len);
    let is_dark = |y: usize, x: usize| rows.get(y).and_then(|row| row.get(x)) == Some(&true);
    let mut text = Zeroizing::new(String::with_capacity(BLACK_ON_WHITE.len() + 3 * width + RESET.len()));
    text.push_str(BLACK_ON_WHITE);
    text.extend((0..width).map(|x| match (is_dark(0, x), is_dark(1, x)) {
        (true, true) => '█',
        (true, false) => '▀',
        (false, true) => '▄',
        (false, false) => ' ',
    }));
    text.push_str(RESET);
    text
}
