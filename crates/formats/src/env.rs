//! `.env` files. The format has no standard. This module follows the syntax shared by shells, Docker Compose,
//! systemd's `EnvironmentFile=` and dotenv libraries, and resolves their differences as follows:
//!
//! ```text
//! KEY=$HOME  KEY="${X}"   not expanded (with a warning), because passwords may contain $
//! KEY=a #b                a (with a warning), unlike systemd. KEY=a#b is a#b, unlike Node.js
//! KEY="a\nb"              \n, \r and \t are unescaped, as in Compose and dotenv but not shells or systemd
//! KEY="a\bc"              literal (with a warning); Compose and Python unescape \a \b \f \v
//! KEY='it\'s'             it's, as in Compose and dotenv. At the end of a line, \' closes the value, as in a shell
//! KEY='a\\b'              keeps both backslashes, unlike Python's dotenv
//! KEY=a\                  keeps the backslash; shells and systemd treat it as a line continuation
//! KEY=`a`                 keeps the backticks, unlike Node.js
//! KEY: a                  same as KEY=a, as in Compose and Node.js
//! KEY                     error; Compose takes the value from its environment
//! duplicate KEY           error; other parsers use the last value
//! ```
//!
//! Where possible, the writer chooses quoting that all of these parsers interpret identically.

mod read;
mod write;

pub(crate) use read::read;
pub(crate) use write::write;
