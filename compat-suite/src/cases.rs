//! The suite's own cases: one file per operation, one function per documented behaviour.
//!
//! Each case gets a [`Scene`], which is a client with a new, empty bucket. The bucket is emptied and deleted
//! afterwards. `source` names the page of the AWS documentation that describes the behaviour.

use std::time::Duration;

use crate::call::Call;
use crate::client::Client;
use crate::expectation::{Failure, Outcome, document, status};
use crate::http::Response;

mod abort_multipart_upload;
mod complete_multipart_upload;
mod configuration;
mod copy_object;
mod create_bucket;
mod create_multipart_upload;
mod delete_bucket;
mod delete_object;
mod delete_objects;
mod get_bucket_location;
mod get_object;
mod get_object_attributes;
mod head_bucket;
mod head_object;
mod list_buckets;
mod list_multipart_uploads;
mod list_object_versions;
mod list_objects;
mod list_objects_v2;
mod list_parts;
mod put_bucket_cors;
mod put_bucket_encryption;
mod put_bucket_policy;
mod put_bucket_tagging;
mod put_bucket_versioning;
mod put_object;
mod put_object_retention;
mod put_object_tagging;
mod signature;
mod upload_part;
mod upload_part_copy;

/// How often a request is repeated while the server answers `SlowDown`, and the pause before each repetition.
const SLOW_DOWN_RETRIES: usize = 300;
const SLOW_DOWN_PAUSE: Duration = Duration::from_secs(1);

/// One documented behaviour.
#[derive(Debug, Clone, Copy)]
pub struct Case {
    /// S3 operation, or `Signature` or `Configuration`.
    pub operation: &'static str,
    /// The behaviour in snake case.
    pub behaviour: &'static str,
    /// Page of the S3 documentation of AWS.
    pub source: &'static str,
    /// Checks the behaviour.
    pub run: fn(&Scene) -> Outcome,
}

impl Case {
    /// `operation/behaviour`.
    #[must_use]
    pub fn name(&self) -> String {
        format!("{}/{}", self.operation, self.behaviour)
    }
}

/// Declares the cases of one operation. The function names describe the behaviours.
macro_rules! cases {
    ($operation:literal, $source:literal: $($behaviour:ident),+ $(,)?) => {
        /// The cases of this file.
        pub(super) const CASES: &[$crate::cases::Case] = &[$($crate::cases::Case {
            operation: $operation,
            behaviour: stringify!($behaviour),
            source: $source,
            run: $behaviour,
        }),+];
    };
}
use cases;

/// Returns all cases, ordered by operation.
#[must_use]
pub fn all() -> Vec<Case> {
    let operations = [
        create_bucket::CASES,
        head_bucket::CASES,
        list_buckets::CASES,
        get_bucket_location::CASES,
        delete_bucket::CASES,
        put_object::CASES,
        get_object::CASES,
        head_object::CASES,
        get_object_attributes::CASES,
        copy_object::CASES,
        delete_object::CASES,
        delete_objects::CASES,
        list_objects::CASES,
        list_objects_v2::CASES,
        list_object_versions::CASES,
        create_multipart_upload::CASES,
        upload_part::CASES,
        upload_part_copy::CASES,
        list_parts::CASES,
        list_multipart_uploads::CASES,
        complete_multipart_upload::CASES,
        abort_multipart_upload::CASES,
        put_bucket_cors::CASES,
        put_bucket_encryption::CASES,
        put_bucket_policy::CASES,
        put_bucket_tagging::CASES,
        put_bucket_versioning::CASES,
        put_object_tagging::CASES,
        put_object_retention::CASES,
        configuration::CASES,
        signature::CASES,
    ];
    operations.concat()
}

/// A client and a bucket that only one case uses.
#[derive(Debug)]
pub struct Scene {
    /// Signs with the credentials that the suite was given.
    pub client: Client,
    /// The bucket.
    pub bucket: String,
}

impl Scene {
    /// Creates the bucket.
    ///
    /// # Errors
    /// The server does not create the bucket.
    pub fn open(client: &Client, bucket: &str) -> Result<Self, Failure> {
        let scene = Self {
            client: client.clone(),
            bucket: bucket.to_owned(),
        };
        status(&scene.send(&scene.on_bucket("PUT"))?, 200)?;
        Ok(scene)
    }

    /// Runs a case, then empties and deletes the bucket in any case.
    ///
    /// # Errors
    /// The case failed, or the bucket cannot be deleted.
    pub fn play(&self, case: &Case) -> Outcome {
        let outcome = (case.run)(self);
        let cleared = self.clear();
        outcome.and(cleared)
    }

    fn clear(&self) -> Outcome {
        let uploads = self.send(&self.on_bucket("GET").query("uploads", ""))?;
        if uploads.status == 404 {
            return Ok(());
        }
        let uploads = document(&uploads, "ListMultipartUploadsResult")?;
        for upload in uploads.all("Upload") {
            let (Some(key), Some(id)) = (upload.child("Key"), upload.child("UploadId")) else {
                continue;
            };
            self.send(&self.on("DELETE", key).query("uploadId", id))?;
        }
        let listing = self.send(&self.on_bucket("GET").query("list-type", "2"))?;
        for key in document(&listing, "ListBucketResult")?.texts("Contents/Key") {
            self.send(&self.on("DELETE", &key))?;
        }
        let deleted = self.send(&self.on_bucket("DELETE"))?;
        if deleted.status != 409 {
            return status(&deleted, 204);
        }
        self.clear_versions()?;
        status(&self.send(&self.on_bucket("DELETE"))?, 204)
    }

    /// Deletes the versions and delete markers that are left in a bucket with versioning.
    fn clear_versions(&self) -> Outcome {
        let listing = self.send(&self.on_bucket("GET").query("versions", ""))?;
        let root = document(&listing, "ListVersionsResult")?;
        for version in root.all("Version").chain(root.all("DeleteMarker")) {
            let (Some(key), Some(id)) = (version.child("Key"), version.child("VersionId")) else {
                continue;
            };
            self.send(&self.on("DELETE", key).query("versionId", id))?;
        }
        Ok(())
    }

    /// Creates a request for the bucket.
    #[must_use]
    pub fn on_bucket(&self, method: &str) -> Call {
        Call::new(method, &self.bucket)
    }

    /// Creates a request for an object.
    #[must_use]
    pub fn on(&self, method: &str, key: &str) -> Call {
        Call::new(method, &format!("{}/{key}", self.bucket))
    }

    /// Sends a request. It is repeated after `SlowDown`, which a server on a busy machine may answer to any write.
    ///
    /// # Errors
    /// There is no complete response.
    pub fn send(&self, call: &Call) -> Result<Response, Failure> {
        for _ in 0..SLOW_DOWN_RETRIES {
            let response = self.client.send(call)?;
            if response.status != 503 || !response.text().contains("<Code>SlowDown</Code>") {
                return Ok(response);
            }
            std::thread::sleep(SLOW_DOWN_PAUSE);
        }
        Ok(self.client.send(call)?)
    }

    /// Stores an object.
    ///
    /// # Errors
    /// The server does not answer 200.
    pub fn put(&self, key: &str, body: &[u8]) -> Result<Response, Failure> {
        let response = self.send(&self.on("PUT", key).body(body))?;
        status(&response, 200)?;
        Ok(response)
    }

    /// Enables or suspends versioning.
    ///
    /// # Errors
    /// The server does not answer 200.
    pub fn set_versioning(&self, state: &str) -> Outcome {
        let body =
            format!("<VersioningConfiguration><Status>{state}</Status></VersioningConfiguration>");
        let call = self.on_bucket("PUT").query("versioning", "").body(body);
        status(&self.send(&call)?, 200)
    }

    /// Stores an object in a bucket with versioning and returns its version id.
    ///
    /// # Errors
    /// The server does not answer 200, or returns no id.
    pub fn put_version(&self, key: &str, body: &[u8]) -> Result<String, Failure> {
        version_id(&self.put(key, body)?)
    }

    /// Reads an object.
    ///
    /// # Errors
    /// The server does not answer 200.
    pub fn get(&self, key: &str) -> Result<Response, Failure> {
        let response = self.send(&self.on("GET", key))?;
        status(&response, 200)?;
        Ok(response)
    }

    /// Creates a multipart upload and returns its id.
    ///
    /// # Errors
    /// The server does not create it.
    pub fn begin_upload(&self, key: &str) -> Result<String, Failure> {
        let response = self.send(&self.on("POST", key).query("uploads", ""))?;
        status(&response, 200)?;
        let root = document(&response, "InitiateMultipartUploadResult")?;
        let id = root.child("UploadId").map(str::to_owned);
        id.ok_or_else(|| Failure("no UploadId".to_owned()))
    }

    /// Creates the request that uploads a part.
    #[must_use]
    pub fn part(&self, key: &str, upload: &str, number: u32, body: &[u8]) -> Call {
        let call = self.on("PUT", key).query("partNumber", &number.to_string());
        call.query("uploadId", upload).body(body)
    }

    /// Uploads a part and returns its ETag.
    ///
    /// # Errors
    /// The server does not accept the part.
    pub fn put_part(
        &self,
        key: &str,
        upload: &str,
        number: u32,
        body: &[u8],
    ) -> Result<String, Failure> {
        let response = self.send(&self.part(key, upload, number, body))?;
        status(&response, 200)?;
        let etag = response.header("etag").map(str::to_owned);
        etag.ok_or_else(|| Failure("the response to a part has no ETag".to_owned()))
    }

    /// Creates the request that completes an upload with these (number, ETag) pairs.
    #[must_use]
    pub fn complete(&self, key: &str, upload: &str, parts: &[(u32, String)]) -> Call {
        let parts: String = parts
            .iter()
            .map(|(number, etag)| {
                let etag = etag.replace('"', "&quot;");
                format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
            })
            .collect();
        let body = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        self.on("POST", key).query("uploadId", upload).body(body)
    }
}

/// Returns the version id that a response names.
///
/// # Errors
/// There is none.
pub fn version_id(response: &Response) -> Result<String, Failure> {
    let id = response.header("x-amz-version-id").map(str::to_owned);
    id.ok_or_else(|| Failure("the response has no x-amz-version-id".to_owned()))
}

/// Returns test data that depends on `salt`.
#[must_use]
pub fn pattern(salt: u8, length: usize) -> Vec<u8> {
    let period = (0..=250_u8).map(|byte| byte.wrapping_mul(7).wrapping_add(salt));
    period.cycle().take(length).collect()
}

/// Minimum size of every part except the last.
pub const PART_MIN: usize = 5 << 20;

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn cases_have_names_of_their_own() {
        let all = all();
        let names: BTreeSet<String> = all.iter().map(Case::name).collect();
        assert_eq!(names.len(), all.len());
        assert!(all.len() > 90, "only {} cases", all.len());
    }

    #[test]
    fn patterns_differ() {
        assert_eq!(pattern(1, 1_000).len(), 1_000);
        assert_ne!(pattern(1, 1_000), pattern(2, 1_000));
    }
}
