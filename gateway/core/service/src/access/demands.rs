//! Finds out what policies demand of a write, for callers that can comply.

use cairn_boxed::boxed;
use cairn_objects::conditions::EtagMatch;
use cairn_objects::encryption::{KmsRequest, RequestedEncryption};
use cairn_objects::{Code, S3Error};

use super::{BucketAccess, Encrypted, Intent, Purpose, Writing};
use crate::Service;

/// What a write must add to be allowed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteDemands {
    /// The encryption that it must name.
    pub encryption: Option<RequestedEncryption>,
    /// Whether it must have `If-None-Match: *`, so that it can create an object but not replace one.
    pub only_creates: bool,
}

impl Service {
    /// Returns the least that a write must add to be allowed. The logs learn nothing.
    ///
    /// # Errors
    /// The denial of the write as it is, if neither encryption nor `If-None-Match` helps. `ServiceUnavailable`.
    #[boxed]
    pub async fn write_demands(
        &self,
        access: &BucketAccess,
        writing: Writing<'_>,
    ) -> Result<WriteDemands, S3Error> {
        let denied = match self
            .decide(access, &Intent::Write(writing), Purpose::Probe)
            .await
        {
            Ok(_) => return Ok(WriteDemands::default()),
            Err(denied) if denied.code() == Code::AccessDenied => denied,
            Err(error) => return Err(error),
        };
        let mut encryptions = vec![None];
        if writing.encryption == Encrypted::None {
            // The default of the bucket comes first, because it changes nothing about the object.
            let default = self.chosen_encryption(access.settings(), None)?;
            let usual = [
                RequestedEncryption::S3,
                RequestedEncryption::Kms(KmsRequest::default()),
            ];
            encryptions.extend(default.into_iter().chain(usual).map(Some));
        }
        let any = EtagMatch::Any;
        for only_creates in [false, true] {
            for encryption in &encryptions {
                let mut complying = writing;
                if encryption.is_some() {
                    complying.encryption = Encrypted::asked(encryption.as_ref());
                }
                if only_creates {
                    complying.if_none_match = Some(&any);
                }
                if self.allows(access, Intent::Write(complying)).await? {
                    return Ok(WriteDemands {
                        encryption: encryption.clone(),
                        only_creates,
                    });
                }
            }
        }
        Err(denied)
    }

    /// Checks that a write would be allowed if it met the demands. The logs learn of a refusal.
    ///
    /// # Errors
    /// As [`Service::write_demands`].
    #[boxed]
    pub async fn check_writable(
        &self,
        access: &BucketAccess,
        writing: Writing<'_>,
    ) -> Result<(), S3Error> {
        match self.write_demands(access, writing).await {
            Err(denied) if denied.code() == Code::AccessDenied => {
                self.check(access, Intent::Write(writing)).await
            }
            other => other.map(drop),
        }
    }
}
