//! Parsing and rendering of the headers that are stored with an object: six standard HTTP headers,
//! the redirection of a website, the user metadata (`x-amz-meta-*`), the tags, the lock and the storage class.

pub mod lock;
pub mod storage_class;
pub mod tags;

use http::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_ENCODING, CONTENT_LANGUAGE, CONTENT_TYPE, EXPIRES,
    HeaderMap, HeaderName, HeaderValue,
};

pub use cairn_objects::encoded_words;
pub use cairn_objects::object_headers::{Imported, ObjectHeaders};

use crate::error::S3Error;
use crate::head::{FromHead, Head};
use crate::query::Query;

const META: &str = "x-amz-meta-";
const REDIRECT: HeaderName = HeaderName::from_static("x-amz-website-redirect-location");
/// The content type of an object without a stored one.
pub const DEFAULT_CONTENT_TYPE: &str = "binary/octet-stream";

impl FromHead for ObjectHeaders {
    /// Parses the headers to store.
    ///
    /// # Errors
    /// `InvalidRedirectLocation`, `MetadataTooLarge` if the user metadata exceeds 2 KiB, or all headers
    /// together exceed 8 KiB, and the errors of [`tags::of_head`], [`lock::of_head`] and
    /// [`storage_class::of_head`].
    fn from_head(head: &Head) -> Result<Self, S3Error> {
        let headers = head.headers();
        let text = |name: HeaderName| joined(headers, &name).filter(|text| !text.is_empty());
        let found = Self {
            content_type: text(CONTENT_TYPE),
            cache_control: text(CACHE_CONTROL),
            content_disposition: text(CONTENT_DISPOSITION),
            content_encoding: text(CONTENT_ENCODING).and_then(|text| without_framing(&text)),
            content_language: text(CONTENT_LANGUAGE),
            expires: text(EXPIRES),
            redirect: text(REDIRECT),
            metadata: user_metadata(headers),
            tags: tags::of_head(head)?,
            lock: lock::of_head(head)?,
            storage_class: storage_class::of_head(head)?,
            imported: None,
        };
        found.check()?;
        Ok(found)
    }
}

/// Returns the redirection that a request gives an object.
///
/// # Errors
/// `InvalidRedirectLocation`.
pub(crate) fn redirect(head: &Head) -> Result<Option<String>, S3Error> {
    let sent = ObjectHeaders {
        redirect: joined(head.headers(), &REDIRECT).filter(|text| !text.is_empty()),
        ..ObjectHeaders::default()
    };
    sent.check()?;
    Ok(sent.redirect)
}

/// Returns the stored headers except the user metadata, with their names.
pub(crate) fn named(headers: &ObjectHeaders) -> [(HeaderName, &Option<String>); 7] {
    [
        (CONTENT_TYPE, &headers.content_type),
        (CACHE_CONTROL, &headers.cache_control),
        (CONTENT_DISPOSITION, &headers.content_disposition),
        (CONTENT_ENCODING, &headers.content_encoding),
        (CONTENT_LANGUAGE, &headers.content_language),
        (EXPIRES, &headers.expires),
        (REDIRECT, &headers.redirect),
    ]
}

/// Adds the stored headers to a response. Headers that the request overrides have the requested
/// values.
pub(crate) fn write(headers: &ObjectHeaders, overrides: &Overrides, out: &mut HeaderMap) {
    out.insert(
        CONTENT_TYPE,
        const { HeaderValue::from_static(DEFAULT_CONTENT_TYPE) },
    );
    for (name, value) in named(headers) {
        let wanted = overrides.get(&name).or(value.as_ref());
        if let Some(value) = wanted.and_then(|text| header_value(text)) {
            out.insert(name, value);
        }
    }
    for (name, value) in &headers.metadata {
        let name = HeaderName::try_from(format!("{META}{name}"));
        let value = HeaderValue::try_from(encoded_words::for_response(value));
        if let (Ok(name), Ok(value)) = (name, value) {
            out.insert(name, value);
        }
    }
    tags::write(&headers.tags, out);
    lock::write(&headers.lock, out);
    storage_class::write(headers.storage_class.as_deref(), out);
}

/// The `response-*` parameters of a GET or HEAD, which override stored headers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overrides(Vec<(HeaderName, String)>);

impl Overrides {
    const PARAMETERS: [(&'static str, HeaderName); 6] = [
        ("response-content-type", CONTENT_TYPE),
        ("response-cache-control", CACHE_CONTROL),
        ("response-content-disposition", CONTENT_DISPOSITION),
        ("response-content-encoding", CONTENT_ENCODING),
        ("response-content-language", CONTENT_LANGUAGE),
        ("response-expires", EXPIRES),
    ];

    /// Parses the parameters.
    ///
    /// # Errors
    /// `InvalidArgument` for a value that is not allowed in a header.
    pub fn from_query(query: &Query) -> Result<Self, S3Error> {
        let mut found = Vec::new();
        if query.raw().is_empty() {
            return Ok(Self(found));
        }
        for (parameter, header) in Self::PARAMETERS {
            let Some(value) = query.non_empty(parameter) else {
                continue;
            };
            if header_value(value).is_none() {
                let message = "The value cannot be sent in a header.";
                return Err(S3Error::argument(parameter, value, message));
            }
            found.push((header, value.to_owned()));
        }
        Ok(Self(found))
    }

    /// Returns whether all stored headers stay as they are.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn get(&self, name: &HeaderName) -> Option<&String> {
        self.0
            .iter()
            .find(|(header, _)| header == name)
            .map(|(_, value)| value)
    }
}

fn user_metadata(headers: &HeaderMap) -> Vec<(String, String)> {
    let mut found: Vec<_> = headers
        .keys()
        .filter_map(|name| {
            let short = name.as_str().strip_prefix(META)?;
            Some((short.to_owned(), joined(headers, name)?))
        })
        .collect();
    found.sort_unstable();
    found
}

/// Joins all values of a header with `, `. Bytes that are not UTF-8 are read as Latin-1, which is
/// the encoding that such clients use.
fn joined(headers: &HeaderMap, name: &HeaderName) -> Option<String> {
    let values = headers.get_all(name).iter().map(|value| {
        let bytes = value.as_bytes().trim_ascii();
        match std::str::from_utf8(bytes) {
            Ok(text) => text.to_owned(),
            Err(_) => bytes.iter().copied().map(char::from).collect(),
        }
    });
    values.reduce(|all, next| format!("{all}, {next}"))
}

/// Removes `aws-chunked`, which describes the framing of the request and not the object.
fn without_framing(text: &str) -> Option<String> {
    let kept = text.split(',').map(str::trim);
    let kept =
        kept.filter(|coding| !coding.is_empty() && !coding.eq_ignore_ascii_case("aws-chunked"));
    kept.map(str::to_owned)
        .reduce(|all, next| format!("{all}, {next}"))
}

fn header_value(text: &str) -> Option<HeaderValue> {
    HeaderValue::from_bytes(text.as_bytes()).ok()
}

/// Changes the metadata of a response into that of an upload whose object shows the same values.
pub fn prepare_metadata_for_upload(headers: &mut HeaderMap) {
    for (name, value) in headers {
        if name.as_str().starts_with(META)
            && let Ok(shown) = value.to_str()
            && let Ok(sent) = HeaderValue::try_from(encoded_words::for_upload(shown))
        {
            *value = sent;
        }
    }
}

#[cfg(test)]
mod tests;
