//! Joins paths on the stack, so that authorizing a read does not allocate.

use crate::limits::SECRET_NAME_BYTES_MAX;

/// Fits the longest secret name plus a prefix such as `secret/metadata/`.
const BYTES_MAX: usize = SECRET_NAME_BYTES_MAX + 32;

/// Calls `callback` with the concatenation of `head` and `tail`.
pub(super) fn with_joined<T>(head: &str, tail: &str, callback: impl Fn(&str) -> T) -> T {
    let mut buffer = [0; BYTES_MAX];
    match join(&mut buffer, head, tail) {
        Some(path) => callback(path),
        None => callback(&[head, tail].concat()),
    }
}

/// Returns `None` if the result does not fit in `buffer`.
fn join<'a>(buffer: &'a mut [u8], head: &str, tail: &str) -> Option<&'a str> {
    let (start, rest) = buffer.split_at_mut_checked(head.len())?;
    start.copy_from_slice(head.as_bytes());
    rest.get_mut(..tail.len())?.copy_from_slice(tail.as_bytes());
    str::from_utf8(buffer.get(..head.len() + tail.len())?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joins_paths_of_any_length() {
        for length in [0, 1, BYTES_MAX - 2, BYTES_MAX - 1, BYTES_MAX, 5 * BYTES_MAX] {
            let tail = "ä".repeat(length / 2) + &"x".repeat(length % 2);
            assert!(with_joined("a", &tail, |path| path == format!("a{tail}")), "{length}");
            assert!(with_joined(&tail, "a", |path| path == format!("{tail}a")), "{length}");
        }
    }
}
