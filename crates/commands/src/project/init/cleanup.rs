//! Says which files a project no longer needs after `init`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::files::{Files, Place};
use super::framework::Framework;
use super::repository::{Scripts, is_committed};

/// The variables that must stay in each file.
pub(super) type Remaining = BTreeMap<PathBuf, BTreeSet<String>>;

#[derive(Default)]
pub(super) struct Cleanup {
    /// For the preview.
    pub(super) warnings: Vec<String>,
    pub(super) advice: Vec<String>,
}

impl Cleanup {
    /// The `skipped` environments still need their files.
    pub(super) fn new(
        files: &Files,
        remaining: &Remaining,
        skipped: &[String],
        framework: Option<Framework>,
    ) -> Cleanup {
        let mut cleanup = Cleanup::default();
        let scripts = Scripts::find();
        let mut imported = files.paths(Place::Vault);
        for layer in skipped.iter().filter_map(|name| files.environments.get(name)).flatten() {
            imported.remove(layer.path.as_path());
        }
        let mut unneeded = Vec::new();
        for &path in &imported {
            let file = path.display();
            let user = scripts.user_of(path).map(Path::display);
            cleanup.warnings.extend(user.iter().map(|user| {
                format!(
                    "warning: {user} names {file}, and what reads that file directly will not see changes in the vault; \
                     in Compose, replace env_file with the variables' names under environment"
                )
            }));
            let reason = match (user, is_committed(path)) {
                (Some(user), _) => Some(format!("{user} names it")),
                (None, Some(true)) => {
                    Some("it is committed, so other clones and deployments may load it".to_owned())
                }
                (None, None) => Some("Git could not say whether it is committed".to_owned()),
                (None, Some(false)) => {
                    is_linked(path, files).then(|| "another file is a link to it".to_owned())
                }
            };
            match (reason, remaining.get(path)) {
                (Some(reason), _) => cleanup.advice.push(format!("Keep {file}: {reason}")),
                (None, Some(keys)) => {
                    let keys: Vec<_> = keys.iter().map(String::as_str).collect();
                    cleanup.advice.push(format!("Once it works, reduce {file} to {}", keys.join(", ")));
                }
                (None, None) if framework == Some(Framework::Symfony) && path.ends_with(".env") => {
                    cleanup.advice.push(format!("Once it works, empty {file}: Symfony needs the file"));
                }
                (None, None) => unneeded.push(file.to_string()),
            }
        }
        for path in files.paths(Place::Repository) {
            cleanup.advice.push(format!("Keep {}: your program still loads it", path.display()));
        }
        if !unneeded.is_empty() {
            cleanup
                .advice
                .push(format!("Once it works with them moved aside, delete {}", unneeded.join(", ")));
        }
        if !imported.is_empty() {
            cleanup
                .advice
                .push("Comments were not imported. Change any secret that is in Git's history.".to_owned());
        }
        cleanup
    }
}

fn is_linked(path: &Path, files: &Files) -> bool {
    let mut links = files.environments.values().flatten().filter(|layer| layer.path.is_symlink());
    links.any(|link| link.path != path && link.path.canonicalize().ok() == path.canonicalize().ok())
}
