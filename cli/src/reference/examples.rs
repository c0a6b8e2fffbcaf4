//! Finds the `cairn` commands in a Markdown page, and checks that their subcommands and options exist.
//!
//! Examples are fragments with placeholders, so missing arguments and the values of options are not checked.
//! Inline code that begins with `cairn` but is not a command, such as a log line, needs quotes inside the backticks.

mod shell;

use clap::{Arg, Command};

use super::full_name;

/// Languages of fenced blocks that hold a script. In other blocks, only lines after the prompt `$ ` are commands.
const SHELLS: [&str; 4] = ["", "sh", "bash", "shell"];
/// Words that can precede the name of a program.
const PREFIXES: [&str; 12] = [
    "!", "do", "else", "env", "exec", "if", "nohup", "sudo", "then", "time", "until", "while",
];

/// Shell code in a page.
struct Snippet {
    line: usize,
    code: String,
}

/// Returns `LINE: MESSAGE` for each wrong command. The line is the one at which its block or paragraph begins.
pub(super) fn mistakes(program: &Command, page: &str) -> Vec<String> {
    let mut mistakes = Vec::new();
    for Snippet { line, code } in snippets(page) {
        for words in shell::commands(&code) {
            if let Some(arguments) = arguments_of_cairn(program, &words)
                && let Err(why) = check(program, arguments)
            {
                mistakes.push(format!("{line}: {why}, in `{}`", words.join(" ")));
            }
        }
    }
    mistakes
}

fn snippets(page: &str) -> Vec<Snippet> {
    let mut snippets = Vec::new();
    let mut lines = (1..).zip(page.lines().map(str::trim)).peekable();
    while let Some((line, text)) = lines.next() {
        let found = if let Some(language) = text.strip_prefix("```") {
            let block = lines.by_ref().map(|(_, text)| text);
            let block: Vec<_> = block.take_while(|text| !text.starts_with("```")).collect();
            block_code(language, &block)
        } else {
            // Inline code can continue on the next line of its paragraph.
            let mut paragraph = text.to_owned();
            while paragraph.matches('`').count() % 2 == 1
                && let Some((_, next)) = lines.next_if(|(_, next)| !next.is_empty())
            {
                paragraph = format!("{paragraph} {next}");
            }
            let spans = paragraph.split('`').skip(1).step_by(2);
            let spans = spans.filter(|code| code.contains("cairn "));
            spans.map(|code| code.replace("\\|", "|")).collect()
        };
        snippets.extend(found.into_iter().map(|code| Snippet { line, code }));
    }
    snippets
}

fn block_code(language: &str, block: &[&str]) -> Vec<String> {
    let mut prompted: Vec<String> = Vec::new();
    for line in block {
        if let Some(command) = line.strip_prefix("$ ") {
            prompted.push(command.to_owned());
        } else if let Some(command) = prompted.last_mut()
            && command.ends_with(['\\', '|', '&'])
        {
            *command = format!("{command}\n{line}");
        }
    }
    if prompted.is_empty() && SHELLS.contains(&language) {
        return vec![block.join("\n")];
    }
    prompted
}

/// The words after `cairn`, if the command runs it.
fn arguments_of_cairn<'w>(program: &Command, words: &'w [String]) -> Option<&'w [String]> {
    let is_cairn = |word: &str| {
        let paths = ["./cairn", "/bin/cairn", "/debug/cairn", "/release/cairn"];
        word == "cairn" || paths.iter().any(|path| word.ends_with(path))
    };
    let mut rest = words;
    while let [first, after @ ..] = rest {
        if first == "-u" {
            rest = after.get(1..)?;
        } else if PREFIXES.contains(&first.as_str()) || first.contains('=') {
            rest = after;
        } else if is_cairn(first) {
            return Some(after);
        } else {
            break;
        }
    }
    // After `ssh`, `docker exec` and the like, the word may also name a user, a container or a directory.
    let at = words.windows(3).position(|window| {
        let follows_option = window[0].starts_with('-') && window[0] != "--";
        is_cairn(&window[1]) && !follows_option && program.find_subcommand(&window[2]).is_some()
    })?;
    Some(&words[at + 2..])
}

fn check(program: &Command, arguments: &[String]) -> Result<(), String> {
    let mut command = program;
    let words = arguments.iter().map(|word| word.trim_matches(['[', ']']));
    let mut words = words.take_while(|word| *word != "--").peekable();
    while let Some(word) = words.next() {
        let name = full_name(command);
        if word.starts_with('-') && word != "-" {
            let option = last_option(command, word);
            let option = option.ok_or_else(|| format!("`{name}` has no option {word}"))?;
            if option.get_action().takes_values() && !word.contains('=') {
                words.next_if(|value| !value.starts_with("--"));
            }
        } else if let Some(subcommand) = command.find_subcommand(word) {
            command = subcommand;
        } else if command.get_positionals().next().is_none() {
            // A placeholder such as COMMAND or "$@" hides which options may follow.
            if !word.starts_with(|first: char| first.is_ascii_lowercase()) {
                break;
            }
            return Err(format!("`{name}` has no subcommand {word}"));
        }
    }
    Ok(())
}

/// Looks up `--long`, `--long=value` or a group of short options, of which only the last can take a value.
fn last_option<'c>(command: &'c Command, word: &str) -> Option<&'c Arg> {
    let name = word.split('=').next()?;
    if let Some(long) = name.strip_prefix("--") {
        return command.get_arguments().find(|option| {
            let aliases = option.get_all_aliases().unwrap_or_default();
            option.get_long() == Some(long) || aliases.contains(&long)
        });
    }
    let short = |letter| {
        let mut options = command.get_arguments();
        options.find(|option| option.get_short() == Some(letter))
    };
    let options: Option<Vec<&Arg>> = name.chars().skip(1).map(short).collect();
    options?.pop()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reference::program;

    /// Ways to write a command in a page. `@` stands for an option of `cairn admin cluster`.
    const FORMS: [&str; 20] = [
        "Run `cairn admin cluster @` now.",
        "Run `ls` and `cairn admin\ncluster @`.",
        "| a | `cairn admin cluster @ \\| jq -r .` |",
        "`cairn admin cluster [@]`",
        "```sh\ncairn admin --dir /srv/cairn cluster @\n```",
        "```sh\ncairn admin --dir=<data dir> cluster @ 2>&1 >out\n```",
        "```sh\ncairn admin --endpoint-url \"$URL\" \\\n  cluster @  # it's --fine\n```",
        "1. Step\n\n   ```bash\n   cairn admin cluster @ | jq --raw-output .\n   ```",
        "```sh\necho 'a | b' && A=1 B=\"x y\" ./target/release/cairn admin cluster @\n```",
        "```sh\nID=$(cairn admin cluster @ | head -1)\n```",
        "```sh\necho \"$(cairn admin cluster @)\" --other\n```",
        "```sh\ncairn admin --dir \"$(ls -d /a)\" cluster @\n```",
        "```sh\nuntil sudo -u cairn cairn admin cluster @; do sleep 1; done\n```",
        "```sh\nkubectl -n cairn exec cairn-0 -- cairn admin cluster @\n```",
        "```sh\ndocker exec cairn cairn admin cluster @\n```",
        "```sh\nssh m1 'cairn admin cluster @ | grep -c ready'\n```",
        "```sh\ncat > a <<'END'\ncairn isn't run here\nEND\ncairn admin cluster @\n```",
        "```\n$ cairn admin cluster @\ncairn is ready --now\n```",
        "```console\n$ cairn admin \\\n    cluster @\n```",
        "```\ncairn admin cluster @\n```",
    ];

    #[test]
    fn an_option_is_checked_however_the_command_is_written() {
        let program = program();
        for form in FORMS {
            let right = mistakes(&program, &form.replace('@', "--json"));
            assert!(right.is_empty(), "{form}: {right:?}");
            let wrong = mistakes(&program, &form.replace('@', "--yaml"));
            assert_eq!(wrong.len(), 1, "{form}: {wrong:?}");
            let expected = "`cairn admin cluster` has no option --yaml";
            assert!(wrong[0].contains(expected), "{form}: {wrong:?}");
        }
    }

    #[test]
    fn unknown_commands_and_misplaced_options_are_named_with_their_line() {
        let program = program();
        for (code, why) in [
            ("cairn state", "`cairn` has no subcommand state"),
            (
                "sudo -u cairn cairn state",
                "`cairn` has no subcommand state",
            ),
            (
                "cairn admin disk drain ID",
                "`cairn admin disk` has no subcommand drain",
            ),
            (
                "cairn admin cluster show",
                "`cairn admin cluster` has no subcommand show",
            ),
            (
                "cairn admin --force cluster",
                "`cairn admin` has no option --force",
            ),
            ("cairn cp -rx a b", "`cairn cp` has no option -rx"),
        ] {
            let found = mistakes(&program, &format!("# Title\n\nRun `{code}`.\n"));
            assert_eq!(found, [format!("3: {why}, in `{code}`")]);
        }
    }

    #[test]
    fn placeholders_values_and_other_programs_are_accepted() {
        let program = program();
        for page in [
            "`cairn COMMAND --help`, `cairn admin ...`, `cairn --version`, `cairn 0.2.0`",
            "`cairn admin disk lost <disk id> --force` and `cairn admin coding set`",
            "`cairn cp -rq - s3://a/b --sse --exclude '*.tmp'`, `cairn admin backup -`",
            "`cairn admin job show -- --odd-name`",
            "```sh\nsudo journalctl -u cairn -f\nchown cairn /a\naws --profile cairn s3 ls --x\n```",
            "```text\ncairn is a word here\n```",
        ] {
            assert_eq!(mistakes(&program, page), [""; 0], "{page}");
        }
    }
}
