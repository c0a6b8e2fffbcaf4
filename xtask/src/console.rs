//! Prints to standard output. No other module prints.

/// Prints one line. Errors such as a closed pipe are ignored, so that the tests continue.
#[cfg(not(test))]
pub(crate) fn say(line: &str) {
    use std::io::Write as _;

    let mut out = std::io::stdout().lock();
    let _ = writeln!(out, "{line}").and_then(|()| out.flush());
}

/// The test harness captures only the print macros. Otherwise a passing run would show the failures that its tests stage.
#[cfg(test)]
pub(crate) fn say(line: &str) {
    println!("{line}");
}

/// Prints a heading between two stages.
pub(crate) fn heading(title: &str) {
    say(&format!("\n=== {title}"));
}
