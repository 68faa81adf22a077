//! Buffers chunks without leaving copies in freed memory.

use bytes::Bytes;
use hyperion_vault_core::secret_buffer::SecretBuffer;
use zeroize::Zeroize;

/// Appends a chunk, then wipes it if it is uniquely owned.
pub fn append(buffer: &mut SecretBuffer, chunk: Bytes) {
    buffer.extend_from_slice(&chunk);
    wipe(chunk);
}

/// Wipes the bytes if they are uniquely owned.
pub fn wipe(bytes: Bytes) {
    if let Ok(mut owned) = bytes.try_into_mut() {
        owned.as_mut().zeroize();
    }
}
