//! Lists the ACLs that templated policies can produce when some of their values are not known yet.

use std::collections::BTreeSet;
use std::sync::Arc;

use hyperion_vault_core::identity::ResolvedEntity;
use hyperion_vault_core::policy::{Acl, Placeholder, TemplateValues};

use super::{TemplatedRules, mount_accessor};
use crate::error::AppError;
use crate::ports::View;
use crate::state::grants::GrantVerifier;

/// Stands for any value that does not occur in the paths.
const OTHER_VALUE: &str = "(another value)";

/// What a review leaves open.
pub struct Unknowns<'a> {
    /// Whether a placeholder can have other values than the entity's.
    pub is_open: &'a dyn Fn(&Placeholder, Option<&str>) -> bool,
    /// Only values that make a rule match one of these are of interest.
    pub paths: &'a [String],
}

pub struct Variant {
    /// Placeholders and their values. The remaining open placeholders have values that match none of the paths.
    pub values: Vec<(String, String)>,
    pub acl: Arc<Acl>,
}

impl TemplatedRules {
    /// Returns at most one variant for each rule and path. The first has no `values`.
    pub(in crate::access::authentication) fn variants(
        &self,
        entity: Option<&ResolvedEntity>,
        unknowns: &Unknowns<'_>,
        view: &View,
        grants: &GrantVerifier,
    ) -> Result<Vec<Variant>, AppError> {
        let mut open = BTreeSet::new();
        let mut known = Vec::new();
        for placeholder in &self.placeholders {
            let accessor =
                placeholder.mount_path().map(|path| mount_accessor(path, view, grants)).transpose()?;
            let value = entity.and_then(|entity| placeholder.value(entity, accessor.flatten().as_deref()));
            if (unknowns.is_open)(placeholder, value.as_deref()) {
                open.insert(placeholder);
            } else {
                known.extend(value.map(|value| (placeholder, value)));
            }
        }
        let known: TemplateValues<'_> = known.iter().map(|(each, value)| (*each, value.as_str())).collect();
        let mut choices = BTreeSet::from([TemplateValues::new()]);
        for policy in self.rules.own.iter().chain(&self.rules.inherited) {
            for mut values in unknowns.paths.iter().flat_map(|path| policy.values_matching(path, &known)) {
                values.retain(|placeholder, _| open.contains(placeholder));
                choices.insert(values);
            }
        }
        let variants = choices.into_iter().map(|chosen| {
            let values = chosen.iter().map(|(each, value)| (each.to_string(), (*value).to_owned())).collect();
            let all = open.iter().map(|each| (*each, OTHER_VALUE)).chain(known.clone()).chain(chosen);
            Variant { values, acl: self.rules.compile(&all.collect()) }
        });
        Ok(variants.collect())
    }
}
