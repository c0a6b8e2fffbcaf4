//! The members of the cluster as this process sees them without the metadata. They explain why the metadata does not
//! answer.

use std::borrow::Cow;

use cairn_api::status::REMOVED_MEMBER;
use cairn_model::format_version::BELOW_FLOOR;
use cairn_service::cluster::MemberState;
use serde_json::{Value, json};

use crate::state::AppState;

const NO_MAJORITY_TO_REJOIN: &str = "a voter has outdated or damaged metadata, and the other voters have no majority to \
    rebuild it. Start the voters that do not answer. If they cannot come back, only `cairn restore DIR` continues: see \
    docs/runbooks/lost-quorum.md";

/// A voter that rebuilds its metadata does not learn that the others do too.
const SILENT_WHILE_REJOINING: &str = "metadata does not answer, and a voter has outdated or damaged metadata that only a \
    majority of the other voters can rebuild. Ask each of the other servers, and see docs/runbooks/lost-quorum.md";

/// Anybody can read this text, so it does not name the directory.
const SILENT_WITH_FAULTY_DISK: &str = "metadata does not answer, and a metadata disk of this server is faulty. The \
    server's log and /metrics name the disk, and docs/runbooks/failed-disk.md has the next steps";

impl AppState {
    /// The members, if too few voters answer for a majority.
    pub(crate) fn without_majority(&self) -> Option<Vec<MemberState>> {
        let members = self.members.as_ref()?.members();
        is_majority_lost(&members).then_some(members)
    }

    /// Whether this process was declared lost or removed from its cluster.
    pub(crate) fn is_removed(&self) -> bool {
        self.members
            .as_ref()
            .is_some_and(|watch| watch.is_removed())
    }

    /// Whether this process is a member, and enough voters answer it to elect a leader.
    pub(crate) fn reaches_majority(&self) -> bool {
        self.members.is_some() && self.without_majority().is_none()
    }

    /// Whether a voter rebuilds its metadata.
    pub(crate) fn has_rejoining_voter(&self) -> bool {
        let members = self.members.as_ref().map(|watch| watch.members());
        members.is_some_and(|members| members.iter().any(|member| member.rejoins))
    }

    /// Why the metadata does not answer.
    pub(crate) fn metadata_silence(&self) -> Cow<'static, str> {
        match self.without_majority() {
            _ if self.is_removed() => REMOVED_MEMBER.into(),
            Some(members) => explain(&members).into(),
            None if self.has_rejoining_voter() => SILENT_WHILE_REJOINING.into(),
            None if self.has_faulty_metadata_disk() => SILENT_WITH_FAULTY_DISK.into(),
            None => "metadata does not answer".into(),
        }
    }

    fn has_faulty_metadata_disk(&self) -> bool {
        let faults = self.service.health.get().map(|board| board.faults());
        let mut faults = faults.into_iter().flatten();
        faults.any(|fault| fault.kind.is_about_metadata())
    }
}

fn is_majority_lost(members: &[MemberState]) -> bool {
    let voters = members.iter().filter(|member| member.votes);
    let is_missing = |voter: &&MemberState| !voter.answers || voter.rejoins;
    let missing = voters.clone().filter(is_missing).count();
    missing > 0 && (voters.count() - missing) <= missing
}

/// Says only what this process knows. If the silent voters are a majority, they may be serving without it.
fn explain(members: &[MemberState]) -> String {
    let voters = members.iter().filter(|member| member.votes);
    let silent = voters.clone().filter(|voter| !voter.answers);
    let names: Vec<&str> = silent.map(|voter| voter.address.as_str()).collect();
    let (silent, all) = (names.len(), voters.clone().count());
    let names = names.join(", ");
    if voters.clone().any(|voter| voter.is_outdated) {
        format!("the metadata has no majority, because voters are refused: {BELOW_FLOOR}")
    } else if 2 * silent > all {
        format!(
            "{silent} of {all} voters do not answer this process, so they are down or it is cut off: {names}"
        )
    } else if voters.clone().any(|voter| voter.rejoins) {
        NO_MAJORITY_TO_REJOIN.to_owned()
    } else {
        format!("{silent} of {all} voters do not answer, so the metadata has no majority: {names}")
    }
}

/// The JSON form of the members.
pub(crate) fn render(members: &[MemberState]) -> Value {
    let member = |member: &MemberState| {
        json!({
            "address": member.address,
            "votes": member.votes,
            "answers": member.answers,
            "rejoins": member.rejoins,
            "outdated": member.is_outdated,
        })
    };
    members.iter().map(member).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(answers: &[bool]) -> Vec<MemberState> {
        let voter = |(number, answers): (usize, &bool)| MemberState {
            address: format!("n{number}:9100"),
            votes: true,
            answers: *answers,
            rejoins: false,
            is_outdated: false,
        };
        let gateway = MemberState {
            address: "n9:9100".to_owned(),
            votes: false,
            answers: false,
            rejoins: false,
            is_outdated: false,
        };
        let voters = (1..).zip(answers).map(voter);
        voters.chain([gateway]).collect()
    }

    #[test]
    fn the_voters_that_do_not_answer_are_named_once_the_majority_is_lost() {
        let is_lost = |answers: &[bool]| is_majority_lost(&members(answers));
        assert!(!is_lost(&[]) && !is_lost(&[true]) && !is_lost(&[true, true, false]));
        assert!(is_lost(&[false]) && is_lost(&[true, false]) && is_lost(&[true, false, false]));
        let said = explain(&members(&[true, false, false]));
        assert_eq!(
            said,
            "2 of 3 voters do not answer this process, so they are down or it is cut off: n2:9100, n3:9100"
        );
        assert!(explain(&members(&[true, false])).contains("has no majority: n2:9100"));
    }

    #[test]
    fn voters_of_an_old_release_are_not_called_offline() {
        let mut all = members(&[true, false, false]);
        all[1].is_outdated = true;
        assert!(explain(&all).ends_with(BELOW_FLOOR));
    }

    #[test]
    fn a_voter_that_rebuilds_its_metadata_is_no_part_of_a_majority() {
        let mut all = members(&[true, true, true]);
        all[0].rejoins = true;
        assert!(!is_majority_lost(&all));
        all[1].answers = false;
        assert!(is_majority_lost(&all));
        assert!(explain(&all).contains("`cairn restore DIR`"));
        all[2].answers = false;
        assert!(!explain(&all).contains("restore"), "the others may work");
    }
}
