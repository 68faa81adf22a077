//! A backup inside a gzipped tar archive, which is what Vault's clients expect of a snapshot.
//!
//! A tar header states the size of its file, so a streamed backup is split into `backup.jsonl.00000000` and following
//! parts. The last file is `SHA256SUMS.sealed`, without which Vault's Go client reports an incomplete download. It holds
//! the checksum of the joined parts. The backup's own MAC authenticates them.
//!
//! The reader accepts only these files, in this order.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};

use flate2::Compression;
use flate2::bufread::GzDecoder;
use flate2::write::GzEncoder;
use sha2::{Digest, Sha256};
use tar::{Builder, EntryType, Header};

const BLOCK_BYTES: usize = 512;
const PART_BYTES_MAX: usize = 256 * 1024;
const END_OF_ARCHIVE: [u8; 2 * BLOCK_BYTES] = [0; 2 * BLOCK_BYTES];
const GZIP_FIRST_BYTE: u8 = 0x1f;
const BACKUP_NAME: &str = "backup.jsonl";
const CHECKSUM_NAME: &str = "SHA256SUMS.sealed";
/// The first file in a snapshot of Vault or OpenBao.
const VAULT_FIRST_NAME: &[u8] = b"meta.json";

/// Why a compressed file is not a usable snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    #[error(
        "this is a snapshot of HashiCorp Vault or OpenBao, which only they can decrypt; restore it there, then copy \
         the data with `hyperion-vault migrate`"
    )]
    FromVault,
    #[error("the file is compressed, but is not a hyperion-vault snapshot; decompress it first")]
    Foreign,
    #[error("the snapshot is truncated; use a complete copy")]
    Truncated,
    #[error("the snapshot is damaged or was repacked; use an unchanged copy")]
    Damaged,
}

impl From<ArchiveError> for io::Error {
    fn from(error: ArchiveError) -> io::Error {
        io::Error::other(error)
    }
}

/// Packs the bytes written to it. Without [`ArchiveWriter::finish`], the output is not a valid gzip file.
pub struct ArchiveWriter<W> {
    out: W,
    /// Doesn't own `out`, because it completes the archive when it is dropped.
    tar: Builder<GzEncoder<Vec<u8>>>,
    part: Vec<u8>,
    parts: u64,
    digest: Sha256,
}

impl<W: Write> ArchiveWriter<W> {
    pub fn new(out: W) -> ArchiveWriter<W> {
        let tar = Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        ArchiveWriter { out, tar, part: Vec::new(), parts: 0, digest: Sha256::new() }
    }

    /// Marks the archive as complete.
    pub fn finish(mut self) -> io::Result<W> {
        self.write_part()?;
        let checksum = checksum_line(&self.digest);
        self.write_file(CHECKSUM_NAME, checksum.as_bytes())?;
        self.out.write_all(&self.tar.into_inner()?.finish()?)?;
        self.out.flush()?;
        Ok(self.out)
    }

    fn write_part(&mut self) -> io::Result<()> {
        let part = std::mem::take(&mut self.part);
        self.digest.update(&part);
        self.write_file(&part_name(self.parts), &part)?;
        self.parts += 1;
        Ok(())
    }

    fn write_file(&mut self, name: &str, content: &[u8]) -> io::Result<()> {
        self.tar.append(&header(name, content.len())?, content)?;
        self.out.write_all(&std::mem::take(self.tar.get_mut().get_mut()))
    }
}

impl<W: Write> Write for ArchiveWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.part.len() == PART_BYTES_MAX {
            self.write_part()?;
        }
        self.part.write(bytes.get(..PART_BYTES_MAX - self.part.len()).unwrap_or(bytes))
    }

    /// Leaves an incomplete part in the buffer.
    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Unpacks an archive, and reports the end of the input only after verifying all of it. An I/O error that is due to the
/// content wraps an [`ArchiveError`].
pub struct ArchiveReader<R> {
    gzip: GzDecoder<R>,
    part: io::Cursor<Vec<u8>>,
    parts: u64,
    digest: Sha256,
    is_complete: bool,
}

impl<R: BufRead> ArchiveReader<R> {
    pub fn new(input: R) -> ArchiveReader<R> {
        let gzip = GzDecoder::new(input);
        ArchiveReader {
            gzip,
            part: io::Cursor::default(),
            parts: 0,
            digest: Sha256::new(),
            is_complete: false,
        }
    }

    fn read_file(&mut self) -> io::Result<()> {
        let found = self.read_bytes(BLOCK_BYTES)?;
        let found = Header::from_byte_slice(&found);
        let name = found.path_bytes();
        if self.parts == 0 && !name.starts_with(BACKUP_NAME.as_bytes()) {
            let is_from_vault = name == VAULT_FIRST_NAME;
            return Err(if is_from_vault { ArchiveError::FromVault } else { ArchiveError::Foreign }.into());
        }
        let size = file_size(found).ok_or(ArchiveError::Damaged)?;
        let content = self.read_bytes(size)?;
        self.skip_expected(&vec![0; size.next_multiple_of(BLOCK_BYTES) - size])?;
        if name == CHECKSUM_NAME.as_bytes() {
            return self.read_end(&content);
        }
        require(name == part_name(self.parts).as_bytes())?;
        self.digest.update(&content);
        self.part = io::Cursor::new(content);
        self.parts += 1;
        Ok(())
    }

    fn read_end(&mut self, checksum: &[u8]) -> io::Result<()> {
        require(checksum == checksum_line(&self.digest).as_bytes())?;
        self.skip_expected(&END_OF_ARCHIVE)?;
        // This read also verifies the gzip trailer.
        require(self.gzip.read(&mut [0])? == 0)?;
        require(self.gzip.get_mut().fill_buf()?.is_empty())?;
        self.is_complete = true;
        Ok(())
    }

    fn skip_expected(&mut self, expected: &[u8]) -> io::Result<()> {
        require(self.read_bytes(expected.len())? == expected)
    }

    fn read_bytes(&mut self, count: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; count];
        self.gzip.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}

impl<R: BufRead> Read for ArchiveReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while !self.is_complete && self.part.fill_buf()?.is_empty() {
            self.read_file().map_err(|error| match error.kind() {
                ErrorKind::UnexpectedEof => ArchiveError::Truncated.into(),
                ErrorKind::InvalidInput | ErrorKind::InvalidData => ArchiveError::Damaged.into(),
                _ => error,
            })?;
        }
        self.part.read(buffer)
    }
}

/// A backup file in either form.
pub(crate) enum Input<R> {
    Plain(R),
    Archive(Box<BufReader<ArchiveReader<R>>>),
}

impl<R: BufRead> Input<R> {
    pub(crate) fn detect(mut input: R) -> io::Result<Input<R>> {
        if input.fill_buf()?.first() == Some(&GZIP_FIRST_BYTE) {
            return Ok(Input::Archive(Box::new(BufReader::new(ArchiveReader::new(input)))));
        }
        Ok(Input::Plain(input))
    }

    pub(crate) fn unpacked(&mut self) -> &mut dyn BufRead {
        match self {
            Input::Plain(input) => input,
            Input::Archive(input) => input,
        }
    }
}

fn require(is_intact: bool) -> io::Result<()> {
    if is_intact { Ok(()) } else { Err(ArchiveError::Damaged.into()) }
}

fn part_name(index: u64) -> String {
    format!("{BACKUP_NAME}.{index:08}")
}

fn checksum_line(digest: &Sha256) -> String {
    format!("{}  {BACKUP_NAME}\n", hex::encode(digest.clone().finalize()))
}

fn header(name: &str, size: usize) -> io::Result<Header> {
    let mut header = Header::new_ustar();
    header.set_path(name)?;
    header.set_entry_type(EntryType::Regular);
    header.set_mode(0o600);
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(size as u64);
    header.set_cksum();
    Ok(header)
}

/// Returns `None` if the header is damaged, or its file is larger than any that the writer produces.
fn file_size(header: &Header) -> Option<usize> {
    let mut recomputed = header.clone();
    recomputed.set_cksum();
    let is_intact = header.cksum().ok()? == recomputed.cksum().ok()?;
    usize::try_from(header.entry_size().ok()?).ok().filter(|size| is_intact && *size <= PART_BYTES_MAX)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing)]
mod tests {
    use super::*;

    fn pack(content: &[u8]) -> Vec<u8> {
        let mut writer = ArchiveWriter::new(Vec::new());
        writer.write_all(content).unwrap();
        writer.finish().unwrap()
    }

    fn unpack(file: &[u8]) -> Result<Vec<u8>, ArchiveError> {
        let mut content = Vec::new();
        let read = ArchiveReader::new(file).read_to_end(&mut content);
        read.map(|_| content).map_err(|error| error.downcast().unwrap())
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    #[test]
    fn round_trips_at_block_and_part_boundaries() {
        for size in [0, 1, BLOCK_BYTES, PART_BYTES_MAX, 2 * PART_BYTES_MAX + 1] {
            let content: Vec<u8> = (0..251).cycle().take(size).collect();
            assert!(unpack(&pack(&content)).unwrap() == content, "{size}");
        }
    }

    #[test]
    fn rejects_every_truncation_and_trailing_data() {
        let file = pack(b"backup");
        for length in 0..file.len() {
            assert_eq!(unpack(&file[..length]), Err(ArchiveError::Truncated), "{length}");
        }
        assert_eq!(unpack(&file.repeat(2)), Err(ArchiveError::Damaged));
    }

    #[test]
    fn abandoned_archive_is_not_valid_gzip() {
        let mut file = Vec::new();
        ArchiveWriter::new(&mut file).write_all(&vec![7; PART_BYTES_MAX + 1]).unwrap();
        assert!(GzDecoder::new(file.as_slice()).read_to_end(&mut Vec::new()).is_err());
    }

    #[test]
    fn rejects_a_change_in_any_block() {
        let mut tar = Vec::new();
        GzDecoder::new(pack(b"backup").as_slice()).read_to_end(&mut tar).unwrap();
        for position in (0..tar.len()).step_by(BLOCK_BYTES / 2).skip(1) {
            let mut changed = tar.clone();
            changed[position] ^= 1;
            assert_eq!(unpack(&gzip(&changed)), Err(ArchiveError::Damaged), "{position}");
        }
    }

    #[test]
    fn rejects_other_archives_and_oversized_parts() {
        assert_eq!(unpack(&gzip(header("meta.json", 1).unwrap().as_bytes())), Err(ArchiveError::FromVault));
        assert_eq!(unpack(&gzip(header("notes.txt", 1).unwrap().as_bytes())), Err(ArchiveError::Foreign));
        let oversized = header(&part_name(0), PART_BYTES_MAX + 1).unwrap();
        assert_eq!(unpack(&gzip(oversized.as_bytes())), Err(ArchiveError::Damaged));
    }

    #[test]
    fn reads_archive_of_release_0_8() {
        assert_eq!(unpack(include_bytes!("../tests/vectors/archive.tar.gz")).unwrap(), b"backup");
    }
}
