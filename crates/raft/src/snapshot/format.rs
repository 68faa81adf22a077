//! The snapshot file format. All integers are little-endian.
//!
//! ```text
//! header   8 bytes of magic, u32 format version, u32 length of meta, meta (a stored record)
//! row      u8 1, u32 length of key, u32 length of value, key, value     (ascending by key)
//! trailer  u8 0, u64 number of rows, 32 bytes SHA-256 of all preceding bytes
//! ```

use std::io::{self, Read, Write};

use aws_lc_rs::digest::{Context, SHA256};
use hyperion_vault_core::state::RawRow;

use crate::encoding::{DamagedRow, Stored, verify_row};
use crate::types::SnapshotMeta;

const MAGIC_BYTES: usize = 8;
const MAGIC: [u8; MAGIC_BYTES] = *b"hv-snap\n";
pub(super) const SNAPSHOT_FORMAT: u32 = 1;
const ROW_TAG: u8 = 1;
const TRAILER_TAG: u8 = 0;
const DIGEST_BYTES: usize = 32;

/// These limits stop a corrupt length from exhausting memory.
const KEY_BYTES_MAX: usize = 64 * 1024;
const VALUE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Metadata needs a few hundred bytes per member.
const META_BYTES_MAX: usize = 1024 * 1024;
/// Lengths are read before any checksum covers them, so a buffer grows only as its data arrives.
const READ_BYTES_MAX: usize = 64 * 1024;

/// An error reading a snapshot.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FormatError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("not a snapshot file")]
    Foreign,
    #[error("snapshot format {0} is newer than the supported format {SNAPSHOT_FORMAT}")]
    Newer(u32),
    #[error("damaged snapshot: {0}")]
    Damaged(&'static str),
    #[error("{0}")]
    Row(DamagedRow),
}

/// Writes a snapshot row by row.
pub(super) struct SnapshotWriter<W> {
    out: W,
    digest: Context,
    rows: u64,
}

impl<W: Write> SnapshotWriter<W> {
    pub(super) fn begin(out: W, meta: &SnapshotMeta) -> io::Result<SnapshotWriter<W>> {
        let mut writer = SnapshotWriter { out, digest: Context::new(&SHA256), rows: 0 };
        let meta = meta.store(0).map_err(io::Error::other)?;
        writer.write(&MAGIC)?;
        writer.write(&SNAPSHOT_FORMAT.to_le_bytes())?;
        writer.write(&length(&meta)?)?;
        writer.write(&meta)?;
        Ok(writer)
    }

    pub(super) fn row(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        self.write(&[ROW_TAG])?;
        self.write(&length(key)?)?;
        self.write(&length(value)?)?;
        self.write(key)?;
        self.write(value)?;
        self.rows = self.rows.saturating_add(1);
        Ok(())
    }

    pub(super) fn finish(mut self) -> io::Result<W> {
        self.write(&[TRAILER_TAG])?;
        self.write(&self.rows.to_le_bytes())?;
        let digest = self.digest.finish();
        self.out.write_all(digest.as_ref())?;
        self.out.flush()?;
        Ok(self.out)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.digest.update(bytes);
        self.out.write_all(bytes)
    }
}

fn length(bytes: &[u8]) -> io::Result<[u8; 4]> {
    let length = u32::try_from(bytes.len()).map_err(|_| io::Error::other("snapshot field exceeds 4 GiB"))?;
    Ok(length.to_le_bytes())
}

/// Reads a snapshot row by row. The digest is verified only after the last row.
pub(crate) struct SnapshotReader<R> {
    input: R,
    digest: Context,
    meta: SnapshotMeta,
    rows: u64,
    last_key: Option<Vec<u8>>,
}

impl<R: Read> SnapshotReader<R> {
    pub(super) fn begin(mut input: R) -> Result<SnapshotReader<R>, FormatError> {
        let mut digest = Context::new(&SHA256);
        let magic: [u8; MAGIC_BYTES] =
            read_array(&mut input, &mut digest).map_err(|_| FormatError::Foreign)?;
        if magic != MAGIC {
            return Err(FormatError::Foreign);
        }
        let version = u32::from_le_bytes(read_array(&mut input, &mut digest)?);
        if version > SNAPSHOT_FORMAT {
            return Err(FormatError::Newer(version));
        }
        let length = read_length(&mut input, &mut digest, META_BYTES_MAX)?;
        let meta = read_bytes(&mut input, &mut digest, length)?;
        let meta = SnapshotMeta::load(&meta, 0).map_err(|damaged| FormatError::Damaged(damaged.reason))?;
        Ok(SnapshotReader { input, digest, meta, rows: 0, last_key: None })
    }

    pub(super) fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// Visits every row, then checks the trailer and that nothing follows it.
    pub(super) fn for_each_row<E: From<FormatError>>(
        mut self,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        while let Some((key, value)) = self.next_row()? {
            visit(&key, &value)?;
            self.last_key = Some(key);
        }
        Ok(self.finish()?)
    }

    /// Verifies about `bytes` more. Returns `None` once the whole file is verified.
    pub(crate) fn verify_part(mut self, mut bytes: usize) -> Result<Option<Self>, FormatError> {
        while bytes > 0 {
            let Some((key, value)) = self.next_row()? else { return self.finish().map(|()| None) };
            bytes = bytes.saturating_sub(key.len()).saturating_sub(value.len());
            self.last_key = Some(key);
        }
        Ok(Some(self))
    }

    fn next_row(&mut self) -> Result<Option<RawRow>, FormatError> {
        let input = &mut self.input;
        let digest = &mut self.digest;
        match read_array(input, digest)? {
            [TRAILER_TAG] => return Ok(None),
            [ROW_TAG] => {}
            _ => return Err(FormatError::Damaged("unknown tag")),
        }
        let key_length = read_length(input, digest, KEY_BYTES_MAX)?;
        let value_length = read_length(input, digest, VALUE_BYTES_MAX)?;
        let key = read_bytes(input, digest, key_length)?;
        let value = read_bytes(input, digest, value_length)?;
        if self.last_key.as_ref().is_some_and(|last| *last >= key) {
            return Err(FormatError::Damaged("rows out of order"));
        }
        // The file's digest doesn't reveal a row that was already damaged when the snapshot was written.
        verify_row(&key, &value).map_err(FormatError::Row)?;
        self.rows = self.rows.saturating_add(1);
        Ok(Some((key, value)))
    }

    fn finish(mut self) -> Result<(), FormatError> {
        let rows = u64::from_le_bytes(read_array(&mut self.input, &mut self.digest)?);
        if rows != self.rows {
            return Err(FormatError::Damaged("rows are missing"));
        }
        let computed = self.digest.finish();
        let mut stored = [0; DIGEST_BYTES];
        read_exact(&mut self.input, &mut stored)?;
        if stored.as_slice() != computed.as_ref() {
            return Err(FormatError::Damaged("checksum mismatch"));
        }
        match self.input.read(&mut [0])? {
            0 => Ok(()),
            _ => Err(FormatError::Damaged("trailing bytes")),
        }
    }
}

fn read_exact(input: &mut impl Read, bytes: &mut [u8]) -> Result<(), FormatError> {
    input.read_exact(bytes).map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof => FormatError::Damaged("unexpected end of file"),
        _ => FormatError::Io(error),
    })
}

fn read_array<const N: usize>(input: &mut impl Read, digest: &mut Context) -> Result<[u8; N], FormatError> {
    let mut bytes = [0; N];
    read_exact(input, &mut bytes)?;
    digest.update(&bytes);
    Ok(bytes)
}

fn read_bytes(input: &mut impl Read, digest: &mut Context, length: usize) -> Result<Vec<u8>, FormatError> {
    let mut bytes = Vec::new();
    while bytes.len() < length {
        let filled = bytes.len();
        bytes.resize(length.min(filled.saturating_add(READ_BYTES_MAX)), 0);
        read_exact(input, bytes.get_mut(filled..).unwrap_or_default())?;
    }
    digest.update(&bytes);
    Ok(bytes)
}

fn read_length(input: &mut impl Read, digest: &mut Context, max: usize) -> Result<usize, FormatError> {
    let length = usize::try_from(u32::from_le_bytes(read_array(input, digest)?)).unwrap_or(usize::MAX);
    if length <= max { Ok(length) } else { Err(FormatError::Damaged("length out of bounds")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct SmallReads<'a>(&'a [u8]);

    impl Read for SmallReads<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            assert!(buffer.len() <= READ_BYTES_MAX, "allocated {} bytes ahead of the data", buffer.len());
            self.0.read(buffer)
        }
    }

    #[test]
    fn buffer_grows_only_as_its_data_arrives() {
        let data = b"abc".repeat(50_000);
        let read = |length| read_bytes(&mut SmallReads(&data), &mut Context::new(&SHA256), length);
        assert_eq!(read(data.len()).unwrap(), data);
        assert!(matches!(read(VALUE_BYTES_MAX), Err(FormatError::Damaged(_))));
    }
}
