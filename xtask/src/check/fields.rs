//! Compares the numbers in the `.proto` files with a committed list.
//!
//! Stored rows and other releases know a field only by its number. A number therefore keeps its name and its type, and stays
//! reserved after its field was removed. `cargo xtask fields --accept` adds new fields to the list, and changes no others.

use std::collections::{BTreeMap, BTreeSet};

use super::violation::Violation;
use crate::repository::{Repository, SourceFile};

const RULE: &str = "fields";
/// One line for each field and value: the message or enum, the number, the name and the type.
const LIST: &str = "shared/wire/fields.tsv";

/// The full name of a message or an enum, and a number in it.
type Place = (String, i64);

/// The name and the type of each field, and the reserved numbers.
#[derive(Debug, Default)]
struct Numbers {
    fields: BTreeMap<Place, String>,
    reserved: BTreeSet<Place>,
}

impl Numbers {
    fn of(files: &[SourceFile]) -> Result<Self, String> {
        let mut numbers = Self::default();
        for file in files {
            numbers
                .read(&file.text)
                .map_err(|what| format!("{}: `{what}` cannot be read", file.path))?;
        }
        Ok(numbers)
    }

    fn read(&mut self, text: &str) -> Result<(), String> {
        let code: Vec<&str> = text
            .lines()
            .filter_map(|line| line.split("//").next())
            .collect();
        let (code, mut package) = (code.join(" "), "");
        // The kind and the name of each open block.
        let mut blocks: Vec<(&str, &str)> = Vec::new();
        for statement in code.split_inclusive(['{', '}', ';']) {
            let words: Vec<&str> = statement
                .trim_end_matches(['{', '}', ';'])
                .split_whitespace()
                .collect();
            let named = blocks
                .iter()
                .filter(|(kind, _)| *kind != "oneof")
                .map(|(_, name)| *name);
            let owner = [package]
                .into_iter()
                .chain(named)
                .collect::<Vec<_>>()
                .join(".");
            match (words.as_slice(), statement.chars().last()) {
                ([kind, name, ..], Some('{')) => blocks.push((kind, name)),
                ([], Some('}')) => drop(blocks.pop()),
                (["package", name], _) => package = name,
                ([] | ["syntax" | "import" | "option" | "rpc", ..], _) => {}
                (["reserved", rest @ ..], _) => self
                    .reserve(&owner, &rest.join(" "))
                    .ok_or(statement.trim())?,
                ([kind @ .., name, "=", number], _) => {
                    let number = number.parse().map_err(|_| statement.trim())?;
                    let oneof = blocks.last().filter(|(kind, _)| *kind == "oneof");
                    let kind = match (kind.join(" "), oneof) {
                        (kind, Some((_, oneof))) => format!("{kind} in {oneof}"),
                        (kind, None) if kind.is_empty() => "value".to_owned(),
                        (kind, None) => kind,
                    };
                    self.fields
                        .insert((owner, number), format!("{name}\t{kind}"));
                }
                _ => return Err(statement.trim().to_owned()),
            }
        }
        Ok(())
    }

    fn reserve(&mut self, owner: &str, ranges: &str) -> Option<()> {
        for range in ranges
            .split(',')
            .map(str::trim)
            .filter(|range| !range.starts_with('"'))
        {
            let (first, last) = range.split_once(" to ").unwrap_or((range, range));
            let numbers = first.parse().ok()?..=last.parse().ok()?;
            self.reserved
                .extend(numbers.map(|number| (owner.to_owned(), number)));
        }
        Some(())
    }
}

fn read_list(text: &str) -> BTreeMap<Place, String> {
    let line = |line: &str| {
        let mut columns = line.splitn(3, '\t');
        let place = (columns.next()?.to_owned(), columns.next()?.parse().ok()?);
        Some((place, columns.next()?.to_owned()))
    };
    text.lines().filter_map(line).collect()
}

fn violation(found: String, mend: &str) -> Violation {
    let (path, mend) = (LIST.to_owned(), mend.to_owned());
    Violation {
        path,
        line: 0,
        rule: RULE,
        found,
        mend,
    }
}

fn compare(list: &BTreeMap<Place, String>, numbers: &Numbers) -> Vec<Violation> {
    let mut found = Vec::new();
    for (place @ (owner, number), was) in list {
        match numbers.fields.get(place) {
            Some(is) if is != was => found.push(violation(
                format!("{number} of {owner} was {was:?} and is {is:?}"),
                "give the new field a new number",
            )),
            None if !numbers.reserved.contains(place) => found.push(violation(
                format!("{number} of {owner} is gone"),
                "reserve the number",
            )),
            _ => {}
        }
    }
    let new = numbers
        .fields
        .keys()
        .filter(|place| !list.contains_key(place));
    found.extend(new.map(|(owner, number)| {
        violation(
            format!("{number} of {owner} is new"),
            "run `cargo xtask fields --accept`",
        )
    }));
    found
}

fn read(repository: &Repository) -> Result<(BTreeMap<Place, String>, Numbers), String> {
    let list =
        std::fs::read_to_string(repository.root().join(LIST)).map_err(|error| error.to_string())?;
    Ok((
        read_list(&list),
        Numbers::of(&repository.files(&repository.paths(), "proto"))?,
    ))
}

/// Returns the differences between the `.proto` files and the list.
pub(crate) fn violations(repository: &Repository) -> Vec<Violation> {
    match read(repository) {
        Ok((list, numbers)) => compare(&list, &numbers),
        Err(why) => vec![violation(why, "correct it, or teach the check this syntax")],
    }
}

/// Adds the new fields to the list.
pub(crate) fn accept(repository: &Repository) -> Result<(), String> {
    let (list, Numbers { mut fields, .. }) = read(repository)?;
    fields.extend(list);
    let lines = fields
        .iter()
        .map(|((owner, number), field)| format!("{owner}\t{number}\t{field}\n"));
    std::fs::write(repository.root().join(LIST), lines.collect::<String>())
        .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROTO: &str = "syntax = \"proto3\"; package a.v1;
        message Row { // with a comment; and a }
          repeated bytes keys = 1;
          oneof place { string text = 2; }
          enum Kind { KIND_NONE = 0; }
        }";
    const LISTED: &str = "a.v1.Row\t1\tkeys\trepeated bytes\na.v1.Row\t2\ttext\tstring in place\na.v1.Row.Kind\t0\tKIND_NONE\tvalue\n";

    fn after(old: &str, new: &str) -> Result<Vec<String>, String> {
        let numbers = Numbers::of(&[SourceFile::new("a.proto", &PROTO.replace(old, new))])?;
        Ok(compare(&read_list(LISTED), &numbers)
            .into_iter()
            .map(|one| one.found)
            .collect())
    }

    #[test]
    fn a_number_keeps_its_name_and_type_or_is_reserved() {
        assert_eq!(
            after("repeated bytes keys = 1;", "reserved 1, 5 to 7, \"keys\";"),
            Ok(Vec::new())
        );
        assert_eq!(
            after("keys = 1", "keys = 3").unwrap(),
            ["1 of a.v1.Row is gone", "3 of a.v1.Row is new"]
        );
        for (old, new) in [
            ("keys", "names"),
            ("repeated ", ""),
            ("place", "other"),
            ("KIND_NONE", "KIND_ONE"),
        ] {
            assert!(after(old, new).unwrap().concat().contains(" was "), "{old}");
        }
    }

    #[test]
    fn a_message_may_move_to_another_file_of_its_package() {
        let files = [
            SourceFile::new("a.proto", "package a.v1; import \"a/rows.proto\";"),
            SourceFile::new("a/rows.proto", PROTO),
        ];
        let numbers = Numbers::of(&files).unwrap();
        assert!(compare(&read_list(LISTED), &numbers).is_empty());
        let in_another_package = after("a.v1", "b.v1").unwrap();
        assert!(in_another_package.contains(&"1 of a.v1.Row is gone".to_owned()));
    }

    #[test]
    fn syntax_that_the_check_does_not_know_is_refused() {
        assert_eq!(
            after("= 1;", "= 1 [packed = true];"),
            Err("a.proto: `repeated bytes keys = 1 [packed = true];` cannot be read".to_owned())
        );
    }
}
