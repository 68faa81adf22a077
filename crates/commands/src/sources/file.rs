//! Variables whose values are passed in files, as with `run --file`.

use super::assignment::{Assignment, check_variable_name};

/// `NAME=SECRET`, or the `NAME` of a variable from another source.
#[derive(Clone)]
pub(crate) struct FileSource {
    pub(super) name: String,
    pub(super) assignment: Option<Assignment>,
}

impl FileSource {
    pub(crate) fn parse(text: &str) -> Result<FileSource, String> {
        let assignment = text.contains('=').then(|| Assignment::parse(text)).transpose()?;
        let name = assignment.as_ref().map_or(text, |assignment| &assignment.name).to_owned();
        check_variable_name(&name).map(|()| FileSource { name, assignment })
    }
}
