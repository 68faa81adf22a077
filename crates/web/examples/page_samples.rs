//! Renders every sample page to `target/page`, along with the assets. View them with
//! `python3 -m http.server --directory target/page`.

#[path = "../tests/samples/mod.rs"]
mod samples;

use std::fs;
use std::io;
use std::path::Path;

use hyperion_vault_web::asset;

fn main() -> io::Result<()> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/page");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    for asset in asset::all() {
        write(&folder, asset.path.trim_start_matches('/'), asset.bytes)?;
    }
    let mut index = String::from("<!DOCTYPE html><title>Samples</title>");
    for sample in samples::all(&|text| text.to_owned()) {
        let html = sample.render().map_err(io::Error::other)?;
        let file = format!("{}.html", sample.name);
        write(&folder, &file, html.as_str().as_bytes())?;
        index += &format!("<p><a href=\"{file}\">{}</a> {} bytes</p>\n", sample.name, html.as_str().len());
    }
    write(&folder, "index.html", index.as_bytes())
}

fn write(folder: &Path, path: &str, bytes: &[u8]) -> io::Result<()> {
    let path = folder.join(path);
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    fs::write(path, bytes)
}
