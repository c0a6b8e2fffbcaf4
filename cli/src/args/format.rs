//! The option that selects the format of a command's results.

use clap::Parser;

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
