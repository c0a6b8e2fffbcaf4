//! Creates buckets, reads and changes their settings, and lists their versions.

use cairn_objects::names::is_bucket_name;
use serde::{Deserialize, Serialize};

use crate::listing::decoded;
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
    pub(crate) is_truncated: bool,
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
}
