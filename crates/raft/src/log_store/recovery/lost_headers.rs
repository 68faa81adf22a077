//! Reconstructs lost segment headers. A group's checksum depends on its position in the stream, so a group verifies
//! only if its slot is given the right segment number.

use std::collections::{BTreeMap, BTreeSet};

use redb::StorageBackend;

use crate::fault::Fault;
use crate::log_store::group::{ALIGNMENT, ChecksumSeed, unverified_head};
use crate::log_store::segments::{Segments, segment_start};
use crate::log_store::stream::StreamReader;

/// Gives each slot without a header the highest number that verifies. A reused slot still holds groups of its earlier
/// segments, so lower numbers can verify too.
pub(super) fn identify_segments(
    storage: &dyn StorageBackend,
    seed: ChecksumSeed,
    segments: &mut Segments,
    first_groups: &mut BTreeMap<u64, u64>,
) -> Result<(), Fault> {
    let mut slots = Vec::new();
    for slot in segments.free_slots() {
        slots.push((*slot, plausible_numbers(storage, segments, *slot)?, None));
    }
    // Identifying one segment can complete a group that identifies another.
    let mut has_progressed = true;
    while std::mem::take(&mut has_progressed) {
        for (slot, plausible, assigned) in &mut slots {
            let successors = first_groups.keys().map(|number| number.saturating_add(1));
            let predecessors = first_groups.keys().map(|number| number.saturating_sub(1));
            let mut candidates = plausible.clone();
            candidates.extend(successors.chain(predecessors));
            candidates.retain(|number| Some(*number) > *assigned && !segments.contains(*number));
            for number in candidates.into_iter().rev() {
                let start = segment_start(number);
                let earlier = first_groups.values().copied().filter(|position| *position < start).max();
                let verify = |segments: &Segments| {
                    first_group(&mut StreamReader::new(storage, segments, seed), start, earlier)
                };
                if let Some(position) = segments.try_identify(*slot, number, verify)? {
                    if let Some(stale) = assigned.replace(number) {
                        first_groups.remove(&stale);
                    }
                    first_groups.insert(number, position);
                    has_progressed = true;
                    break;
                }
            }
        }
    }
    Ok(())
}

/// Segment numbers suggested by the groups in `slot`. Each group names the oldest segment in use, and all segments from
/// that one to its own fit in the file.
fn plausible_numbers(
    storage: &dyn StorageBackend,
    segments: &Segments,
    slot: u64,
) -> Result<BTreeSet<u64>, Fault> {
    let body = segments.read_slot(storage, slot)?;
    let heads = (0..body.len()).step_by(ALIGNMENT).filter_map(|offset| unverified_head(body.get(offset..)?));
    let oldest: BTreeSet<u64> = heads.map(|head| head.oldest_segment).collect();
    Ok(oldest.into_iter().flat_map(|oldest| oldest..oldest.saturating_add(segments.slot_count())).collect())
}

/// The first group boundary from `start` on, provided that an intact group overlaps the segment that begins there.
fn first_group(
    stream: &mut StreamReader<'_>,
    start: u64,
    earlier: Option<u64>,
) -> Result<Option<u64>, Fault> {
    let mut end = earlier.unwrap_or(start);
    while end < start
        && let Some((position, group)) = stream.next_group(end)?
        && position < start
    {
        end = position.saturating_add(group.bytes);
    }
    if end > start {
        return Ok(Some(end));
    }
    // Groups before the one found may be broken, so the boundary is the start: they then count as a gap.
    Ok(stream.search_segment(start)?.map(|_| start))
}
