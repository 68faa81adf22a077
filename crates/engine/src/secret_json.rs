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

/// A buffer that zeroizes its old allocation when it grows.
struct SecretBuffer(Zeroizing<Vec<u8>>);

impl io::Write for SecretBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let needed = self.0.len() + bytes.len();
        if needed > self.0.capacity() {
            // One long string is followed by little else, and unused capacity must be zeroized too.
            let capacity = (needed + BUFFER_SPARE_BYTES).max(self.0.capacity() * 3 / 2);
            let mut larger = Zeroizing::new(Vec::with_capacity(capacity));
            larger.extend_from_slice(&self.0);
            self.0 = larger;
        }
        self.0.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
