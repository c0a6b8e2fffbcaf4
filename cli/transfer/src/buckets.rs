//! Creates and removes buckets, and sets their versioning.

use cairn_objects::names::is_bucket_name;
use serde::{Deserialize, Serialize};

use crate::listing::decoded;
use crate::removal::{DeletionTarget, check_is_no_snapshot};
use crate::store::{HeaderList, NO_HEADERS, StoreAnswer, with_md5};
use crate::{NameFilter, ObjectName, RemoteStore, Result, TransferError, TransferRun, escaped};

const NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";
const NAMING_RULE: &str = "A name has 3 to 63 lowercase letters, digits, hyphens and dots, with a letter or digit at each end \
    and around each dot. It cannot be an IP address, or have a reserved prefix or suffix such as xn-- or -s3alias.";
const NOT_EMPTY: &str = "it is not empty. --force deletes its objects";

/// Whether a bucket keeps the earlier versions of its objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum BucketVersioning {
    /// It never has. No bucket can return to this state.
    #[default]
    Disabled,
    /// It does.
    Enabled,
    /// It keeps the versions that it has, and makes no new ones.
    Suspended,
}

impl BucketVersioning {
    /// Returns the name of the state in S3.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Disabled => "Disabled",
            Self::Enabled => "Enabled",
            Self::Suspended => "Suspended",
        }
    }
}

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

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ListedVersion {
    pub(crate) key: String,
    pub(crate) version_id: String,
    pub(crate) is_latest: bool,
    #[serde(default)]
    pub(crate) size: u64,
    #[serde(default, rename = "ETag")]
    pub(crate) etag: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct VersionPage {
    #[serde(default, rename = "Version")]
    pub(crate) versions: Vec<ListedVersion>,
    #[serde(default, rename = "DeleteMarker")]
    pub(crate) markers: Vec<ListedVersion>,
    is_truncated: bool,
    #[serde(default)]
    pub(crate) next_key_marker: String,
    #[serde(default)]
    next_version_id_marker: String,
}

impl VersionPage {
    /// Returns the parameters of the next page.
    pub(crate) fn next(&self) -> Option<String> {
        let mut query = format!("&key-marker={}", escaped(&decoded(&self.next_key_marker)));
        if !self.next_version_id_marker.is_empty() {
            query += &format!(
                "&version-id-marker={}",
                escaped(&self.next_version_id_marker)
            );
        }
        self.is_truncated.then_some(query)
    }
}

impl RemoteStore<'_> {
    /// Creates a bucket. AWS needs its location in every region but `us-east-1`, and refuses it there.
    ///
    /// # Errors
    /// A refusal, or no answer.
    pub fn create_bucket(&self, bucket: &str, region: &str) -> Result<()> {
        let location = (region != "us-east-1").then_some(region);
        let document = location.map_or_else(String::new, |location| {
            let location = quick_xml::escape::escape(location);
            format!(
                r#"<CreateBucketConfiguration xmlns="{NAMESPACE}"><LocationConstraint>{location}</LocationConstraint></CreateBucketConfiguration>"#
            )
        });
        self.send_document("PUT", &format!("/{}", escaped(bucket)), &document)?
            .confirmation()
            .map_err(|mut error| {
                if error.what == "InvalidBucketName" && !is_bucket_name(bucket) {
                    error.why = format!("{} {NAMING_RULE}", error.why);
                }
                error
            })
    }

    /// Returns the versioning of a bucket.
    ///
    /// # Errors
    /// A refusal, or no answer.
    pub fn versioning(&self, bucket: &str) -> Result<BucketVersioning> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Configuration {
            #[serde(default)]
            status: BucketVersioning,
        }
        let answer = self.send(
            "GET",
            &format!("/{}?versioning", escaped(bucket)),
            NO_HEADERS,
            &[],
        )?;
        // Not every store has versions.
        if answer.status == 501 {
            return Ok(BucketVersioning::Disabled);
        }
        Ok(answer
            .document::<Configuration>("VersioningConfiguration")?
            .status)
    }

    /// Sets the versioning of a bucket.
    ///
    /// # Errors
    /// A refusal, or no answer.
    pub fn set_versioning(&self, bucket: &str, state: BucketVersioning) -> Result<()> {
        let document = format!(
            r#"<VersioningConfiguration xmlns="{NAMESPACE}"><Status>{}</Status></VersioningConfiguration>"#,
            state.name()
        );
        self.send_document(
            "PUT",
            &format!("/{}?versioning", escaped(bucket)),
            &document,
        )?
        .confirmation()
    }

    /// Returns the setting with this query parameter, such as `cors`.
    ///
    /// # Errors
    /// A refusal, also for a missing setting, or no response.
    pub fn bucket_setting(&self, bucket: &str, parameter: &str) -> Result<StoreAnswer> {
        let path = format!("/{}?{parameter}", escaped(bucket));
        self.send("GET", &path, NO_HEADERS, &[])?.success()
    }

    /// Replaces a setting, or removes it if there is no document.
    ///
    /// # Errors
    /// A refusal, or no response.
    pub fn set_bucket_setting(
        &self,
        bucket: &str,
        parameter: &str,
        document: Option<&str>,
        headers: HeaderList,
    ) -> Result<()> {
        let path = format!("/{}?{parameter}", escaped(bucket));
        match document {
            Some(text) => self
                .send("PUT", &path, &with_md5(headers, text), text.as_bytes())?
                .confirmation(),
            None => self.send("DELETE", &path, NO_HEADERS, &[])?.deletion(),
        }
    }

    /// Lists a page of versions. `start` has further parameters, such as those from the page before.
    pub(crate) fn versions(&self, bucket: &str, start: &str) -> Result<VersionPage> {
        let path = format!("/{}/?versions&encoding-type=url{start}", escaped(bucket));
        let page: VersionPage = self
            .send("GET", &path, NO_HEADERS, &[])?
            .document("ListVersionsResult")?;
        if page
            .next()
            .is_some_and(|next| next == start || page.next_key_marker.is_empty())
        {
            return Err(TransferError::new(
                "the listing",
                "it is incomplete, and names no next page",
            ));
        }
        Ok(page)
    }

    /// Whether a bucket has or had versioning, and is not empty.
    fn has_history(&self, bucket: &str) -> Result<bool> {
        if self.versioning(bucket)? == BucketVersioning::Disabled {
            return Ok(false);
        }
        let first = self.versions(bucket, "")?;
        Ok(first.is_truncated || !first.versions.is_empty() || !first.markers.is_empty())
    }

    /// Whether a bucket has Object Lock, or the user may not know.
    fn may_have_locks(&self, bucket: &str) -> Result<bool> {
        let path = format!("/{}?object-lock", escaped(bucket));
        let answer = self.send("GET", &path, NO_HEADERS, &[])?;
        Ok(answer.is_success() || answer.status == 403)
    }

    /// Whether a bucket is known to have snapshots. Other stores do not know the request.
    fn has_snapshots(&self, bucket: &str) -> bool {
        let path = format!("/v1/buckets/{}/snapshots", escaped(bucket));
        let answer = self.send_at_most(2, "GET", &path, NO_HEADERS, &[]);
        answer.is_ok_and(|answer| answer.json("/snapshots/0").is_some())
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
        if self.store.has_snapshots(bucket) {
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
            return self.check_permission("s3:DeleteBucket", whole);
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
        let mut current = Some(self.store.versions(&whole.bucket, "")?);
        while let Some(page) = current {
            // Not every store continues a listing after a version that has been deleted.
            let next = page
                .next()
                .map(|start| self.store.versions(&whole.bucket, &start));
            current = next.transpose()?;
            step(page)?;
        }
        Ok(())
    }
}

fn targets(
    whole: &ObjectName,
    versions: impl IntoIterator<Item = ListedVersion>,
) -> Vec<DeletionTarget> {
    let target = |version: ListedVersion| DeletionTarget {
        object: whole.joined(&decoded(&version.key)),
        version_id: Some(version.version_id),
    };
    versions.into_iter().map(target).collect()
}
