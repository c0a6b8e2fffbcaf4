//! Prints to the terminal: results to standard output, logs and errors to standard error. No other module prints.
//!
//! A report is written once, as [`line()`]s with tabs after a call of [`table()`]. Programs get these lines, and people a table.

mod table;

use std::backtrace::{Backtrace, BacktraceStatus};
use std::borrow::Cow;
use std::io::{IsTerminal as _, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use cairn_model::typed;
use cairn_world::lock;
use rustix::fs::{FileType, Mode, fchmod, fstat};
use serde::Serialize;

pub(crate) use self::table::{Palette, TableRenderer, Tone, standard_term};
use crate::log_lines::LogLines;
use crate::output_queue::OutputQueue;
use crate::{Fatal, advice, log_filter};

/// The outputs of a process that serves requests. Other commands wait for their readers.
static QUEUES: OnceLock<Queues> = OnceLock::new();

/// Whether standard output is reserved for JSON.
static IS_JSON: AtomicBool = AtomicBool::new(false);

static IS_OUTPUT_CLOSED: AtomicBool = AtomicBool::new(false);

/// Present if a person reads standard output.
static RENDERER: OnceLock<Mutex<TableRenderer>> = OnceLock::new();

struct Queues {
    output: Arc<OutputQueue>,
    errors: Arc<OutputQueue>,
}

/// Makes the process independent of the readers of its outputs: it loses lines instead of waiting for them.
/// From now on, a panic in any thread ends the process.
///
/// # Errors
/// A thread cannot be started.
pub(crate) fn detach() -> std::io::Result<()> {
    let queues = Queues {
        output: queue("standard output", std::io::stdout)?,
        errors: queue("standard error", std::io::stderr)?,
    };
    QUEUES.get_or_init(|| queues);
    // The usual hook would wait for the reader, and the abort after it would lose the last lines.
    std::panic::set_hook(Box::new(|panic| {
        let thread = std::thread::current();
        let name = thread.name().unwrap_or_default();
        notice(format_args!("thread '{name}' {panic}"));
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            notice(backtrace);
        }
        // A debug build would unwind, and go on serving with half-changed state. Its profile cannot abort, because the
        // tests share its libraries.
        std::process::abort();
    }));
    Ok(())
}

fn queue<W: Write + AsFd + 'static>(
    name: &'static str,
    output: fn() -> W,
) -> std::io::Result<Arc<OutputQueue>> {
    let kind = fstat(output()).map(|found| FileType::from_raw_mode(found.st_mode));
    OutputQueue::start(
        kind == Ok(FileType::RegularFile),
        move |line| output().write_all(line),
        move |lines| tracing::warn!(lines, "lines were lost because {name} did not take them"),
    )
}

/// Waits a short time for the lines that have not been written.
pub(crate) fn flush() {
    if let Some(queues) = QUEUES.get() {
        queues.errors.flush();
        queues.output.flush();
    }
}

/// Standard error. It takes whole lines and never fails, because the logger would panic when it reports that.
struct Errors;

impl Write for Errors {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        match QUEUES.get() {
            Some(queues) => queues.errors.push(line),
            None => drop(std::io::stderr().write_all(line)),
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Starts logging to standard error. `CAIRN_LOG` replaces `default_filter`. `CAIRN_LOG_FORMAT=json` selects
/// JSON, as `is_json` does.
///
/// # Errors
/// A filter or a format that does not exist.
pub(crate) fn init_logs(is_json: bool, default_filter: &str) -> Result<(), Fatal> {
    let variable = |name| std::env::var(name).unwrap_or_default();
    let filter = cairn_host::text::variable(log_filter::VARIABLE)?;
    let builder = tracing_subscriber::fmt()
        .with_env_filter(log_filter::read(
            filter.as_deref().unwrap_or(default_filter),
        )?)
        .with_writer(|| Errors);
    let format = if is_json {
        "json".to_owned()
    } else {
        variable("CAIRN_LOG_FORMAT")
    };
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

/// Escapes the characters that would control a terminal, because any message can quote a key or the response of a server.
/// Tabs and line ends stay. The escapes are those of JSON, so that a document keeps its meaning.
fn harmless(text: &str) -> Cow<'_, str> {
    let is_harmful = |letter: char| letter.is_control() && !matches!(letter, '\t' | '\n');
    if !text.contains(is_harmful) {
        return Cow::Borrowed(text);
    }
    let escaped = |letter: char| {
        if is_harmful(letter) {
            format!("\\u{:04x}", u32::from(letter))
        } else {
            letter.to_string()
        }
    };
    Cow::Owned(text.replace("\r\n", "\n").chars().map(escaped).collect())
}

/// Selects the form of reports: `CAIRN_OUTPUT` decides, and otherwise whether standard output is a terminal.
///
/// # Errors
/// A form that does not exist.
pub(crate) fn init_output() -> Result<(), Fatal> {
    let variable = |name| std::env::var(name).unwrap_or_default();
    let is_terminal = std::io::stdout().is_terminal();
    let is_for_people = match typed::unquoted(&variable("CAIRN_OUTPUT"))
        .to_ascii_lowercase()
        .as_str()
    {
        "" => is_terminal,
        "table" => true,
        "plain" => false,
        _ => return Err(Fatal::new("CAIRN_OUTPUT", "the forms are table and plain")),
    };
    if is_for_people {
        select_tables();
    }
    Ok(())
}

/// Selects the form for people, even if standard output is not a terminal.
pub(crate) fn select_tables() {
    let variable = |name| std::env::var(name).unwrap_or_default();
    let has_colour = std::io::stdout().is_terminal()
        && variable("NO_COLOR").is_empty()
        && variable("TERM") != "dumb";
    let palette = if has_colour {
        Palette::Colour
    } else {
        Palette::Monochrome
    };
    RENDERER.get_or_init(|| Mutex::new(TableRenderer::new(palette)));
}

/// Returns whether reports are made for a person instead of a program.
pub(crate) fn is_for_people() -> bool {
    RENDERER.get().is_some() && !is_json()
}

/// Chooses between the text for people and the text that programs rely on.
pub(crate) fn either<T>(for_people: T, for_programs: T) -> T {
    if is_for_people() {
        for_people
    } else {
        for_programs
    }
}

/// Returns a number with its noun: `1 chunk`, `2 chunks`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Like [`counted`], for a column in which programs rely on the plural.
pub(crate) fn counted_column(count: u64, plural: &str) -> String {
    match plural.strip_suffix('s') {
        Some(noun) if is_for_people() => counted(count, noun),
        Some(_) | None => format!("{count} {plural}"),
    }
}

fn render(step: impl FnOnce(&mut TableRenderer) -> String) {
    if let Some(renderer) = RENDERER.get()
        && !is_json()
    {
        let text = step(&mut lock(renderer));
        if !text.is_empty() {
            write(&text);
        }
    }
}

/// Reserves standard output for JSON. Lines of text go to standard error from now on.
pub(crate) fn select_json() {
    IS_JSON.store(true, Ordering::Relaxed);
}

/// Returns whether `--json` was given.
pub(crate) fn is_json() -> bool {
    IS_JSON.load(Ordering::Relaxed)
}

/// Prints a result: as JSON if `--json` was given, and otherwise with `print_text`.
pub(crate) fn report<T: Serialize + ?Sized>(result: &T, print_text: impl FnOnce(&T)) {
    if is_json() {
        json(result);
    } else {
        print_text(result);
    }
}

/// Prints a JSON document with sorted keys, as one line of standard output.
pub(crate) fn json(document: &(impl Serialize + ?Sized)) {
    match serde_json::to_value(document) {
        Ok(value) => write_line(&value.to_string()),
        Err(why) => notice(format_args!(
            "cairn: the result cannot be written as JSON: {why}"
        )),
    }
}

/// Prints a line of text to standard output, unless that is reserved for JSON.
pub(crate) fn line(text: impl std::fmt::Display) {
    coloured_line(Tone::Plain, text);
}

/// Like [`line()`], in a colour if the terminal shows colours.
pub(crate) fn coloured_line(tone: Tone, text: impl std::fmt::Display) {
    if is_json() {
        return notice(text);
    }
    let text = text.to_string();
    advice::observe(&text);
    if is_for_people() {
        render(|renderer| {
            harmless(&text)
                .split('\n')
                .map(|line| renderer.line(tone, line))
                .collect()
        });
    } else {
        write_line(&text);
    }
}

fn write_line(text: &str) {
    write(&format!("{}\n", harmless(text)));
}

/// A closed pipe, as with `| head`, is not an error.
fn write(text: &str) {
    let Some(queues) = QUEUES.get() else {
        if std::io::stdout().write_all(text.as_bytes()).is_err() {
            IS_OUTPUT_CLOSED.store(true, Ordering::Relaxed);
        }
        return;
    };
    // Both outputs often have one reader, who should get the lines in their order.
    queues.errors.flush();
    queues.output.push(text.as_bytes());
    queues.output.flush();
}

/// Returns whether the reader of standard output has gone, so that an endless command should end.
pub(crate) fn is_output_closed() -> bool {
    IS_OUTPUT_CLOSED.load(Ordering::Relaxed)
}

/// Begins a table with these headings, and with a sentence in case no row follows. Programs get the rows alone.
pub(crate) fn table(headings: &[&str], if_empty: &str) {
    render(|renderer| renderer.begin(headings, Some(if_empty)));
}

/// Begins a table that is left out if no row follows.
pub(crate) fn columns(headings: &[&str]) {
    render(|renderer| renderer.begin(headings, None));
}

/// Shows the rows that have been collected, before the command waits for something.
pub(crate) fn show_rows() {
    render(TableRenderer::take_rows);
}

/// Ends the last table of a command that has succeeded. After an error, a table without rows need not be empty.
pub(crate) fn end_table() {
    render(TableRenderer::end);
}

/// Clears the terminal, or separates two reports in any other output.
pub(crate) fn next_screen() {
    end_table();
    if !is_json() {
        write(if std::io::stdout().is_terminal() {
            "\x1b[H\x1b[J"
        } else {
            "\n"
        });
    }
}

/// Returns standard output, for results that are not text.
pub(crate) fn output() -> std::io::StdoutLock<'static> {
    std::io::stdout().lock()
}

/// Makes standard output private to its owner if it is a regular file. A shell creates such a file readable for everybody, so
/// a command calls this before it creates or prints a secret.
///
/// # Errors
/// Other users can read the file, and this process may not change its mode.
pub(crate) fn restrict_output() -> Result<(), Fatal> {
    restrict(std::io::stdout()).map_err(|error| {
        Fatal::new(
            "standard output",
            format_args!(
                "other users could read the secret in this file, and its mode cannot be changed: {error}. Redirect the output to a file of your own, or add `| cat` to write it anyway"
            ),
        )
    })
}

fn restrict(file: impl AsFd) -> rustix::io::Result<()> {
    let mode = fstat(&file)?.st_mode;
    let is_shared = Mode::from_raw_mode(mode).intersects(Mode::RWXG | Mode::RWXO);
    if FileType::from_raw_mode(mode) == FileType::RegularFile && is_shared {
        fchmod(&file, Mode::from_raw_mode(mode) & Mode::RWXU)?;
    }
    Ok(())
}

/// Prints what the user should know besides the results.
pub(crate) fn notice(text: impl std::fmt::Display) {
    show_rows();
    let text = format!("{text}\n");
    advice::observe(&text);
    let _ = Errors.write_all(harmless(&text).as_bytes());
    flush();
}

/// Replaces the last line of the terminal, if standard error is one.
pub(crate) fn status(text: impl std::fmt::Display) {
    show_rows();
    if std::io::stderr().is_terminal() {
        let text = text.to_string();
        // Wrapping is off meanwhile, because only the last row of a wrapped line could be replaced.
        let line = format!("\r\x1b[K\x1b[?7l{}\x1b[?7h", harmless(&text));
        let _ = std::io::stderr().write_all(line.as_bytes());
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
    show_rows();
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
pub(crate) fn error(error: &Fatal) {
    notice(format_args!("cairn: {error}"));
}

/// Returns a key without characters that would end its column or control the terminal.
pub(crate) fn printable(key: &str) -> String {
    let escaped = |one: char| {
        if one.is_control() {
            one.escape_default().to_string()
        } else {
            one.to_string()
        }
    };
    key.chars().map(escaped).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::Command;

    use rustix::process::{DumpableBehavior, Signal, set_dumpable_behavior};

    use super::*;

    #[test]
    fn a_panic_in_any_thread_ends_a_server() {
        const IN_CHILD: &str = "PANIC_IN_THREAD";
        if std::env::var_os(IN_CHILD).is_some() {
            set_dumpable_behavior(DumpableBehavior::NotDumpable).unwrap();
            detach().unwrap();
            let _ = std::thread::spawn(|| panic!("a broken invariant")).join();
            return;
        }
        let log = tempfile::NamedTempFile::new().unwrap();
        let child = Command::new(std::env::current_exe().unwrap())
            .arg("a_panic_in_any_thread_ends_a_server")
            .env(IN_CHILD, "1")
            .stderr(log.reopen().unwrap())
            .output()
            .unwrap();
        assert_eq!(child.status.signal(), Some(Signal::ABORT.as_raw()));
        let log = std::fs::read_to_string(log).unwrap();
        assert!(log.contains("a broken invariant"), "{log}");
    }

    #[test]
    fn a_file_for_a_secret_becomes_private_and_a_pipe_stays_as_it_is() {
        let mode = |file: &std::fs::File| fstat(file).unwrap().st_mode & 0o777;
        let file = tempfile::tempfile().unwrap();
        fchmod(&file, Mode::from_raw_mode(0o664)).unwrap();
        restrict(&file).unwrap();
        assert_eq!(mode(&file), 0o600);
        let (_, pipe) = std::io::pipe().unwrap();
        let pipe = std::fs::File::from(std::os::fd::OwnedFd::from(pipe));
        fchmod(&pipe, Mode::from_raw_mode(0o666)).unwrap();
        restrict(&pipe).unwrap();
        assert_eq!(mode(&pipe), 0o666);
    }

    #[test]
    fn no_text_controls_the_terminal() {
        assert_eq!(harmless("a\té\r\nb\n"), "a\té\nb\n");
        assert_eq!(harmless("a\u{1b}[2J\r\u{9b}"), r"a\u001b[2J\u000d\u009b");
        let document = serde_json::json!({ "key": "\u{7f}\u{9b}\n" });
        let read: serde_json::Value =
            serde_json::from_str(&harmless(&document.to_string())).unwrap();
        assert_eq!(read, document);
    }

    #[test]
    fn an_empty_answer_is_the_usual_one() {
        for (answer, expected) in [(" Y\n", true), ("n\n", false), ("what?\n", false)] {
            assert_eq!(is_yes(answer, true), expected, "{answer:?}");
        }
        assert_eq!((is_yes("\n", true), is_yes("\n", false)), (true, false));
    }
}
