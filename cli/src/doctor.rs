//! `cairn doctor`: checks whether this machine can run a server, a storage node or a gateway.
//!
//! ```text
//!   look ── facts ──> judge ──> findings ──> one line each; exit code 1 if one is a failure
//! ```

mod facts;
mod judge;
mod look;
mod metadata;
mod start_files;

use std::fmt;

use cairn_dirs::damaged_metadata::StoredFacts;
use serde::Serialize;

use crate::args::DoctorArgs;
use crate::{Fatal, console};

/// The result of one check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    #[serde(rename = "ok")]
    Fine,
    /// Cairn works, but more slowly or less safely than possible.
    Warning,
    /// Cairn would not start, or could lose data.
    #[serde(rename = "failed")]
    Failure,
}

/// The subject of a check, its result, and advice if there is a problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Finding {
    verdict: Verdict,
    #[serde(rename = "subject")]
    what: String,
    #[serde(rename = "message")]
    says: String,
}

impl Finding {
    fn new(verdict: Verdict, what: impl fmt::Display, says: impl fmt::Display) -> Self {
        let (what, says) = (what.to_string(), says.to_string());
        Self {
            verdict,
            what,
            says,
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = match self.verdict {
            Verdict::Fine => "ok",
            Verdict::Warning => "warning",
            Verdict::Failure => "FAILED",
        };
        write!(f, "{verdict:<8} {}: {}", self.what, self.says)
    }
}

/// Runs all checks and prints their results.
pub(crate) fn run(args: &DoctorArgs) -> Result<(), Fatal> {
    args.format.select();
    let facts = look::look(args)?;
    let mut findings = judge::judge(&facts);
    let mut stored = StoredFacts::default();
    findings.extend(metadata::finding(args, &facts, &mut stored));
    findings.extend(start_files::findings(args, &facts, &stored));
    for finding in &findings {
        console::report(finding, |finding| console::line(finding));
    }
    let count = |verdict| findings.iter().filter(|one| one.verdict == verdict).count();
    match count(Verdict::Failure) {
        0 => {
            console::line(format_args!("{} warnings", count(Verdict::Warning)));
            Ok(())
        }
        1 => Err(Fatal::new("doctor", "there is one problem to solve")),
        more => Err(Fatal::new(
            "doctor",
            format_args!("there are {more} problems to solve"),
        )),
    }
}
