//! Truncates, zeroes and flips each region of each file of a small node. Every case must end in full recovery or in a
//! refusal that names a file, and the offline check must predict which.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use hyperion_vault_raft::StartError;

use crate::files::*;
use crate::fixture::Rowset;

const SECTOR_BYTES: usize = 512;
/// Cases per file in the sample.
const SAMPLE: usize = 8;

#[derive(Debug, Clone, Copy)]
enum Corruption {
    Delete,
    Truncate(usize),
    ZeroSector(usize),
    FlipBit(usize),
}

impl Corruption {
    fn apply(self, path: &Path) {
        match self {
            Corruption::Delete => fs::remove_file(path).unwrap(),
            Corruption::Truncate(at) => edit(path, |bytes| bytes.truncate(at)),
            Corruption::ZeroSector(at) => {
                edit(path, |bytes| bytes[at..].iter_mut().take(SECTOR_BYTES).for_each(|byte| *byte = 0))
            }
            Corruption::FlipBit(at) => edit(path, |bytes| bytes[at] ^= 1 << (at % 8)),
        }
    }
}

/// A region is a sector, or a run of identical sectors. Each of the first 64 bytes of a file is also flipped.
fn corruptions(bytes: &[u8]) -> Vec<Corruption> {
    let mut regions: Vec<_> = (0..).step_by(SECTOR_BYTES).zip(bytes.chunks(SECTOR_BYTES)).collect();
    regions.dedup_by_key(|(_, sector)| *sector);
    let mut cases = vec![Corruption::Delete, Corruption::Truncate(bytes.len() - 1)];
    for (number, (start, sector)) in regions.into_iter().enumerate() {
        let used = sector.iter().rposition(|byte| *byte != 0).map_or(sector.len(), |last| last + 1);
        let flipped = start + number * 37 % used;
        cases.extend([
            Corruption::Truncate(start),
            Corruption::ZeroSector(start),
            Corruption::FlipBit(flipped),
        ]);
    }
    cases.extend((1..bytes.len().min(64)).map(Corruption::FlipBit));
    cases
}

/// Returns whether the node recovered.
async fn run_case(files: &Files, expected: &Rowset, path: &Path, corruption: Corruption) -> bool {
    let case = format!("{}: {corruption:?}", path.display());
    let copy = write_files(files);
    corruption.apply(&copy.path().join(path));
    let damaged = read_files(copy.path());
    let report = check_files(copy.path());
    assert!(read_files(copy.path()) == damaged, "{case}: the check changed a file");
    let result = recovered_rows(copy.path()).await;
    match &result {
        Ok(rows) => assert!(rows == expected, "{case}: rows were lost or changed"),
        // Every other file has a second copy.
        Err(StartError::DataDir(refusal)) if path == Path::new(LOG) => {
            assert!(refusal.to_string().contains("the Raft log"), "{case}: {refusal}");
        }
        Err(error) => panic!("{case}: {error}"),
    }
    assert_eq!(report.as_ref().is_ok_and(|report| report.is_complete), result.is_ok(), "{case}: {report:?}");
    result.is_ok()
}

#[expect(clippy::print_stdout, reason = "the counts are the result of the soak")]
async fn sweep(cases_per_file: usize) {
    let node = SmallNode::new().await;
    for (name, files) in [("killed", &node.killed), ("stopped", &node.stopped)] {
        for (path, bytes) in files.iter().filter(|(_, bytes)| !bytes.is_empty()) {
            let cases = corruptions(bytes);
            // Never a multiple of three, which would pick one kind of corruption only.
            let step = cases.len() / cases_per_file / 3 * 3 + 1;
            let mut outcomes = BTreeMap::<_, usize>::new();
            for corruption in cases.into_iter().step_by(step) {
                let recovered = run_case(files, &node.rows, path, corruption).await;
                *outcomes.entry(if recovered { "recovered" } else { "refused" }).or_default() += 1;
            }
            println!("{name} {}: {outcomes:?}", path.display());
        }
    }
}

#[tokio::test]
async fn sample_of_corruptions_ends_in_recovery_or_refusal() {
    sweep(SAMPLE).await;
}

#[tokio::test]
#[ignore = "takes minutes"]
async fn every_corruption_ends_in_recovery_or_refusal() {
    sweep(usize::MAX).await;
}
