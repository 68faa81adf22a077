//! Encoding of the cluster lineage ID.

use minicbor::{Decode, Encode};

use super::Stored;
use crate::identity::LineageId;

#[derive(Debug, Encode, Decode)]
pub(crate) struct LineageIdRecord {
    #[n(0)]
    lineage_id: LineageId,
}

impl Stored for LineageId {
    type Record = LineageIdRecord;
    const NAME: &'static str = "lineage";
    const KIND: u32 = 8;

    fn to_record(&self) -> LineageIdRecord {
        LineageIdRecord { lineage_id: *self }
    }

    fn from_record(record: LineageIdRecord) -> Result<LineageId, &'static str> {
        Ok(record.lineage_id)
    }
}
