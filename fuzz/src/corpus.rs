//! Reads seed files and fills the fuzzer's corpus.

use std::fs;
use std::path::Path;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Writes `seeds` to the directory that cargo-fuzz passes to `target`.
pub fn write_seeds(target: &str, seeds: &[Vec<u8>]) {
    let directory = Path::new(ROOT).join("corpus").join(target);
    fs::create_dir_all(&directory).unwrap();
    for (number, seed) in seeds.iter().enumerate() {
        fs::write(directory.join(format!("seed-{number}")), seed).unwrap();
    }
}

/// Reads the files in `seeds` whose names start with `prefix`.
pub(crate) fn seed_files(prefix: &str) -> Vec<Vec<u8>> {
    read_files("seeds", prefix)
}

/// Decodes the `raft` test vectors whose names start with `prefix`.
pub(crate) fn raft_vectors(prefix: &str) -> Vec<Vec<u8>> {
    let files = read_files("../crates/raft/tests/vectors", prefix);
    files.iter().map(|file| hex::decode(file.trim_ascii()).unwrap()).collect()
}

fn read_files(directory: &str, prefix: &str) -> Vec<Vec<u8>> {
    let files = fs::read_dir(Path::new(ROOT).join(directory)).unwrap().map(Result::unwrap);
    let files = files.filter(|file| file.file_name().to_string_lossy().starts_with(prefix));
    files.map(|file| fs::read(file.path()).unwrap()).collect()
}
