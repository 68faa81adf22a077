//! Selects and reads the secrets of `run` and `secret export`.

mod assignment;
mod certificate;
mod file;
mod inherited;
mod lease;
mod references;
mod secrets;
mod template;
mod values;

use std::collections::{BTreeSet, HashSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Args;
use hyperion_vault_api::client::Client;
use hyperion_vault_core::full_path::FullPath;
use hyperion_vault_core::name::SecretName;
use hyperion_vault_formats::Entries;
use sha2::{Digest, Sha256};

pub(crate) use self::assignment::{Assignment, check_variable_name};
pub(crate) use self::certificate::CertificateSource;
pub(crate) use self::file::FileSource;
use self::inherited::ReadLayers;
pub(crate) use self::lease::{LeaseSource, has_leased_aws_keys};
use self::secrets::Secrets;
pub(crate) use self::secrets::{Version, Versions};
pub(crate) use self::values::{Naming, Value, Values};
use crate::change_waiter::Selection;
use crate::collection::{Collection, ReadError};
use crate::failure::UsageError;
use crate::output::{printable, report_error};
use crate::project::{self, Project};
use crate::remote::MountRemote;

/// The options that `run` and `secret export` share.
#[derive(Args)]
pub(crate) struct SourceArgs {
    /// Environment of the project, such as prod; other options add to it [default: the one in the project file]
    #[arg(short, long, value_name = "NAME", value_parser = project::parse_selection)]
    environment: Option<String>,
    /// Name or full path of a project, to use instead of a project file
    #[arg(long = "in", value_name = "PROJECT", conflicts_with = "project")]
    in_project: Option<String>,
    /// Add a folder or map as a layer (repeatable); later layers override earlier ones
    #[arg(long, value_name = "FOLDER|MAP")]
    layer: Vec<String>,
    /// Replace `${NAME}` and `${SECRET#FIELD}` in values; only the sources of this command can be referenced
    #[arg(long)]
    expand: bool,
    /// Allow references to this folder or secret without including it (repeatable); implies --expand
    #[arg(long, value_name = "FOLDER|SECRET")]
    expand_from: Vec<String>,
    /// Set a variable to a text with references, such as 'URL=postgres://${DB_USERNAME}:${DB_PASSWORD}@db/shop' (repeatable)
    #[arg(long, value_name = "NAME=TEXT", value_parser = assignment::parse_template)]
    template: Vec<(String, String)>,
    /// Project file [default: the nearest .hyperion-vault.toml, if no secrets are named]
    #[arg(long, value_name = "FILE")]
    project: Option<PathBuf>,
    /// Only print the source of each variable, without values
    #[arg(long)]
    pub(crate) show_sources: bool,
}

/// The sources in a command's own options.
#[derive(Default)]
pub(crate) struct Named<'a> {
    /// A single layer.
    pub(crate) all: &'a [String],
    pub(crate) assignments: &'a [Assignment],
    /// `None` for an export, which skips the files and personal overrides of the project.
    pub(crate) files: Option<&'a [FileSource]>,
    pub(crate) leases: &'a [LeaseSource],
    pub(crate) certificates: &'a [CertificateSource],
    pub(crate) skips_personal: bool,
}

impl Named<'_> {
    fn assignments(&self) -> impl Iterator<Item = &Assignment> {
        let files = self.files.unwrap_or_default().iter();
        self.assignments.iter().chain(files.filter_map(|file| file.assignment.as_ref()))
    }

    fn is_empty(&self) -> bool {
        self.all.is_empty()
            && self.assignments().next().is_none()
            && self.leases.is_empty()
            && self.certificates.is_empty()
    }
}

impl SourceArgs {
    /// Combines the options with the project file, which may also select the vault and mount. `required` lists the
    /// arguments that name secrets, for the error if there are none.
    pub(crate) fn select(
        &self,
        named: &Named<'_>,
        remote: &MountRemote,
        required: &str,
    ) -> anyhow::Result<(Sources, MountRemote)> {
        let project = match &self.project {
            Some(path) => Some(Project::read(path)?),
            None if self.in_project.is_some() => {
                self.in_project.as_ref().map(|name| Project::named(name, remote)).transpose()?
            }
            None if self.environment.is_some() => Some(Project::require()?),
            // A file in the working directory must not change the meaning of a complete command.
            None if !(named.is_empty()
                && self.layer.is_empty()
                && (self.template.is_empty() || self.expand_from.is_empty())) =>
            {
                if named.all.is_empty() {
                    project::warn_if_replaced();
                } else {
                    project::warn_if_incomplete(named.all, self.expand);
                }
                project::warn_if_bypassed(&remote.connection);
                None
            }
            None => Some(Project::find()?.ok_or_else(|| {
                UsageError(format!(
                    "no secrets selected; pass {required}, or create {} with `hyperion-vault init`",
                    project::FILE_NAME
                ))
            })?),
        };
        let (mut sources, remote) = match project {
            Some(mut project) => {
                if named.files.is_none() {
                    project = project.without_files();
                }
                project.choose(self.environment.as_deref())?;
                if !named.skips_personal {
                    project.follow_renames_at(remote)?;
                }
                from_project(&project, remote, named)?
            }
            None => (Sources::from_collections(named.all, named.files.is_some()), remote.clone()),
        };
        sources.layers.extend(self.layer.iter().map(|name| Layer::new(name, Selector::CommandLine)));
        sources.assignments.extend(named.assignments().map(|given| (given.clone(), Selector::CommandLine)));
        sources.files.extend(named.files.unwrap_or_default().iter().map(|file| file.name.clone()));
        sources.files.extend(named.certificates.iter().flat_map(CertificateSource::variables));
        sources.certificates = named.certificates.to_vec();
        sources.leases.retain(|from_file| named.leases.iter().all(|given| given.name != from_file.name));
        sources.leases.extend_from_slice(named.leases);
        sources.expand_from.extend_from_slice(&self.expand_from);
        sources.templates.clone_from(&self.template);
        sources.expand |= self.expand || !self.expand_from.is_empty();
        Ok((sources, remote))
    }
}

/// Also reports what the file selects, because the user may not have read it.
fn from_project(
    project: &Project,
    remote: &MountRemote,
    named: &Named<'_>,
) -> anyhow::Result<(Sources, MountRemote)> {
    let remote = project.apply_to(remote)?;
    let is_run = named.files.is_some();
    let mut sources =
        if named.skips_personal { Sources::shared(project)? } else { Sources::of_project(project)? };
    let vault = match (remote.connection.vault(), &project.vault) {
        (Some(vault), _) => format!(" in vault {vault}"),
        (None, Some(vault)) => {
            format!(" (--address or the token in the environment overrides vault {vault})")
        }
        (None, None) => String::new(),
    };
    let leases = sources.leases.iter().map(|lease| lease.path.as_str());
    let names = sources.names().into_iter().chain(leases).collect::<Vec<_>>().join(", ");
    report_error(&printable(&format!("{} selects {names}{vault}", project.path.display())));
    if !sources.personal.is_empty() {
        let names = sources.personal.iter().map(|(name, _)| name).collect::<Vec<_>>().join(", ");
        report_error(&format!("{} your personal {names}", if is_run { "using" } else { "not exporting" }));
    }
    // An export may be committed or deployed.
    if !is_run {
        sources.personal = Arc::default();
    }
    Ok((sources, remote))
}

/// Where a source was named.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Selector {
    CommandLine,
    ProjectFile,
}

/// Folders and maps of equal precedence, whose variables must not clash.
#[derive(Clone)]
struct Layer {
    names: Vec<String>,
    selector: Selector,
    /// Whether an environment among them brings the layers that its project records.
    inherits: bool,
}

impl Layer {
    fn new(name: &str, selector: Selector) -> Layer {
        Layer { names: vec![name.to_owned()], selector, inherits: true }
    }
}

/// The secrets to read, and how to combine them.
#[derive(Clone, Default)]
pub(crate) struct Sources {
    /// In order of increasing precedence.
    layers: Vec<Layer>,
    /// These override all layers.
    assignments: Vec<(Assignment, Selector)>,
    /// These override what the project file selects, but not the command line.
    personal: Arc<Entries>,
    /// Variables and their texts, which override assignments and are always expanded.
    templates: Vec<(String, String)>,
    /// Whether stored values are expanded.
    expand: bool,
    expand_from: Vec<String>,
    /// Only `run` takes these. [`Sources::read`] leaves their variables empty.
    pub(crate) leases: Vec<LeaseSource>,
    /// As with leases, [`Sources::read`] leaves their variables empty.
    pub(crate) certificates: Vec<CertificateSource>,
    /// The variables whose values `run` passes in files.
    pub(crate) files: BTreeSet<String>,
    /// The maximum age of the cache that the project file asks for.
    pub(crate) cache_secs: Option<u64>,
    /// The layers' values, before expansion, as of [`Sources::remember`].
    previous: Arc<Vec<Value>>,
}

/// The result of one read.
pub(crate) struct Snapshot {
    secrets: Secrets,
    layers: ReadLayers,
    /// An error if the secrets cannot be combined, for example because of a clash or an invalid reference.
    pub(crate) values: anyhow::Result<Values>,
    /// Whether any secret was read through temporary access.
    pub(crate) is_temporary: bool,
}

impl Sources {
    pub(crate) fn of_project(project: &Project) -> anyhow::Result<Sources> {
        Ok(Sources { personal: Arc::new(project.personal()?), ..Sources::shared(project)? })
    }

    /// Selects what everyone in the project gets.
    pub(crate) fn shared(project: &Project) -> anyhow::Result<Sources> {
        let assignments = project.env.iter().chain(&project.files);
        Ok(Sources {
            layers: project.layers()?.iter().map(|name| Layer::new(name, Selector::ProjectFile)).collect(),
            files: project.files.iter().map(|file| file.name.clone()).collect(),
            assignments: assignments.map(|given| (given.clone(), Selector::ProjectFile)).collect(),
            cache_secs: project.cache_secs(),
            expand: project.expand || !project.expand_from.is_empty(),
            expand_from: project.expand_from.clone(),
            leases: project.leases.clone(),
            // A file must not supply values, or it could send a secret to any address in a URL.
            templates: Vec::new(),
            ..Sources::default()
        })
    }

    /// Selects folders and maps as a single layer.
    fn from_collections(names: &[String], inherits: bool) -> Sources {
        let layer = Layer { names: names.to_vec(), selector: Selector::CommandLine, inherits };
        Sources { layers: vec![layer], ..Sources::default() }
    }

    /// Returns every source but the leases, which covers every secret that can be referenced. A name that ends in `/` is a folder, and
    /// any other name may be a secret or a folder.
    pub(crate) fn names(&self) -> Vec<&str> {
        let assigned = self.assignments.iter().map(|(assignment, _)| &assignment.secret);
        let names = self.layer_names().chain(assigned).chain(&self.expand_from);
        let mut seen = HashSet::new();
        names.map(String::as_str).filter(|name| seen.insert(*name)).collect()
    }

    /// Returns the folders and maps in order of increasing precedence.
    pub(crate) fn layer_names(&self) -> impl Iterator<Item = &String> {
        self.layers.iter().flat_map(|layer| &layer.names)
    }

    pub(crate) async fn read(mut self, client: Client, naming: Naming) -> Result<Snapshot, ReadError> {
        let is_temporary = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_temporary);
        let client = client.on_temporary_read(move || flag.store(true, Ordering::Relaxed));
        let mut secrets = Secrets::new(&client);
        for (assignment, _) in &self.assignments {
            assignment.read(&client, &mut secrets).await?;
        }
        let layers = inherited::read(&client, &self.layers, &mut secrets).await?;
        self.layers.clone_from(&layers.merged);
        let certificates = self.certificates.iter().flat_map(|certificate| certificate.values([""; 3]));
        let leased = self.leases.iter().flat_map(|lease| lease.values(None)).chain(certificates).collect();
        let values = match Values::combine(&self, &mut secrets, naming, leased) {
            Ok(values) => references::read_and_expand(values, &self, &mut secrets, &client).await?,
            failure => failure,
        };
        Ok(Snapshot { secrets, layers, values, is_temporary: is_temporary.load(Ordering::Relaxed) })
    }

    /// Records which names are folders, to avoid resolving them on every poll, and the values to keep if their secrets
    /// disappear from those folders.
    pub(crate) fn remember(&mut self, snapshot: &mut Snapshot) -> anyhow::Result<()> {
        let read = snapshot.as_read(self);
        self.previous = Arc::new(Values::from_layers(&read, &mut snapshot.secrets, Naming::Variables)?.list);
        self.layers.clone_from(&snapshot.layers.named);
        Ok(())
    }

    pub(crate) fn without_memory(&self) -> Sources {
        Sources { previous: Arc::default(), ..self.clone() }
    }

    /// Describes everything that decides which stored values are read, and which checks they must pass.
    pub(crate) fn identity(&self) -> serde_json::Value {
        let Sources {
            layers,
            assignments,
            personal,
            templates,
            expand,
            expand_from,
            files,
            leases: _,
            certificates: _,
            cache_secs: _,
            previous: _,
        } = self;
        let layers: Vec<_> = layers.iter().map(|layer| (&layer.names, layer.selector as u8)).collect();
        let assignments: Vec<_> = assignments
            .iter()
            .map(|(given, selector)| (&given.name, given.source(), *selector as u8))
            .collect();
        let shared = serde_json::json!([layers, assignments, templates, expand, expand_from, files]);
        let personal: Vec<_> =
            personal.iter().map(|(name, entry)| (name, hex::encode(Sha256::digest(entry.text())))).collect();
        // The cache entries of earlier releases stay valid.
        if personal.is_empty() { shared } else { serde_json::json!([shared, personal]) }
    }
}

/// Checks the form of a secret's name or full path.
pub(crate) fn check_name(text: &str) -> anyhow::Result<()> {
    match FullPath::is_full(text) && !text.ends_with('/') {
        true => drop(FullPath::parse(text)?),
        false => drop(SecretName::parse(text)?),
    }
    Ok(())
}

impl Snapshot {
    /// Returns `sources` with the layers that the project recorded at the time of this read.
    fn as_read(&self, sources: &Sources) -> Sources {
        Sources { layers: self.layers.merged.clone(), ..sources.clone() }
    }

    /// Returns the values, and marks those from a layer below the last one as inherited.
    pub(crate) fn with_inheritance(self) -> anyhow::Result<Values> {
        let mut values = self.values?;
        let Some((own, lower)) = self.secrets.collections.split_last() else { return Ok(values) };
        for value in &mut values.list {
            let is_in = |layer: &Collection| layer.secrets.iter().any(|secret| secret.name == value.source);
            value.is_inherited = !is_in(own) && lower.iter().any(is_in);
        }
        Ok(values)
    }

    /// Builds the variables again with the credentials of leases and certificates, without a request.
    pub(crate) fn variables(&mut self, sources: &Sources, leased: Vec<Value>) -> anyhow::Result<Values> {
        let sources = &self.as_read(sources);
        let values = Values::combine(sources, &mut self.secrets, Naming::Variables, leased)?;
        references::expand(values, sources, &self.secrets)
    }

    /// Returns the time after which an engine will have rotated a source.
    pub(crate) fn poll_within(&self) -> Duration {
        self.secrets.poll_within()
    }

    pub(crate) fn versions(&self) -> Versions {
        self.secrets.versions()
    }

    pub(crate) fn selection(&self) -> Selection {
        self.secrets.selection()
    }

    pub(crate) fn collections(&self) -> &[Collection] {
        &self.secrets.collections
    }
}
