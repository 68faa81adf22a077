//! Invariants shared by the dotenv and properties targets.

use hyperion_vault_formats::{Entries, InputFormat, OutputFormat, WriteError, read, write};

/// Uses `input` both as a value and as a file. Either must survive a round trip.
pub(crate) fn check(input: &[u8], reader: InputFormat, writer: OutputFormat<'_>) -> bool {
    let mut single = Entries::default();
    single.insert("KEY", String::from_utf8_lossy(input).into_owned().into()).unwrap();
    assert_round_trip(&single, reader, writer);

    let lines = 1..=1 + input.iter().filter(|byte| matches!(byte, b'\n' | b'\r')).count();
    let result = read(input, Some(reader));
    match &result {
        Ok(entries) => {
            assert!(entries.iter().all(|(_, entry)| lines.contains(&entry.line().unwrap())));
            assert_round_trip(entries, reader, writer);
        }
        Err(error) => assert!(error.line.is_none_or(|line| lines.contains(&line)), "{error}"),
    }
    result.is_ok()
}

/// Returns each seed file as is, and as UTF-16 with CRLF line endings.
pub(crate) fn seeds(target: &str) -> Vec<Vec<u8>> {
    let encodings = |file: Vec<u8>| {
        let text = format!("\u{feff}{}", str::from_utf8(&file).unwrap().replace('\n', "\r\n"));
        [file, text.encode_utf16().flat_map(u16::to_le_bytes).collect()]
    };
    crate::corpus::seed_files(target).into_iter().flat_map(encodings).collect()
}

fn assert_round_trip(entries: &Entries, reader: InputFormat, writer: OutputFormat<'_>) {
    let written = match write(entries, writer) {
        Err(WriteError::NotAVariable { .. } | WriteError::ZeroByte { .. }) => return,
        written => written.unwrap(),
    };
    let reread = read(written.text.as_bytes(), Some(reader)).expect("rejected the writer's output");
    assert_eq!(pairs(&reread), pairs(entries));
}

fn pairs(entries: &Entries) -> Vec<(&str, &str)> {
    entries.iter().map(|(key, entry)| (key, entry.text())).collect()
}
