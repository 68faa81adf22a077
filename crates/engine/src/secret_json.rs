//! JSON serialization for values that contain secrets.

use std::io;

use serde::Serialize;
use zeroize::Zeroizing;

use crate::error::EngineError;

const BUFFER_SPARE_BYTES: usize = 128;

/// Serializes a value without leaving copies of it in freed memory.
pub fn to_vec<T: Serialize + ?Sized>(value: &T) -> Result<Zeroizing<Vec<u8>>, EngineError> {
    let mut buffer = SecretBuffer(Zeroizing::new(Vec::with_capacity(BUFFER_SPARE_BYTES)));
    serde_json::to_writer(&mut buffer, value).map_err(|error| EngineError::Internal(error.to_string()))?;
    Ok(buffer.0)
}

/// Zeroizes a buffer faster than dropping it: `Zeroizing` wipes spare capacity in bulk, but elements one by one.
pub fn discard(mut json: Zeroizing<Vec<u8>>) {
    json.clear();
}

/// A buffer that zeroizes its old allocation when it grows.
struct SecretBuffer(Zeroizing<Vec<u8>>);

impl SecretBuffer {
    #[cold]
    fn grow(&mut self, needed: usize) {
        // One long string is followed by little else, and unused capacity must be zeroized too.
        let capacity = (needed + BUFFER_SPARE_BYTES).max(self.0.capacity() * 3 / 2);
        let mut larger = Zeroizing::new(Vec::with_capacity(capacity));
        larger.extend_from_slice(&self.0);
        discard(std::mem::replace(&mut self.0, larger));
    }
}

impl io::Write for SecretBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() > self.0.capacity() - self.0.len() {
            self.grow(self.0.len() + bytes.len());
        }
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
