//! Puts large futures on the heap without copying them.

use std::pin::Pin;

/// Like `Box::pin(make())`, which would copy a request's future from the stack: 10 KB, nearly all uninitialized.
pub fn pin_in_place<F>(make: impl FnOnce() -> F) -> Pin<Box<F>> {
    // The optimizer lets a call return its result straight into the allocation, but doesn't do so for inlined code.
    #[inline(never)]
    fn call<F>(make: impl FnOnce() -> F) -> F {
        make()
    }
    Box::into_pin(Box::write(Box::new_uninit(), call(make)))
}
