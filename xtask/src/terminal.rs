//! Terminal output.

use std::io::Write;

/// Prints a line, ignoring write errors such as a closed pipe.
pub(crate) fn print_line(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}
