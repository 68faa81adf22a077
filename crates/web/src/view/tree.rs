//! The folder tree and breadcrumbs.

use crate::display;

/// A folder in the tree. Branches are listed in pre-order, and only the path to the current folder is expanded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Branch {
    /// Has no trailing slash.
    pub path: String,
    /// Number of secrets, including those in subfolders.
    pub secrets: u64,
    /// Number of secrets with a failing rotation, including those in subfolders.
    pub failing: u64,
    /// On the last folder of a level, the number of its siblings that the tree omits.
    pub omitted: u64,
}

/// A branch and the nested `<ul>` elements to open or close after it.
pub(crate) struct TreeRow<'a> {
    pub(crate) branch: &'a Branch,
    pub(crate) name: &'a str,
    pub(crate) opens: bool,
    pub(crate) closes: usize,
}

impl TreeRow<'_> {
    /// The parent folder's path with a trailing slash, or an empty string at the root.
    pub(crate) fn parent(&self) -> &str {
        display::folder_and_name(&self.branch.path).0
    }
}

pub(crate) fn rows(branches: &[Branch]) -> Vec<TreeRow<'_>> {
    let mut depth = 0;
    let mut rows: Vec<TreeRow<'_>> = Vec::with_capacity(branches.len());
    for branch in branches {
        // Clamp the depth so that a missing parent cannot unbalance the markup.
        let own = branch.path.matches('/').count().min(if rows.is_empty() { 0 } else { depth + 1 });
        if let Some(before) = rows.last_mut() {
            before.opens = own > depth;
            before.closes = depth.saturating_sub(own);
        }
        depth = own;
        rows.push(TreeRow {
            branch,
            name: display::folder_and_name(&branch.path).1,
            opens: false,
            closes: 0,
        });
    }
    if let Some(last) = rows.last_mut() {
        last.closes = depth;
    }
    rows
}

/// One breadcrumb link.
pub(crate) struct Crumb<'a> {
    pub(crate) path: &'a str,
    pub(crate) name: &'a str,
}

/// Returns the ancestors of `path`, outermost first.
pub(crate) fn crumbs(path: &str) -> Vec<Crumb<'_>> {
    let parents = path.match_indices('/').filter_map(|(at, _)| path.split_at_checked(at));
    parents.map(|(parent, _)| Crumb { path: parent, name: display::folder_and_name(parent).1 }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shape(paths: &[&str]) -> Vec<(bool, usize)> {
        let branches: Vec<_> = paths
            .iter()
            .map(|path| Branch { path: (*path).to_owned(), secrets: 1, failing: 0, omitted: 0 })
            .collect();
        rows(&branches).iter().map(|row| (row.opens, row.closes)).collect()
    }

    #[test]
    fn nested_lists_are_balanced() {
        assert_eq!(shape(&["a", "a/b", "a/b/c", "d"]), [(true, 0), (true, 0), (false, 2), (false, 0)]);
        assert_eq!(shape(&["a", "a/b"]), [(true, 0), (false, 1)]);
        assert_eq!(shape(&["a/b/c", "a/b/c/d/e"]), [(true, 0), (false, 1)], "missing parent folders");
    }

    #[test]
    fn breadcrumbs_list_ancestors() {
        let crumbs: Vec<_> = crumbs("a/b/c").iter().map(|crumb| (crumb.path, crumb.name)).collect();
        assert_eq!(crumbs, [("a", "a"), ("a/b", "b")]);
    }
}
