//! Browser forms: the fields of a `PostObject`, which is a `PutObject` in a `multipart/form-data` body.
//!
//! ```text
//!   frames ── FormReader ──┬─► Form ── Verifier::claim_form ── Policy::check ── Form::to_head ──┐
//!                          │                                                                    ▼
//!                          └─► FormFile ────────────────────────────────► Upload::for_form ── as a PutObject
//! ```
//!
//! A browser signs no request. The policy in the fields is signed instead, by the application that made the form, and
//! its conditions say what the fields may contain. Headers of the request are unsigned, so they only count where they
//! can make an upload fail.

mod file;
mod multipart;
mod policy;
mod reader;

use std::borrow::Cow;

use cairn_model::limits::{FORM_FIELDS_MAX, FORM_LEN_MAX};
use http::header::{IF_MATCH, IF_NONE_MATCH};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Uri};

pub use file::FormFile;
pub use policy::{LengthRange, Policy};
pub use reader::FormReader;

use crate::api::object_tagging;
use crate::error::S3Error;
use crate::head::{Head, is_unset, single};
use crate::minio;
use crate::object_headers::tags;
use crate::op::Op;
use crate::query::Query;
use crate::target::{Hosts, Kind, ObjectKey, Target};

/// The variable that stands for the name of the file.
const FILE_NAME: &str = "${filename}";

/// The field with the tags of the object, as an XML document.
const TAGGING: &str = "tagging";

/// The fields whose names and effects are those of a header. Fields that begin with `x-amz-` are headers too.
const HEADERS: [&str; 9] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-md5",
    "content-type",
    "expires",
    "if-match",
    "if-none-match",
];

/// The fields that have the effect of another header.
const RENAMED: [(&str, &str); 3] = [
    ("acl", "x-amz-acl"),
    (TAGGING, "x-amz-tagging"),
    ("x-amz-checksum-algorithm", "x-amz-sdk-checksum-algorithm"),
];

/// The fields of the signature that no header has.
const SIGNATURE: [&str; 3] = ["x-amz-algorithm", "x-amz-credential", "x-amz-signature"];

/// Returns whether a request is a form upload: a POST to a bucket that asks for no other operation.
#[must_use]
pub fn is_form<B>(request: &Request<B>, hosts: &Hosts) -> bool {
    if request.method() != Method::POST {
        return false;
    }
    let (uri, headers) = (request.uri(), request.headers());
    let authority = uri.authority().map(|host| host.as_str());
    let host = single(headers, "host").ok().flatten().or(authority);
    let target = Target::parse(host.unwrap_or_default(), uri.path(), hosts);
    let (Ok(target), Ok(query)) = (target, Query::parse_s3(uri.query().unwrap_or_default())) else {
        return false;
    };
    match Op::resolve(request.method(), &target, &query, headers) {
        Ok(op) => op == Op::PostObject,
        // A form has no signed head, so the error must be found before the signature is checked.
        Err(_) => target.kind() == Kind::Bucket && multipart::is_announced(headers),
    }
}

/// The fields that precede the file. Their names are not case-sensitive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Form {
    /// The names as they were sent, and the values.
    fields: Vec<(String, String)>,
}

impl Form {
    /// Adds a field. The values of fields with the same name are joined with commas, as on AWS.
    fn add(&mut self, name: String, value: &str) -> Result<(), S3Error> {
        if header(&name.to_ascii_lowercase()).is_some_and(|header| is_unset(header, value)) {
            return Ok(());
        }
        let is_same = |(known, _): &&mut (String, String)| known.eq_ignore_ascii_case(&name);
        if let Some((_, known)) = self.fields.iter_mut().find(is_same) {
            known.push(',');
            known.push_str(value);
            return Ok(());
        }
        if self.fields.len() == FORM_FIELDS_MAX {
            return Err(reader::too_long());
        }
        self.fields.push((name, value.to_owned()));
        Ok(())
    }

    /// Replaces `${filename}` in all fields. Browsers may send a path, of which the last segment counts.
    fn name_file(&mut self, path: &str) -> Result<(), S3Error> {
        let name = path.rsplit(['/', '\\']).next().unwrap_or_default();
        let places = |value: &str| value.matches(FILE_NAME).count();
        let places: usize = self.fields.iter().map(|(_, value)| places(value)).sum();
        if places * name.len() > FORM_LEN_MAX {
            return Err(reader::too_long());
        }
        for (_, value) in &mut self.fields {
            if value.contains(FILE_NAME) {
                *value = value.replace(FILE_NAME, name);
            }
        }
        Ok(())
    }

    /// Returns the value of a field.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        let mut fields = self.fields.iter();
        let found = fields.find(|(known, _)| known.eq_ignore_ascii_case(name))?;
        Some(&found.1)
    }

    /// Returns whether the form has a policy or a part of a signature. A form without them is a request
    /// without a signature.
    #[must_use]
    pub fn is_signed(&self) -> bool {
        let of_version_2 = ["policy", "signature", "awsaccesskeyid"];
        let mut names = of_version_2.iter().chain(&SIGNATURE);
        names.any(|name| self.get(name).is_some())
    }

    /// Refuses the fields that ask for an extension of MinIO.
    ///
    /// # Errors
    /// `NotImplemented` with the name of the field.
    pub fn check_extensions(&self) -> Result<(), S3Error> {
        let mut fields = self.fields.iter();
        fields.try_for_each(|(name, _)| minio::check_form_field(name))
    }

    /// Returns the value of a required field.
    ///
    /// # Errors
    /// `InvalidArgument` with the name.
    pub fn need(&self, name: &'static str) -> Result<&str, S3Error> {
        self.get(name).ok_or_else(|| {
            let message = format!(
                "Bucket POST must contain a field named '{name}'.  If it is specified, please check the order of the \
                 fields."
            );
            S3Error::argument(name, "", message)
        })
    }

    /// Returns the key of the object.
    ///
    /// # Errors
    /// `InvalidArgument` without a key, and the errors of [`ObjectKey::parse`].
    pub fn key(&self) -> Result<ObjectKey, S3Error> {
        match self.need("key")? {
            "" => {
                let message = "User key must have a length greater than 0.";
                Err(S3Error::argument("key", "", message))
            }
            key => ObjectKey::parse(key.to_owned()),
        }
    }

    /// Returns the head of the `PutObject` that would store the same object. Of the headers of `request` it has the
    /// conditions, unless a field has them.
    ///
    /// # Errors
    /// `InvalidArgument` for a value that is not allowed in a header, and the errors of
    /// [`object_tagging::parse`].
    pub fn to_head(&self, request: &Head) -> Result<Head, S3Error> {
        let mut headers = HeaderMap::new();
        for condition in [IF_MATCH, IF_NONE_MATCH] {
            if let Some(value) = request.headers().get(&condition) {
                headers.insert(condition, value.clone());
            }
        }
        for (name, value) in &self.fields {
            let lower = name.to_ascii_lowercase();
            let Some(header) = header(&lower) else {
                continue;
            };
            if header != lower && self.get(header).is_some() {
                let message = format!("A form must not have both {name} and {header}.");
                return Err(S3Error::argument(name, value, message));
            }
            let refused = |_| {
                let message = format!(
                    "The form field {name} is stored as a header and must not contain line breaks or other control \
                     characters."
                );
                S3Error::argument(name, value, message)
            };
            let value = header_text(&lower, value)?;
            let value = HeaderValue::from_bytes(value.as_bytes()).map_err(refused)?;
            let header = HeaderName::try_from(header).map_err(|_| {
                let message =
                    "The name of a form field that begins with x-amz- must be that of a header.";
                S3Error::argument(name, "", message)
            })?;
            headers.insert(header, value);
        }
        Head::new(Method::POST, &Uri::from_static("/"), headers)
    }
}

/// Returns the header that corresponds to a field. `name` is in lower case.
fn header(name: &str) -> Option<&str> {
    let renamed = RENAMED.iter().find(|(field, _)| *field == name);
    let is_header = HEADERS.contains(&name) || name.starts_with("x-amz-");
    match renamed {
        Some((_, header)) => Some(header),
        None => Some(name).filter(|name| is_header && !SIGNATURE.contains(name)),
    }
}

/// Returns the value of the header that corresponds to a field.
fn header_text<'v>(name: &str, value: &'v str) -> Result<Cow<'v, str>, S3Error> {
    match value.trim() {
        _ if name != TAGGING => Ok(Cow::Borrowed(value)),
        "" => Ok(Cow::Borrowed("")),
        document => {
            let tags = object_tagging::parse(document.as_bytes())?;
            Ok(Cow::Owned(tags::to_text(&tags)))
        }
    }
}

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
