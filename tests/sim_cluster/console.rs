//! Prints the results of the simulation.

/// Prints one line.
pub(crate) fn say(line: impl std::fmt::Display) {
    println!("{line}");
}
