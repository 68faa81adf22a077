//! Tests of the merging and encoding of rows.

#![allow(clippy::unwrap_used, clippy::panic)]

use proptest::prelude::*;

use super::*;
use crate::record::Disclosed;

const NOW: Timestamp = Timestamp::from_unix_ms(1_000_000);

fn span(ms: u64) -> Span {
    Span::at(Stamp { time: Timestamp::from_unix_ms(ms), node: 1, seq: ms })
}

fn sighting(version: u64, ms: u64) -> Row {
    let parts = vec![(Seen::Version(version), span(ms))];
    Row::Sighting(Sighting { reader: Reader::Token("t".into()), what: Disclosed::Secret("s".into()), parts })
}

fn merged(rows: impl IntoIterator<Item = Row>) -> Row {
    let merge = |mut all: Row, row| {
        all.merge(row, NOW);
        all
    };
    rows.into_iter().reduce(merge).unwrap()
}

proptest! {
    #[test]
    fn a_bounded_sighting_covers_every_read(reads in prop::collection::vec((1..60_u64, 0..999_u64), 1..80)) {
        let row = merged(reads.iter().map(|(version, ms)| sighting(*version, *ms)));
        prop_assert_eq!(&merged([row.clone(), row.clone()]), &row);
        let Row::Sighting(Sighting { parts, .. }) = row else { panic!() };
        prop_assert!(parts.len() <= ITEMS_MAX + 1);
        for (version, ms) in reads {
            let covers = |(seen, known): &(Seen, Span)| {
                [Seen::Version(version), Seen::Unspecified].contains(seen) && known.union(span(ms)) == *known
            };
            prop_assert!(parts.iter().any(covers));
        }
    }
}

#[test]
fn tokenless_readers_are_bounded() {
    let read = |ms: u64| {
        let reading = Reading { reader: Reader::Tokenless(Some(ms.to_string())), version: 1, span: span(ms) };
        Row::Reads("s".into(), span(ms), vec![reading])
    };
    let Row::Reads(_, _, mut readers) = merged((1..=100).map(read)) else { panic!() };
    let others = Reading { reader: Reader::Tokenless(None), version: 1, span: span(1).union(span(84)) };
    assert_eq!(readers.pop(), Some(others));
    assert_eq!(readers.len(), ITEMS_MAX);
}

#[test]
fn a_read_after_a_rewind_replaces_one_from_the_future() {
    let read = |version, ms| {
        Row::Reading("s".into(), Reading { reader: Reader::EndedTokens, version, span: span(ms) })
    };
    assert_eq!(merged([read(1, 9_000_000_000), read(2, 5)]), read(2, 5));
}

#[test]
fn encoding_is_stable() {
    let bytes = minicbor::to_vec(sighting(7, 2)).unwrap();
    assert_eq!(hex::encode(bytes), "8204818382028161748200816173818282008107828302010283020102");
}
