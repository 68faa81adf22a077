//! Why a command failed, with what to do about it, and the exit code that says so to a script.

use std::fmt;
use std::io;
use std::process::ExitCode;

use hyperion_vault_api::client::{ClientError, Unreached};

use crate::duration::shown_secs;
use crate::kept_token;
use crate::remote::kept_token_goes_to;

/// It failed, for a reason that no other code stands for.
const FAILED: u8 = 1;
/// There is no such thing. (2 is what a wrong use of the command exits with.)
const NOT_FOUND: u8 = 3;
/// The status of what the API can't take.
const INVALID: u16 = 400;
/// The status of what doesn't go with what is there.
const CONFLICT: u16 = 409;
pub(crate) const PRECONDITION_FAILED: u16 = 412;
/// The token doesn't count, or doesn't allow it.
const DENIED: u8 = 4;
/// No node could be asked, or none can do it now: the same command may do later.
const UNAVAILABLE: u8 = 5;
/// What shells say of a program that can't be started, and of one that isn't there.
const NOT_STARTED: u8 = 126;
const NO_PROGRAM: u8 = 127;

/// What the API calls a thing, and the argument that was typed for it.
const ARGUMENTS: [(&str, &str); 12] = [
    ("If-Match", "--if-version"),
    ("rotation_interval_secs", "--rotate-every"),
    ("grace_period_secs", "--grace"),
    ("expires_in_secs", "--expires-in"),
    ("allowed_ips", "--allow-ip"),
    ("permissions", "--allow"),
    ("generator.require", "--require"),
    ("?apply=false", "--applied"),
    ("other_cluster=true", "--other-cluster"),
    ("?force=true", "--force"),
    ("undelete it first", "`secret undelete --version` brings it back first"),
    ("it takes data", "--field changes one member, and `secret edit` all of them"),
];
/// What the API takes in seconds, and the command line as a time with a unit.
const TIMES: [&str; 3] = ["rotation_interval_secs", "grace_period_secs", "expires_in_secs"];
const DAY_SECS: u64 = 86_400;

/// How the TLS library begins what is wrong with a node's certificate.
const BAD_CERTIFICATE: &str = "invalid peer certificate: ";
/// How it goes on, and what to do.
const CERTIFICATES: [(&str, &str); 4] = [
    ("UnknownIssuer", UNTRUSTED),
    ("BadSignature", UNTRUSTED),
    ("certificate not valid for name", OTHER_NAME),
    ("NotValidForName", OTHER_NAME),
];
const UNTRUSTED: &str =
    "set VAULT_CACERT, or --ca-file, to the certificate of the authority that vouches for the nodes";
const OTHER_NAME: &str =
    "the node's certificate is for another name: set VAULT_ADDR, or --address, to a name that it is for";

/// For the help.
pub(crate) const EXIT_CODES: &str = "Exit codes: 0 done, 1 failed, 2 wrong use, 3 not found, 4 not allowed, 5 unavailable now; `run` exits as its program does.";

/// What a vault, or none, said, and what to do.
#[derive(Debug)]
struct Advised {
    error: ClientError,
    advice: Option<String>,
}

impl fmt::Display for Advised {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.advice {
            Some(advice) => write!(f, "{}\n{advice}", self.error),
            None => self.error.fmt(f),
        }
    }
}

impl std::error::Error for Advised {}

/// Says what to do, where that isn't plain from what the vault said.
pub(crate) fn advise(error: ClientError) -> anyhow::Error {
    let advice = match (&error, error.status()) {
        (_, Some(401)) => return advised(error, Some(where_from_a_token_comes())),
        (_, Some(403)) => Some("the token's role, or this machine's address, doesn't allow it"),
        (_, Some(429)) => Some("wait, or have an admin lift the lockout of this address"),
        (ClientError::Unreachable(tried), _) => how_to_reach(tried),
        _ => None,
    };
    advised(error, advice.map(str::to_owned))
}

/// The same of a login, which shows no token.
pub(crate) fn advise_login(error: ClientError, mount: &str) -> anyhow::Error {
    let advice = match error.status() {
        Some(401 | 403) => format!(
            "is a login method enabled at auth/{mount}? --mount names another; if it is, it doesn't let this in"
        ),
        Some(404) => {
            "logins need the API of Vault's clients, which VAULT_API_COMPAT=false turns off".to_owned()
        }
        _ => return advise(error),
    };
    advised(error, Some(advice))
}

/// A node with a certificate that doesn't count is where it was looked for.
fn how_to_reach(tried: &[Unreached]) -> Option<&'static str> {
    match tried.iter().find_map(|one| one.why.split_once(BAD_CERTIFICATE)) {
        Some((_, fault)) => {
            CERTIFICATES.iter().find(|(begin, _)| fault.starts_with(begin)).map(|(_, advice)| *advice)
        }
        None => Some("set VAULT_ADDR, or --address, to where the nodes listen"),
    }
}

fn advised(error: ClientError, advice: Option<String>) -> anyhow::Error {
    anyhow::Error::new(Advised { error: as_typed(error), advice })
}

fn where_from_a_token_comes() -> String {
    let mut known =
        "set VAULT_TOKEN or VAULT_TOKEN_FILE to a live token of this cluster, or `hyperion-vault login`"
            .to_owned();
    if kept_token::names().iter().any(|name| name != kept_token::DEFAULT) {
        known += " (--as NAME for one of --vault)";
    }
    match kept_token_goes_to() {
        Some(addresses) => format!("{known}; the token that it kept is for {addresses} alone"),
        None => known,
    }
}

/// A refusal of what was asked for, in the words that it was typed in.
fn as_typed(error: ClientError) -> ClientError {
    match error {
        ClientError::Refused {
            status: status @ (INVALID | CONFLICT | PRECONDITION_FAILED),
            message,
            request_id,
        } => ClientError::Refused { status, message: in_typed_words(&message), request_id },
        error => error,
    }
}

/// What the API says of its fields and parameters, said of the arguments.
pub(crate) fn in_typed_words(message: &str) -> String {
    let is_of_a_time = TIMES.iter().any(|field| message.starts_with(field));
    let message = if is_of_a_time { with_units(message) } else { message.to_owned() };
    ARGUMENTS.iter().fold(message, |text, (field, typed)| text.replace(field, typed))
}

/// Its numbers are limits in seconds. Long ones are shown in whole days, of which the limit may be a part more.
fn with_units(message: &str) -> String {
    let shown = |word: &str| match word.parse::<u64>() {
        Ok(secs) if secs > DAY_SECS => shown_secs(secs - secs % DAY_SECS),
        Ok(secs) => shown_secs(secs),
        Err(_) => word.to_owned(),
    };
    message.split(' ').map(shown).collect::<Vec<_>>().join(" ")
}

/// A program that could not be started.
#[derive(Debug)]
pub(crate) struct NotStarted(pub(crate) io::Error);

impl fmt::Display for NotStarted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for NotStarted {}

/// The exit code of a failure.
pub(crate) fn exit_code(error: &anyhow::Error) -> ExitCode {
    if let Some(NotStarted(error)) = error.downcast_ref() {
        let is_missing = error.kind() == io::ErrorKind::NotFound;
        return ExitCode::from(if is_missing { NO_PROGRAM } else { NOT_STARTED });
    }
    let advised = error.downcast_ref::<Advised>().map(|advised| &advised.error);
    let code = match advised {
        Some(
            ClientError::Unreachable(_) | ClientError::Unconfirmed { .. } | ClientError::BrokeOff { .. },
        ) => UNAVAILABLE,
        Some(error) => match error.status() {
            Some(404) => NOT_FOUND,
            Some(401 | 403 | 429) => DENIED,
            Some(503) => UNAVAILABLE,
            _ => FAILED,
        },
        None => FAILED,
    };
    ExitCode::from(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Who had typed `--rotate-every` read of `rotation_interval_secs`.
    #[test]
    fn a_refusal_names_what_was_typed() {
        let refused = |status, message: &str| {
            let message = message.to_owned();
            advise(ClientError::Refused { status, message, request_id: None }).to_string()
        };
        let said = refused(400, "rotation_interval_secs is required for an automatic secret");
        assert!(said.starts_with("--rotate-every is required"), "{said}");
        let said = refused(400, "allowed_ips[0] must be an address or a CIDR");
        assert!(said.starts_with("--allow-ip[0] must"), "{said}");
        assert!(refused(404, "no such secret").starts_with("no such secret"));
        let said = refused(409, "give the one it has with ?apply=false");
        assert!(said.starts_with("give the one it has with --applied"), "{said}");
        let said = refused(400, "restore with other_cluster=true to put");
        assert!(said.starts_with("restore with --other-cluster to put"), "{said}");
        let said = refused(400, "the secret's format is map: it takes data");
        assert!(said.contains("map: --field changes one member"), "{said}");
        let said = refused(400, "grace_period_secs must be at most 315576000");
        assert!(said.starts_with("--grace must be at most 3652d"), "{said}");
        let said = refused(400, "expires_in_secs must be from 1 to 315576000");
        assert!(said.starts_with("--expires-in must be from 1s to 3652d"), "{said}");
    }

    /// Of a certificate that isn't trusted it said to look for the nodes elsewhere.
    #[test]
    fn what_is_wrong_with_a_certificate_is_not_mended_by_another_address() {
        let advice = |why: &str| {
            let (address, why) = ("https://vault-1:8200".to_owned(), why.to_owned());
            advise(ClientError::Unreachable(vec![Unreached { address, why }])).to_string()
        };
        assert!(advice("invalid peer certificate: UnknownIssuer").ends_with(UNTRUSTED));
        let other_name =
            "invalid peer certificate: certificate not valid for name \"localhost\"; certificate is …";
        assert!(advice(other_name).ends_with(OTHER_NAME));
        assert!(!advice("invalid peer certificate: Revoked").contains("VAULT_ADDR"));
        assert!(advice("Connection refused (os error 111)").ends_with("where the nodes listen"));
    }
}
