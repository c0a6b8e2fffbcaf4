//! The headers that are stored with an object: six standard HTTP headers, the redirection of a website, the
//! user metadata, the tags, the lock and the storage class.

use cairn_model::limits::{OBJECT_HEADERS_MAX, REDIRECT_LEN_MAX, USER_METADATA_MAX};

use crate::dates::Timestamp;
use crate::encoded_words;
use crate::error::{Code, S3Error};
use crate::lock::ObjectLock;
use crate::tags::ObjectTags;

/// The stored headers of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectHeaders {
    /// `Content-Type`.
    pub content_type: Option<String>,
    /// `Cache-Control`.
    pub cache_control: Option<String>,
    /// `Content-Disposition`.
    pub content_disposition: Option<String>,
    /// `Content-Encoding`, without `aws-chunked`.
    pub content_encoding: Option<String>,
    /// `Content-Language`.
    pub content_language: Option<String>,
    /// `Expires`, exactly as the client sent it.
    pub expires: Option<String>,
    /// `x-amz-website-redirect-location`: where the website of the bucket redirects requests for the
    /// object.
    pub redirect: Option<String>,
    /// The user metadata, sorted by name. Names are unique, in lower case and without
    /// `x-amz-meta-`.
    pub metadata: Vec<(String, String)>,
    /// The tags, `x-amz-tagging` in a request.
    pub tags: ObjectTags,
    /// What protects the version, `x-amz-object-lock-*`.
    pub lock: ObjectLock,
    /// The storage class. Without one, a new object gets the default of its bucket.
    pub storage_class: Option<String>,
    /// What is known about a version that comes from another store. Requests of clients have none.
    pub imported: Option<Imported>,
}

/// A version that is imported from another store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Imported {
    /// When the other store wrote it.
    pub written: Timestamp,
    /// Whether newer versions of the object follow.
    pub awaits_newer: bool,
    /// Whether the default retention does not apply, because it comes from the same store and is meant for new objects.
    pub skips_default_retention: bool,
    /// Whether it is a client's version from a backup of Cairn, which imports must not replace.
    pub is_recovered: bool,
}

impl ObjectHeaders {
    /// Checks the redirection and the total length.
    ///
    /// # Errors
    /// `InvalidRedirectLocation`, and `MetadataTooLarge` if the user metadata exceeds 2 KiB, or all headers
    /// together exceed 8 KiB.
    pub fn check(&self) -> Result<(), S3Error> {
        if let Some(redirect) = &self.redirect {
            check_redirect(redirect)?;
        }
        let (mut metadata, mut stored) = (0, 0);
        for (name, value) in &self.metadata {
            metadata += name.len() + encoded_words::text_len(value);
            stored += name.len() + value.len();
        }
        let standard = [
            &self.content_type,
            &self.cache_control,
            &self.content_disposition,
            &self.content_encoding,
            &self.content_language,
            &self.expires,
            &self.redirect,
        ];
        let standard: usize = standard.into_iter().flatten().map(String::len).sum();
        if metadata > USER_METADATA_MAX || stored + standard > OBJECT_HEADERS_MAX {
            return Err(S3Error::new(Code::MetadataTooLarge)
                .with("Size", metadata.to_string())
                .with("MaxSizeAllowed", USER_METADATA_MAX.to_string()));
        }
        Ok(())
    }
}

fn check_redirect(to: &str) -> Result<(), S3Error> {
    if !["/", "http://", "https://"]
        .iter()
        .any(|start| to.starts_with(start))
    {
        return Err(S3Error::new(Code::InvalidRedirectLocation));
    }
    if to.len() > REDIRECT_LEN_MAX {
        let message =
            format!("The website redirect location is longer than {REDIRECT_LEN_MAX} bytes.");
        return Err(S3Error::because(Code::InvalidRedirectLocation, message));
    }
    Ok(())
}
