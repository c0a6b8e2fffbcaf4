//! Creates buckets, reads and changes their settings, and lists their versions.

use cairn_objects::names::is_bucket_name;
use cairn_s3::client::{ListedObject, ListingKind, Marker};
use serde::{Deserialize, Serialize};

use crate::listing::{incomplete_listing, listing_path};
use crate::store::{HeaderList, NO_HEADERS, StoreAnswer, with_md5};
use crate::{RemoteStore, Result, TransferError, escaped};

const NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";
const NAMING_RULE: &str = "A name has 3 to 63 lowercase letters, digits, hyphens and dots, with a letter or digit at each end \
    and around each dot. It cannot be an IP address, or have a reserved prefix or suffix such as xn-- or -s3alias.";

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

/// Every version and delete marker in it has an ID.
pub(crate) struct VersionPage {
    pub(crate) versions: Vec<ListedObject>,
    pub(crate) markers: Vec<ListedObject>,
    /// Where the next page begins, if there is one.
    pub(crate) next: Option<Marker>,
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
        let answer = self.ask_setting(bucket, "versioning")?;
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
        self.set_bucket_setting(bucket, "versioning", Some(&document), HeaderList::new())
    }

    /// Returns the setting with this query parameter, such as `cors`.
    ///
    /// # Errors
    /// A refusal, also for a missing setting, or no response.
    pub fn bucket_setting(&self, bucket: &str, parameter: &str) -> Result<StoreAnswer> {
        self.ask_setting(bucket, parameter)?.success()
    }

    /// Requests a setting, and returns the response whatever its status.
    pub(crate) fn ask_setting(&self, bucket: &str, parameter: &str) -> Result<StoreAnswer> {
        let path = format!("/{}?{parameter}", escaped(bucket));
        self.send("GET", &path, NO_HEADERS, &[])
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
            None => self.send("DELETE", &path, &headers, &[])?.deletion(),
        }
    }

    /// Lists a page of versions. `selection` has further parameters, such as the prefix.
    pub(crate) fn versions(
        &self,
        bucket: &str,
        selection: &[(&'static str, &str)],
        from: &Marker,
    ) -> Result<VersionPage> {
        let markers = [
            ("key-marker", from.key.as_str()),
            ("version-id-marker", from.version_id.as_str()),
        ];
        let path = listing_path(
            bucket,
            ListingKind::Versions,
            &[selection, &markers].concat(),
        );
        let answer = self.send("GET", &path, NO_HEADERS, &[])?;
        let page = answer.listing(ListingKind::Versions)?;
        if page.is_truncated && (page.next == *from || page.next.key.is_empty()) {
            return Err(incomplete_listing());
        }
        if page.objects.iter().any(|one| one.version_id.is_none()) {
            return Err(TransferError::new("the listing", "a version has no ID"));
        }
        let (markers, versions) = (page.objects.into_iter()).partition(|one| one.is_delete_marker);
        Ok(VersionPage {
            versions,
            markers,
            next: page.is_truncated.then_some(page.next),
        })
    }
}
