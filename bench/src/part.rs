//! The parts of a run: each starts what it measures and ends it.

pub(crate) mod builds;
pub(crate) mod growth;
pub(crate) mod one_node;
pub(crate) mod peer;
pub(crate) mod three_nodes;
