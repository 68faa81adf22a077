//! Imports the variables of one Doppler config.

use super::collector::{Collector, path};
use super::{Import, Reason};
use crate::read::entries;
use crate::read_error::ReadError;

pub(super) fn read(text: &str) -> Result<Import, ReadError> {
    let mut variables = entries(text, None)?;
    let own = ["DOPPLER_PROJECT", "DOPPLER_ENVIRONMENT", "DOPPLER_CONFIG"];
    let [project, environment, config] = own.map(|key| variables.remove(key));
    let place = match (&project, &config) {
        (Some(project), Some(config)) => path(project.text(), config.text()),
        _ => String::new(),
    };
    let mut collector = Collector::default();
    for (key, _) in own.into_iter().zip([project, environment, config]).filter(|(_, entry)| entry.is_some()) {
        collector.leave_out(&place, Some(key), Reason::OfTheTool);
    }
    collector.add(place, variables);
    Ok(collector.finish())
}
