//! Reads the files of the checked-out repository.

use std::path::{Path, PathBuf};

/// The folder in the root in which a server started as in the README has its data.
const DATA: &str = "data";
/// Names of other folders without source files of the project.
const NOT_SOURCE: [&str; 5] = [".git", "target", "node_modules", "__pycache__", ".clients"];

/// A text file of the tree.
#[derive(Debug, Clone)]
pub(crate) struct SourceFile {
    /// Path relative to the root, separated by `/`.
    pub(crate) path: String,
    /// The complete text.
    pub(crate) text: String,
}

impl SourceFile {
    #[cfg(test)]
    pub(crate) fn new(path: &str, text: &str) -> Self {
        Self {
            path: path.to_owned(),
            text: text.to_owned(),
        }
    }
}

/// The repository that contains this xtask.
pub(crate) struct Repository {
    root: PathBuf,
}

impl Repository {
    pub(crate) fn of_this_build() -> Self {
        let here = Path::new(env!("CARGO_MANIFEST_DIR"));
        Self {
            root: here.parent().unwrap_or(here).to_owned(),
        }
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the sorted relative paths of all files and folders, without build output.
    pub(crate) fn paths(&self) -> Vec<String> {
        let mut found = Vec::new();
        let data = self.root.join(DATA);
        let mut open = vec![self.root.clone()];
        while let Some(folder) = open.pop() {
            let Ok(entries) = std::fs::read_dir(&folder) else {
                continue;
            };
            for entry in entries.flatten() {
                let path = entry.path();
                if path == data || NOT_SOURCE.iter().any(|name| path.ends_with(name)) {
                    continue;
                }
                if let Ok(relative) = path.strip_prefix(&self.root) {
                    found.push(relative.to_string_lossy().replace('\\', "/"));
                }
                if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    open.push(path);
                }
            }
        }
        found.sort();
        found
    }

    /// Reads those of `paths` that have this extension.
    pub(crate) fn files(&self, paths: &[String], extension: &str) -> Vec<SourceFile> {
        let ending = format!(".{extension}");
        let wanted = paths.iter().filter(|path| path.ends_with(&ending));
        wanted.filter_map(|path| self.file(path)).collect()
    }

    /// Reads a file, unless it is not text.
    pub(crate) fn file(&self, path: &str) -> Option<SourceFile> {
        Some(SourceFile {
            text: std::fs::read_to_string(self.root.join(path)).ok()?,
            path: path.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_files_of_every_crate() {
        let paths = Repository::of_this_build().paths();
        assert!(paths.contains(&"gateway/core/data/Cargo.toml".to_owned()));
    }
}
