//! Builds a request body from `KEY=VALUE` arguments, files and standard input.

use std::path::Path;

use anyhow::{Context, bail};
use clap::Args;
use hyperion_vault_admin::{Body, BodyKind, contains_password};
use hyperion_vault_core::limits::COMMAND_BYTES_MAX;
use hyperion_vault_core::text_file;

use super::engines::routes_of;
use crate::input::{display_name, read_bytes};
use crate::output::printable;
use crate::value_input::{self, InputMode};

/// UTF-16 input can be twice as large as the body.
const BODY_FILE_BYTES_MAX: u64 = 2 * COMMAND_BYTES_MAX as u64;
const EMPTY_INPUT_HINT: &str = "to send an empty value, use KEY=";

#[derive(Args)]
pub(super) struct Assignments {
    /// KEY=VALUE, KEY=@FILE or KEY=- (standard input or a prompt) sets a string, and KEY:=JSON another type. Repeat a
    /// KEY for a list, and use KEY.NAME for one key of an object. @FILE or - alone reads a JSON object. Secret values
    /// are refused as arguments
    #[arg(value_name = "FIELD")]
    fields: Vec<String>,
}

#[derive(Debug, PartialEq, Eq)]
enum Source<'a> {
    Argument(&'a str),
    File(&'a Path),
    Stdin,
}

#[derive(Debug, PartialEq, Eq)]
enum Assignment<'a> {
    /// A JSON object in a file, or in `-`.
    Object(&'a Path),
    Field {
        key: &'a str,
        is_json: bool,
        source: Source<'a>,
    },
}

impl Assignments {
    pub(super) fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// Builds the body of a management request.
    pub(super) fn settings(&self) -> anyhow::Result<Body> {
        self.body(BodyKind::Settings, InputMode::Text)
    }

    /// Builds the body of a request to a secrets engine.
    pub(super) fn engine_settings(&self) -> anyhow::Result<Body> {
        self.body(BodyKind::Engine(routes_of("database")), InputMode::Text)
    }

    /// Checks the arguments of [`Assignments::engine_settings`] without reading any input.
    pub(super) fn check_engine_settings(&self) -> anyhow::Result<()> {
        self.parse_all(BodyKind::Engine(routes_of("database"))).map(drop)
    }

    fn parse_all(&self, kind: BodyKind) -> anyhow::Result<Vec<Assignment<'_>>> {
        let parsed = self.fields.iter().zip(1..).map(|(text, number)| {
            // The error doesn't quote the argument, which may be a secret.
            parse(text).with_context(|| format!("field {number} must be KEY=VALUE, @FILE or -; see --help"))
        });
        let assignments = parsed.collect::<anyhow::Result<Vec<_>>>()?;
        assignments.iter().try_for_each(|assignment| assignment.refuse_secret_argument(kind))?;
        if assignments.iter().filter(|assignment| assignment.reads_stdin()).count() > 1 {
            bail!("only one field can come from standard input; use KEY=@FILE for the others");
        }
        Ok(assignments)
    }

    /// Checks all arguments before it reads any input.
    pub(super) fn body(&self, kind: BodyKind, input_mode: InputMode) -> anyhow::Result<Body> {
        let mut body = Body::default();
        let mut fields = Body::default();
        for assignment in self.parse_all(kind)? {
            match assignment {
                Assignment::Object(path) => body.merge(read_object(path)?)?,
                Assignment::Field { key, is_json, source } => {
                    let added = add(&mut fields, split(key, kind), is_json, &source, input_mode);
                    added.with_context(|| printable(key))?;
                }
            }
        }
        body.merge(fields)?;
        Ok(body)
    }
}

impl Assignment<'_> {
    fn reads_stdin(&self) -> bool {
        match self {
            Assignment::Object(path) | Assignment::Field { source: Source::File(path), .. } => {
                *path == Path::new("-")
            }
            Assignment::Field { source, .. } => *source == Source::Stdin,
        }
    }

    fn refuse_secret_argument(&self, kind: BodyKind) -> anyhow::Result<()> {
        let Assignment::Field { key, is_json, source: Source::Argument(value) } = self else { return Ok(()) };
        let is_secret =
            kind.is_secret(split(key, kind).0) || *key == "connection_url" && contains_password(value);
        if value.is_empty() || !is_secret {
            return Ok(());
        }
        let key = printable(key);
        let sign = if *is_json { ":=" } else { "=" };
        bail!(
            "the value of {key} is secret, and other users of this machine can see arguments; pass it on standard \
             input with {key}{sign}- or in a file with {key}{sign}@FILE (nothing was changed)"
        )
    }
}

fn parse(text: &str) -> Option<Assignment<'_>> {
    if let Some(path) = text.strip_prefix('@').or((text == "-").then_some(text)) {
        return Some(Assignment::Object(Path::new(path)));
    }
    let (key, value) = text.split_once('=')?;
    let (key, is_json) = key.strip_suffix(':').map_or((key, false), |key| (key, true));
    let source = match value.strip_prefix('@') {
        Some(path) => Source::File(Path::new(path)),
        None if value == "-" => Source::Stdin,
        None => Source::Argument(value),
    };
    // Anything else is probably JSON or a bare secret that contains `=`.
    let is_key = !key.is_empty() && !key.starts_with(['{', '[']);
    is_key.then_some(Assignment::Field { key, is_json, source })
}

/// Splits `KEY.NAME`. The keys of an unversioned secret are literal, as in `tls.crt`.
fn split(key: &str, kind: BodyKind) -> (&str, Option<&str>) {
    let nested = key.split_once('.').filter(|_| kind != BodyKind::Secret);
    nested.map_or((key, None), |(object, name)| (object, Some(name)))
}

fn add(
    body: &mut Body,
    key: (&str, Option<&str>),
    is_json: bool,
    source: &Source<'_>,
    input_mode: InputMode,
) -> anyhow::Result<()> {
    let (body, name) = match key {
        (object, Some(name)) => (body.keys_of(object)?, name),
        (name, None) => (body, name),
    };
    let mut add = |text: &str| if is_json { body.add_json(name, text) } else { body.add_text(name, text) };
    let file = match source {
        Source::Argument(text) => return Ok(add(text)?),
        Source::File(path) => Some(*path),
        Source::Stdin => None,
    };
    Ok(add(value_input::read(&printable(name), file, input_mode, false, EMPTY_INPUT_HINT)?.expose())?)
}

fn read_object(path: &Path) -> anyhow::Result<Body> {
    let text =
        text_file::decode(&read_bytes(path, BODY_FILE_BYTES_MAX)?).with_context(|| display_name(path))?;
    Body::parse(&text).with_context(|| display_name(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(kind: BodyKind, fields: &[&str]) -> Result<String, String> {
        let assignments = Assignments { fields: fields.iter().map(ToString::to_string).collect() };
        let body = assignments.body(kind, InputMode::Text).map_err(|error| format!("{error:#}"))?;
        Ok(String::from_utf8(body.to_bytes().to_vec()).unwrap())
    }

    #[test]
    fn builds_strings_lists_objects_and_json() {
        let fields = ["a=x=y", "l=1", "l=2", "o.k.io=v", "n:=1.10", "at:=\"@x\"", "password="];
        let expected = r#"{"a":"x=y","at":"@x","l":["1","2"],"n":1.10,"o":{"k.io":"v"},"password":""}"#;
        assert_eq!(body(BodyKind::Settings, &fields).unwrap(), expected);
        assert_eq!(body(BodyKind::Secret, &["tls.crt="]).unwrap(), r#"{"tls.crt":""}"#);
        assert_eq!(
            body(BodyKind::VersionedSecret, &["options.cas=0"]).unwrap(),
            r#"{"options":{"cas":"0"}}"#
        );
    }

    #[test]
    fn refuses_secrets_without_quoting_them() {
        for (kind, field, advice) in [
            (BodyKind::Settings, "password=CANARY", "password=- or in a file with password=@FILE"),
            (BodyKind::Settings, "Secret_ID=CANARY", "Secret_ID=-"),
            (BodyKind::Settings, "token:=\"CANARY\"", "token:=-"),
            (BodyKind::Engine(routes_of("transit")), "plaintext=CANARY", "plaintext=-"),
            (
                BodyKind::Engine(routes_of("database")),
                "connection_url=postgresql://vault:CANARY@db",
                "connection_url=-",
            ),
            (BodyKind::Token, "id=CANARY", "id=-"),
            (BodyKind::Secret, "any.key=CANARY", "any.key=-"),
            (BodyKind::VersionedSecret, "data.key=CANARY", "data.key=-"),
            (BodyKind::Settings, "CANARY", "field 1 must be"),
            (BodyKind::Settings, "{\"password\":\"CANARY=\"}", "field 1 must be"),
            (BodyKind::Settings, "a:=CANARY", "expected JSON"),
        ] {
            let error = body(kind, &[field]).unwrap_err();
            assert!(error.contains(advice) && !error.contains("CANARY"), "{error}");
        }
    }

    #[test]
    fn refuses_two_readers_of_standard_input() {
        for fields in [["a=-", "b=-"], ["-", "b=@-"]] {
            assert!(body(BodyKind::Settings, &fields).unwrap_err().contains("only one field"));
        }
    }
}
