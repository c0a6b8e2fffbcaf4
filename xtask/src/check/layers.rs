//! Keeps the modules of the program's crates in layers. Cargo allows no cycle among crates, and this rule allows none among
//! the top-level modules of one crate. A module counts together with its submodules, and without its tests.

use std::collections::{BTreeMap, BTreeSet};

use super::violation::Violation;
use crate::repository::SourceFile;

const RULE: &str = "layers";

/// The crates whose modules must be layered. `node/membership` has one subject, whose parts extend the type `Member`.
const CRATES: [&str; 7] = [
    "cli",
    "node",
    "node/membership",
    "node/declarations",
    "node/dirs",
    "node/recovery",
    "shared/host",
];

/// The names that each top-level module uses from the root of its crate.
type Imports<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// Returns one cycle for each crate that has any.
pub(crate) fn violations(files: &[SourceFile]) -> Vec<Violation> {
    let of_crate = |folder: &str| {
        let cycle = find_cycle(&imports(files, &format!("{folder}/src/")))?;
        Some(Violation {
            path: format!("{folder}/src"),
            line: 0,
            rule: RULE,
            found: format!("modules import each other: {}", cycle.join(" -> ")),
            mend: "move what they share into a module below them".to_owned(),
        })
    };
    CRATES.into_iter().filter_map(of_crate).collect()
}

fn imports<'a>(files: &'a [SourceFile], sources: &str) -> Imports<'a> {
    let mut imports = Imports::new();
    for file in files {
        let path = file.path.strip_prefix(sources);
        let Some(path) = path.and_then(|path| path.strip_suffix(".rs")) else {
            continue;
        };
        if path.split('/').any(|name| name.ends_with("tests")) {
            continue;
        }
        let module = path.split('/').next().unwrap_or(path);
        let code = file.text.split("\nmod tests {").next().unwrap_or_default();
        let to_root = "super::".repeat(path.split('/').count());
        let used = imports.entry(module).or_default();
        for prefix in ["crate::", &to_root] {
            used.extend(names_after(code, prefix).filter(|name| *name != module));
        }
    }
    imports
}

/// The first segments of the paths that begin with `prefix`, outside of comments.
fn names_after<'a>(code: &'a str, prefix: &str) -> impl Iterator<Item = &'a str> {
    let paths = code.match_indices(prefix).filter_map(move |(at, _)| {
        let (before, path) = code.split_at(at);
        let line = before.rsplit('\n').next()?;
        (!line.contains("//")).then(|| path.strip_prefix(prefix))?
    });
    paths.flat_map(first_segments)
}

/// The first segment of a path, or of each path in a list in braces.
fn first_segments(path: &str) -> Vec<&str> {
    let Some(list) = path.strip_prefix('{') else {
        return vec![name_at(path)];
    };
    let mut names = vec![name_at(list)];
    let mut depth = 0;
    for (at, sign) in list.char_indices() {
        match (sign, depth) {
            ('}', 0) => break,
            ('}', _) => depth -= 1,
            ('{', _) => depth += 1,
            (',', 0) => names.extend(list.get(at + 1..).map(name_at)),
            _ => {}
        }
    }
    names
}

fn name_at(text: &str) -> &str {
    let is_end = |sign: char| !sign.is_alphanumeric() && sign != '_';
    text.trim_start().split(is_end).next().unwrap_or_default()
}

/// Removes the modules that use no remaining module. Each module that is left leads into a cycle.
fn find_cycle<'a>(imports: &Imports<'a>) -> Option<Vec<&'a str>> {
    let mut left: BTreeSet<&str> = imports.keys().copied().collect();
    let next = |module: &str, left: &BTreeSet<&'a str>| {
        imports.get(module)?.intersection(left).next().copied()
    };
    while let Some(&lowest) = left.iter().find(|module| next(module, &left).is_none()) {
        left.remove(lowest);
    }
    let mut walk = vec![*left.first()?];
    loop {
        let module = next(walk.last()?, &left)?;
        let start = walk.iter().position(|earlier| *earlier == module);
        walk.push(module);
        if let Some(start) = start {
            return Some(walk.split_off(start));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(files: &[(&str, &str)]) -> Vec<String> {
        let file = |(path, text): &(&str, &str)| SourceFile {
            path: format!("cli/src/{path}"),
            text: (*text).to_owned(),
        };
        let violations = violations(&Vec::from_iter(files.iter().map(file)));
        violations.into_iter().map(|one| one.found).collect()
    }

    #[test]
    fn a_cycle_is_found_through_every_form_of_path() {
        for (path, text) in [
            ("low.rs", "use crate::high::Thing;"),
            (
                "low.rs",
                "use crate::{\n    Fatal, other::{a, b},\n    high,\n};",
            ),
            ("low.rs", "fn run() { super::high::run() }"),
            ("low/part.rs", "use super::super::high;"),
        ] {
            let files = [
                ("admin.rs", "use crate::high;"),
                ("high.rs", "use crate::low;"),
                (path, text),
            ];
            assert_eq!(
                found(&files),
                ["modules import each other: high -> low -> high"],
                "{text}"
            );
        }
    }

    #[test]
    fn tests_comments_and_submodules_make_no_cycle() {
        for (path, text) in [
            ("low.rs", "/// See [`crate::high`].\nuse crate::low::part;"),
            (
                "low.rs",
                "#[cfg(test)]\nmod tests {\n    use crate::high;\n}",
            ),
            ("low/lost_file_tests.rs", "use crate::high;"),
            ("low/part.rs", "use super::high;"),
            ("low.rs", "use crate::other::{a, high};"),
        ] {
            let files = [("high.rs", "use crate::low;"), (path, text)];
            assert_eq!(found(&files), [""; 0], "{text}");
        }
    }
}
