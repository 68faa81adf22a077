//! Imports the variables of one Doppler config.

use super::collector::{Collector, path};
use super::{Import, Reason};
use crate::read::{ReadOptions, parse};
use crate::read_error::ReadError;

pub(super) fn read(text: &str) -> Result<Import, ReadError> {
    let mut variables = parse(text, &ReadOptions::default())?.entries;
    let builtin_keys = ["DOPPLER_PROJECT", "DOPPLER_ENVIRONMENT", "DOPPLER_CONFIG"];
    let [project, environment, config] = builtin_keys.map(|key| variables.remove(key));
    let secret_path = match (&project, &config) {
        (Some(project), Some(config)) => path(project.text(), config.text()),
        _ => String::new(),
    };
    let mut collector = Collector::default();
    for (key, _) in
        builtin_keys.into_iter().zip([project, environment, config]).filter(|(_, entry)| entry.is_some())
    {
        collector.skip(&secret_path, Some(key), Reason::ToolMetadata)?;
    }
    collector.add(secret_path, variables)?;
    Ok(collector.finish())
}
