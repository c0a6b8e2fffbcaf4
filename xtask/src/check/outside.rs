//! Refuses references to a folder `shared` beside the repository, which a fresh clone does not have.
//!
//! Only `.ci/run` may name that folder, and passes its contents on in variables. Relative paths into the repository's own
//! folder `shared` are allowed.

use super::violation::Violation;
use crate::repository::SourceFile;

const RULE: &str = "outside";
const ALLOWED: &str = ".ci/run";
const FOLDER: &str = "shared";

/// Returns every such reference in a file. `paths` has every file and folder of the tree.
pub(crate) fn violations(file: &SourceFile, paths: &[String]) -> Vec<Violation> {
    if file.path == ALLOWED {
        return Vec::new();
    }
    let reference = format!("../{FOLDER}");
    let is_in_name = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '-');
    let leads_outside = |rest: &str| match rest.strip_prefix('/') {
        Some(below) => {
            let name = below.split(|letter| !is_in_name(letter)).next();
            !paths.contains(&format!("{FOLDER}/{}", name.unwrap_or_default()))
        }
        None => !rest.starts_with(is_in_name),
    };
    let lines = file.text.lines().enumerate();
    let found = lines.filter(|(_, line)| line.split(&reference).skip(1).any(leads_outside));
    let violation = |(index, _)| Violation {
        path: file.path.clone(),
        line: index + 1,
        rule: RULE,
        found: format!("`{reference}` is not part of the repository"),
        mend: format!("read the path from a variable, and set the variable in {ALLOWED}"),
    };
    found.map(violation).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(path: &str, below: &str) -> usize {
        let file = SourceFile::new(path, &format!("see `../../{FOLDER}{below}`\n"));
        violations(&file, &["shared/wire".to_owned()]).len()
    }

    #[test]
    fn only_the_script_of_ci_names_the_folder_beside_the_repository() {
        for below in ["", "/", "/released/cairn.xz"] {
            assert_eq!(found("README.md", below), 1, "{below}");
            assert_eq!(found(ALLOWED, below), 0, "{below}");
        }
    }

    #[test]
    fn paths_within_the_repository_are_allowed() {
        assert_eq!(found("cli/build.rs", "/wire/proto"), 0);
        assert_eq!(found("docs/a/b.md", "-buckets.md"), 0);
    }
}
