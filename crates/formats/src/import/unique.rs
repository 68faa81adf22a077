//! Deduplicates names by adding numeric suffixes.

use std::collections::HashMap;

/// Maps each used name to the next suffix to try.
#[derive(Default)]
pub(super) struct UniqueNames(HashMap<String, usize>);

impl UniqueNames {
    /// Reserves and returns `name`, or the first unused of `name-2`, `name-3` and so on.
    pub(super) fn claim(&mut self, name: String) -> String {
        let Some(first) = self.0.get(&name).copied() else {
            self.0.insert(name.clone(), 2);
            return name;
        };
        let mut number = first;
        loop {
            let numbered = format!("{name}-{number}");
            number += 1;
            if !self.0.contains_key(&numbered) {
                self.0.insert(numbered.clone(), 2);
                self.0.insert(name, number);
                return numbered;
            }
        }
    }
}
