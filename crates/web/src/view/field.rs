//! Form field state.

/// A field's value and its validation error, if any.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Field {
    pub value: String,
    pub error: Option<String>,
}

impl Field {
    #[must_use]
    pub fn new(value: impl Into<String>) -> Field {
        Field { value: value.into(), error: None }
    }

    #[must_use]
    pub fn with_error(value: impl Into<String>, error: impl Into<String>) -> Field {
        Field { value: value.into(), error: Some(error.into()) }
    }
}
