//! Reads and changes the settings of a bucket through the S3 API, for `apply`, `anonymous` and `lifecycle`.

pub(crate) mod anonymous;

use cairn_objects::Code;
use cairn_objects::settings::{Kind, Setting};
use cairn_s3::Head;
use cairn_s3::api::bucket_setting::{AWS_MEANING, POLICY_MEANING};
use cairn_s3::api::{Response, bucket_setting};
use cairn_transfer::{HeaderList, RemoteStore, StoreAnswer, TransferError};
use ureq::http;

use crate::Fatal;
use crate::console::printable;

/// A bucket of a store.
#[derive(Clone, Copy)]
pub(crate) struct RemoteBucket<'a> {
    pub(crate) store: &'a RemoteStore<'a>,
    pub(crate) name: &'a str,
}

impl RemoteBucket<'_> {
    /// Returns `None` if the store responds with the error `missing`.
    fn response(self, parameter: &str, missing: Code) -> Result<Option<StoreAnswer>, Fatal> {
        match self.store.bucket_setting(self.name, parameter) {
            Ok(response) => Ok(Some(response)),
            Err(error) if error.what == missing.as_str() => Ok(None),
            Err(error) => Err(fatal(&error)),
        }
    }

    /// Returns the text of a setting, if the bucket has the setting.
    pub(crate) fn document(self, parameter: &str, missing: Code) -> Result<Option<String>, Fatal> {
        let response = self.response(parameter, missing)?;
        Ok(response.map(|response| String::from_utf8_lossy(&response.body).into_owned()))
    }

    pub(crate) fn policy(self) -> Result<Option<String>, Fatal> {
        self.document(Kind::BucketPolicy.parameter(), Kind::BucketPolicy.missing())
    }

    /// Replaces or removes the policy.
    pub(crate) fn set_policy(self, text: Option<&str>) -> Result<(), Fatal> {
        self.set_document(Kind::BucketPolicy.parameter(), text, HeaderList::new())
    }

    /// Makes a bucket from MinIO read later policies as AWS does. Its present policy keeps its effect.
    pub(crate) fn switch_to_aws_policies(self) -> Result<(), Fatal> {
        let headers = HeaderList::from([(POLICY_MEANING.to_owned(), AWS_MEANING.to_owned())]);
        let stored = self.policy()?;
        self.set_document(Kind::BucketPolicy.parameter(), stored.as_deref(), headers)
    }

    /// Returns a setting, if the bucket has it.
    pub(crate) fn setting(self, kind: Kind) -> Result<Option<Setting>, Fatal> {
        let Some(response) = self.response(kind.parameter(), kind.missing())? else {
            return Ok(None);
        };
        // A lifecycle configuration keeps one of its values in a header.
        let headers = response.headers.iter();
        let headers =
            headers.filter_map(|(name, value)| Some((name.parse().ok()?, value.parse().ok()?)));
        let head = Head::new(http::Method::PUT, &http::Uri::default(), headers.collect());
        let setting = head.and_then(|head| bucket_setting::parse(kind, &head, &response.body));
        setting
            .map(Some)
            .map_err(|why| Fatal::new(kind.parameter(), why))
    }

    /// Replaces or removes a setting.
    pub(crate) fn set(self, kind: Kind, setting: Option<&Setting>) -> Result<(), Fatal> {
        self.set_rendered(kind.parameter(), render(setting)?.as_ref())
    }

    /// Sends a setting in the form in which a server returns it.
    pub(crate) fn set_rendered(
        self,
        parameter: &str,
        rendered: Option<&Response>,
    ) -> Result<(), Fatal> {
        let headers = rendered.iter().flat_map(|rendered| rendered.headers());
        let headers = headers
            .filter(|(name, _)| name.as_str().starts_with("x-amz-"))
            .filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
        let text = rendered.map(|rendered| String::from_utf8_lossy(rendered.body()));
        self.set_document(parameter, text.as_deref(), headers.collect())
    }

    fn set_document(
        self,
        parameter: &str,
        text: Option<&str>,
        headers: HeaderList,
    ) -> Result<(), Fatal> {
        let written = self
            .store
            .set_bucket_setting(self.name, parameter, text, headers);
        written.map_err(|error| fatal(&error))
    }
}

/// Returns a setting as a server returns it.
pub(crate) fn render(setting: Option<&Setting>) -> Result<Option<Response>, Fatal> {
    let rendered = setting.map(bucket_setting::render).transpose();
    rendered.map_err(|why| Fatal::new("invalid setting", why))
}

pub(crate) fn fatal(error: &TransferError) -> Fatal {
    Fatal::refused(printable(&error.what), printable(&error.why))
}
