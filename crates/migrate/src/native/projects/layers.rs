//! Copies what a project shares and what it inherits. A layer needs its share, so all shares come first.

use std::collections::{BTreeMap, BTreeSet};

use hyperion_vault_api::layers::{LayersRequest, ProjectDetails};

use super::{FOLDER, path};
use crate::destination::stop;
use crate::error::Step;
use crate::journal::{Fingerprint, Item};
use crate::report::Category;
use crate::run::Run;

#[derive(Clone, Copy)]
pub(super) enum Part {
    Shares,
    Layers,
}

/// By environment.
type Lists = BTreeMap<String, Vec<String>>;

impl Part {
    fn of(self, details: &ProjectDetails) -> Lists {
        let Part::Layers = self else { return details.shares.clone() };
        let layers = details.layers.iter();
        layers
            .map(|(name, layers)| (name.clone(), layers.iter().map(|it| it.path.clone()).collect()))
            .collect()
    }

    /// Replaces the list of one environment in a single change.
    fn request(self, environment: &str, old: Vec<String>, new: Vec<String>) -> LayersRequest {
        let request =
            LayersRequest { environments: vec![environment.to_owned()], ..LayersRequest::default() };
        match self {
            Part::Shares => LayersRequest { withdraw_from: old, share_with: new, ..request },
            Part::Layers => LayersRequest { remove: old, add: new, ..request },
        }
    }
}

/// `copy` is the project at the destination before either part was copied.
pub(super) async fn copy(
    run: &Run<'_>,
    part: Part,
    original: &ProjectDetails,
    copy: &ProjectDetails,
) -> Step<()> {
    let wanted = part.of(original);
    let found = part.of(copy);
    for name in BTreeSet::from_iter(wanted.keys().chain(found.keys())) {
        run.recover(copy_list(run, part, (original, name), wanted.get(name), found.get(name)).await)?;
    }
    Ok(())
}

async fn copy_list(
    run: &Run<'_>,
    part: Part,
    (original, environment): (&ProjectDetails, &str),
    wanted: Option<&Vec<String>>,
    found: Option<&Vec<String>>,
) -> Step<()> {
    let project = &original.project;
    let (suffix, layers) = match part {
        Part::Shares => ("shares", None),
        Part::Layers => ("layers", original.layers.get(environment)),
    };
    let item = Item::dependent(&format!("{FOLDER}{}/{environment}/{suffix}", path(project)));
    if wanted != found {
        run.check_unchanged(&item, found.map(Fingerprint::of).as_ref())?;
        if layers.into_iter().flatten().any(|layer| layer.is_lost) {
            let problem = "These layers are not copied, because one of them is missing or no longer shared.";
            return Err(Category::Failed
                .at(&item.path, problem, "Remove it at the source and run again.")
                .into());
        }
        if run.options.is_dry_run {
            return Ok(());
        }
        let request = part.request(
            environment,
            found.cloned().unwrap_or_default(),
            wanted.cloned().unwrap_or_default(),
        );
        let written = run.destination.in_mount(&project.mount).change_layers(&project.name, &request).await;
        written.map_err(|error| stop(error, &item.path))?;
    }
    run.record(&item, wanted.map(Fingerprint::of))
}
