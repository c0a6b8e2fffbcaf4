//! Removes a bucket, for `cairn rb`.

use cairn_api::route::Route;
use cairn_api::routes;
use cairn_s3::client::{ListedObject, Marker};

use crate::buckets::{BucketVersioning, VersionPage};
use crate::removal::check_is_no_snapshot;
use crate::store::{DeletionTarget, NO_HEADERS};
use crate::{NameFilter, ObjectName, RemoteStore, Result, TransferError, TransferRun, escaped};

const NOT_EMPTY: &str = "it is not empty. --force deletes its objects";

/// What may be deleted together with a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BucketRemoval {
    /// Nothing, so the bucket must be empty.
    Empty,
    /// The objects of a bucket that has no history.
    WithObjects,
    /// All versions and delete markers.
    WithVersions,
}

impl RemoteStore<'_> {
    /// Whether a bucket has or had versioning, and is not empty.
    fn has_history(&self, bucket: &str) -> Result<bool> {
        if self.versioning(bucket)? == BucketVersioning::Disabled {
            return Ok(false);
        }
        let first = self.versions(bucket, &[], &Marker::default())?;
        Ok(first.next.is_some() || !first.versions.is_empty() || !first.markers.is_empty())
    }

    /// Whether a bucket has Object Lock, or the user may not know.
    fn may_have_locks(&self, bucket: &str) -> Result<bool> {
        let failure = self.ask_setting(bucket, "object-lock")?.failure();
        Ok(!failure.is_some_and(|one| one.is_absence() || one.is_unsupported()))
    }

    /// Whether a bucket is known to have snapshots. Other stores do not know the request.
    fn has_snapshots(&self, bucket: &str) -> Result<bool> {
        let path = routes::ListSnapshots::new(bucket).target();
        let answer = self.send("GET", &path, NO_HEADERS, &[])?;
        Ok(answer.json("/snapshots/0").is_some())
    }
}

impl TransferRun<'_> {
    /// Removes a bucket. Objects that the store refuses to delete are reported and [counted](Self::failures), and the
    /// bucket stays then.
    ///
    /// # Errors
    /// The bucket has more than may be deleted, or the store has refused or not answered.
    pub fn remove_bucket(&self, bucket: &str, removal: BucketRemoval) -> Result<()> {
        check_is_no_snapshot(bucket)?;
        let name = format!("s3://{bucket}");
        let whole = ObjectName {
            bucket: bucket.to_owned(),
            key: String::new(),
        };
        // A user who may only delete buckets can remove an empty one.
        if (self.is_dry || removal != BucketRemoval::Empty)
            && let Some(why) = self.obstacle(&whole, removal)?
        {
            return Err(TransferError::new(&name, why));
        }
        // The first attempt shows whether the user may remove the bucket, before anything is deleted.
        let refused = |error: TransferError| TransferError::new(&name, error);
        match self.delete_bucket(&whole) {
            Ok(()) if !self.is_dry => {
                self.report("remove_bucket", &name);
                return Ok(());
            }
            Err(error) if error.what != "BucketNotEmpty" => return Err(refused(error)),
            Ok(()) | Err(_) => {}
        }
        match removal {
            BucketRemoval::Empty if self.is_dry => {}
            BucketRemoval::Empty => return Err(TransferError::new(&name, NOT_EMPTY)),
            BucketRemoval::WithObjects => drop(self.delete_listed(&whole, &NameFilter::default())?),
            BucketRemoval::WithVersions => self.delete_versions(&whole)?,
        }
        if self.failures() == 0 {
            self.delete_bucket(&whole).map_err(refused)?;
            self.report("remove_bucket", &name);
        }
        Ok(())
    }

    /// Returns why the content of a bucket keeps it from being removed.
    fn obstacle(&self, whole: &ObjectName, removal: BucketRemoval) -> Result<Option<&'static str>> {
        let bucket = &whole.bucket;
        if self.store.has_snapshots(bucket)? {
            return Ok(Some(
                "it has snapshots, so nothing is deleted. Delete the snapshots first",
            ));
        }
        if removal != BucketRemoval::WithVersions && self.store.has_history(bucket)? {
            return Ok(Some(
                "it has versions, so nothing is deleted. --force --all-versions deletes them permanently",
            ));
        }
        match removal {
            BucketRemoval::Empty => {
                let first = self.store.page(whole, true, None)?;
                Ok((!first.objects.is_empty() || first.next.is_some()).then_some(NOT_EMPTY))
            }
            BucketRemoval::WithVersions if self.store.may_have_locks(bucket)? => {
                self.each_page(whole, |page| {
                    self.without_refused(&targets(whole, page.versions))
                        .map(drop)
                })?;
                let why = "some versions cannot be deleted, so nothing is deleted";
                Ok((self.failures() > 0).then_some(why))
            }
            BucketRemoval::WithObjects | BucketRemoval::WithVersions => Ok(None),
        }
    }

    /// Sends DeleteBucket. A dry run only asks for the permission, because the bucket can become empty at any time.
    fn delete_bucket(&self, whole: &ObjectName) -> Result<()> {
        if self.is_dry {
            return self.forecast.check_permission("s3:DeleteBucket", whole);
        }
        let path = format!("/{}", escaped(&whole.bucket));
        self.store
            .send("DELETE", &path, NO_HEADERS, &[])?
            .deletion()
    }

    /// Deletes all versions. Deleting a current version or a delete marker makes the version below it visible, so these
    /// are deleted only when no older version is left.
    fn delete_versions(&self, whole: &ObjectName) -> Result<()> {
        self.each_page(whole, |page| {
            let older = page.versions.into_iter().filter(|one| !one.is_latest);
            self.delete_all(&targets(whole, older))
        })?;
        if self.failures() > 0 {
            return Ok(());
        }
        self.each_page(whole, |page| {
            if !self.is_dry && page.versions.iter().any(|one| !one.is_latest) {
                let why = "a client has written to it meanwhile, so the rest is not deleted";
                return Err(TransferError::new(whole, why));
            }
            let current = page.versions.into_iter().filter(|one| one.is_latest);
            self.delete_all(&targets(whole, current.chain(page.markers)))
        })
    }

    /// Runs a step for each page of the versions of a bucket.
    fn each_page(
        &self,
        whole: &ObjectName,
        step: impl Fn(VersionPage) -> Result<()>,
    ) -> Result<()> {
        let list = |from: &Marker| self.store.versions(&whole.bucket, &[], from);
        let mut current = Some(list(&Marker::default())?);
        while let Some(page) = current {
            // Not every store continues a listing after a version that has been deleted.
            current = page.next.as_ref().map(list).transpose()?;
            step(page)?;
        }
        Ok(())
    }
}

fn targets(
    whole: &ObjectName,
    versions: impl IntoIterator<Item = ListedObject>,
) -> Vec<DeletionTarget> {
    let target = |version: ListedObject| DeletionTarget {
        object: whole.joined(&version.key),
        version_id: version.version_id,
    };
    versions.into_iter().map(target).collect()
}
