//! Searches the index.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Group, Members, TokenIndex, TokenProfile};
use crate::identity::IdentityKind;
use crate::limits::TOKEN_ANCESTORS_MAX;
use crate::service_token::{Accessor, ServiceToken, TokenParent};
use crate::state::bearer::Bearer;
use crate::state::sealed::AsStored;
use crate::state::table::{identities, service_tokens};
use crate::state::{Rows, StateFault, login_source_exists};
use crate::time::Timestamp;

/// Service tokens with one profile and login role. They need not be valid, and some may be newer than the rows that were searched.
pub struct TokenGroup {
    pub profile: TokenProfile,
    members: Members,
    oldest: Timestamp,
}

impl TokenGroup {
    /// Mostly in order of issue, so the first few are no sample of the rest.
    pub fn accessors(&self) -> impl DoubleEndedIterator<Item = Accessor> + ExactSizeIterator {
        self.members.iter().copied()
    }

    pub fn tokens(&self, rows: &dyn Rows) -> impl Iterator<Item = Result<ServiceToken, StateFault>> {
        self.accessors().filter_map(move |accessor| service_tokens::get(rows, &accessor).transpose())
    }

    /// Whether one of the tokens may have outlived its entity, or the auth method or login role that issued it. Reads at
    /// most one token, and ignores its ancestors.
    pub fn may_lack_source(&self, rows: &dyn Rows, now: Timestamp) -> Result<bool, StateFault> {
        if let Some(entity) = self.profile.entity
            && !identities::contains(rows, IdentityKind::Entity, entity)?
        {
            return Ok(true);
        }
        if !self.profile.is_login {
            return Ok(false);
        }
        let Some(mut token) = self.tokens(&AsStored(rows)).next().transpose()? else { return Ok(false) };
        // A role that was deleted and created again is the source of the later tokens only.
        token.grant.created_at = self.oldest;
        Ok(!login_source_exists(rows, &Bearer::Service(Box::new(token)), now)?)
    }
}

/// Every service token of one state, each in one group.
#[derive(Default)]
pub struct TokenGroups {
    groups: Vec<TokenGroup>,
    /// For each token that has children, the position of its group.
    parents: BTreeMap<u128, Option<usize>>,
}

impl TokenGroups {
    /// Scans the table if the rows have no index. A view loses its index when a token is removed, so call this early.
    pub fn read(rows: &dyn Rows) -> Result<TokenGroups, StateFault> {
        let kept = rows.token_index().or_else(|| rows.without_keys()?.token_index());
        let index = kept.map_or_else(|| TokenIndex::build(rows).map(Arc::new), Ok)?;
        let mut groups = Vec::with_capacity(index.by_profile.len());
        let mut ungrouped = vec![&index.ungrouped];
        for (encoded, Group { members, oldest }) in &index.by_profile {
            match minicbor::decode(encoded) {
                Ok(profile) => {
                    groups.push(TokenGroup { profile, members: Arc::clone(members), oldest: *oldest })
                }
                Err(_) => ungrouped.push(members),
            }
        }
        for accessor in ungrouped.into_iter().flat_map(|members| members.iter()) {
            if let Some(token) = service_tokens::get(&AsStored(rows), accessor)? {
                let members = Arc::new([*accessor].into());
                groups.push(TokenGroup {
                    profile: TokenProfile::of(&token.grant),
                    members,
                    oldest: token.grant.created_at,
                });
            }
        }
        Ok(TokenGroups { parents: locate_parents(&groups), groups })
    }

    pub fn iter(&self) -> impl Iterator<Item = &TokenGroup> {
        self.groups.iter()
    }

    /// Reads the tokens whose profile is selected.
    pub fn tokens(
        &self,
        rows: &dyn Rows,
        is_selected: impl Fn(&TokenProfile) -> bool,
    ) -> impl Iterator<Item = Result<ServiceToken, StateFault>> {
        self.iter().filter(move |group| is_selected(&group.profile)).flat_map(move |group| group.tokens(rows))
    }

    /// Iterates over the profile of a group, and those of the service tokens from which it descends, the oldest last.
    pub fn lineage<'a>(&'a self, group: &'a TokenGroup) -> impl Iterator<Item = &'a TokenProfile> {
        let parent = |child: &&'a TokenProfile| {
            let position = (*self.parents.get(&service_parent(child)?)?)?;
            Some(&self.groups.get(position)?.profile)
        };
        std::iter::successors(Some(&group.profile), parent).take(TOKEN_ANCESTORS_MAX + 1)
    }

    /// Iterates over the groups whose profile is selected, and those of their descendants.
    pub fn with_descendants(
        &self,
        is_selected: impl Fn(&TokenProfile) -> bool,
    ) -> impl Iterator<Item = &TokenGroup> {
        self.iter().filter(move |group| self.lineage(group).any(&is_selected))
    }
}

/// Numbers are much quicker to compare than bytes.
fn as_number(accessor: Accessor) -> u128 {
    u128::from_be_bytes(*accessor.as_bytes())
}

fn service_parent(profile: &TokenProfile) -> Option<u128> {
    if let Some(TokenParent::Service(accessor)) = profile.parent { Some(as_number(accessor)) } else { None }
}

fn locate_parents(groups: &[TokenGroup]) -> BTreeMap<u128, Option<usize>> {
    let named = groups.iter().filter_map(|group| service_parent(&group.profile));
    let mut parents = BTreeMap::from_iter(named.map(|accessor| (accessor, None)));
    if parents.is_empty() {
        return parents;
    }
    for (position, group) in groups.iter().enumerate() {
        for accessor in group.members.iter() {
            if let Some(found) = parents.get_mut(&as_number(*accessor)) {
                *found = Some(position);
            }
        }
    }
    parents
}
