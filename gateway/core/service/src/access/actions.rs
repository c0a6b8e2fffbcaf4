//! The IAM actions that an intent needs.

use cairn_model::planted::{Bug, planted};
use cairn_policy::{CannedAcl, Grantee, RequestedAcl, RequestedGrantee};
use cairn_wire::metadata::Versioning;

use super::{
    BucketAccess, BucketIntent, Change, Facet, Intent, Listed, NewAcl, Stage, UploadAction, Writing,
};
use crate::acls;
use crate::objects::Version;

/// The actions of an intent as if it were about the current version. All of them must be allowed.
pub(super) type Actions<'a> = [Option<&'a str>; 6];

/// How a caller reaches a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Selection {
    /// It is the current version.
    Current,
    /// By its ID. This needs the actions for versions.
    Id,
    /// By the ID of its upload. This needs the actions for versions, and a Deny of the plain actions applies.
    Upload,
    /// By a date or a snapshot. As for an upload, and public access counts only for callers that may list versions. In
    /// S3, the actions for versions are useless without an ID, and policies rely on that.
    Past,
}

impl Selection {
    /// Returns the action that must be allowed instead of a plain one.
    pub(super) fn needed(self, plain: &str) -> &str {
        if self == Self::Current {
            return plain;
        }
        match plain {
            "s3:ListBucket" => "s3:ListBucketVersions",
            "s3:GetObject" => "s3:GetObjectVersion",
            "s3:GetObjectAcl" => "s3:GetObjectVersionAcl",
            "s3:GetObjectAnnotation" => "s3:GetObjectVersionAnnotation",
            "s3:GetObjectAttributes" => "s3:GetObjectVersionAttributes",
            "s3:GetObjectTagging" => "s3:GetObjectVersionTagging",
            "s3:ListObjectAnnotations" => "s3:ListObjectVersionAnnotations",
            "s3:PutObjectAcl" => "s3:PutObjectVersionAcl",
            "s3:PutObjectAnnotation" => "s3:PutObjectVersionAnnotation",
            "s3:PutObjectTagging" => "s3:PutObjectVersionTagging",
            "s3:DeleteObject" => "s3:DeleteObjectVersion",
            "s3:DeleteObjectAnnotation" => "s3:DeleteObjectVersionAnnotation",
            "s3:DeleteObjectTagging" => "s3:DeleteObjectVersionTagging",
            same => same,
        }
    }

    /// Returns whether a Deny of a plain action applies besides the decision on the needed one.
    pub(super) fn keeps_plain_deny(self) -> bool {
        match self {
            Self::Current | Self::Id => false,
            Self::Upload | Self::Past => !planted(Bug::AccessPastIgnoresDeny),
        }
    }
}

/// Returns whether an action changes nothing. No policy can allow another one on a snapshot.
pub(super) fn only_reads(action: &str) -> bool {
    ["s3:Get", "s3:ListObject", "s3:ListBucket"]
        .iter()
        .any(|start| action.starts_with(start))
}

/// Returns how an intent reaches its version.
pub(super) fn selection(access: &BucketAccess, intent: &Intent<'_>) -> Selection {
    // An alias also accepts the version ID `null`, which every caller knows.
    if access.opened.snapshot.is_some() {
        return Selection::Past;
    }
    match intent {
        Intent::Read {
            facet: Facet::Part { .. },
            ..
        } => match access.bucket().versioning() {
            Versioning::None => Selection::Current,
            Versioning::Enabled | Versioning::Suspended => Selection::Upload,
        },
        Intent::Read { version, .. } | Intent::Change { version, .. } => match version {
            Version::Newest => Selection::Current,
            Version::Id(_) => Selection::Id,
            Version::AsOf(_) => Selection::Past,
        },
        Intent::List(listing) => match listing.of {
            Listed::Past => Selection::Past,
            Listed::Objects | Listed::Versions | Listed::Uploads => Selection::Current,
        },
        Intent::Delete { version_id, .. } => match version_id {
            Some(_) => Selection::Id,
            None => Selection::Current,
        },
        Intent::Bucket(_) | Intent::Write(_) | Intent::Upload { .. } | Intent::Named(_) => {
            Selection::Current
        }
    }
}

fn one(action: &str) -> Actions<'_> {
    [Some(action), None, None, None, None, None]
}

fn both<'a>(first: &'a str, second: &'a str) -> Actions<'a> {
    [Some(first), Some(second), None, None, None, None]
}

/// Returns the plain actions of an intent. `has_acls` tells whether access control lists apply to the bucket.
pub(super) fn of<'a>(access: &BucketAccess, intent: &Intent<'a>, has_acls: bool) -> Actions<'a> {
    match intent {
        Intent::Bucket(BucketIntent::Action(action) | BucketIntent::Configure { action, .. }) => {
            one(action.name())
        }
        Intent::Bucket(BucketIntent::Listen { .. }) => one("s3:ListenBucketNotification"),
        Intent::List(listing) => one(match listing.of {
            Listed::Objects | Listed::Past => "s3:ListBucket",
            // A snapshot lists its objects as null versions.
            Listed::Versions if access.opened.snapshot.is_some() => "s3:ListBucket",
            Listed::Versions => "s3:ListBucketVersions",
            Listed::Uploads => "s3:ListBucketMultipartUploads",
        }),
        Intent::Read { facet, .. } => of_read(facet),
        Intent::Change { change, .. } => one(of_change(change)),
        Intent::Write(writing) => of_write(access, writing, has_acls),
        Intent::Delete { .. } => one("s3:DeleteObject"),
        Intent::Upload { action, .. } => one(match action {
            UploadAction::Abort => "s3:AbortMultipartUpload",
            UploadAction::ListParts => "s3:ListMultipartUploadParts",
        }),
        Intent::Named(named) => one(named.action),
    }
}

fn of_read(facet: &Facet<'_>) -> Actions<'static> {
    match facet {
        Facet::Content | Facet::Part { is_open: false } => one("s3:GetObject"),
        Facet::Part { is_open: true } => both("s3:GetObject", "s3:GetIncompleteUpload"),
        Facet::Attributes => both("s3:GetObject", "s3:GetObjectAttributes"),
        Facet::Acl => one("s3:GetObjectAcl"),
        Facet::Tags => one("s3:GetObjectTagging"),
        Facet::Retention => one("s3:GetObjectRetention"),
        Facet::LegalHold => one("s3:GetObjectLegalHold"),
        Facet::Annotation => one("s3:GetObjectAnnotation"),
        Facet::Annotations { .. } => one("s3:ListObjectAnnotations"),
    }
}

fn of_change(change: &Change<'_>) -> &'static str {
    match change {
        Change::Acl(_) => "s3:PutObjectAcl",
        Change::Tags(_) => "s3:PutObjectTagging",
        Change::DeleteTags => "s3:DeleteObjectTagging",
        Change::Retention(_) => "s3:PutObjectRetention",
        Change::LegalHold { .. } => "s3:PutObjectLegalHold",
        Change::BypassGovernance(_) => "s3:BypassGovernanceRetention",
        Change::Annotation(_) => "s3:PutObjectAnnotation",
        Change::DeleteAnnotation(_) => "s3:DeleteObjectAnnotation",
        Change::Encryption(_) => "s3:UpdateObjectEncryption",
        Change::Restore => "s3:RestoreObject",
    }
}

fn of_write(access: &BucketAccess, writing: &Writing<'_>, has_acls: bool) -> Actions<'static> {
    const PUT: &str = "s3:PutObject";
    match writing.stage {
        // The request that names the attributes needs the permissions for them.
        Stage::Part | Stage::Completion | Stage::Chunks => one(PUT),
        Stage::Whole | Stage::Beginning => [
            Some(PUT),
            (!writing.tags.is_empty()).then_some("s3:PutObjectTagging"),
            (writing.lock.retention.is_some()).then_some("s3:PutObjectRetention"),
            writing.lock.legal_hold.then_some("s3:PutObjectLegalHold"),
            (has_acls && shares(access, writing.acl)).then_some("s3:PutObjectAcl"),
            writing.has_annotations.then_some("s3:PutObjectAnnotation"),
        ],
    }
}

/// Returns whether a list needs a permission of its own. A writer needs none to give access to the owner of the bucket.
fn shares(access: &BucketAccess, acl: NewAcl<'_>) -> bool {
    match acl {
        NewAcl::None => false,
        NewAcl::Kept { .. } => acl.kept_shared().is_some(),
        NewAcl::Asked(RequestedAcl::Canned(canned)) => match canned {
            CannedAcl::PublicRead | CannedAcl::PublicReadWrite | CannedAcl::AuthenticatedRead => {
                true
            }
            CannedAcl::Private
            | CannedAcl::BucketOwnerRead
            | CannedAcl::BucketOwnerFullControl
            | CannedAcl::LogDeliveryWrite => false,
        },
        NewAcl::Asked(RequestedAcl::Explicit { grants, .. }) => {
            grants.iter().any(|grant| match &grant.grantee {
                RequestedGrantee::Named(Grantee::Account(id)) => {
                    id != acls::writer_of(access) && *id != access.bucket().owner
                }
                RequestedGrantee::Named(_) | RequestedGrantee::Email(_) => true,
            })
        }
    }
}
