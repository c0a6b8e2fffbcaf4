//! `POST /bucket?delete`

use serde::Deserialize;

use super::Response;
use super::reply;
use crate::conditions::{self, DeleteConditions, EtagMatch, WriteConditions};
use crate::error::{Code, S3Error};
use crate::results::DeletedObject;
use crate::target::ObjectKey;
use crate::upload::Document;
use crate::xml::{read, write};

use cairn_model::limits::LIST_KEYS_MAX;

/// Input of `DeleteObjects`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteObjects {
    /// The objects to delete, 1 to 1,000, in the order of the request.
    pub objects: Vec<ObjectToDelete>,
    /// Whether the response lists only the deletions that failed.
    pub quiet: bool,
}

/// An object to delete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectToDelete {
    /// The key as the client sent it, for the response.
    pub key: String,
    /// The validated key, or the reason why it is invalid. An invalid key fails this deletion, not
    /// the request.
    pub checked: Result<ObjectKey, S3Error>,
    /// The version to delete.
    pub version_id: Option<String>,
    /// The conditions under which the object is deleted.
    pub conditions: DeleteConditions,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Delete {
    #[serde(rename = "Object", default)]
    objects: Vec<Object>,
    #[serde(rename = "Quiet")]
    quiet: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Object {
    #[serde(rename = "Key")]
    key: String,
    #[serde(rename = "VersionId")]
    version_id: Option<String>,
    #[serde(rename = "ETag")]
    etag: Option<String>,
    #[serde(rename = "LastModifiedTime")]
    last_modified_time: Option<String>,
    #[serde(rename = "Size")]
    size: Option<String>,
}

impl DeleteObjects {
    /// Verifies the body and parses the document.
    ///
    /// # Errors
    /// - `InvalidRequest` without a Content-MD5 or checksum.
    /// - `MalformedXML` for no keys or more than 1,000.
    /// - `InvalidArgument` for an invalid time or size.
    /// - The errors of [`Document::finish`].
    pub fn from_document(document: Document) -> Result<Self, S3Error> {
        if !document.is_declared() {
            let message =
                "Missing required header for this request: Content-MD5 OR x-amz-checksum-*";
            return Err(S3Error::because(Code::InvalidRequest, message));
        }
        Self::parse(&document.finish()?)
    }

    /// Parses the document.
    ///
    /// # Errors
    /// See [`DeleteObjects::from_document`].
    pub fn parse(body: &[u8]) -> Result<Self, S3Error> {
        let delete: Delete = read::document(body, "Delete")?;
        if delete.objects.is_empty() || delete.objects.len() > LIST_KEYS_MAX as usize {
            let count = delete.objects.len();
            let why = format!("{count} <Object> elements, expected 1 to {LIST_KEYS_MAX}");
            return Err(read::malformed(why));
        }
        let objects = delete
            .objects
            .into_iter()
            .map(Object::into_input)
            .collect::<Result<_, _>>()?;
        let quiet = delete.quiet.unwrap_or_default();
        let quiet = match quiet.trim().to_ascii_lowercase().as_str() {
            "" | "false" | "0" => false,
            "true" | "1" => true,
            other => {
                let why = format!("<Quiet> is {other:?}, expected true or false");
                return Err(read::malformed(why));
            }
        };
        Ok(Self { objects, quiet })
    }
}

impl Object {
    fn into_input(self) -> Result<ObjectToDelete, S3Error> {
        let modified = self.last_modified_time.as_deref().map(str::trim);
        let modified = modified.map(|text| conditions::time("LastModifiedTime", text));
        let size = self.size.as_deref().map(str::trim);
        let size = size.map(|text| conditions::length("Size", text));
        if self.key.is_empty() {
            return Err(read::malformed("a <Key> is empty"));
        }
        Ok(ObjectToDelete {
            checked: ObjectKey::parse(self.key.clone()),
            key: self.key,
            version_id: (self.version_id)
                .map(|id| id.trim().to_owned())
                .filter(|id| !id.is_empty()),
            conditions: DeleteConditions {
                etags: WriteConditions {
                    if_match: self.etag.as_deref().and_then(EtagMatch::parse),
                    if_none_match: None,
                },
                modified: modified.transpose()?,
                size: size.transpose()?,
            },
        })
    }
}

/// The result of one deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// The key of the object.
    pub key: String,
    /// The version that the client named.
    pub version_id: Option<String>,
    /// Deleting a key that does not exist succeeds too.
    pub outcome: Result<DeletedObject, S3Error>,
}

/// Output of `DeleteObjects`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteObjectsOutput {
    /// The results in the order of the request.
    pub results: Vec<Deletion>,
    /// Whether the response lists only the deletions that failed.
    pub quiet: bool,
}

impl DeleteObjectsOutput {
    /// Renders the response.
    #[must_use]
    pub fn into_response(self) -> Response {
        reply::xml(write::document("DeleteResult", |xml| {
            for result in &self.results {
                match &result.outcome {
                    Ok(_) if self.quiet => {}
                    Ok(deleted) => xml.nest("Deleted", |xml| {
                        xml.text("Key", &result.key);
                        xml.optional("VersionId", result.version_id.as_deref());
                        if deleted.is_delete_marker {
                            xml.flag("DeleteMarker", true);
                            let marker = deleted.version_id.map(|id| id.to_string());
                            xml.optional("DeleteMarkerVersionId", marker.as_deref());
                        }
                    }),
                    Err(error) => xml.nest("Error", |xml| {
                        xml.text("Key", &result.key);
                        xml.optional("VersionId", result.version_id.as_deref());
                        xml.text("Code", error.code().as_str());
                        xml.text("Message", error.message());
                    }),
                }
            }
        }))
    }
}
