//! Runs S3 clients such as boto3 against a server and collects their results.
//!
//! ```text
//! runners ── one process per client: its own program, or a script that calls its library
//!    │           (`compat-suite/clients/`, `compat-suite/rust-sdks/`), and the suite's own cases
//!    ▼ lines of JSON
//! rows ──► results/<subject>.tsv   stored results, from which docs/reference/s3-compatibility.md is written
//!    │
//!    └──► drift                    differences between a new run and the stored results
//! ```

pub mod drift;
pub mod peer;
pub mod rows;
pub mod runners;

pub use rows::{Outcome, Row};
pub use runners::{Bench, Order};

/// The client name of the suite's own cases in the results.
pub const OWN_CASES: &str = "cases";
/// The client name of the survey, which sends each operation of the AWS model once.
pub const SURVEY: &str = "survey";
