//! Creates and removes buckets, and sets their versioning.

use serde::{Deserialize, Serialize};

use crate::listing::decoded;
use crate::removal::DeletionTarget;
use crate::store::NO_HEADERS;
use crate::{NameFilter, ObjectName, RemoteStore, Result, TransferError, TransferRun, escaped};

const NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";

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
struct ListedVersion {
    key: String,
    version_id: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct VersionPage {
    #[serde(default, rename = "Version")]
    versions: Vec<ListedVersion>,
    #[serde(default, rename = "DeleteMarker")]
    markers: Vec<ListedVersion>,
    is_truncated: bool,
    #[serde(default)]
    next_key_marker: String,
    #[serde(default)]
    next_version_id_marker: String,
}

impl VersionPage {
    /// Returns the parameters of the next page.
    fn next(&self) -> Option<String> {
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

    /// Lists a page of versions. `start` is empty, or comes from the page before.
    fn versions(&self, bucket: &str, start: &str) -> Result<VersionPage> {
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
        let name = format!("s3://{bucket}");
        let whole = ObjectName {
            bucket: bucket.to_owned(),
            key: String::new(),
        };
        let refuse = |why: &str| Err(TransferError::new(&name, why));
        let not_empty = "it is not empty. --force deletes its objects";
        // A user who may only delete buckets can remove an empty one.
        let looks = self.is_dry || removal != BucketRemoval::Empty;
        if looks && self.store.has_snapshots(bucket) {
            return refuse("it has snapshots, so nothing is deleted. Delete the snapshots first");
        }
        if looks && removal != BucketRemoval::WithVersions && self.store.has_history(bucket)? {
            return refuse(
                "it has versions, so nothing is deleted. --force --all-versions deletes them permanently",
            );
        }
        match removal {
            BucketRemoval::Empty if self.is_dry => {
                let first = self.store.page(&whole, true, None)?;
                if !first.objects.is_empty() || first.next.is_some() {
                    return refuse(not_empty);
                }
            }
            BucketRemoval::Empty => {}
            BucketRemoval::WithObjects => drop(self.delete_listed(&whole, &NameFilter::default())?),
            BucketRemoval::WithVersions => {
                self.delete_versions(&whole, |page| page.versions)?;
                // Without its delete marker, a version that has to stay would become current again.
                if self.failures() == 0 {
                    self.delete_versions(&whole, |page| page.markers)?;
                }
            }
        }
        if self.failures() > 0 {
            return Ok(());
        }
        if !self.is_dry {
            let answer =
                self.store
                    .send("DELETE", &format!("/{}", escaped(bucket)), NO_HEADERS, &[])?;
            match answer.deletion() {
                Err(error) if error.what == "BucketNotEmpty" && removal == BucketRemoval::Empty => {
                    return refuse(not_empty);
                }
                outcome => outcome.map_err(|error| TransferError::new(&name, error))?,
            }
        }
        self.report("remove_bucket", &name);
        Ok(())
    }

    /// Deletes what `select` takes from each page of the versions of a bucket.
    fn delete_versions(
        &self,
        bucket: &ObjectName,
        select: fn(VersionPage) -> Vec<ListedVersion>,
    ) -> Result<()> {
        let mut current = Some(self.store.versions(&bucket.bucket, "")?);
        while let Some(page) = current {
            // Not every store continues a listing after a version that has been deleted.
            let next = page
                .next()
                .map(|start| self.store.versions(&bucket.bucket, &start));
            current = next.transpose()?;
            let targets = select(page).into_iter().map(|version| DeletionTarget {
                object: bucket.joined(&decoded(&version.key)),
                version_id: Some(version.version_id),
            });
            self.delete_all(&targets.collect::<Vec<_>>())?;
        }
        Ok(())
    }
}
