//! Adds to listed objects the headers and the tags that the caller may read.

use cairn_boxed::boxed;
use cairn_model::limits::CATALOG_DESCRIBED_MAX;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::{ObjectKey, ObjectLock, ObjectTags, S3Error, Timestamp, VersionId};
use cairn_s3::api::ListedDetails;
use cairn_service::access::Facet;
use cairn_service::objects::{Version, to_row_version};
use cairn_service::{BucketAccess, attributes};
use cairn_wire::metadata as wire;

use crate::Catalog;
use crate::permissions::{NamedVersion, ObjectPermissions};

/// An object or a version that a listing has shown.
#[derive(Clone, Copy, Debug)]
pub struct ListedName<'a> {
    /// The key.
    pub key: &'a str,
    /// The ETag. An object that has got another one since is not described.
    pub etag: &'a str,
    /// The version, in a listing of versions.
    pub version: Option<VersionId>,
    /// Whether it is the current version.
    pub is_current: bool,
}

impl Catalog {
    /// Returns the details of each object of a listing that `access` has allowed.
    ///
    /// # Errors
    /// `ServiceUnavailable`.
    #[boxed]
    pub async fn details(
        &self,
        access: &BucketAccess,
        names: &[ListedName<'_>],
        as_of: Option<Timestamp>,
    ) -> Result<Vec<ListedDetails>, S3Error> {
        let path = &self.service.path;
        let mut all = Vec::new();
        let permissions = ObjectPermissions::new(&self.service, access);
        for names in names.chunks(CATALOG_DESCRIBED_MAX) {
            let (as_of_ms, snapshot) = access.past_state(as_of);
            let mut query = wire::DescribeObjects {
                bucket: access.bucket().id,
                snapshot,
                names: names.iter().map(described_name).collect(),
                as_of_ms,
            };
            if as_of_ms.is_some() {
                // The alias of a time lists every object as the null version.
                query.names.iter_mut().for_each(|name| name.version = None);
            }
            let answer = path.metadata.describe(query).await?;
            for (name, described) in names.iter().zip(answer.objects) {
                let mut details = ListedDetails::default();
                if let Some(object) = &described.object
                    && let Some(row) = &object.attributes
                    && row.etag == name.etag
                {
                    let version = NamedVersion {
                        key: ObjectKey::parse(name.key.to_owned())?,
                        object,
                        is_current: name.is_current,
                        listed_as: as_of.map(Version::AsOf).or(name.version.map(Version::Id)),
                    };
                    details.tags = permissions
                        .allows(Facet::Tags, &version)
                        .await?
                        .then(|| attributes::tags(row));
                    // With SSE-C this fails, as HeadObject does without the key.
                    if let Ok(encryption) =
                        self.service
                            .shown_encryption(access, row.encryption.as_ref(), None)
                        && permissions.allows(Facet::Content, &version).await?
                    {
                        details.encryption = encryption;
                        details.sha256 = described.sha256;
                        details.headers = Some(ObjectHeaders {
                            tags: ObjectTags::default(),
                            lock: ObjectLock::default(),
                            ..attributes::to_headers(row)
                        });
                    }
                }
                all.push(details);
            }
        }
        Ok(all)
    }
}

fn described_name(name: &ListedName<'_>) -> wire::DescribedName {
    wire::DescribedName {
        key: name.key.to_owned(),
        version: name.version.map(to_row_version),
    }
}
