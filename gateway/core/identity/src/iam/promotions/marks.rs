//! Decides when the mark of a promotion can go. Removing a mark too early would leave its record unprotected at a site that
//! gets the grant later.

use std::collections::BTreeSet;

use super::Grants;
use crate::iam::administrators::grants_in;
use crate::iam::directory::{Directory, Kept as _};
use crate::iam::documents::{PromotionMark, ROOT_ID, UserDocument};
use crate::tuning;

impl Directory {
    /// Returns the marks of promotions.
    pub(in crate::iam) fn marks(&self) -> &[PromotionMark] {
        let root = UserDocument::all(self).get(ROOT_ID);
        root.map_or(&[], |root| root.promotions.as_slice())
    }

    /// Returns the marks whose grants this site lacks.
    pub(super) fn pending_marks(&self) -> Vec<PromotionMark> {
        if self.marks().is_empty() {
            return Vec::new();
        }
        let grants = grants_in(self);
        let marks = self.marks().iter();
        marks
            .filter(|mark| !grants.contains(&mark.grant))
            .cloned()
            .collect()
    }

    /// Removes marks by their IDs.
    pub(super) fn remove_marks(&mut self, ids: &BTreeSet<String>) {
        if self.marks().iter().any(|mark| ids.contains(&mark.id)) {
            self.edit_root()
                .promotions
                .retain(|mark| !ids.contains(&mark.id));
        }
    }

    /// Returns the IDs of the marks whose grants `self` has and `after` lacks.
    pub(super) fn demoted_marks(&self, after: &Self) -> BTreeSet<String> {
        let [before, after]: [Grants; 2] = [self, after].map(grants_in);
        let marks = self.marks().iter();
        marks
            .filter(|mark| before.contains(&mark.grant) && !after.contains(&mark.grant))
            .map(|mark| mark.id.clone())
            .collect()
    }
}

/// Returns whether a request has left a pending mark behind. Only the promoting site knows that no grant is on its way. If
/// the request is still running, it finds its mark gone and begins again.
pub(super) fn is_abandoned(mark: &PromotionMark, peers: &[u32], now_ms: u64) -> bool {
    !peers.contains(&mark.site) && now_ms.abs_diff(mark.begun_ms) > tuning::PROMOTION_ABANDONED_MS
}
