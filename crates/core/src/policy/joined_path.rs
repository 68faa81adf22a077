//! Joins paths on the stack, so that authorizing a read does not allocate.

use crate::limits::{MOUNT_PATH_BYTES_MAX, SECRET_NAME_BYTES_MAX};

/// Fits the longest mount path and secret name, with a part such as `/metadata/` between them.
const BYTES_MAX: usize = MOUNT_PATH_BYTES_MAX + 16 + SECRET_NAME_BYTES_MAX;

/// Calls `callback` with the concatenation of `parts`.
pub(super) fn with_joined<T>(parts: &[&str], callback: impl Fn(&str) -> T) -> T {
    let mut buffer = [0; BYTES_MAX];
    match join(&mut buffer, parts) {
        Some(path) => callback(path),
        None => callback(&parts.concat()),
    }
}

/// Returns `None` if the result does not fit in `buffer`.
fn join<'a>(buffer: &'a mut [u8], parts: &[&str]) -> Option<&'a str> {
    let mut length = 0;
    for part in parts {
        buffer.get_mut(length..length + part.len())?.copy_from_slice(part.as_bytes());
        length += part.len();
    }
    str::from_utf8(buffer.get(..length)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joins_paths_of_any_length() {
        for length in [0, 1, BYTES_MAX - 2, BYTES_MAX - 1, BYTES_MAX, 5 * BYTES_MAX] {
            let tail = "ä".repeat(length / 2) + &"x".repeat(length % 2);
            assert!(with_joined(&["a", &tail], |path| path == format!("a{tail}")), "{length}");
            assert!(with_joined(&[&tail, "a"], |path| path == format!("{tail}a")), "{length}");
        }
    }
}
