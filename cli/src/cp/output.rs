//! Prints what a transfer reports: changes to standard output, and everything else to standard error.

use std::io::IsTerminal as _;

use cairn_transfer::{TransferChange, TransferError, TransferOutput};

use crate::args::{OutputArgs, TransferArgs};
use crate::console::{self, printable};

#[derive(Default, PartialEq, Eq)]
enum StatusStyle {
    #[default]
    Hidden,
    LastLine,
    Lines,
}

#[derive(Default)]
pub(crate) struct TerminalOutput {
    style: StatusStyle,
    lists_changes: bool,
    is_dry: bool,
}

impl TerminalOutput {
    pub(super) fn new(args: &TransferArgs, lists_changes: bool) -> Self {
        Self {
            lists_changes: (lists_changes || args.format.json) && !args.output.quiet,
            ..Self::of_run(&args.output, args.dry_run)
        }
    }

    /// Returns an output that only marks the results of a dry run.
    pub(super) fn of_results(is_dry: bool) -> Self {
        Self {
            is_dry,
            ..Self::default()
        }
    }

    /// Like [`Self::of_changes`], and marks the changes of a dry run.
    pub(super) fn of_run(args: &OutputArgs, is_dry: bool) -> Self {
        Self {
            is_dry,
            ..Self::of_changes(args)
        }
    }

    /// Returns an output that lists each change, unless it is quiet.
    pub(crate) fn of_changes(args: &OutputArgs) -> Self {
        let style = if std::io::stderr().is_terminal() && !args.quiet && !args.no_progress {
            StatusStyle::LastLine
        } else if args.progress {
            StatusStyle::Lines
        } else {
            StatusStyle::Hidden
        };
        Self {
            style,
            lists_changes: !args.quiet,
            is_dry: false,
        }
    }

    pub(crate) fn clear_status(&self) {
        if self.style == StatusStyle::LastLine {
            console::status("");
        }
    }

    pub(super) fn result(&self, text: &str) {
        self.clear_status();
        let mark = if self.is_dry { "(dry run) " } else { "" };
        console::line(format_args!("{mark}{}", printable(text)));
    }
}

impl TransferOutput for TerminalOutput {
    fn change(&self, action: &str, subject: &str) {
        if self.lists_changes {
            self.result(&format!("{action}: {subject}"));
        }
    }

    fn detailed_change(&self, change: &TransferChange<'_>) {
        if !console::is_json() {
            self.change(change.action, &change.subject());
        } else if self.lists_changes {
            self.clear_status();
            console::json(change);
        }
    }

    fn note(&self, text: &str) {
        self.clear_status();
        console::notice(format_args!("cairn: {}", printable(text)));
    }

    fn failure(&self, error: &TransferError) {
        self.note(&format!("failed: {error}"));
    }

    fn status(&self, text: &str) {
        match self.style {
            StatusStyle::Hidden => {}
            StatusStyle::LastLine => console::status(text),
            StatusStyle::Lines => console::notice(text),
        }
    }
}
