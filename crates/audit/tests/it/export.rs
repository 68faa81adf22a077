//! An export has every record of its period, and verification notices whatever is taken from it.

use hyperion_vault_api::time::rfc3339;
use hyperion_vault_audit::{AuditLog, LineSelection, LogGap, LogReader};
use hyperion_vault_audit_format::export::{
    EXPORT_FORMAT, ExportFault, ExportLine, FileKind, file_kind, verify_export,
};
use hyperion_vault_core::time::Timestamp;
use hyperion_vault_crypto::sha256;
use hyperion_vault_fixtures::clock::{MockClock, START_MS};
use tempfile::TempDir;

use crate::fixture::{batch_read_event, read_event, small_segments};

fn at(secs: u64) -> Timestamp {
    Timestamp::from_unix_ms(START_MS + secs * 1_000)
}

/// Writes one record at each of the times.
async fn log_at(times: &[u64]) -> (TempDir, AuditLog) {
    let directory = tempfile::tempdir().unwrap();
    let clock = MockClock::new();
    let log = AuditLog::open(small_segments(directory.path()), clock.clone(), 1).unwrap();
    for secs in times {
        clock.set(at(*secs).as_unix_ms());
        log.append(read_event(&format!("at-{secs}"))).await.unwrap();
    }
    (directory, log)
}

fn text(line: &ExportLine) -> String {
    serde_json::to_string(line).unwrap()
}

/// Builds an export of seconds 30 to 60 without its last line. Each part is a node and its first and last record.
async fn unsealed(log: &AuditLog, nodes: &[u64], parts: &[(u64, u64, u64)]) -> Vec<String> {
    let since = rfc3339(at(30));
    let until = rfc3339(at(60));
    let mut lines =
        vec![text(&ExportLine::Start { format: EXPORT_FORMAT, since, until, nodes: nodes.to_vec() })];
    for (node, first, last) in parts.iter().copied() {
        lines.push(text(&ExportLine::Node { node, first, last }));
        lines.extend(log.lines(first, last, LineSelection::All).await.unwrap().lines);
    }
    lines
}

fn sealed(mut lines: Vec<String>) -> Vec<String> {
    let sha256 = hex::encode(sha256(&[join(&lines).as_bytes()]));
    lines.push(text(&ExportLine::End { sha256 }));
    lines
}

fn join(lines: &[String]) -> String {
    lines.join("\n") + "\n"
}

fn fault(lines: &[String]) -> ExportFault {
    verify_export(join(lines).as_bytes()).unwrap_err().fault
}

const TIMES: [u64; 9] = [0, 10, 20, 30, 40, 50, 60, 70, 80];

#[tokio::test]
async fn encloses_the_period() {
    for (times, since, until, expected) in [
        (&TIMES[..], 30, Some(60), (3, 7, 60)),
        (&TIMES, 31, Some(32), (4, 5, 32)),
        (&TIMES, 0, None, (1, 9, 80)),
        (&TIMES, 75, Some(99), (8, 9, 80)),
        (&[50, 60], 10, Some(20), (1, 1, 20)),
        // The clock was set back across the start, and later across the end.
        (&[0, 10, 35, 20, 40, 65, 55, 70, 80], 30, Some(60), (2, 8, 60)),
    ] {
        let (_directory, log) = log_at(times).await;
        let found = log.enclose(at(since), until.map(at)).await.unwrap();
        let (first, last, until) = expected;
        assert_eq!(
            (found.first, found.last, found.until_ms),
            (first, last, at(until).as_unix_ms()),
            "{times:?}"
        );
    }
}

#[tokio::test]
async fn pages_join_without_a_gap() {
    let (_directory, log) = log_at(&[]).await;
    let name = "n".repeat(500);
    for _ in 0..20 {
        log.append(batch_read_event(&[(name.as_str(), Some(1)); 100])).await.unwrap();
    }
    let mut pages = Vec::new();
    let mut next = Some(2);
    while let Some(first) = next {
        let page = log.lines(first, 19, LineSelection::All).await.unwrap();
        next = page.next;
        pages.push(page.lines);
    }
    let numbers =
        pages.iter().flatten().map(|line| hyperion_vault_audit::check(line.as_bytes()).unwrap().seq);
    assert!(pages.len() > 1 && numbers.eq(2..=19));
}

#[tokio::test]
async fn notices_any_changed_removed_or_repeated_line() {
    let (_directory, log) = log_at(&TIMES).await;
    let lines = sealed(unsealed(&log, &[1, 2], &[(1, 3, 7), (2, 1, 8)]).await);
    let export = verify_export(join(&lines).as_bytes()).unwrap();
    assert_eq!(Vec::from_iter(export.nodes.iter().map(|node| (node.id, node.records))), [(1, 3), (2, 3)]);
    for index in 0..lines.len() {
        let mut edited = lines.clone();
        edited[index] = edited[index].replacen('2', "3", 1);
        let mut removed = lines.clone();
        removed.remove(index);
        let mut repeated = lines.clone();
        repeated.insert(index, lines[index].clone());
        for changed in [edited, removed, repeated, lines[..index].to_vec(), lines[index + 1..].to_vec()] {
            assert!(changed == lines || verify_export(join(&changed).as_bytes()).is_err(), "{changed:#?}");
        }
    }
}

#[tokio::test]
async fn a_new_checksum_hides_no_cut() {
    let (_directory, log) = log_at(&TIMES).await;
    let cut = async |nodes: &[u64], part| fault(&sealed(unsealed(&log, nodes, &[part]).await));
    assert!(matches!(cut(&[1], (1, 4, 7)).await, ExportFault::LateStart { node: 1, .. }));
    assert!(matches!(cut(&[1], (1, 3, 6)).await, ExportFault::EarlyEnd { node: 1 }));
    assert!(matches!(cut(&[1, 2], (1, 3, 7)).await, ExportFault::MissingNode(2)));
    let mut lines = unsealed(&log, &[1], &[(1, 3, 7)]).await;
    lines.remove(4);
    assert!(matches!(fault(&sealed(lines)), ExportFault::MissingRecord { node: 1, seq: 5 }));
}

#[tokio::test]
async fn accepts_the_file_as_people_save_it() {
    let (_directory, log) = log_at(&TIMES).await;
    let file = join(&sealed(unsealed(&log, &[1], &[(1, 3, 7)]).await));
    let original = verify_export(file.as_bytes()).unwrap();
    let windows = format!("\u{feff}{}", file.replace('\n', "\r\n"));
    for saved in [
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        windows.clone().into_bytes(),
        file.trim_end().as_bytes().to_vec(),
        format!("\n{file}\n \n").into_bytes(),
    ] {
        assert_eq!(file_kind(saved.as_slice()).unwrap(), FileKind::Export);
        assert_eq!(verify_export(saved.as_slice()).unwrap(), original);
    }
}

#[tokio::test]
async fn a_log_that_lost_a_hash_is_no_search_output() {
    let (_directory, log) = log_at(&TIMES).await;
    let mut lines = log.lines(1, 3, LineSelection::All).await.unwrap().lines;
    for index in 0..lines.len() {
        assert_eq!(file_kind(join(&lines).as_bytes()).unwrap(), FileKind::Log);
        lines[index] = format!("{}}}", lines[index].split_once(r#","prev""#).unwrap().0);
    }
    assert_eq!(file_kind(join(&lines).as_bytes()).unwrap(), FileKind::SearchOutput);
}

#[tokio::test]
async fn a_reader_finds_a_gap_whichever_lines_it_gets() {
    let (_directory, log) = log_at(&TIMES).await;
    let gap = async |selection| {
        let mut reader = LogReader::new(1, 2, 9);
        while let Some(first) = reader.next_page {
            let page = log.lines(first, reader.last, selection).await.unwrap();
            assert_eq!(page.lines.is_empty(), selection == LineSelection::Evidence);
            let stretches = if page.lines.is_empty() { page.stretches } else { Vec::new() };
            reader.add_page(&page.lines, stretches, page.next);
        }
        reader.finish()
    };
    assert_eq!([gap(LineSelection::All).await, gap(LineSelection::Evidence).await], [None; 2]);
    for file in std::fs::read_dir(log.path().parent().unwrap()).unwrap().map(|file| file.unwrap().path()) {
        if let Some(text) = std::fs::read_to_string(&file).ok().filter(|text| text.contains("at-40")) {
            std::fs::write(&file, text.replace("at-40", "at-41")).unwrap();
        }
    }
    let damaged = Some(LogGap::Damaged { node: 1, first: 5, last: 5 });
    assert_eq!([gap(LineSelection::All).await, gap(LineSelection::Evidence).await], [damaged; 2]);
}
