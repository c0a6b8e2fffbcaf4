//! Completes the advice in messages.
//!
//! Messages of the server and of the command line advise commands such as `cairn admin lost`, without knowing how the user
//! reaches the store. A command that has printed such advice therefore ends with the options that the advice needs.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

const COMMANDS: [&str; 8] = [
    "cairn status",
    "cairn admin ",
    "cairn site ",
    "cairn snapshot ",
    "cairn receipt ",
    "cairn backup create",
    "cairn backup schedule",
    "cairn backup release",
];

/// The options with which the user has named the store.
static OPTIONS: OnceLock<Vec<String>> = OnceLock::new();
static WAS_ADVISED: AtomicBool = AtomicBool::new(false);

pub(crate) fn remember_options(options: Vec<String>) {
    OPTIONS.get_or_init(|| options);
}

/// Adds the user's options to an advised command that could do harm in another store.
pub(crate) fn for_same_store(command: String) -> String {
    let options = OPTIONS.get().into_iter().flatten();
    options.fold(command, |command, option| format!("{command} {option}"))
}

/// Notes a text that is printed for the user.
pub(crate) fn observe(text: &str) {
    if OPTIONS.get().is_some_and(|options| !options.is_empty()) && lacks_store(text) {
        WAS_ADVISED.store(true, Ordering::Relaxed);
    }
}

/// Returns the last line of the command, if it has printed advice that lacks the store.
pub(crate) fn hint() -> Option<String> {
    let options = OPTIONS.get()?.join(" ");
    let hint = format!("hint: add {options} to the commands that are advised above");
    WAS_ADVISED.load(Ordering::Relaxed).then_some(hint)
}

fn lacks_store(text: &str) -> bool {
    let mut advised = COMMANDS
        .iter()
        .flat_map(|command| text.split(command).skip(1));
    advised.any(|rest| {
        let words = rest.split(['`', '\n']).next().unwrap_or_default();
        !words.contains("--dir") && !words.contains("--endpoint")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_advice_without_a_store_needs_the_hint() {
        for (text, is_lacking) in [
            ("see `cairn admin lost`", true),
            ("`cairn site status` shows it, or pass --dir", true),
            (
                "`cairn admin --dir d lost`, then `cairn admin repair`",
                true,
            ),
            ("run `cairn admin --dir d disk lost 7`", false),
            ("`cairn server` starts it", false),
        ] {
            assert_eq!(lacks_store(text), is_lacking, "{text}");
        }
    }
}
