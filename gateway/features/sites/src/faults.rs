//! Names the versions whose data a site lacks. Sums cover only rows, so a comparison asks both sites for these versions.
//!
//! A site knows only the damage that a read, a scrub or a repair has found.

use cairn_api::sites::{Comparison, DataFault, Difference};
use cairn_model::limits;
use cairn_objects::{S3Error, VersionId};
use cairn_service::Service;
use cairn_service::lost_objects::{DoubtfulChunks, LostContent, LostObject};
use cairn_wire::metadata::{Bucket, GetBucket, GetRepair, ListOwed, SharedMember};
use cairn_wire::sites::request::Call;
use cairn_wire::sites::response::Outcome;
use cairn_wire::sites::{FaultPage, FaultyVersion, ListFaults};

use crate::error::{UNEXPECTED, printable};
use crate::messages::PeerAnswer;
use crate::{Exchange, SiteError, members, tuning};

/// Where the comparison of data goes on. The text is the position of that site.
pub(crate) enum DataPosition {
    Here(String),
    There(String),
}

impl DataPosition {
    /// Returns `None` for a cursor of the comparison of rows.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text.split_once('.')? {
            ("here", rest) => Some(Self::Here(rest.to_owned())),
            ("there", rest) if rest.len() < limits::SITE_REQUEST_LEN_MAX * 3 / 4 => {
                Some(Self::There(rest.to_owned()))
            }
            _ => None,
        }
    }
}

/// Returns the number of chunks that this site cannot read, if its leader can tell that now.
pub(crate) async fn unreadable_chunks(service: &Service) -> Option<u64> {
    let state = service.path.metadata.repair(GetRepair {}).await.ok()?;
    let all = state.protection.iter();
    let unreadable = all.filter(|data| data.spare < 0 || data.is_lost);
    (!state.counting).then(|| unreadable.map(|data| data.chunks).sum())
}

/// Returns whether data cannot be read that may come back. The chunks on offline disks are not marked, so no search finds them.
async fn has_unavailable_data(service: &Service) -> Result<bool, S3Error> {
    let protection = service.path.metadata.repair(GetRepair {}).await?.protection;
    let mut all = protection.iter();
    Ok(all.any(|data| data.spare < 0 && !data.is_lost && data.chunks > 0))
}

/// Returns the first owed version of a bucket.
async fn first_owed(
    service: &Service,
    request: &ListFaults,
) -> Result<Option<FaultyVersion>, S3Error> {
    let mut query = ListOwed {
        limit: limits::LIST_KEYS_MAX,
        one_per_bucket: true,
        ..ListOwed::default()
    };
    loop {
        let page = service.path.metadata.owed(query.clone()).await?;
        let mut versions = page.versions.iter().filter_map(|one| one.version.as_ref());
        let first =
            versions.find(|one| one.bucket == request.bucket && one.bucket_owner == request.owner);
        if first.is_some() || page.next.is_empty() {
            return Ok(first.map(|version| FaultyVersion {
                key: String::from_utf8_lossy(&version.key).into_owned(),
                version_id: VersionId::of_row(version.versioned, &version.version).to_string(),
                is_owed: true,
            }));
        }
        query.after = page.next;
    }
}

fn lost_version(object: LostObject) -> Option<FaultyVersion> {
    match object.content {
        LostContent::Current(id) | LostContent::Noncurrent(id) | LostContent::Annotation(id, _) => {
            Some(FaultyVersion {
                key: object.key,
                version_id: id.to_string(),
                is_owed: false,
            })
        }
        LostContent::Upload(_) => None,
    }
}

/// Searches a shared bucket until it has found something, but only for a few seconds.
pub(crate) async fn list(service: &Service, request: ListFaults) -> Result<FaultPage, S3Error> {
    let mut page = FaultPage::default();
    if request.after.is_empty() {
        page.has_unnamed = has_unavailable_data(service).await?;
        page.versions.extend(first_owed(service, &request).await?);
    }
    let query = GetBucket {
        name: request.bucket,
        known_settings: None,
    };
    let bucket = service.path.metadata.bucket(query).await?.buckets.pop();
    let Some(bucket) = bucket.filter(|one| !one.is_local && one.owner == request.owner) else {
        // Another bucket has the name, and the shared one cannot be searched.
        page.has_unnamed |= unreadable_chunks(service).await.is_some_and(|all| all > 0);
        return Ok(page);
    };
    let until = service.clock.monotonic() + tuning::COMPARE_TIME;
    let mut after = Some(request.after).filter(|after| !after.is_empty());
    loop {
        let found = service.lost_versions(&bucket, after.as_deref(), DoubtfulChunks::Read);
        let found = found.await?;
        let has_found = !found.objects.is_empty();
        page.has_unnamed |= found.unavailable > 0;
        let lost = found.objects.into_iter().filter_map(lost_version);
        page.versions.extend(lost);
        after = found.next;
        if has_found || after.is_none() || service.clock.monotonic() >= until {
            page.versions.dedup();
            page.next = after.unwrap_or_default();
            return Ok(page);
        }
    }
}

fn difference(version: FaultyVersion, is_here: bool) -> Difference {
    Difference {
        key: version.key,
        version_id: printable(&version.version_id),
        here: !is_here,
        there: is_here,
        fault: Some(if version.is_owed {
            DataFault::Owed
        } else {
            DataFault::Unreadable
        }),
    }
}

impl Exchange {
    /// Adds the next versions whose data one of the sites lacks to a comparison, and sets its cursor.
    pub(crate) async fn compare_data(
        &self,
        bucket: &Bucket,
        peer: &SharedMember,
        position: DataPosition,
        result: &mut Comparison,
    ) -> Result<(), SiteError> {
        let request = |after: String| ListFaults {
            bucket: bucket.name.clone(),
            owner: bucket.owner.clone(),
            after,
        };
        let after = match position {
            DataPosition::There(after) => after,
            DataPosition::Here(after) => {
                let page = list(&self.service, request(after)).await?;
                result.unavailable_here = page.has_unnamed;
                let found = page.versions.into_iter().map(|one| difference(one, true));
                result.differences.extend(found);
                if !page.next.is_empty() {
                    result.next = Some(format!("here.{}", page.next));
                    return Ok(());
                }
                String::new()
            }
        };
        let to = members::address_of(&peer.public_key, &peer.addresses);
        let answer = self.call_patiently(&to, Call::ListFaults(request(after)));
        let PeerAnswer::Other(Outcome::Faults(page)) = answer.await? else {
            return Err(UNEXPECTED.into());
        };
        result.unavailable_there = page.has_unnamed;
        let found = page.versions.into_iter().map(|one| difference(one, false));
        result.differences.extend(found);
        result.covers_data = page.next.is_empty();
        result.next = (!page.next.is_empty()).then(|| format!("there.{}", page.next));
        Ok(())
    }
}
