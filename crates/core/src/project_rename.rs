//! The former names of a project and its environments, under which audit logs and members' machines still keep things.

use minicbor::{Decode, Encode};

use crate::name::SecretName;
use crate::time::Timestamp;

/// A project forgets its oldest renames, those of environments first.
const RENAMES_MAX: usize = 32;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Rename {
    #[n(0)]
    pub at: Timestamp,
    /// The folder of the project, or the path of an environment.
    #[n(1)]
    pub from: SecretName,
    #[n(2)]
    pub to: SecretName,
    /// Set if the whole project was renamed: since when it had the name `from`.
    #[n(3)]
    pub named_at: Option<Timestamp>,
}

/// One change of an environment's path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PathChange {
    /// The position among the project's renames.
    pub position: usize,
    pub at: Timestamp,
    pub from: String,
    pub to: String,
}

impl Rename {
    pub fn append_to(self, renames: &mut Vec<Rename>) {
        if renames.len() >= RENAMES_MAX {
            renames.remove(renames.iter().position(|old| old.named_at.is_none()).unwrap_or(0));
        }
        renames.push(self);
    }
}

/// Returns how an environment came to its present `path`, newest first.
#[must_use]
pub fn changes_of(renames: &[Rename], path: &str) -> Vec<PathChange> {
    let mut changes = Vec::new();
    let mut path = path.to_owned();
    for (position, rename) in renames.iter().enumerate().rev() {
        if let Some(from) = moved(&path, rename.to.as_str(), rename.from.as_str()) {
            let to = std::mem::replace(&mut path, from.clone());
            changes.push(PathChange { position, at: rename.at, from, to });
        } else if path == rename.from.as_str() {
            // Until then, the path belonged to another environment.
            break;
        }
    }
    changes
}

/// Returns what `path` becomes when `from` is renamed, if it is at or below `from`.
#[must_use]
pub fn moved(path: &str, from: &str, to: &str) -> Option<String> {
    let rest = path.strip_prefix(from).filter(|rest| rest.is_empty() || rest.starts_with('/'))?;
    Some(format!("{to}{rest}"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn rename(from: &str, to: &str) -> Rename {
        Rename {
            at: Timestamp::from_unix_ms(2),
            from: SecretName::parse(from).unwrap(),
            to: SecretName::parse(to).unwrap(),
            named_at: (!from.contains('/')).then_some(Timestamp::from_unix_ms(1)),
        }
    }

    #[test]
    fn encoding_is_stable() {
        assert_eq!(hex::encode(minicbor::to_vec(rename("a", "b")).unwrap()), "84026161616201");
    }

    #[test]
    fn a_reused_name_has_no_earlier_history() {
        let renames = [rename("a/x", "a/y"), rename("a/y", "a/z"), rename("a", "b")];
        let former = |path| Vec::from_iter(changes_of(&renames, path).into_iter().map(|change| change.from));
        assert_eq!(former("b/z"), ["a/z", "a/y", "a/x"]);
        assert_eq!(former("b/y"), ["a/y"]);
        assert_eq!(former("b/zz"), ["a/zz"]);
    }

    #[test]
    fn renames_of_environments_are_forgotten_first() {
        let mut renames = vec![rename("a", "b")];
        (0..2 * RENAMES_MAX).for_each(|_| rename("b/x", "b/y").append_to(&mut renames));
        assert_eq!(renames.len(), RENAMES_MAX);
        assert_eq!(renames.first(), Some(&rename("a", "b")));
    }
}
