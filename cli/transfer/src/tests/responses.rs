//! Which responses make a command repeat its request.

use std::sync::Mutex;
use std::time::Duration;

use cairn_world::lock;

use super::fake_store::{answer, refusal};
use crate::store::NO_HEADERS;
use crate::{
    LineFault, RemoteStore, StoreAnswer, StoreLine, StoreOptions, StoreRequest, TransferError,
    TransferOutput,
};

/// A store that gives one response, and then succeeds.
struct FailsOnce(Mutex<Option<StoreAnswer>>);

impl StoreLine for FailsOnce {
    fn exchange(&self, _: &StoreRequest<'_>) -> Result<StoreAnswer, LineFault> {
        Ok(lock(&self.0).take().unwrap_or_else(|| answer(204, "")))
    }
}

impl TransferOutput for FailsOnce {
    fn change(&self, _: &str, _: &str) {}
    fn note(&self, _: &str) {}
    fn failure(&self, _: &TransferError) {}
    fn status(&self, _: &str) {}
}

fn is_repeated(mut first: StoreAnswer) -> bool {
    first.headers.insert("retry-after".into(), "0".into());
    let line = FailsOnce(Mutex::new(Some(first)));
    let options = StoreOptions {
        retry_for: Duration::from_secs(5),
        ..StoreOptions::default()
    };
    let store = RemoteStore::new(&line, &line, options);
    store.send("GET", "/b/k", NO_HEADERS, &[]).unwrap().status == 204
}

#[test]
fn temporary_errors_are_repeated() {
    for first in [
        refusal(400, "RequestTimeout"),
        refusal(400, "Throttling"),
        refusal(400, "BadDigest"),
        refusal(409, "OperationAborted"),
        refusal(200, "InternalError"),
        answer(400, ""),
        answer(404, "<html></html>"),
        answer(200, "<ListBucketResult>"),
    ] {
        let refusal = first.refusal();
        assert!(is_repeated(first), "{refusal}");
    }
}

#[test]
fn final_refusals_and_objects_that_look_like_errors_are_not_repeated() {
    let mut object = refusal(200, "InternalError");
    object.headers.insert("etag".into(), "e".into());
    for first in [
        object,
        refusal(400, "ExpiredToken"),
        refusal(404, "NoSuchKey"),
        refusal(507, "InsufficientStorage"),
    ] {
        assert!(!is_repeated(first));
    }
}
