//! The texts with which clients continue work of several requests.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cairn_s3::{Code, S3Error};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::api_error::ApiError;

/// Release 0.5.0 takes a text without this mark for a key.
const MARK: &str = "\u{1}cairn:";

pub(super) fn write(position: &impl Serialize) -> Result<String, ApiError> {
    let text = serde_json::to_vec(position).map_err(|_| S3Error::new(Code::InternalError))?;
    Ok(format!("{MARK}{}", URL_SAFE_NO_PAD.encode(text)))
}

pub(super) fn read<T: DeserializeOwned>(text: &str) -> Result<T, ApiError> {
    let bytes = text
        .strip_prefix(MARK)
        .and_then(|rest| URL_SAFE_NO_PAD.decode(rest).ok());
    let position = bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    position.ok_or_else(|| ApiError::invalid("after: it must be `next` of the previous response"))
}
