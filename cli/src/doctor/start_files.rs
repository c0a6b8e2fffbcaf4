//! Whatever outside the metadata would stop a start, in the words of the start.

use cairn_dirs::damaged_metadata::StoredFacts;
use cairn_dirs::start_check;

use super::facts::Facts;
use super::{Finding, Verdict};
use crate::args::DoctorArgs;

const WHAT: &str = "start";

/// Asks the start's own decisions about the directories.
pub(super) fn findings(args: &DoctorArgs, facts: &Facts, stored: &StoredFacts) -> Vec<Finding> {
    // A directory that is refused has its finding already, and the start would end there.
    if facts.directories.iter().any(|one| one.refused.is_some()) {
        return Vec::new();
    }
    let outlook = match start_check::check(&args.dirs, args.master_key.file.as_deref(), stored) {
        Ok(outlook) => outlook,
        Err(refusal) => return vec![Finding::new(Verdict::Failure, WHAT, refusal)],
    };
    let warnings = outlook.warnings.iter();
    let warnings = warnings.map(|warning| Finding::new(Verdict::Warning, WHAT, warning));
    let key = || Finding::new(Verdict::Fine, "master key", "it fits the store");
    warnings.chain(outlook.has_master_key.then(key)).collect()
}
