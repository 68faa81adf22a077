//! Prints the OpenAPI document. `cargo xtask fix` writes it to `docs/openapi.json`.

use std::io::Write;

fn main() -> std::io::Result<()> {
    let document = hyperion_vault_native::openapi::document(env!("CARGO_PKG_VERSION"));
    let mut out = std::io::stdout().lock();
    serde_json::to_writer_pretty(&mut out, &document)?;
    out.write_all(b"\n")
}
