//! Checks that the index lists every page under `docs/` and that no reference to a file is broken.

use std::collections::BTreeSet;

use super::violation::Violation;
use crate::repository::SourceFile;

const RULE: &str = "documents";
const README: &str = "README.md";
/// The page that links all others under `docs/`.
const INDEX: &str = "docs/README.md";

/// Pages that readers expect: the index, and those in the root folder.
const ROOT_PAGES: [&str; 7] = [
    README,
    INDEX,
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "LICENSE",
    "CONTRIBUTING.md",
    "SECURITY.md",
];

/// File types that are scanned, each with the mark that starts a comment. Pages are scanned whole.
pub(crate) const SCANNED: [(&str, &str); 7] = [
    ("md", ""),
    ("rs", "//"),
    ("mjs", "//"),
    ("proto", "//"),
    ("py", "#"),
    ("toml", "#"),
    ("yaml", "#"),
];

/// Checks `files`, which are those of the types in [`SCANNED`]. `paths` has every file and folder of the tree.
pub(crate) fn violations(files: &[SourceFile], paths: &[String]) -> Vec<Violation> {
    let paths: BTreeSet<&str> = paths.iter().map(String::as_str).collect();
    let mut found: Vec<Violation> = ROOT_PAGES
        .iter()
        .filter(|page| !paths.contains(*page))
        .map(|page| breach(page, 0, "the page is missing".to_owned(), "write it"))
        .collect();
    let index = files.iter().find(|file| file.path == INDEX);
    let listed = index.map(listed_pages).unwrap_or_default();
    for page in paths.iter().filter(|path| is_documentation(path)) {
        if !listed.contains(*page) {
            let what = format!("the table of pages does not link {page}");
            found.push(breach(INDEX, 0, what, "add a row for it"));
        }
    }
    for file in files {
        for (line, target) in references(file) {
            if !target.is_empty() && !paths.contains(target.as_str()) {
                let what = format!("{target} does not exist");
                found.push(breach(&file.path, line, what, "correct the reference"));
            }
        }
    }
    found
}

fn breach(path: &str, line: usize, found: String, mend: &str) -> Violation {
    Violation {
        path: path.to_owned(),
        line,
        rule: RULE,
        found,
        mend: mend.to_owned(),
    }
}

fn is_documentation(path: &str) -> bool {
    path.starts_with("docs/") && path.ends_with(".md") && path != INDEX
}

/// Pages that the rows of a table link.
fn listed_pages(index: &SourceFile) -> BTreeSet<String> {
    let rows = index.text.lines().filter(|line| line.starts_with('|'));
    rows.flat_map(links)
        .map(|target| resolved(&index.path, target))
        .collect()
}

/// Files that this one refers to, relative to the root, each with its line.
fn references(file: &SourceFile) -> BTreeSet<(usize, String)> {
    let extension = file.path.rsplit('.').next().unwrap_or_default();
    let comment = SCANNED.iter().find(|(name, _)| *name == extension);
    let comment = comment.map_or("", |(_, mark)| *mark);
    let mut found = BTreeSet::new();
    let mut in_code = false;
    for (index, line) in file.text.lines().enumerate() {
        let text = if comment.is_empty() {
            in_code ^= line.trim_start().starts_with("```");
            if !in_code {
                let targets = links(line).map(|target| resolved(&file.path, target));
                found.extend(targets.map(|target| (index + 1, target)));
            }
            line
        } else {
            comment_in(line, comment)
        };
        found.extend(named_paths(text).map(|path| (index + 1, path.to_owned())));
    }
    found
}

/// The comment in a line of code, or an empty text. A mark in a URL or a string does not follow a space.
fn comment_in<'l>(line: &'l str, mark: &str) -> &'l str {
    let mut marks = line.match_indices(mark).map(|(at, _)| line.split_at(at));
    marks
        .find(|(before, _)| before.is_empty() || before.ends_with(char::is_whitespace))
        .map_or("", |(_, comment)| comment)
}

/// Targets of the relative Markdown links in a line, without their anchors.
fn links(line: &str) -> impl Iterator<Item = &str> {
    let targets = line.split("](").skip(1);
    targets
        .filter_map(|rest| rest.split([')', ' ']).next())
        .filter(|target| !target.contains("://") && !target.starts_with("mailto:"))
        .filter_map(|target| target.split('#').next())
        .filter(|target| !target.is_empty())
}

/// The target of a link in `page`, relative to the root.
fn resolved(page: &str, target: &str) -> String {
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in target.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop();
            }
            name => parts.push(name),
        }
    }
    parts.join("/")
}

/// Every `docs/...` path in a text.
fn named_paths(text: &str) -> impl Iterator<Item = &str> {
    let joins = |c: char| c.is_alphanumeric() || "_-./".contains(c);
    text.match_indices("docs/").filter_map(move |(at, _)| {
        let (before, rest) = text.split_at(at);
        let end = rest.find(|c| !joins(c)).unwrap_or(rest.len());
        let path = rest.get(..end)?.trim_end_matches(['.', '/']);
        (!before.ends_with(joins)).then_some(path)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATHS: [&str; 12] = [
        README,
        INDEX,
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "LICENSE",
        "CONTRIBUTING.md",
        "SECURITY.md",
        "docs",
        "docs/design",
        "docs/design/terms.md",
        "docs/limits.md",
        "docs/performance-guard.tsv",
    ];
    const TABLE: &str = "| [Limits](limits.md) | x |\n| [Terms](./design/terms.md#a) | y |\n";

    /// Violations of a tree with this index and one more file.
    fn found(index: &str, path: &str, text: &str) -> Vec<String> {
        let files = [SourceFile::new(INDEX, index), SourceFile::new(path, text)];
        let paths = PATHS.map(str::to_owned);
        let found = violations(&files, &paths);
        found.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn accepts_a_complete_table_and_valid_references() {
        let page = "[a](../limits.md) [b](terms.md) [c](#here) [d](https://x.y/z) docs/limits.md.\n\
                    ```\nlist[1](nothing)\n```\nall of `docs/design/`, docs.rs, x/docs/gone.md\n";
        assert_eq!(found(TABLE, "docs/design/terms.md", page), [""; 0]);
    }

    #[test]
    fn refuses_a_page_that_the_table_does_not_link() {
        let text = "| [Limits](limits.md) | x |\nSee [Terms](design/terms.md).\n";
        let all = found(text, "docs/limits.md", "");
        assert_eq!(all.len(), 1, "{all:?}");
        assert!(all[0].contains("does not link docs/design/terms.md"));
    }

    #[test]
    fn refuses_a_missing_root_page() {
        let files = [SourceFile::new(INDEX, TABLE)];
        let present = PATHS.iter().filter(|path| **path != "SECURITY.md");
        let paths: Vec<String> = present.map(|path| (*path).to_owned()).collect();
        let all = violations(&files, &paths);
        assert_eq!(all.len(), 1, "{all:?}");
        assert_eq!(all[0].path, "SECURITY.md");
    }

    #[test]
    fn refuses_broken_references_in_pages_and_comments() {
        for (path, text) in [
            ("docs/limits.md", "\n[x](gone.md)"),
            ("docs/limits.md", "\nas docs/gone.md says"),
            ("a/src/lib.rs", "\n//! See docs/gone.md."),
            ("a/run.py", "\nx = 1  # see docs/gone.md"),
        ] {
            let all = found(TABLE, path, text);
            assert_eq!(
                all,
                [format!(
                    "{path}:2: [documents] docs/gone.md does not exist; correct the reference"
                )]
            );
        }
        assert_eq!(found(TABLE, "a/src/lib.rs", "f(\"docs/gone.md\")"), [""; 0]);
    }
}
