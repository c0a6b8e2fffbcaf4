//! Prints to the terminal: results to standard output, logs and errors to standard error. No other module prints.

use std::io::{IsTerminal as _, Write as _};

use cairn_model::typed;

use crate::log_lines::LogLines;
use crate::{Fatal, log_filter};

/// Starts logging to standard error. `CAIRN_LOG` sets the filter, by default `info`. `CAIRN_LOG_FORMAT=json` selects
/// JSON.
///
/// # Errors
/// A filter or a format that does not exist.
pub(crate) fn init_logs() -> Result<(), Fatal> {
    let variable = |name| std::env::var(name).unwrap_or_default();
    let builder = tracing_subscriber::fmt()
        .with_env_filter(log_filter::read(&variable(log_filter::VARIABLE))?)
        .with_writer(std::io::stderr);
    let format = variable("CAIRN_LOG_FORMAT");
    match typed::unquoted(&format).to_ascii_lowercase().as_str() {
        "json" => {
            let builder = builder.json();
            builder
                .map_event_format(|format| LogLines::new(format, true))
                .init();
        }
        "" | "text" => builder
            .map_event_format(|format| LogLines::new(format, false))
            .init(),
        _ => {
            return Err(Fatal::new(
                "CAIRN_LOG_FORMAT",
                "the formats are json and text",
            ));
        }
    }
    Ok(())
}

/// Prints a line to standard output. A closed pipe, as with `| head`, is not an error.
pub(crate) fn line(text: impl std::fmt::Display) {
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}

/// Prints the names of the columns that follow, if a person reads them. Programs get the lines alone.
pub(crate) fn columns(names: &[&str]) {
    if std::io::stdout().is_terminal() {
        line(names.join("\t").to_uppercase());
    }
}

/// Returns standard output, for results that are not text.
pub(crate) fn output() -> std::io::StdoutLock<'static> {
    std::io::stdout().lock()
}

/// Prints what the user should know besides the results.
#[expect(clippy::print_stderr, reason = "the program's own output")]
pub(crate) fn notice(text: impl std::fmt::Display) {
    eprintln!("{text}");
}

/// Replaces the last line of the terminal, if standard error is one.
pub(crate) fn status(text: impl std::fmt::Display) {
    if std::io::stderr().is_terminal() {
        let _ = write!(std::io::stderr().lock(), "\r\x1b[K{text}");
    }
}

/// Asks a yes-or-no question. An empty answer means yes. Returns `None` if no person is at the terminal.
pub(crate) fn confirm(question: impl std::fmt::Display) -> Option<bool> {
    ask(question, "Y/n").map(|answer| is_yes(&answer, true))
}

/// Asks before something that cannot be undone. An empty answer is a no. Returns `None` if no person is at the terminal.
pub(crate) fn agrees(question: impl std::fmt::Display) -> Option<bool> {
    ask(question, "y/N").map(|answer| is_yes(&answer, false))
}

/// Returns whether a person is at the terminal.
pub(crate) fn is_attended() -> bool {
    std::io::stdin().is_terminal() && std::io::stdout().is_terminal()
}

fn ask(question: impl std::fmt::Display, answers: &str) -> Option<String> {
    if !is_attended() {
        return None;
    }
    let mut output = std::io::stdout();
    write!(output, "{question} [{answers}] ").ok()?;
    output.flush().ok()?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer).ok()?;
    // The end of the input is no answer.
    answer.ends_with('\n').then_some(answer)
}

fn is_yes(answer: &str, if_empty: bool) -> bool {
    match answer.trim().to_ascii_lowercase().as_str() {
        "" => if_empty,
        answer => matches!(answer, "y" | "yes"),
    }
}

/// Prints the error that ends the program.
#[expect(clippy::print_stderr, reason = "the program's own output")]
pub(crate) fn error(error: &Fatal) {
    eprintln!("cairn: {error}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_answer_is_the_usual_one() {
        for (answer, expected) in [(" Y\n", true), ("n\n", false), ("what?\n", false)] {
            assert_eq!(is_yes(answer, true), expected, "{answer:?}");
        }
        assert_eq!((is_yes("\n", true), is_yes("\n", false)), (true, false));
    }
}
