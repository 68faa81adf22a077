//! What the rest of a repository says about its `.env` files.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const FILE_BYTES_MAX: u64 = 256 * 1024;
const SEARCH_DEPTH_MAX: usize = 3;
const SEARCH_ENTRIES_MAX: usize = 10_000;
const UNSEARCHED_FOLDERS: [&str; 9] =
    [".git", ".next", ".venv", "dist", "node_modules", "target", "var", "vendor", "venv"];

/// Returns `None` for anything but a small, readable text file.
pub(super) fn text_of(path: &Path) -> Option<String> {
    let size = fs::metadata(path).ok().filter(|file| file.is_file() && file.len() <= FILE_BYTES_MAX)?.len();
    crate::input::read_text(path, size).ok().map(|text| text.as_str().to_owned())
}

pub(super) fn is_in_repository(path: &Path) -> bool {
    std::path::absolute(path).is_ok_and(|path| path.ancestors().any(|folder| folder.join(".git").exists()))
}

/// Whether Git tracks the file. Returns `None` if it is in a repository, but Git gives no answer.
pub(super) fn is_committed(path: &Path) -> Option<bool> {
    let path = std::path::absolute(path).ok()?;
    if !is_in_repository(&path) {
        return Some(false);
    }
    let mut git = Command::new("git");
    // The repository's configuration could name any program as its monitor.
    git.args(["-c", "core.fsmonitor=", "--literal-pathspecs", "ls-files", "--"]).arg(path.file_name()?);
    let output = git.current_dir(path.parent()?).stdin(Stdio::null()).output().ok()?;
    output.status.success().then_some(!output.stdout.is_empty())
}

/// The files that may open a `.env` file by name, and that the variables of `run` would not satisfy.
pub(super) struct Scripts(Vec<(PathBuf, String)>);

impl Scripts {
    /// Searches the top levels of the working directory.
    pub(super) fn find() -> Scripts {
        let mut scripts = Vec::new();
        let mut folders = vec![PathBuf::from(".")];
        for _ in 0..SEARCH_DEPTH_MAX {
            let listings =
                std::mem::take(&mut folders).into_iter().filter_map(|folder| fs::read_dir(folder).ok());
            for entry in listings.flatten().flatten().take(SEARCH_ENTRIES_MAX) {
                let name = entry.file_name().to_string_lossy().to_lowercase();
                let path = entry.path();
                if !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    scripts.extend(relevant_text(&name, &path).map(|text| (path, text)));
                } else if !UNSEARCHED_FOLDERS.contains(&name.as_str()) {
                    folders.push(path);
                }
            }
        }
        scripts.sort();
        Scripts(scripts)
    }

    /// Returns a script that names the file.
    pub(super) fn user_of(&self, file: &Path) -> Option<&Path> {
        let name = file.file_name()?.to_str()?;
        let (path, _) = self.0.iter().find(|(_, text)| mentions(text, name))?;
        Some(path.strip_prefix(".").unwrap_or(path))
    }
}

fn relevant_text(name: &str, path: &Path) -> Option<String> {
    let extension = name.rsplit('.').next().unwrap_or_default();
    if extension == "py" {
        // Unlike `load_dotenv`, this function ignores the process's variables. Its default file is `.env`.
        let text = text_of(path).filter(|text| text.contains("dotenv_values("))?;
        return Some(text.replace("dotenv_values()", " .env "));
    }
    let starts =
        ["containerfile", "devcontainer", "dockerfile", "justfile", "makefile", "package.json", "procfile"];
    let is_script = starts.iter().any(|start| name.starts_with(start))
        || matches!(extension, "envrc" | "ini" | "mk" | "ps1" | "service" | "sh" | "toml" | "yaml" | "yml");
    is_script.then(|| text_of(path)).flatten()
}

/// Also recognizes computed names, such as `.env.${STAGE}` and `${STAGE}.env`.
fn mentions(text: &str, name: &str) -> bool {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"._-$})".contains(letter);
    lines.flat_map(|line| line.split(is_separator)).any(|word| {
        let start = word.split_once('$').map(|(start, _)| start);
        let end = word.rsplit_once(['}', ')']).map(|(_, end)| end);
        word.trim_start_matches('-').trim_end_matches(['}', ')']) == name
            || start.is_some_and(|start| start.contains(".env") && name.starts_with(start))
            || end.is_some_and(|end| end.contains(".env") && name.ends_with(end))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_whole_and_computed_file_names() {
        for (text, name, expected) in [
            ("env_file: [../.env]", ".env", true),
            ("node --env-file=.env.prod a.js", ".env.prod", true),
            ("export $(cat .env)", ".env", true),
            ("env_file: ${FILE:-.env}", ".env", true),
            ("env_file: .env.${STAGE}", ".env.prod", true),
            ("env_file: ${STAGE:-dev}.env", "prod.env", true),
            ("env_file: .env.prod", ".env", false),
            ("echo process.env $HOME\n # copy .env", ".env", false),
        ] {
            assert_eq!(mentions(text, name), expected, "{text}");
        }
    }
}
