//! Marks the ID of an upload with its site, which alone has its parts.
//!
//! The mark is in the highest 16 bits of the counter, which no session reaches. It also keeps two sites from giving
//! different uploads the same ID.

use cairn_model::Incarnation;
use cairn_objects::{Code, S3Error};
use cairn_wire::metadata as wire;

use crate::Service;

const MARK_BITS: u64 = 0xffff << 32;
/// This bit is set in every mark.
const IS_MARKED: u64 = 1 << 47;

fn mark_of(member: u32) -> u64 {
    IS_MARKED | ((u64::from(member) << 32) & MARK_BITS)
}

impl Service {
    /// Returns the bits that the counter of a new upload gets. A cluster that is no site has none.
    pub(super) async fn upload_mark(&self) -> Result<u64, S3Error> {
        let now = self.clock.monotonic();
        if let Some(mark) = self.upload_mark.get("", now) {
            return Ok(mark);
        }
        let progress = self.path.metadata.site_progress(wire::GetSiteProgress {});
        let member = progress.await?.member;
        let mark = if member == 0 { 0 } else { mark_of(member) };
        self.upload_mark.put("", now, Some(&mark));
        Ok(mark)
    }

    /// Refuses an upload that was not found here, if it has begun at another site.
    ///
    /// # Errors
    /// `NoSuchUpload` with the name of that site, and `ServiceUnavailable`.
    pub(super) async fn refuse_foreign_upload(&self, upload_id: &str) -> Result<(), S3Error> {
        let stamp = Incarnation::from_bytes(&hex::decode(upload_id).unwrap_or_default());
        let mark = stamp.map_or(0, |stamp| stamp.counter & MARK_BITS);
        if mark < IS_MARKED || [0, mark].contains(&self.upload_mark().await?) {
            return Ok(());
        }
        let members = self.path.metadata.sites(wire::GetSites {}).await?.members;
        let marked = members.iter().filter(|row| mark_of(row.member) == mark);
        let Some(site) = marked.min_by_key(|row| row.removed) else {
            return Ok(());
        };
        let advice = if site.removed {
            "was removed. Begin it again"
        } else {
            "alone has its parts. Continue it there, or begin it again"
        };
        let message = format!(
            "This upload has begun at the site {}, which {advice}.",
            site.name
        );
        let error = S3Error::because(Code::NoSuchUpload, message);
        Err(error
            .with("UploadId", upload_id)
            .with("Site", site.name.as_str()))
    }
}
