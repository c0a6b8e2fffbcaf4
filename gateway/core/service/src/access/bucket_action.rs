//! The actions on a bucket itself. None of them reads, lists or writes objects.

macro_rules! bucket_actions {
    ($($variant:ident $name:literal,)*) => {
        /// An action on a bucket itself.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum BucketAction {
            $(#[doc = concat!("`", $name, "`")] $variant,)*
        }

        impl BucketAction {
            /// Returns the name that policies use.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Finds an action by its exact name.
            #[must_use]
            pub fn parse(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }
    };
}

bucket_actions! {
    CreateBucket "s3:CreateBucket",
    DeleteBucket "s3:DeleteBucket",
    DeleteBucketPolicy "s3:DeleteBucketPolicy",
    DeleteBucketWebsite "s3:DeleteBucketWebsite",
    GetAccelerateConfiguration "s3:GetAccelerateConfiguration",
    GetAnalyticsConfiguration "s3:GetAnalyticsConfiguration",
    GetBucketAcl "s3:GetBucketAcl",
    GetBucketCors "s3:GetBucketCORS",
    GetBucketDefaultStorageClass "s3:GetBucketDefaultStorageClass",
    GetBucketLocation "s3:GetBucketLocation",
    GetBucketLogging "s3:GetBucketLogging",
    GetBucketNotification "s3:GetBucketNotification",
    GetBucketObjectLockConfiguration "s3:GetBucketObjectLockConfiguration",
    GetBucketOwnershipControls "s3:GetBucketOwnershipControls",
    GetBucketPolicy "s3:GetBucketPolicy",
    GetBucketPolicyStatus "s3:GetBucketPolicyStatus",
    GetBucketPublicAccessBlock "s3:GetBucketPublicAccessBlock",
    GetBucketRequestPayment "s3:GetBucketRequestPayment",
    GetBucketTagging "s3:GetBucketTagging",
    GetBucketVersioning "s3:GetBucketVersioning",
    GetBucketWebsite "s3:GetBucketWebsite",
    GetEncryptionConfiguration "s3:GetEncryptionConfiguration",
    GetIntelligentTieringConfiguration "s3:GetIntelligentTieringConfiguration",
    GetInventoryConfiguration "s3:GetInventoryConfiguration",
    GetLifecycleConfiguration "s3:GetLifecycleConfiguration",
    GetMetricsConfiguration "s3:GetMetricsConfiguration",
    GetReplicationConfiguration "s3:GetReplicationConfiguration",
    ListBucket "s3:ListBucket",
    ListBucketVersions "s3:ListBucketVersions",
    ListTagsForResource "s3:ListTagsForResource",
    ListenBucketNotification "s3:ListenBucketNotification",
    PutAnalyticsConfiguration "s3:PutAnalyticsConfiguration",
    PutBucketAcl "s3:PutBucketAcl",
    PutBucketCors "s3:PutBucketCORS",
    PutBucketDefaultStorageClass "s3:PutBucketDefaultStorageClass",
    PutBucketLogging "s3:PutBucketLogging",
    PutBucketNotification "s3:PutBucketNotification",
    PutBucketObjectLockConfiguration "s3:PutBucketObjectLockConfiguration",
    PutBucketOwnershipControls "s3:PutBucketOwnershipControls",
    PutBucketPolicy "s3:PutBucketPolicy",
    PutBucketPublicAccessBlock "s3:PutBucketPublicAccessBlock",
    PutBucketRequestPayment "s3:PutBucketRequestPayment",
    PutBucketTagging "s3:PutBucketTagging",
    PutBucketVersioning "s3:PutBucketVersioning",
    PutBucketWebsite "s3:PutBucketWebsite",
    PutEncryptionConfiguration "s3:PutEncryptionConfiguration",
    PutIntelligentTieringConfiguration "s3:PutIntelligentTieringConfiguration",
    PutInventoryConfiguration "s3:PutInventoryConfiguration",
    PutLifecycleConfiguration "s3:PutLifecycleConfiguration",
    PutMetricsConfiguration "s3:PutMetricsConfiguration",
    PutReplicationConfiguration "s3:PutReplicationConfiguration",
    TagResource "s3:TagResource",
    UntagResource "s3:UntagResource",
    CreateSnapshot "cairn:CreateSnapshot",
    DeleteSnapshot "cairn:DeleteSnapshot",
    GetReceipt "cairn:GetReceipt",
    ManageReceipts "cairn:ManageReceipts",
    ReadChanges "cairn:ReadChanges",
    ReadUsage "cairn:ReadUsage",
}

impl BucketAction {
    /// Returns the older action of S3 that allows the same as an action of S3 Control.
    pub(super) fn older(self) -> Option<Self> {
        match self {
            Self::ListTagsForResource => Some(Self::GetBucketTagging),
            Self::TagResource | Self::UntagResource => Some(Self::PutBucketTagging),
            _ => None,
        }
    }
}
