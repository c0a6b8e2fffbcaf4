//! The credentials of a job for its source, and their replacement while the job runs.

use bytes::Bytes;
use cairn_identity::ForeignKeys;
use cairn_remote::s3::Store;
use cairn_s3::{Code, S3Error};
use cairn_service::Service;

use crate::{Import, MINIO_VOLUME, Specification};

impl Specification {
    /// Returns the secrets of a submitted specification.
    pub(crate) fn secrets(&self) -> Result<ForeignKeys, S3Error> {
        let missing = || S3Error::because(Code::InvalidArgument, "secret_key is missing");
        let secret_key = self.secret_key.as_deref().ok_or_else(missing)?;
        ForeignKeys::new(secret_key, self.session_token.as_deref())
    }

    /// Names the command that gives the job new credentials, if the source rejects the old ones. The job waits if they have
    /// expired, or if clients depend on it. `mode` is the option of a job that is no import.
    pub(crate) fn ask_for_new_keys(
        &self,
        store: &Store,
        mode: Option<&str>,
        error: S3Error,
    ) -> S3Error {
        let is_temporary = store.session_token().is_some();
        let cause = match error.code() {
            Code::ExpiredToken => "The source's temporary credentials have expired",
            Code::AccessDenied | Code::InvalidSecurity
                if is_temporary && error.is_of_other_store() =>
            {
                "The source's temporary credentials may have been revoked, or lack a permission"
            }
            Code::InvalidSecurity => "The source no longer accepts the job's keys",
            _ => return error,
        };
        let command = self.command();
        let mut words = vec![command.as_str()];
        words.extend(mode.or(self.live.then_some("--live")));
        words.extend(self.restore_deleted.then_some("--restore-deleted"));
        let message = format!(
            "{cause}. Set new credentials in CAIRN_SOURCE_ACCESS_KEY, \
             CAIRN_SOURCE_SECRET_KEY and, if they are temporary, CAIRN_SOURCE_SESSION_TOKEN, and run `{}` to continue the job. {}",
            words.join(" "),
            error.message()
        );
        if self.live || error.code() == Code::ExpiredToken {
            return S3Error::because(Code::ServiceUnavailable, message);
        }
        S3Error::because(error.code(), message)
    }
}

impl Import {
    /// Returns the data of a job with the keys of `new`, after the source has accepted them. Returns `None` if `new` is about
    /// other objects.
    pub(crate) async fn renewed_keys(
        &self,
        service: &Service,
        stored: &Specification,
        new: &Specification,
    ) -> Result<Option<Bytes>, S3Error> {
        let to = if new.to.is_empty() {
            &new.bucket
        } else {
            &new.to
        };
        let is_same = stored.source_id() == new.source_id()
            && stored.to == *to
            && stored.prefix == new.prefix;
        if !is_same || stored.from == MINIO_VOLUME {
            return Ok(None);
        }
        let keys = new.secrets()?.with_access_key(&new.access_key);
        let sealed = service.identities.seal_foreign(&stored.access_key, &keys);
        let sealed = sealed.await?;
        self.store(stored, &keys)?.check(&stored.bucket).await?;
        Ok(Some(sealed))
    }
}
