//! The archive that holds a backup for Vault's clients.

use std::io::{self, Read, Write};

use flate2::Compression;
use flate2::read::{GzDecoder, GzEncoder};
use hyperion_vault_backup_format::{ArchiveReader, ArchiveWriter};

/// Also compresses `input` first, because gzip hides the tar headers from the fuzzer's mutations.
pub fn check(input: &[u8]) -> bool {
    assert_eq!(unpack(&pack(input)).unwrap(), input);
    let compressed = read(GzEncoder::new(input, Compression::none())).unwrap();
    let Some(file) = [input, compressed.as_slice()].into_iter().find(|file| unpack(file).is_ok()) else {
        return false;
    };
    assert!(unpack(&file[..file.len() - 1]).is_err(), "accepted a truncated file");
    assert!(unpack(&file.repeat(2)).is_err(), "accepted trailing data");
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    let file = pack(b"{}\n");
    vec![read(GzDecoder::new(file.as_slice())).unwrap(), file]
}

fn pack(content: &[u8]) -> Vec<u8> {
    let mut writer = ArchiveWriter::new(Vec::new());
    writer.write_all(content).unwrap();
    writer.finish().unwrap()
}

fn unpack(file: &[u8]) -> io::Result<Vec<u8>> {
    read(ArchiveReader::new(file))
}

fn read(mut input: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.read_to_end(&mut bytes)?;
    Ok(bytes)
}
