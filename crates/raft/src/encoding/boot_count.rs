//! Encoding of the boot counter in format 1 logs.

use minicbor::{Decode, Encode};

use super::Stored;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct BootCount {
    #[n(0)]
    pub(crate) count: u64,
}

impl Stored for BootCount {
    type Record = BootCount;
    const NAME: &'static str = "starts";
    const KIND: u32 = 7;

    fn to_record(&self) -> BootCount {
        *self
    }

    fn from_record(record: BootCount) -> Result<BootCount, &'static str> {
        Ok(record)
    }
}
