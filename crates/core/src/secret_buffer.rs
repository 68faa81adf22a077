//! A growable buffer for secrets.
//!
//! `Vec` and `String` free their old allocation without wiping it when they grow, and `Zeroizing` can't prevent that.

use std::ops::Deref;
use std::{fmt, mem};

use zeroize::{Zeroize, Zeroizing};

/// One long value is often followed by little else, and unused capacity must be zeroized too.
const SPARE_BYTES: usize = 128;

/// Bytes or text that leave no copy in freed memory, whether the buffer grows or is dropped.
#[derive(Default)]
pub struct SecretBuffer<T: Storage = Vec<u8>>(Zeroizing<T>);

/// What a [`SecretBuffer`] needs of `Vec<u8>` and `String`.
pub trait Storage: Default + Zeroize + Deref + AsRef<[u8]> {
    fn with_capacity(bytes: usize) -> Self;
    fn capacity(&self) -> usize;
    fn append(&mut self, more: &Self::Target);
    fn clear(&mut self);
}

impl<T: Storage> SecretBuffer<T> {
    #[must_use]
    pub fn with_capacity(bytes: usize) -> Self {
        SecretBuffer(Zeroizing::new(T::with_capacity(bytes)))
    }

    #[must_use]
    pub fn finish(mut self) -> Zeroizing<T> {
        mem::take(&mut self.0)
    }

    #[inline]
    fn append(&mut self, more: &T::Target, more_bytes: usize) {
        let needed = self.as_ref().len() + more_bytes;
        if needed > self.0.capacity() {
            self.grow(needed);
        }
        self.0.append(more);
    }

    #[cold]
    fn grow(&mut self, needed: usize) {
        let mut larger = Self::with_capacity((needed + SPARE_BYTES).max(self.0.capacity() * 3 / 2));
        larger.0.append(&self.0);
        *self = larger;
    }
}

impl SecretBuffer<Vec<u8>> {
    #[inline]
    pub fn extend_from_slice(&mut self, more: &[u8]) {
        self.append(more, more.len());
    }
}

impl SecretBuffer<String> {
    pub fn push_str(&mut self, more: &str) {
        self.append(more, more.len());
    }

    pub fn push(&mut self, character: char) {
        self.push_str(character.encode_utf8(&mut [0; 4]));
    }
}

impl fmt::Write for SecretBuffer<String> {
    fn write_str(&mut self, more: &str) -> fmt::Result {
        self.push_str(more);
        Ok(())
    }
}

impl<T: Storage> From<Zeroizing<T>> for SecretBuffer<T> {
    fn from(contents: Zeroizing<T>) -> Self {
        SecretBuffer(contents)
    }
}

impl<T: Storage> Deref for SecretBuffer<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T: Storage> AsRef<[u8]> for SecretBuffer<T> {
    fn as_ref(&self) -> &[u8] {
        T::as_ref(&self.0)
    }
}

impl<T: Storage> Drop for SecretBuffer<T> {
    fn drop(&mut self) {
        // `Zeroizing` wipes spare capacity in bulk, but elements one by one.
        self.0.clear();
    }
}

impl Storage for Vec<u8> {
    #[inline]
    fn with_capacity(bytes: usize) -> Self {
        Vec::with_capacity(bytes)
    }

    #[inline]
    fn capacity(&self) -> usize {
        Vec::capacity(self)
    }

    #[inline]
    fn append(&mut self, more: &[u8]) {
        self.extend_from_slice(more);
    }

    #[inline]
    fn clear(&mut self) {
        Vec::clear(self);
    }
}

impl Storage for String {
    #[inline]
    fn with_capacity(bytes: usize) -> Self {
        String::with_capacity(bytes)
    }

    #[inline]
    fn capacity(&self) -> usize {
        String::capacity(self)
    }

    #[inline]
    fn append(&mut self, more: &str) {
        self.push_str(more);
    }

    #[inline]
    fn clear(&mut self) {
        String::clear(self);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_its_contents_when_it_grows() {
        let mut text = SecretBuffer::<String>::default();
        let mut bytes = SecretBuffer::<Vec<u8>>::with_capacity(1);
        for _ in 0..1_000 {
            text.push('ü');
            bytes.extend_from_slice("ü".as_bytes());
        }
        assert_eq!(*text.finish(), "ü".repeat(1_000));
        assert_eq!(*bytes.finish(), "ü".repeat(1_000).as_bytes());
    }

    #[test]
    fn a_buffer_of_the_right_size_does_not_move() {
        let mut text = SecretBuffer::<String>::with_capacity(4);
        let start = text.as_ptr();
        text.push_str("four");
        assert_eq!(text.finish().as_ptr(), start);
    }
}
