//! Writes an OCI image layout as one archive, with an additional `manifest.json` for older Docker versions.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Context;
use serde_json::{Value, json};

use crate::package::release::Release;
use crate::package::staging::{Staging, compress};
use crate::package::tool;

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

pub(super) struct Layout<'a> {
    release: &'a Release<'a>,
    staging: Staging<'a>,
}

/// A content-addressed file.
struct Blob {
    kind: &'static str,
    digest: String,
    size_bytes: u64,
}

pub(super) struct Layer {
    blob: Blob,
    /// Digest of the uncompressed archive.
    pub(super) uncompressed_digest: String,
    pub(super) description: &'static str,
}

impl<'a> Layout<'a> {
    pub(super) fn new(release: &'a Release<'a>) -> anyhow::Result<Layout<'a>> {
        Ok(Layout { release, staging: Staging::new(release, "image-layout")? })
    }

    /// Adds the staged files as a layer, owned by `owner`.
    pub(super) fn layer(
        &self,
        staged: &Staging,
        owner: u32,
        description: &'static str,
    ) -> anyhow::Result<Layer> {
        let archive = self.staging.path("layer.tar")?;
        staged.archive(&archive, owner)?;
        let uncompressed_digest = format!("sha256:{}", sha256(&archive)?);
        Ok(Layer {
            blob: self.blob(LAYER, &compress(&archive, self.release.is_quick)?)?,
            uncompressed_digest,
            description,
        })
    }

    /// Writes the configuration and manifests, then archives the image as `file`.
    pub(super) fn finish(&self, config: &Value, layers: &[Layer], file: &Path) -> anyhow::Result<()> {
        let version = Release::VERSION;
        let config = self.document(CONFIG, config)?;
        let references: Vec<_> = layers.iter().map(|layer| layer.blob.reference()).collect();
        let manifest = self.document(
            MANIFEST,
            &json!({"schemaVersion": 2, "mediaType": MANIFEST, "config": config.reference(), "layers": references}),
        )?;
        let index = json!({"schemaVersion": 2, "manifests": [{
            "mediaType": manifest.kind, "digest": manifest.digest, "size": manifest.size_bytes,
            "annotations": {
                "org.opencontainers.image.ref.name": version,
                "io.containerd.image.name": format!("docker.io/library/hyperion-vault:{version}"),
            },
        }]});
        self.write("index.json", &index)?;
        self.write("oci-layout", &json!({"imageLayoutVersion": "1.0.0"}))?;
        let paths: Vec<_> = layers.iter().map(|layer| layer.blob.path()).collect();
        let docker = json!([{
            "Config": config.path(), "RepoTags": [format!("hyperion-vault:{version}")], "Layers": paths,
        }]);
        self.write("manifest.json", &docker)?;
        self.staging.make_world_readable()?;
        self.staging.archive(file, 0)
    }

    fn write(&self, path: &str, document: &Value) -> anyhow::Result<()> {
        self.staging.write(path, document.to_string())
    }

    fn document(&self, kind: &'static str, document: &Value) -> anyhow::Result<Blob> {
        self.write("document", document)?;
        self.blob(kind, &self.staging.path("document")?)
    }

    /// Moves `file` to its content-addressed path.
    fn blob(&self, kind: &'static str, file: &Path) -> anyhow::Result<Blob> {
        let digest = format!("sha256:{}", sha256(file)?);
        let blob = Blob { kind, digest, size_bytes: fs::metadata(file)?.len() };
        fs::rename(file, self.staging.path(&blob.path())?)?;
        Ok(blob)
    }
}

impl Blob {
    fn reference(&self) -> Value {
        json!({"mediaType": self.kind, "digest": self.digest, "size": self.size_bytes})
    }

    /// Returns the path relative to the layout's root.
    fn path(&self) -> String {
        format!("blobs/{}", self.digest.replace(':', "/"))
    }
}

fn sha256(file: &Path) -> anyhow::Result<String> {
    let sum = tool::output(Command::new("sha256sum").arg("--").arg(file))?;
    Ok(sum.split_whitespace().next().context("sha256sum produced no output")?.to_owned())
}
