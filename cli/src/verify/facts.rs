//! What a verification has proven. Each fact is one line of text, or one JSON document.

use std::fmt;

use serde::Serialize;

use crate::console::printable;

#[derive(Debug, Serialize)]
#[serde(tag = "fact", rename_all = "snake_case")]
pub(super) enum Fact {
    /// The facts up to the next log are about this log.
    Log {
        origin: String,
    },
    Entries {
        count: u64,
    },
    Witness {
        name: String,
        time: String,
    },
    Extends {
        entries: u64,
    },
    Index {
        index: u64,
    },
    Entry {
        entry: String,
    },
    /// The file has the content of the entry.
    File {
        path: String,
    },
    /// The file has the content that the change of the entry has deleted.
    Deleted {
        path: String,
    },
    Checked {
        entries: u64,
    },
    Removed {
        count: u64,
    },
    Gaps {
        count: u64,
    },
    State {
        state: &'static str,
    },
    Keep {
        days: u64,
    },
    Previous {
        origin: String,
        entries: u64,
        source: String,
    },
    Allowed {
        finding: String,
    },
    Conflict {
        origin: String,
        first: u64,
        last: u64,
    },
    WitnessOfBoth {
        name: String,
    },
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Log { origin } => write!(f, "log\t{origin}"),
            Self::Entries { count } => write!(f, "entries\t{count}"),
            Self::Witness { name, time } => write!(f, "witness\t{}\t{time}", printable(name)),
            Self::Extends { entries } => write!(f, "extends\t{entries}"),
            Self::Index { index } => write!(f, "index\t{index}"),
            Self::Entry { entry } => write!(f, "entry\t{}", printable(entry)),
            Self::File { path } => write!(f, "file\t{} has this content", printable(path)),
            Self::Deleted { path } => write!(
                f,
                "deleted\t{} is the content that this change has deleted",
                printable(path)
            ),
            Self::Checked { entries } => write!(f, "checked\t{entries}"),
            Self::Removed { count } => write!(f, "removed\t{count}"),
            Self::Gaps { count } => write!(f, "gaps\t{count}"),
            Self::State { state } => write!(f, "state\t{state}"),
            Self::Keep { days } => write!(f, "keep\t{days}d"),
            Self::Previous {
                origin,
                entries,
                source,
            } => {
                write!(
                    f,
                    "previous\t{}\t{entries}\t{}",
                    printable(origin),
                    printable(source)
                )
            }
            Self::Allowed { finding } => write!(f, "allowed\t{}", printable(finding)),
            Self::Conflict {
                origin,
                first,
                last,
            } => write!(
                f,
                "conflict\tthe log {origin} has signed two histories of its entries {first} to {last}"
            ),
            Self::WitnessOfBoth { name } => {
                write!(f, "witness\t{} has signed both", printable(name))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_text_escapes_what_a_log_contains() {
        let fact = Fact::Entry {
            entry: "a\nb".to_owned(),
        };
        assert_eq!(fact.to_string(), "entry\ta\\nb");
        let document = serde_json::to_string(&fact).unwrap();
        assert_eq!(document, r#"{"fact":"entry","entry":"a\nb"}"#);
    }
}
