//! JSON serialization for values that contain secrets.

use std::io;

use hyperion_vault_core::secret_buffer::SecretBuffer;
use serde::Serialize;
use zeroize::Zeroizing;

use crate::error::EngineError;

const INITIAL_BYTES: usize = 128;

/// Serializes a value without leaving copies of it in freed memory.
pub fn to_vec<T: Serialize + ?Sized>(value: &T) -> Result<Zeroizing<Vec<u8>>, EngineError> {
    let mut buffer = Writer(SecretBuffer::with_capacity(INITIAL_BYTES));
    serde_json::to_writer(&mut buffer, value).map_err(|error| EngineError::Internal(error.to_string()))?;
    Ok(buffer.0.finish())
}

/// Zeroizes a buffer faster than dropping it does.
pub fn discard(json: Zeroizing<Vec<u8>>) {
    drop(SecretBuffer::from(json));
}

/// `core` may not use `std::io`.
struct Writer(SecretBuffer);

impl io::Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
