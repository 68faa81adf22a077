//! Compares two revealed texts line by line.

use crate::view::{Change, DisplayValue, Hunk, HunkKind, Plaintext};

/// Limits the table of common lines. Beyond it, all between the first and the last changed line counts as replaced.
const LINE_PAIRS_MAX: usize = 250_000;

type Line<'a> = (HunkKind, &'a str);

/// Values that are masked, binary or have no line in common are shown whole.
pub(crate) fn change(old_value: DisplayValue, new_value: DisplayValue) -> Change {
    if let (DisplayValue::Open(old), DisplayValue::Open(new)) = (&old_value, &new_value)
        && let (Some(old), Some(new)) = (old.text(), new.text())
    {
        let lines = compare(&Vec::from_iter(old.split('\n')), &Vec::from_iter(new.split('\n')));
        if lines.iter().any(|(kind, line)| *kind == HunkKind::Unchanged && !line.is_empty()) {
            return Change::Lines(lines.chunk_by(|one, next| one.0 == next.0).filter_map(hunk).collect());
        }
    }
    Change::Changed { old_value, new_value }
}

fn hunk(lines: &[Line<'_>]) -> Option<Hunk> {
    let (kind, _) = lines.first()?;
    let text = Vec::from_iter(lines.iter().map(|(_, line)| *line)).join("\n");
    Some(Hunk { kind: *kind, text: Plaintext::from(text) })
}

fn compare<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<Line<'a>> {
    let leading = old.iter().zip(new).take_while(|(old, new)| old == new).count();
    let (start, old) = old.split_at(leading);
    let (_, new) = new.split_at(leading);
    let trailing = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new).count();
    let (old, end) = old.split_at(old.len() - trailing);
    let (new, _) = new.split_at(new.len() - trailing);
    let unchanged = |line: &&'a str| (HunkKind::Unchanged, *line);
    start.iter().map(unchanged).chain(align(old, new)).chain(end.iter().map(unchanged)).collect()
}

/// Keeps a longest common subsequence of the lines.
fn align<'a>(old: &[&'a str], new: &[&'a str]) -> Vec<Line<'a>> {
    let table = common_lengths(old, new);
    let common =
        |row: usize, column: usize| table.get(row * new.len() + column).filter(|_| column < new.len());
    let mut lines = Vec::new();
    let mut row = 0;
    let mut column = 0;
    loop {
        let line = match (old.get(row), new.get(column)) {
            (Some(old), Some(new)) if old == new => (HunkKind::Unchanged, *old),
            (Some(_), Some(new))
                if common(row, column + 1).unwrap_or(&0) > common(row + 1, column).unwrap_or(&0) =>
            {
                (HunkKind::Added, *new)
            }
            (Some(old), _) => (HunkKind::Removed, *old),
            (None, Some(new)) => (HunkKind::Added, *new),
            (None, None) => return lines,
        };
        row += usize::from(line.0 != HunkKind::Added);
        column += usize::from(line.0 != HunkKind::Removed);
        lines.push(line);
    }
}

/// For each pair of positions, row by row, counts the lines that the texts have in common from there on. Returns nothing
/// if there are too many pairs.
fn common_lengths(old: &[&str], new: &[&str]) -> Vec<u32> {
    let pairs = old.len().saturating_mul(new.len());
    if pairs > LINE_PAIRS_MAX {
        return Vec::new();
    }
    let mut table = vec![0; pairs];
    for (row, old_line) in old.iter().enumerate().rev() {
        for (column, new_line) in new.iter().enumerate().rev() {
            let at = |row: usize, column: usize| {
                table.get(row * new.len() + column).filter(|_| column < new.len()).copied().unwrap_or(0)
            };
            let length = if old_line == new_line {
                at(row + 1, column + 1) + 1
            } else {
                at(row + 1, column).max(at(row, column + 1))
            };
            if let Some(cell) = table.get_mut(row * new.len() + column) {
                *cell = length;
            }
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(old: &str, new: &str) -> Vec<String> {
        let open = |text: &str| DisplayValue::Open(Plaintext::from(text.to_owned()));
        let Change::Lines(hunks) = change(open(old), open(new)) else { return Vec::new() };
        hunks.iter().map(|hunk| format!("{:?} {}", hunk.kind, hunk.text.as_input())).collect()
    }

    #[test]
    fn marks_only_the_changed_lines() {
        assert_eq!(
            shown("a\nb\nc\nd\ne\nf", "a\nB\nc\nd\nx\ne"),
            ["Unchanged a", "Removed b", "Added B", "Unchanged c\nd", "Added x", "Unchanged e", "Removed f"]
        );
        assert_eq!(shown("a", "a\n"), ["Unchanged a", "Added "]);
        assert!(shown("one\n", "other\n").is_empty());
    }
}
