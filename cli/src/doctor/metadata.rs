//! Whatever in the metadata would stop a start, in the words of the start.

use cairn_dirs::damaged_metadata::{MetadataState, StoredFacts};
use cairn_dirs::start_check;

use super::facts::Facts;
use super::{Finding, Verdict};
use crate::args::DoctorArgs;

/// Reads the journal and verifies the tables, unless a server is running.
pub(super) fn finding(
    args: &DoctorArgs,
    facts: &Facts,
    stored: &mut StoredFacts,
) -> Option<Finding> {
    // A directory that is refused has its finding already, and must not get files of this user.
    if facts.directories.iter().any(|one| one.refused.is_some()) {
        return None;
    }
    let (verdict, says) = match start_check::examine(&args.dirs, stored) {
        Ok(MetadataState::Absent) => return None,
        Ok(MetadataState::InUse) => (
            Verdict::Fine,
            "not read, because a running process uses and scrubs it".to_owned(),
        ),
        Ok(MetadataState::Intact) => (Verdict::Fine, "it has every acknowledged change".to_owned()),
        Ok(MetadataState::Repairable(what)) => (
            Verdict::Warning,
            format!(
                "{what}. Nothing is lost, and the server repairs this by itself. Check the health of the disk"
            ),
        ),
        Ok(MetadataState::Degraded(advice)) => (Verdict::Failure, advice),
        Ok(MetadataState::Rejoins(what)) => (Verdict::Warning, what),
        Err(refusal) => (Verdict::Failure, refusal.to_string()),
    };
    Some(Finding::new(verdict, "metadata", says))
}
