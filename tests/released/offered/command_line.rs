//! Reads the commands, options, arguments and variables from the help texts of the program.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use cairn_tests::binary;
use cairn_tests::tools::must_run;

/// Lines with this indentation describe the option or the argument above them.
const DESCRIPTION: &str = "        ";

/// Returns all that the command line offers, in the form of `commands.txt`.
pub(super) fn offered() -> BTreeSet<String> {
    let mut offered = BTreeSet::new();
    collect_help(&[], &mut offered);
    offered
}

/// Collects the help of `cairn WORDS` and of all its subcommands.
fn collect_help(words: &[&str], offered: &mut BTreeSet<String>) {
    let mut command = Command::new(binary::cairn());
    let help = must_run(command.args(words).arg("--help").stdin(Stdio::null()));
    let below_words = |what: &str| [words, &[what]].concat().join(" ");
    let mut commands = Vec::new();
    let mut section = "";
    for line in help.lines().filter(|line| !line.is_empty()) {
        if !line.starts_with(' ') {
            section = line;
            continue;
        }
        offered.extend(noted(line).map(below_words));
        // A description can mention an option that does not exist any more.
        if line.starts_with(DESCRIPTION) {
            continue;
        }
        let (what, _) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
        match section {
            _ if section.to_ascii_lowercase().ends_with("commands:") => commands.push(what),
            "Arguments:" => offered.extend([below_words(&without_name(what))]),
            _ if what.starts_with('-') => {
                let options = what.split([' ', ',']).filter(|word| word.starts_with('-'));
                offered.extend(options.map(|option| below_words(without_value(option))));
            }
            _ => {}
        }
    }
    for name in commands.into_iter().filter(|name| *name != "help") {
        offered.insert(below_words(name));
        collect_help(&[words, &[name]].concat(), offered);
    }
}

/// Returns the variable and the other names that a description notes in brackets.
fn noted(line: &str) -> impl Iterator<Item = &str> {
    let notes = ["[env: ", "[alias: ", "[aliases: "].into_iter();
    let notes = notes.filter_map(|start| line.split_once(start)?.1.split(['=', ']']).next());
    notes.flat_map(|names| names.split(", "))
}

/// Converts `--tls[=<VALUE>]` to `--tls`.
fn without_value(option: &str) -> &str {
    option.split(['[', '=', '.']).next().unwrap_or(option)
}

/// Converts `<DIRS>...` to `<>...`.
fn without_name(argument: &str) -> String {
    let is_name = |letter: &char| letter.is_ascii_uppercase() || *letter == '_';
    argument.chars().filter(|letter| !is_name(letter)).collect()
}
