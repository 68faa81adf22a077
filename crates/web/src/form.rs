//! Parser for `application/x-www-form-urlencoded` forms. Values may be secret and are zeroized on drop.

use hyperion_vault_app::error::AppError;
use hyperion_vault_core::time::Seconds;
use hyperion_vault_core::urlencoded;
use hyperion_vault_pipeline::{Call, RequestError};
use zeroize::Zeroizing;

const MEDIA_TYPE: &str = "application/x-www-form-urlencoded";
/// Sized for large maps, since the editor submits several fields per key.
pub(crate) const FIELDS_MAX: usize = 20_000;

/// Form fields in submission order.
#[derive(Default)]
pub(crate) struct Form(Vec<(String, Zeroizing<String>)>);

impl Form {
    pub(crate) async fn read(call: &mut Call) -> Result<Form, RequestError> {
        let body = call.text(MEDIA_TYPE).await?;
        Ok(Form::parse(&body)?)
    }

    /// Parses a request body or query string.
    pub(crate) fn parse(body: &str) -> Result<Form, AppError> {
        let mut fields = Vec::new();
        for (name, value) in urlencoded::pairs(body) {
            if fields.len() == FIELDS_MAX {
                return Err(AppError::Invalid(format!("form exceeds the limit of {FIELDS_MAX} fields")));
            }
            fields.push((decode(name)?.to_string(), decode(value)?));
        }
        Ok(Form(fields))
    }

    /// Returns the first value of `name`, or an empty string if it is absent.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.button(name).unwrap_or_default()
    }

    pub(crate) fn fields(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub(crate) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(field, _)| field == name).map(|(_, value)| value.as_str())
    }

    /// Returns the value of the button `name` if it submitted the form.
    pub(crate) fn button(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(field, _)| field == name).map(|(_, value)| value.as_str())
    }

    /// Parses a duration. A missing or invalid value is zero.
    pub(crate) fn seconds(&self, name: &str) -> Seconds {
        hyperion_vault_core::duration::parse_typed(self.text(name)).unwrap_or(Seconds::ZERO)
    }
}

/// Also converts CRLF to LF, because browsers submit every newline as CRLF.
fn decode(text: &str) -> Result<Zeroizing<String>, AppError> {
    let decoded = urlencoded::decode(text)
        .map_err(|_| AppError::Invalid("form field is not valid UTF-8".to_owned()))?;
    Ok(Zeroizing::new(Vec::from_iter(decoded.split("\r\n")).join("\n")))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn decodes_fields() {
        let form = Form::parse("a=1+2&a=%2B&line=x%0D%0Ay%0D%0A&empty=&=&%C3%BC=%26%3D").unwrap();
        assert_eq!(form.all("a").collect::<Vec<_>>(), ["1 2", "+"]);
        assert_eq!((form.text("line"), form.text("empty"), form.text("ü")), ("x\ny\n", "", "&="));
        assert_eq!((form.button("empty"), form.button("absent")), (Some(""), None));
    }

    #[test]
    fn handles_malformed_input() {
        assert!(Form::parse("a=%ff").is_err());
        assert!(Form::parse(&"a&".repeat(FIELDS_MAX + 1)).is_err());
        assert!(Form::parse("%&%=&=%2").is_ok());
    }
}
