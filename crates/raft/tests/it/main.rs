//! Integration tests of the public API.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

mod cluster;
mod compaction;
mod corruption_sweep;
mod crash_images;
mod damage;
mod data_dir;
mod files;
mod fixture;
mod groups;
mod growth;
mod node;
mod recording_disk;
mod restart;
mod scrub;
