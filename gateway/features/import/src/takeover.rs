//! Takes over the buckets of the MinIO volume on which the server has started.
//!
//! A takeover is a live import whose bucket is ready before the first request. The first step of a job would be too late,
//! because only a few jobs run at a time.

use std::sync::Arc;

use cairn_api::jobs::NewJob;
use cairn_boxed::boxed;
use cairn_digest::Sha256;
use cairn_identity::Origin;
use cairn_job_runner::{JobError, Jobs};
use cairn_model::limits::JOB_NAME_LEN_MAX;
use cairn_remote::s3::{LocalStore, Store};
use cairn_s3::{BucketName, Code, S3Error};
use serde_json::json;

use super::bucket::{Bucket, ClientObjects};
use super::omissions::BucketOmissions;
use super::record::SourceId;
use super::settings::SourceBucket;
use super::{Import, Specification};

/// Names the volume in the place of a URL.
pub const MINIO_VOLUME: &str = "minio-volume";

/// Returns the same name at every start, so that an interrupted start leaves no second job.
pub(crate) fn job_name(bucket: &str) -> String {
    let name = format!("minio-{bucket}");
    if name.len() <= JOB_NAME_LEN_MAX && !name.contains('.') {
        return name;
    }
    let digest = hex::encode(Sha256::of(bucket));
    format!("{:.47}-{digest:.16}", name.replace('.', "-"))
}

impl Import {
    /// Makes a volume the source [`MINIO_VOLUME`]. A second call has no effect.
    pub fn connect_volume(&self, volume: Arc<dyn LocalStore>) {
        self.volume.get_or_init(|| volume);
    }

    pub(super) fn volume(&self) -> Result<&Arc<dyn LocalStore>, S3Error> {
        let message = "This server has no volume of MinIO: it was not started with --from-minio, or MinIO's files were removed.";
        self.volume
            .get()
            .ok_or_else(|| S3Error::because(Code::ServiceUnavailable, message))
    }

    pub(super) fn volume_store(&self) -> Result<Store, S3Error> {
        Store::of_local(Arc::clone(self.volume()?), self.clock())
    }

    /// Creates a bucket of the volume with its settings, and submits its import. Neither requests nor jobs may run yet. The
    /// call can be repeated until they do.
    ///
    /// # Errors
    /// Those of the volume and of the object service.
    #[boxed]
    pub async fn take_over(
        &self,
        jobs: &Jobs,
        origin: &Origin,
        name: &BucketName,
    ) -> Result<(), S3Error> {
        let (from, job) = (name.as_str(), job_name(name.as_str()));
        let store = self.volume_store()?;
        // An empty bucket needs no delete markers, and so can stay unversioned.
        let is_live = !store.list_versions(from, "", "").await?.keys.is_empty();
        let specification = json!({
            "from": MINIO_VOLUME, "bucket": from, "to": from, "live": is_live, "takeover": true,
            "access_key": "", "secret_key": "",
        });
        let bucket = Bucket {
            service: jobs.service(),
            origin,
            job: &job,
            source: SourceBucket {
                store: &store,
                name: from,
            },
            source_id: &SourceId::new(MINIO_VOLUME, from),
            to: name,
            omissions: BucketOmissions {
                service: jobs.service(),
                specification: &Specification::stored(&specification)?,
                job: &job,
            },
            serves_websites: self.settings.serves_websites,
            notifications: &self.notifications,
            is_live,
            client_objects: ClientObjects::Unknown,
        };
        bucket.prepare_for_clients().await?;
        let new = NewJob {
            kind: "import".to_owned(),
            name: Some(job),
            specification,
            share: None,
            report: None,
        };
        match jobs.submit(origin, new).await {
            Ok(_) | Err(JobError::NameTaken) => Ok(()),
            Err(JobError::Other(error)) => Err(error),
            Err(refused) => {
                let message = format!("The import cannot be submitted: {refused:?}");
                Err(S3Error::because(Code::InternalError, message))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_bucket_has_a_valid_job_name_of_its_own() {
        assert_eq!(job_name("a-b"), "minio-a-b");
        assert!(job_name("a.b").starts_with("minio-a-b-"));
        let [one, other] = [62, 63].map(|length| job_name(&"a".repeat(length)));
        assert!(one != other && other.len() <= JOB_NAME_LEN_MAX);
    }
}
