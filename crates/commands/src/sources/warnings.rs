//! Tells the user when another command or machine would get other values from the same environment.

use hyperion_vault_core::shell::quote;

use super::Snapshot;
use super::resolver::{Reading, Recorded};
use crate::output::printable;
use crate::project::{Project, Setting};

impl Snapshot {
    /// `settings` are those that matter to the command.
    pub(crate) fn warnings(&self, settings: &[Setting]) -> Vec<String> {
        if self.sources.project.as_ref().is_some_and(|project| project.is_as_stored) {
            return Vec::new();
        }
        let plain = self.plan.environments.iter().filter(|it| it.reading == Reading::Plain);
        let mut warnings: Vec<_> = plain.filter_map(|it| self.left_out_of_record(it)).collect();
        match self.sources.project.as_deref().filter(|project| project.is_file()) {
            Some(file) => warnings.extend(self.unrecorded(file, settings)),
            // An invalid file is reported by the commands that use it.
            None => {
                if let Ok(Some(file)) = Project::find() {
                    warnings.extend(self.left_out_of_file(&file));
                    warnings.extend(self.unrecorded(&file, settings));
                }
            }
        }
        warnings.iter().map(|warning| printable(&format!("warning: {warning}"))).collect()
    }

    fn left_out_of_record(&self, plain: &Recorded) -> Option<String> {
        let layers = plain.layer_names();
        let layers = (!layers.is_empty()).then(|| format!("its layers ({})", layers.join(", ")));
        let expansion =
            (plain.record.expand && !self.sources.expand).then(|| "the expansion of references".to_owned());
        let left_out =
            layers.into_iter().chain(expansion).reduce(|one, other| format!("{one} and {other}"))?;
        Some(format!(
            "{} is read without {left_out}; for the whole environment, replace the name with the options --in {} --environment {}",
            plain.name,
            quote(&plain.project),
            plain.selection()
        ))
    }

    /// Checks the first layer, which holds the names that take the place of the project file.
    fn left_out_of_file(&self, file: &Project) -> Vec<String> {
        let names = self.plan.named.iter().take(1).flat_map(|layer| &layer.names);
        let warning = |name: &String| {
            let path = self.secrets.full_path(name);
            let environment = file.environment_at(&path)?;
            let left_out = match (file.has_other_sources(), file.expands() && !self.sources.expands(&path)) {
                (true, true) => "expansion and other sources",
                (true, false) => "other sources",
                (false, true) => "expansion",
                (false, false) => return None,
            };
            Some(format!(
                "{name} is read without the {left_out} of {}; to use that file with `run` or `env export`, pass -e {environment} instead",
                file.path.display()
            ))
        };
        names.filter_map(warning).collect()
    }

    fn unrecorded(&self, file: &Project, settings: &[Setting]) -> Vec<String> {
        let is_used = self.sources.project.as_ref().is_some_and(|project| project.is_file());
        let is_its_own = |it: &&Recorded| match is_used {
            true => it.reading == Reading::Chosen,
            false => file.full_path().as_ref() == Some(&it.project),
        };
        let Some(own) = self.plan.environments.iter().find(is_its_own) else { return Vec::new() };
        let missing = settings.iter().filter(|it| it.is_in_file(file) && !it.is_recorded(&own.record));
        missing.map(|setting| setting.unrecorded_warning(file, &own.project)).collect()
    }
}
