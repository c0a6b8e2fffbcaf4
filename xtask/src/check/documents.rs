//! Checks that the table of contents lists every page under `docs/`, and that no reference to a file or a heading is broken.
//!
//! The manual is read in a repository browser and as a site that mdBook builds from `docs/` alone, so a link must work in both.

mod markdown;

use std::collections::{BTreeMap, BTreeSet};

use super::violation::Violation;
use crate::repository::SourceFile;

const RULE: &str = "documents";
const MANUAL: &str = "docs/";
/// The table of contents. mdBook leaves out every page that it does not link.
const SUMMARY: &str = "docs/SUMMARY.md";

/// Pages that readers expect.
const ROOT_PAGES: [&str; 8] = [
    "README.md",
    "docs/README.md",
    SUMMARY,
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "LICENSE",
    "CONTRIBUTING.md",
    "SECURITY.md",
];

/// File types that are scanned, each with the mark that starts a comment. Types without a mark are scanned whole.
pub(crate) const SCANNED: [(&str, &str); 9] = [
    ("md", ""),
    ("json", ""),
    ("rs", "//"),
    ("js", "//"),
    ("mjs", "//"),
    ("proto", "//"),
    ("py", "#"),
    ("toml", "#"),
    ("yaml", "#"),
];

/// A mention of a file.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Reference {
    line: usize,
    /// Relative to the root.
    path: String,
    anchor: Option<String>,
}

/// Checks `files`, which are those of the types in [`SCANNED`]. `paths` has every file and folder of the tree.
pub(crate) fn violations(files: &[SourceFile], paths: &[String]) -> Vec<Violation> {
    let paths: BTreeSet<&str> = paths.iter().map(String::as_str).collect();
    let mut found: Vec<Violation> = ROOT_PAGES
        .iter()
        .filter(|page| !paths.contains(*page))
        .map(|page| breach(page, 0, "the page is missing".to_owned(), "write it"))
        .collect();
    found.extend(unlisted_pages(files, &paths));
    let anchors: BTreeMap<&str, BTreeSet<String>> = files
        .iter()
        .filter(|file| is_page(&file.path))
        .map(|page| (page.path.as_str(), markdown::anchors(&page.text)))
        .collect();
    for file in files {
        let mut references = links(file);
        found.extend(
            references
                .iter()
                .filter_map(|link| dead_on_site(file, link)),
        );
        references.extend(named_paths(file));
        for Reference { line, path, anchor } in references {
            let what = match (anchor, anchors.get(path.as_str())) {
                _ if !path.is_empty() && !paths.contains(path.as_str()) => {
                    format!("{path} does not exist")
                }
                (Some(anchor), Some(known)) if !known.contains(&anchor) => {
                    format!("{path} has no heading #{anchor}")
                }
                _ => continue,
            };
            found.push(breach(&file.path, line, what, "correct the reference"));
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

fn is_page(path: &str) -> bool {
    path.ends_with(".md")
}

fn unlisted_pages(files: &[SourceFile], paths: &BTreeSet<&str>) -> Vec<Violation> {
    let summary = files.iter().filter(|file| file.path == SUMMARY);
    let listed: BTreeSet<String> = summary.flat_map(links).map(|link| link.path).collect();
    let pages = paths.iter().copied();
    pages
        .filter(|path| path.starts_with(MANUAL) && is_page(path))
        .filter(|page| *page != SUMMARY && !listed.contains(*page))
        .map(|page| breach(SUMMARY, 0, format!("{page} is not listed"), "add it"))
        .collect()
}

/// The violation of a link in the manual that works only in a repository browser.
fn dead_on_site(file: &SourceFile, link: &Reference) -> Option<Violation> {
    if !file.path.starts_with(MANUAL) || file.path == SUMMARY || link.path == file.path {
        return None;
    }
    let name = link.path.rsplit('/').next().unwrap_or_default();
    // mdBook has no page for a folder or for the summary, and renames README.md without changing the links to it.
    let is_on_site = link.path.starts_with(MANUAL)
        && name.contains('.')
        && !["README.md", "SUMMARY.md"].contains(&name);
    (!is_on_site).then(|| {
        let what = format!("the link to {} does not work on the site", link.path);
        breach(&file.path, link.line, what, "name the file in backticks")
    })
}

/// The relative links of a page.
fn links(file: &SourceFile) -> BTreeSet<Reference> {
    if !is_page(&file.path) {
        return BTreeSet::new();
    }
    let reference = |(line, target): (usize, String)| {
        let (path, anchor) = split_anchor(&target);
        let path = resolved(&file.path, path);
        Reference { line, path, anchor }
    };
    let targets = markdown::link_targets(&file.text).into_iter();
    targets
        .filter(|(_, target)| !target.contains("://") && !target.starts_with("mailto:"))
        .map(reference)
        .collect()
}

fn split_anchor(target: &str) -> (&str, Option<String>) {
    match target.split_once('#') {
        Some((path, anchor)) => (path, Some(anchor.to_owned())),
        None => (target, None),
    }
}

/// The target of a link in `page`, relative to the root.
fn resolved(page: &str, target: &str) -> String {
    if target.is_empty() {
        return page.to_owned();
    }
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

/// The `docs/...` paths in pages and comments, and the pages that messages and alerts name.
fn named_paths(file: &SourceFile) -> Vec<Reference> {
    let extension = file.path.rsplit('.').next().unwrap_or_default();
    let mark = SCANNED.iter().find(|(name, _)| *name == extension);
    let mark = mark.map_or("", |(_, mark)| *mark);
    let mut found = Vec::new();
    let mut in_tests = false;
    for (line, text) in (1..).zip(file.text.lines()) {
        in_tests |= text == "mod tests {";
        let (code, comment) = split_comment(text, mark);
        // Other strings with this prefix are keys of objects, and unit tests make up pages.
        let in_code = paths_in(code).filter(|(path, _)| is_page(path) && !in_tests);
        for (path, anchor) in in_code.chain(paths_in(comment)) {
            let path = path.to_owned();
            found.push(Reference { line, path, anchor });
        }
    }
    found
}

/// Splits a line into code and comment. A mark in a URL or a string does not follow a space.
fn split_comment<'l>(line: &'l str, mark: &str) -> (&'l str, &'l str) {
    let mut marks = line.match_indices(mark).map(|(at, _)| line.split_at(at));
    marks
        .find(|(before, _)| before.is_empty() || before.ends_with(char::is_whitespace))
        .unwrap_or((line, ""))
}

/// Every `docs/...` path in a text, with its anchor.
fn paths_in(text: &str) -> impl Iterator<Item = (&str, Option<String>)> {
    let joins = |c: char| c.is_alphanumeric() || "_-./#".contains(c);
    text.match_indices(MANUAL).filter_map(move |(at, _)| {
        let (before, rest) = text.split_at(at);
        let end = rest.find(|c| !joins(c)).unwrap_or(rest.len());
        let target = rest.get(..end)?.trim_end_matches(['.', '/']);
        (!before.ends_with(joins)).then(|| split_anchor(target))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const OTHER_PATHS: [&str; 5] = [
        "docs",
        "docs/design",
        "docs/design/terms.md",
        "docs/limits.md",
        "docs/performance-guard.tsv",
    ];
    const CONTENTS: &str =
        "[Start](README.md)\n- [Limits](limits.md)\n- [Terms](./design/terms.md)\n";

    /// Violations of a tree with this summary and one more file.
    fn found(summary: &str, path: &str, text: &str) -> Vec<String> {
        let files = [
            SourceFile::new(SUMMARY, summary),
            SourceFile::new("docs/limits.md", "# Limits\n## Object size\n"),
            SourceFile::new(path, text),
        ];
        let paths = ROOT_PAGES.iter().chain(&OTHER_PATHS);
        let paths: Vec<String> = paths.map(|path| (*path).to_owned()).collect();
        let found = violations(&files, &paths);
        found.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn accepts_a_complete_summary_and_valid_references() {
        let page = "# Here\n[a](../limits.md#object-size) [b](terms.md) [c](#here) [d](https://x.y/z#a) docs/limits.md.\n\
                    ```\nlist[1](nothing)\n```\nall of `docs/design/`, docs.rs, x/docs/gone.md\n";
        assert_eq!(found(CONTENTS, "docs/design/terms.md", page), [""; 0]);
        let readme = "[a](docs/README.md) [b](docs/design) [c](LICENSE)";
        assert_eq!(found(CONTENTS, "README.md", readme), [""; 0]);
    }

    #[test]
    fn refuses_a_page_that_the_summary_does_not_list() {
        let all = found("[Start](README.md)\n- [Limits](limits.md)\n", "a.md", "");
        assert_eq!(all.len(), 1, "{all:?}");
        assert!(all[0].contains("docs/design/terms.md is not listed"));
    }

    #[test]
    fn refuses_a_missing_root_page() {
        let files = [SourceFile::new(SUMMARY, "[Start](README.md)")];
        let present = ROOT_PAGES.iter().filter(|path| **path != "SECURITY.md");
        let paths: Vec<String> = present.map(|path| (*path).to_owned()).collect();
        let all = violations(&files, &paths);
        assert_eq!(all.len(), 1, "{all:?}");
        assert_eq!(all[0].path, "SECURITY.md");
    }

    #[test]
    fn refuses_missing_files_in_pages_comments_messages_and_alerts() {
        for (path, text) in [
            ("docs/design/terms.md", "\n[x](../gone.md)"),
            ("README.md", "\nas docs/gone.md says"),
            ("README.md", "\n[x](docs/gone.md)"),
            ("a/src/lib.rs", "\n//! See docs/gone.md."),
            ("a/src/lib.rs", "\nfail(\"see docs/gone.md\")"),
            ("a/run.py", "\nx = 1  # see docs/gone.md"),
            ("a/alerts.yaml", "\n  runbook: docs/gone.md"),
            (
                "a/dashboard.json",
                "\n\"description\": \"See docs/gone.md.\"",
            ),
        ] {
            let expected =
                format!("{path}:2: [documents] docs/gone.md does not exist; correct the reference");
            assert_eq!(found(CONTENTS, path, text), [expected]);
        }
        let made_up = "put(\"docs/index.html\")\nmod tests {\nf(\"docs/gone.md\")";
        assert_eq!(found(CONTENTS, "a/src/lib.rs", made_up), [""; 0]);
    }

    #[test]
    fn refuses_missing_headings() {
        for (path, text) in [
            ("docs/design/terms.md", "[x](../limits.md#size)"),
            ("docs/design/terms.md", "[x](#size)"),
            ("a/alerts.yaml", "runbook: docs/limits.md#size"),
        ] {
            let all = found(CONTENTS, path, text);
            assert_eq!(all.len(), 1, "{text}: {all:?}");
            assert!(all[0].contains("has no heading #size"), "{all:?}");
        }
    }

    #[test]
    fn refuses_links_that_work_only_in_the_repository() {
        for target in ["../../CHANGELOG.md", "../README.md", "../design"] {
            let all = found(CONTENTS, "docs/design/terms.md", &format!("[x]({target})"));
            assert_eq!(all.len(), 1, "{target}: {all:?}");
            assert!(all[0].contains("does not work on the site"), "{all:?}");
        }
    }
}
