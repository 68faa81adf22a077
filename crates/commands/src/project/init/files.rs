//! Finds a project's `.env` files, and decides which environments each belongs to, and in which order.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};

use super::framework::Framework;
use super::repository::is_committed;
use super::testing::TEST;
use crate::project::parse_environment;

/// The environment that the others inherit from.
pub(super) const BASE: &str = "base";
const DEVELOPMENT: [&str; 3] = ["dev", "development", "develop"];
pub(super) const PRODUCTION: [&str; 4] = ["prod", "production", "prd", "live"];
/// The environments that can be the default if there is none for development.
const TESTING: [&str; 4] = ["local", "staging", "stage", "test"];
/// Words in the names of templates, backups and the files of other tools.
const NOT_ENVIRONMENTS: &str = "age backup bak cjs copy default defaults dist enc encrypted example gpg js json keys me mjs \
    old orig sample save schema swp template tmpl toml tpl ts vault yaml yml";
const ENVIRONMENTS_MAX: usize = 64;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    /// `.env`
    Plain,
    Environment(String),
    /// `.env.local`, or `.env.NAME.local`
    Personal(Option<String>),
    Skipped,
}

impl Kind {
    fn environment(&self) -> Option<&str> {
        match self {
            Kind::Environment(name) | Kind::Personal(Some(name)) => Some(name),
            Kind::Plain | Kind::Personal(None) | Kind::Skipped => None,
        }
    }

    fn is_loaded_by(&self, framework: Framework, file: &str) -> bool {
        let mode = self.environment().map(|mode| format!(".{mode}")).unwrap_or_default();
        let local = if matches!(self, Kind::Personal(_)) { ".local" } else { "" };
        file == format!(".env{mode}{local}") && self.environment().is_none_or(|mode| framework.has_mode(mode))
    }
}

/// Where the variables of a file belong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Vault,
    Personal,
    /// The file is committed, and the program goes on loading it.
    Repository,
    /// The file configures the test runner, which sets the variables itself.
    TestRunner,
}

#[derive(Clone)]
pub(super) struct Layer {
    pub(super) path: PathBuf,
    pub(super) place: Place,
}

impl Layer {
    pub(super) fn new(path: impl Into<PathBuf>, place: Place) -> Layer {
        Layer { path: path.into(), place }
    }
}

#[derive(Default)]
pub(super) struct Search<'a> {
    /// Makes `.env` a part of every environment, and imports committed files too.
    pub(super) is_shared: bool,
    /// Whether the `.local` files hold the team's values.
    pub(super) shares_local: bool,
    /// Whether the project file exists. A `.local` file then holds a colleague's overrides.
    pub(super) is_existing: bool,
    /// The default environment of an existing project.
    pub(super) default: Option<&'a str>,
    pub(super) framework: Option<Framework>,
}

impl Search<'_> {
    /// A new project's only file holds its values, whatever its name. `.env.local` is shared only for development.
    fn place_of_local(&self, kind: &Kind, is_development: bool, found: &Found<'_>) -> Place {
        let is_shared = self.shares_local || (found.len() == 1 && !self.is_existing);
        if is_shared && (is_development || kind.environment().is_some()) {
            Place::Vault
        } else {
            Place::Personal
        }
    }

    /// Returns the place of a file that the program loads by itself.
    fn place_of(&self, file: &str) -> Place {
        let stays = !self.is_shared && is_committed(Path::new(file)) == Some(true);
        if stays { Place::Repository } else { Place::Vault }
    }
}

type Found<'a> = BTreeMap<Kind, &'a str>;

#[derive(Default)]
pub(super) struct Files {
    /// Later layers override earlier ones.
    pub(super) environments: BTreeMap<String, Vec<Layer>>,
    /// The framework whose rules ordered the layers.
    pub(super) framework: Option<Framework>,
    /// The files that development gets although their names do not say so.
    pub(super) guessed: BTreeSet<PathBuf>,
    /// The files that the framework loads for tests, whether or not they make an environment.
    pub(super) test_mode: Vec<Layer>,
    /// Whether the user asked for a test environment that the files do not define.
    pub(super) has_derived_test: bool,
    /// Whether the user asked for `base` to be a layer.
    shares_base: bool,
    pub(super) shares_local: bool,
    skipped: Vec<String>,
    pub(super) remarks: Vec<String>,
}

impl Files {
    pub(super) fn given(pairs: &[(String, PathBuf)]) -> Files {
        let mut files = Files::default();
        for (name, file) in pairs {
            files.environments.entry(name.clone()).or_default().push(Layer::new(file, Place::Vault));
        }
        files
    }

    /// Searches the working directory.
    pub(super) fn find(search: &Search<'_>) -> anyhow::Result<Files> {
        let mut names = Vec::new();
        for entry in fs::read_dir(".").context("the working directory")? {
            let entry = entry.context("the working directory")?;
            // A Python virtual environment is often named `.env`.
            names.extend(entry.path().is_file().then(|| entry.file_name().to_string_lossy().into_owned()));
        }
        names.sort();
        Files::assign(&names, search)
    }

    fn assign(names: &[String], search: &Search<'_>) -> anyhow::Result<Files> {
        let mut files =
            Files { framework: search.framework, shares_local: search.shares_local, ..Files::default() };
        let mut found = Found::new();
        for file in names {
            match classify(file) {
                None => {}
                Some(Kind::Skipped) => files.skip(file),
                Some(kind) => {
                    if let Some(other) = found.insert(kind, file.as_str()) {
                        bail!(
                            "{other} and {file} are for the same environment; choose the files with --file NAME=FILE"
                        );
                    }
                }
            }
        }
        match search.framework {
            Some(framework) => files.add_modes(framework, &found, search),
            None => files.add_by_name(&found, search)?,
        }
        if !files.skipped.is_empty() {
            files.remarks.push(format!("skipped {} (--file imports any file)", files.skipped.join(", ")));
        }
        ensure!(files.environments.len() <= ENVIRONMENTS_MAX, "more than {ENVIRONMENTS_MAX} environments");
        let unnamed = [Kind::Plain, Kind::Personal(None)];
        let unnamed = unnamed.iter().filter_map(|kind| found.get(kind)).map(PathBuf::from);
        files.guessed = unnamed.filter(|path| files.paths(Place::Vault).contains(path.as_path())).collect();
        Ok(files)
    }

    /// Adds an environment for development, and one for each mode that loads other files.
    fn add_modes(&mut self, framework: Framework, found: &Found<'_>, search: &Search<'_>) {
        let named: BTreeSet<&str> = found.keys().filter_map(Kind::environment).collect();
        let [development, others @ ..] = framework.modes();
        let base = layers_of(framework, development, found, search);
        for mode in named.iter().copied().chain(others).filter(|mode| *mode != development) {
            let layers = layers_of(framework, mode, found, search);
            // A colleague who only brings overrides may have no access to the other environments.
            let is_needed = !search.is_existing
                || found.contains_key(&Kind::Personal(Some(mode.to_owned())))
                || layers.iter().any(|layer| layer.place == Place::Vault);
            if is_needed && !layers.iter().map(|layer| &layer.path).eq(base.iter().map(|layer| &layer.path)) {
                self.environments.insert(mode.to_owned(), layers);
            }
        }
        self.test_mode = layers_of(framework, TEST, found, search);
        let usual = if named.contains(development) { development } else { "dev" };
        let name = search.default.filter(|name| DEVELOPMENT.contains(name)).unwrap_or(usual);
        let name = if self.environments.contains_key(name) { development } else { name };
        self.environments.insert(name.to_owned(), base);
        self.remarks.push(format!("note: the files override each other as they do in {}", framework.name()));
        for (_, file) in found.iter().filter(|(kind, file)| !kind.is_loaded_by(framework, file)) {
            self.remarks.push(format!(
                "warning: {} does not load {file} by itself, but `run` will set its variables",
                framework.name()
            ));
        }
    }

    fn add_by_name(&mut self, found: &Found<'_>, search: &Search<'_>) -> anyhow::Result<()> {
        for (kind, file) in found {
            if let Kind::Environment(name) = kind {
                self.environments.insert(name.clone(), vec![Layer::new(*file, Place::Vault)]);
            }
        }
        if let Some(file) = found.get(&Kind::Personal(None))
            && found.len() == 1
            && !search.is_existing
        {
            return self.add_plain(file, search);
        }
        if let Some(file) = found.get(&Kind::Plain) {
            self.add_plain(file, search)?;
        } else if self.environments.is_empty() {
            self.environments.insert(search.default.unwrap_or("dev").to_owned(), Vec::new());
        }
        for (kind, file) in found {
            let Kind::Personal(name) = kind else { continue };
            let name = name.as_deref().or(search.default).or(self.default_environment());
            let place = if search.shares_local { Place::Vault } else { Place::Personal };
            match name.and_then(|name| self.environments.get_mut(name)) {
                Some(layers) => layers.push(Layer::new(*file, place)),
                None => self.skip(file),
            }
        }
        Ok(())
    }

    /// `.env` holds shared defaults in some programs, but a whole environment in Laravel, Django and Docker Compose.
    fn add_plain(&mut self, file: &str, search: &Search<'_>) -> anyhow::Result<()> {
        let has_development = self.first_of(&DEVELOPMENT).is_some();
        ensure!(
            search.is_shared || !has_development || self.first_of(&PRODUCTION).is_some(),
            "{file} could hold production or shared defaults; pass --shared for defaults, or name each file, as in \
             --file prod={file}"
        );
        if search.is_shared || has_development {
            let place = search.place_of(file);
            self.environments.values_mut().for_each(|layers| layers.insert(0, Layer::new(file, place)));
        } else if !self.environments.is_empty() {
            self.remarks.push(format!("note: if the other files build on {file}, pass --shared"));
        }
        if !has_development {
            self.environments.insert("dev".to_owned(), vec![Layer::new(file, Place::Vault)]);
        }
        Ok(())
    }

    /// Returns the files that have this place in any environment.
    pub(super) fn paths(&self, place: Place) -> BTreeSet<&Path> {
        let layers = self.environments.values().flatten().filter(|layer| layer.place == place);
        layers.map(|layer| layer.path.as_path()).collect()
    }

    /// Whether several environments get this file without the user having named it.
    pub(super) fn is_default(&self, path: &Path) -> bool {
        let defined = self.environments.iter().filter(|(name, _)| !(self.has_derived_test && *name == TEST));
        self.guessed.contains(path)
            && defined.flat_map(|(_, layers)| layers).filter(|layer| layer.path == path).count() > 1
    }

    /// A layer gives people access, so the name of a file is not enough to make one.
    pub(super) fn choose_base(&mut self, is_layer: bool) {
        self.shares_base = is_layer;
        if (is_layer || self.environments.contains_key(BASE)) && !self.is_base(BASE) {
            let option = if self.framework.is_none() { "pass --with-base now, or " } else { "" };
            self.remarks.push(format!(
                "note: this does not make {BASE} a layer; for that, {option}use `project layer` later"
            ));
        }
    }

    /// In a framework, `base` is a mode like any other.
    pub(super) fn is_base(&self, name: &str) -> bool {
        name == BASE && self.shares_base && self.framework.is_none()
    }

    /// An inherited value would override the test runner's, so its environment gets copies of the others instead.
    pub(super) fn inherits_base(&self, name: &str) -> bool {
        let mut layers = self.environments.get(name).into_iter().flatten();
        self.is_base(BASE) && name != BASE && layers.all(|layer| layer.place != Place::TestRunner)
    }

    /// Returns the layers of an environment after those that it inherits.
    pub(super) fn with_base(&self, name: &str) -> Vec<Layer> {
        let names = self.inherits_base(name).then_some(BASE).into_iter().chain([name]);
        names.filter_map(|name| self.environments.get(name)).flatten().cloned().collect()
    }

    /// Laravel's name for it is `testing`.
    pub(super) fn test_environment(&self) -> Option<&'static str> {
        self.first_of(if self.framework.is_some() { &[TEST] } else { &["testing", TEST] })
    }

    /// Returns the variable that puts the framework in the mode `name`. Development is every framework's default, and
    /// without the variable its commands can still select another mode.
    pub(super) fn mode_variable(&self, name: &str) -> Option<&'static str> {
        let framework = self.framework?;
        let [_, others @ ..] = framework.modes();
        framework.mode_variable().filter(|_| others.contains(&name))
    }

    fn skip(&mut self, file: &str) {
        self.skipped.push(file.to_owned());
    }

    /// An environment that might be production is never the default.
    pub(super) fn default_environment(&self) -> Option<&'static str> {
        self.first_of(&DEVELOPMENT).or_else(|| self.first_of(&TESTING))
    }

    fn first_of(&self, names: &[&'static str]) -> Option<&'static str> {
        names.iter().copied().find(|name| self.environments.contains_key(*name))
    }
}

/// Returns the files that the framework loads in one mode.
fn layers_of(framework: Framework, mode: &str, found: &Found<'_>, search: &Search<'_>) -> Vec<Layer> {
    let [development, ..] = framework.modes();
    let own = Kind::Environment(mode.to_owned());
    // A launcher such as env-cmd loads any other file first, so it overrides the framework's files.
    let is_loaded = found.get(&own).is_none_or(|file| own.is_loaded_by(framework, file));
    let mut kinds = vec![Kind::Plain, own, Kind::Personal(Some(mode.to_owned()))];
    if framework.loads_local(mode) {
        kinds.insert(if framework.prefers_local() && is_loaded { 2 } else { 1 }, Kind::Personal(None));
    }
    let locate = |kind: Kind| {
        let file = *found.get(&kind)?;
        let place = if kind.is_loaded_by(framework, file) { search.place_of(file) } else { Place::Vault };
        Some(match (&kind, place) {
            (Kind::Personal(_), Place::Vault) => {
                Layer::new(file, search.place_of_local(&kind, mode == development, found))
            }
            _ => Layer::new(file, place),
        })
    };
    kinds.into_iter().filter_map(locate).collect()
}

/// Returns `None` for a file that is not named like a `.env` file.
fn classify(file: &str) -> Option<Kind> {
    let file = file.to_ascii_lowercase();
    // Notepad appends this extension, and Windows hides it.
    let file = file.strip_suffix(".txt").unwrap_or(&file);
    let label = match file.strip_prefix(".env") {
        Some("") => return Some(Kind::Plain),
        Some(rest) => rest.strip_prefix(['.', '-', '_'])?,
        None => file.strip_suffix(".env")?.trim_start_matches('.'),
    };
    let is_other = |word| NOT_ENVIRONMENTS.split(' ').any(|other| other == word);
    let personal = label.strip_suffix(".local");
    Some(match parse_environment(personal.unwrap_or(label)) {
        _ if label.split(['.', '-', '_']).any(is_other) => Kind::Skipped,
        Err(_) => Kind::Skipped,
        Ok(name) if name == "local" => Kind::Personal(None),
        Ok(name) if personal.is_some() => Kind::Personal(Some(name)),
        Ok(name) => Kind::Environment(name),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn show(files: &Files, place: Place) -> String {
        let mut shown = BTreeMap::new();
        for (name, layers) in &files.environments {
            let paths: Vec<_> =
                layers.iter().filter(|layer| layer.place == place).map(|layer| &layer.path).collect();
            if place == Place::Vault || !paths.is_empty() {
                shown.insert(name, paths);
            }
        }
        format!("{shown:?}").replace('"', "")
    }

    #[test]
    fn base_is_a_layer_only_on_request() {
        let names = [".env", ".env.base"].map(str::to_owned);
        for is_layer in [false, true] {
            let mut files = Files::assign(&names, &Search::default()).unwrap();
            files.choose_base(is_layer);
            assert_eq!(files.inherits_base("dev"), is_layer);
        }
    }

    #[test]
    fn assigns_files_by_name() {
        for (names, expected) in [
            (".envrc .env.example .env.prod.bak .env.keys .env.prod~", "{dev: []} {}"),
            (".env.txt .env_QA prod.env", "{dev: [.env.txt], prod: [prod.env], qa: [.env_QA]} {}"),
            (".env .env.dev .env.prod", "{dev: [.env, .env.dev], prod: [.env, .env.prod]} {}"),
            (".env .env.dev.local .env.local", "{dev: [.env]} {dev: [.env.local, .env.dev.local]}"),
            (".env.override personal.env", "{override: [.env.override], personal: [personal.env]} {}"),
            (
                ".env.dev-local .env.local_test",
                "{dev-local: [.env.dev-local], local_test: [.env.local_test]} {}",
            ),
            (".env.local", "{dev: [.env.local]} {}"),
            (".env.local .env.prod", "{prod: [.env.prod]} {}"),
            (".env .env.dev", ".env could hold production"),
            (".env.prod prod.env", ".env.prod and prod.env are for the same environment"),
        ] {
            let list: Vec<_> = names.split(' ').map(str::to_owned).collect();
            let found = match Files::assign(&list, &Search::default()) {
                Ok(files) => format!("{} {}", show(&files, Place::Vault), show(&files, Place::Personal)),
                Err(error) => error.to_string(),
            };
            assert!(found.starts_with(expected), "{names}: {found}");
        }
    }
}
