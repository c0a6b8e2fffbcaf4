//! Checks the request of a commit, and converts its operations for the service.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_api::commits::{self as api, Commit, CommitCopy, CommitKey, CommitPart, CommitPut};
use cairn_objects::conditions::{EtagMatch, ReadConditions};
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::parts::CompletedPart;
use cairn_objects::settings::Tag;
use cairn_objects::{Code, ObjectKey, ObjectTags, S3Error};
use cairn_service::commits::{
    ClientToken, CommitAction, CommitOperation, CommitSource, RefusedCommit,
};
use http::{HeaderName, HeaderValue};
use serde::Deserialize as _;
use serde_json::{Map, Value};

fn invalid(message: impl Into<String>) -> S3Error {
    S3Error::because(Code::InvalidArgument, message.into())
}

/// Returns the token. A repetition may have other blanks, and its members in another order.
pub(super) fn token(commit: &Commit) -> Result<Option<ClientToken>, S3Error> {
    let Some(token) = &commit.token else {
        return Ok(None);
    };
    let mut operations = Value::from(commit.operations.clone());
    operations.sort_all_objects();
    ClientToken::new(token, &[operations.to_string().as_bytes()]).map(Some)
}

pub(super) fn operations(commit: Commit) -> Result<Vec<CommitOperation>, RefusedCommit> {
    let all = commit.operations.into_iter().enumerate();
    all.map(|(index, members)| operation(members).map_err(|error| RefusedCommit::at(index, error)))
        .collect()
}

fn operation(mut members: Map<String, Value>) -> Result<CommitOperation, S3Error> {
    let conditions = ReadConditions {
        if_match: etags(members.remove("if_match").as_ref())?,
        if_none_match: etags(members.remove("if_none_match").as_ref())?,
        ..ReadConditions::default()
    };
    if members.len() != 1 || !members.values().all(Value::is_object) {
        return Err(invalid(
            "An operation has one of the objects put, complete, copy, rename, delete and check, and besides it only \
             if_match and if_none_match.",
        ));
    }
    let action = api::CommitAction::deserialize(Value::Object(members));
    let (action, key) = match action.map_err(|error| invalid(error.to_string()))? {
        api::CommitAction::Put(put) => (put_action(&put)?, put.key),
        api::CommitAction::Complete(upload) => {
            let parts = upload.parts.iter().map(completed).collect();
            let upload_id = upload.upload_id;
            (CommitAction::Complete { upload_id, parts }, upload.key)
        }
        api::CommitAction::Copy(names) => (CommitAction::Copy(source(&names)?), names.key),
        api::CommitAction::Rename(names) => (CommitAction::Rename(source(&names)?), names.key),
        api::CommitAction::Delete(CommitKey { key }) => (CommitAction::Delete, key),
        api::CommitAction::Check(CommitKey { key }) => (CommitAction::Check, key),
    };
    Ok(CommitOperation {
        key: object_key(key)?,
        conditions,
        action,
    })
}

pub(crate) fn object_key(text: String) -> Result<ObjectKey, S3Error> {
    ObjectKey::parse(text).map_err(|error| match error.code() {
        Code::InvalidURI => invalid("A key cannot be empty or contain NUL."),
        _ => error,
    })
}

/// Parses a condition. An empty one is refused, because the write would silently lose its protection.
fn etags(condition: Option<&Value>) -> Result<Option<EtagMatch>, S3Error> {
    let Some(condition) = condition.filter(|value| !value.is_null()) else {
        return Ok(None);
    };
    let etags = condition.as_str().and_then(EtagMatch::parse);
    etags
        .map(Some)
        .ok_or_else(|| invalid("A condition is an ETag or *."))
}

fn completed(part: &CommitPart) -> CompletedPart {
    CompletedPart {
        number: part.number,
        etag: part.etag.trim_matches('"').to_owned(),
        checksum: None,
    }
}

fn source(names: &CommitCopy) -> Result<CommitSource, S3Error> {
    Ok(CommitSource {
        key: object_key(names.from.clone())?,
        alternatives: Vec::new(),
        conditions: ReadConditions {
            if_match: etags(names.from_if_match.as_ref())?,
            ..ReadConditions::default()
        },
    })
}

fn put_action(put: &CommitPut) -> Result<CommitAction, S3Error> {
    let bytes = STANDARD.decode(&put.base64);
    let bytes =
        bytes.map_err(|error| invalid(format!("The member base64 is not valid: {error}")))?;
    let tags = put.tags.clone().into_iter().flatten();
    let content_type = put.content_type.as_deref().map(header_value).transpose()?;
    let headers = ObjectHeaders {
        content_type: content_type.filter(|text| !text.is_empty()),
        metadata: user_metadata(put.metadata.iter().flatten())?,
        tags: ObjectTags::new(tags.map(|(key, value)| Tag { key, value }).collect())?,
        ..ObjectHeaders::default()
    };
    Ok(CommitAction::Put {
        bytes: bytes.into(),
        headers: Box::new(headers),
    })
}

pub(crate) fn user_metadata<'a>(
    pairs: impl IntoIterator<Item = (&'a String, &'a String)>,
) -> Result<Vec<(String, String)>, S3Error> {
    let mut metadata = BTreeMap::new();
    for (name, value) in pairs {
        let Ok(lower) = HeaderName::try_from(name) else {
            return Err(invalid(format!("{name:?} cannot be the name of a header.")));
        };
        if metadata
            .insert(lower.to_string(), header_value(value)?)
            .is_some()
        {
            return Err(invalid(format!("The metadata has the name {lower} twice.")));
        }
    }
    Ok(metadata.into_iter().collect())
}

/// Checks a text that reads of the object return in a header.
pub(crate) fn header_value(text: &str) -> Result<String, S3Error> {
    if HeaderValue::from_bytes(text.as_bytes()).is_ok() {
        Ok(text.trim_ascii().to_owned())
    } else {
        Err(invalid(
            "The content type and the metadata cannot have control characters.",
        ))
    }
}
