//! Keeps the modules of the large crates in layers. Cargo allows no cycle among crates, and this rule allows none among
//! the top-level modules of one crate. A module counts together with its submodules, and without its tests. A name
//! that the crate's root imports counts as the module that it comes from, and what the root defines counts as one more module.

use std::collections::{BTreeMap, BTreeSet};

use super::violation::Violation;
use crate::repository::SourceFile;

const RULE: &str = "layers";

/// The crates whose modules must be layered.
const CRATES: [&str; 12] = [
    "cli",
    "cli/transfer",
    "gateway",
    "gateway/features/sites",
    "node",
    "node/archive",
    "node/backup",
    "node/membership",
    "node/declarations",
    "node/dirs",
    "node/recovery",
    "shared/host",
];

/// Stands for the code in `lib.rs` or `main.rs`.
const ROOT: &str = "crate";

/// The modules that each top-level module uses.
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
    let product = files.iter().filter_map(|file| {
        let path = file.path.strip_prefix(sources)?.strip_suffix(".rs")?;
        let code = file.text.split("\nmod tests {").next()?;
        (!path.split('/').any(|name| name.ends_with("tests"))).then_some((path, code))
    });
    let (roots, others): (Vec<_>, Vec<_>) =
        product.partition(|(path, _)| matches!(*path, "lib" | "main"));
    let module_of = |path: &'a str| path.split('/').next().unwrap_or(path);
    let modules = others.iter().map(|(path, _)| module_of(path)).collect();
    let root = Root::read(roots.iter().map(|(_, code)| *code), &modules);

    let mut imports = Imports::from([(ROOT, root.uses)]);
    for (path, code) in others {
        let module = module_of(path);
        let to_root = "super::".repeat(path.split('/').count());
        let names = names_after(code, "crate::").chain(names_after(code, &to_root));
        let origins = names.map(|name| root.origins.get(name).copied().unwrap_or(ROOT));
        let used = imports.entry(module).or_default();
        used.extend(origins.filter(|origin| *origin != module));
    }
    imports
}

/// What `lib.rs` or `main.rs` contributes to the graph.
struct Root<'a> {
    /// The module or the other crate behind each name that the root declares with `mod` or `use`.
    origins: BTreeMap<&'a str, &'a str>,
    /// What the root's own code uses. A re-export is no use, unless it is a glob, whose names count as the root's.
    uses: BTreeSet<&'a str>,
}

impl<'a> Root<'a> {
    fn read(texts: impl Iterator<Item = &'a str>, modules: &BTreeSet<&'a str>) -> Self {
        let mut origins = BTreeMap::new();
        let mut uses = BTreeSet::new();
        let mut code = Vec::new();
        let mut lines = texts
            .flat_map(str::lines)
            .filter_map(|line| line.split("//").next());
        while let Some(mut line) = lines.next() {
            let mut statement = words(line).skip_while(|word| matches!(*word, "pub" | "crate"));
            match statement.next() {
                Some("mod") => continue,
                // A list of paths into several modules counts as code of the root.
                Some("use") if !line.contains("self::{") && !line.contains("crate::{") => {}
                _ => {
                    code.push(line);
                    continue;
                }
            }
            let mut path = statement.skip_while(|word| matches!(*word, "self" | "crate"));
            let origin = path.next().unwrap_or(ROOT);
            loop {
                let names = line.split(',').filter_map(|path| words(path).last());
                origins.extend(names.map(|name| (name, origin)));
                uses.extend(line.contains('*').then_some(origin));
                if line.contains(';') {
                    break;
                }
                line = lines.next().unwrap_or(";");
            }
        }
        for line in code {
            uses.extend(words(line).filter_map(|word| origins.get(word)));
            let qualifiers = line.split("::").filter_map(|part| words(part).last());
            uses.extend(qualifiers.filter(|name| line.contains(&format!("{name}::"))));
        }
        origins.extend(modules.iter().map(|module| (*module, *module)));
        Self { origins, uses }
    }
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
    names.retain(|name| !name.is_empty());
    names
}

fn name_at(text: &str) -> &str {
    let mut names = text.trim_start().split(ends_name);
    names.next().unwrap_or_default()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(ends_name).filter(|word| !word.is_empty())
}

fn ends_name(sign: char) -> bool {
    !sign.is_alphanumeric() && sign != '_'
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
    fn a_name_in_the_root_counts_as_the_module_that_it_comes_from() {
        for (root, cycle) in [
            ("pub use high::Thing;", "high -> low -> high"),
            ("use self::high::Old as Thing;", "high -> low -> high"),
            (
                "pub(crate) use crate::high::{\n    Other,\n    part::Thing,\n};",
                "high -> low -> high",
            ),
            (
                "pub use self::{other::Part, high::Thing};",
                "crate -> high -> low -> crate",
            ),
            ("pub use high::*;", "crate -> high -> low -> crate"),
            (
                "pub struct Thing(high::Part);",
                "crate -> high -> low -> crate",
            ),
            (
                "pub use high::Part;\npub struct Thing(Part);",
                "crate -> high -> low -> crate",
            ),
        ] {
            let files = [
                ("main.rs", root),
                ("high.rs", "use crate::low;"),
                ("low.rs", "use crate::Thing;"),
            ];
            let expected = format!("modules import each other: {cycle}");
            assert_eq!(found(&files), [expected], "{root}");
        }
    }

    #[test]
    fn a_root_that_only_declares_a_module_makes_no_cycle() {
        for root in [
            "mod high;\npub use high::Other;\n/// See [`high::Other`].\npub struct Thing { high: u8 }",
            "pub use other_crate::Thing;\nfn main() { high::run() }",
        ] {
            let files = [
                ("lib.rs", root),
                ("high.rs", "use crate::low;"),
                ("low.rs", "use crate::Thing;"),
            ];
            assert_eq!(found(&files), [""; 0], "{root}");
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
