//! Counts the annotations of versions. What each annotation refers to is counted with its own row.

use std::ops::Bound;

use cairn_keyspace::KeyKind as _;
use cairn_keyspace::annotation::AnnotationKey;
use cairn_store::{View, prefix_end};
use cairn_wire::metadata::Annotations;

use super::references::stamp;
use super::tally::Item;
use super::{Audit, Discrepancy, Fault};

impl Audit {
    /// Counts the annotations that the row of a version names, and compares them with its totals.
    pub(super) fn count_annotations(
        &mut self,
        view: &dyn View,
        all: &Annotations,
    ) -> Result<(), Fault> {
        if !all.next.is_empty() {
            self.count_held(view, stamp(&all.next)?)?;
        }
        let manifest = stamp(&all.manifest)?;
        let totals = Some((u64::from(all.count), all.length));
        let held = self.count_held(view, manifest)?;
        if held.is_some() && held != totals {
            self.wrong_once(Discrepancy::AnnotationTotals { manifest });
        }
        Ok(())
    }

    /// Counts the annotations of a manifest that a row names. Returns their number and length, or `None`
    /// if they are counted for another row.
    pub(super) fn count_held(
        &mut self,
        view: &dyn View,
        manifest: [u8; 16],
    ) -> Result<Option<(u64, u64)>, Fault> {
        let Some(share) = self.shared.count(view, &mut self.tally, manifest)? else {
            return Ok(None);
        };
        let prefix = AnnotationKey::names_with(manifest, "");
        let end = prefix_end(&prefix);
        let (mut count, mut length) = (0, 0_u64);
        for row in view.scan(Bound::Included(&prefix), end.as_ref().map(Vec::as_slice)) {
            let (_, value) = row?;
            self.read += 1;
            count += 1;
            // A row that cannot be read is reported when the audit comes to it.
            let row = AnnotationKey::decode_row(&value).unwrap_or_default();
            length = length.saturating_add(row.length);
        }
        self.tally
            .count_share(Item::Annotations(manifest), count, share);
        Ok(Some((count, length)))
    }
}
