//! A bucket as an option or a file declares it.

use cairn_data::view::own_classes;
use cairn_objects::lock::DefaultRetention;
use cairn_objects::settings::{PublicAccessBlock, Setting};
use cairn_objects::{BucketName, Code, S3Error};
use cairn_policy::AnonymousLevel;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::entry::Command;

use crate::attributes::default_retention_row;
use crate::settings::to_row;

/// A bucket with its valid settings. Omitted settings stay as they are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketDeclaration {
    /// The name of the bucket.
    pub name: BucketName,
    /// The account that gets the bucket. `None` is root.
    pub owner: Option<String>,
    /// Whether versioning is enabled.
    pub versioning: Option<bool>,
    /// Enables Object Lock.
    pub object_lock: Option<DeclaredLock>,
    /// CORS rules, lifecycle rules and the policy.
    pub settings: Vec<Setting>,
    /// Whether that policy gives access to the public.
    pub is_public: bool,
    /// The declared level of anonymous access, which that policy contains.
    pub anonymous: Option<AnonymousLevel>,
}

/// The Object Lock of a declared bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeclaredLock {
    /// The retention of new versions.
    pub retention: Option<DefaultRetention>,
}

impl From<BucketName> for BucketDeclaration {
    fn from(name: BucketName) -> Self {
        Self {
            name,
            owner: None,
            versioning: None,
            object_lock: None,
            settings: Vec::new(),
            is_public: false,
            anonymous: None,
        }
    }
}

impl BucketDeclaration {
    /// Returns the account that gets the bucket.
    #[must_use]
    pub fn owner(&self) -> &str {
        self.owner.as_deref().unwrap_or(cairn_identity::users::ROOT)
    }

    /// Returns one command that creates the bucket with all its settings, so that no crash leaves it without them.
    ///
    /// # Errors
    /// A setting that this cluster does not accept.
    pub fn creation(
        &self,
        cluster: &wire::ClusterAnswer,
        blocks_public_access: bool,
    ) -> Result<Command, S3Error> {
        let versioning = self.versioning == Some(true);
        if self.is_public && blocks_public_access {
            let why = "The bucket is declared as public, but block_public_access is set.";
            return Err(S3Error::because(Code::AccessDenied, why));
        }
        for setting in &self.settings {
            if let Setting::Lifecycle(rules) = setting {
                rules.check_classes(&own_classes(&cluster.extra, &cluster.classes))?;
            }
        }
        let block = blocks_public_access.then(PublicAccessBlock::of_everything);
        let block = block.map(Setting::PublicAccessBlock);
        let rows = self.settings.iter().chain(&block).map(to_row);
        let retention = self.object_lock.and_then(|lock| lock.retention);
        Ok(Command::CreateBucket(wire::CreateBucket {
            name: self.name.as_str().to_owned(),
            owner: self.owner().to_owned(),
            settings: rows.collect::<Result<_, _>>()?,
            versioning,
            object_lock: self.object_lock.is_some(),
            default_retention: retention.map(default_retention_row),
            ..Default::default()
        }))
    }
}
