//! The options that select the format of a command's results.

use cairn_placement::amounts;
use clap::{Args, Parser};

#[derive(Debug, Clone, Copy, Parser)]
pub(crate) struct FormatArgs {
    /// Print results as JSON, one document per line. Other messages go to standard error
    #[arg(long, global = true)]
    pub(crate) json: bool,
}

impl FormatArgs {
    /// Applies the option to all that the command prints.
    pub(crate) fn select(self) {
        if self.json {
            crate::console::select_json();
        }
    }
}

#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct SizeArgs {
    /// Show sizes in KiB, MiB and larger units instead of bytes
    #[arg(long)]
    pub(crate) human_readable: bool,
}

impl SizeArgs {
    pub(crate) fn new(human_readable: bool) -> Self {
        Self { human_readable }
    }

    /// Writes a size for a column: `1536` or `1.5 KiB`.
    pub(crate) fn format(self, bytes: u64) -> String {
        if self.human_readable || crate::console::is_for_people() {
            amounts::size(bytes)
        } else {
            bytes.to_string()
        }
    }

    /// Writes a size for a sentence: `1536 bytes` or `1.5 KiB`.
    pub(crate) fn with_unit(self, bytes: u64) -> String {
        if self.human_readable || crate::console::is_for_people() {
            amounts::size(bytes)
        } else {
            format!("{bytes} bytes")
        }
    }
}
