//! What a caller wants to do. The actions and all condition values about the operation follow from this.

use cairn_objects::conditions::EtagMatch;
use cairn_objects::encryption::KmsRequest;
use cairn_objects::lock::Retention;
use cairn_objects::{ObjectKey, ObjectTags};
use cairn_policy::RequestedAcl;
use cairn_wire::metadata as wire;

use super::{BucketAction, Writing};
use crate::objects::Version;

/// What a caller wants to do in a bucket.
#[derive(Clone, Copy, Debug)]
pub enum Intent<'a> {
    /// Act on the bucket itself.
    Bucket(BucketIntent<'a>),
    /// Learn the names in the bucket.
    List(Listing<'a>),
    /// Read something of a version.
    Read {
        /// The key.
        key: &'a ObjectKey,
        /// How the caller selects the version.
        version: Version,
        /// What is read.
        facet: Facet<'a>,
        /// The version that was found.
        object: Existing<'a>,
    },
    /// Change what is stored with a version.
    Change {
        /// The key.
        key: &'a ObjectKey,
        /// How the caller selects the version.
        version: Version,
        /// What is changed.
        change: Change<'a>,
        /// The version that was found.
        object: Existing<'a>,
    },
    /// Write an object, or take a step towards one.
    Write(Writing<'a>),
    /// Delete an object or a version.
    Delete {
        /// The key.
        key: &'a ObjectKey,
        /// The version to delete permanently. `None` means the object.
        version_id: Option<&'a str>,
        /// The ETags that the object must have.
        if_match: Option<&'a EtagMatch>,
    },
    /// Act on a multipart upload without adding to it.
    Upload {
        /// The key.
        key: &'a ObjectKey,
        /// The ID of the upload.
        id: &'a str,
        /// What is done.
        action: UploadAction,
    },
    /// Ask about an action by its name, as [`Service::check_named`](crate::Service::check_named) does.
    Named(NamedAction<'a>),
}

/// An action that a client asks about. No proof can be made of it.
#[derive(Clone, Copy, Debug)]
pub struct NamedAction<'a> {
    pub(super) action: &'a str,
    pub(super) key: Option<&'a ObjectKey>,
}

/// What a caller wants to do with a bucket itself.
#[derive(Clone, Copy, Debug)]
pub enum BucketIntent<'a> {
    /// An action of which conditions see nothing.
    Action(BucketAction),
    /// An action that gives the bucket an access control list or an object ownership.
    Configure {
        /// The action.
        action: BucketAction,
        /// The list in the headers of the request.
        acl: Option<&'a RequestedAcl>,
        /// The object ownership in the headers of the request.
        ownership: Option<&'a str>,
    },
    /// Listen for the events of objects.
    Listen {
        /// The prefix of their keys, if the client names one.
        prefix: Option<&'a str>,
    },
}

impl From<BucketAction> for BucketIntent<'_> {
    fn from(action: BucketAction) -> Self {
        Self::Action(action)
    }
}

/// A listing, with the parameters that the caller names.
#[derive(Clone, Copy, Debug)]
pub struct Listing<'a> {
    /// The prefix of the names.
    pub prefix: Option<&'a str>,
    /// The delimiter.
    pub delimiter: Option<&'a str>,
    /// The maximum number of names.
    pub max_keys: Option<u64>,
    /// What is listed.
    pub of: Listed,
}

impl<'a> Listing<'a> {
    /// Describes a listing of all names with a prefix.
    #[must_use]
    pub fn of(of: Listed, prefix: &'a str) -> Self {
        Self {
            prefix: Some(prefix),
            delimiter: None,
            max_keys: None,
            of,
        }
    }
}

/// What a listing shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listed {
    /// The current objects.
    Objects,
    /// The objects of a date or of a snapshot.
    Past,
    /// All versions.
    Versions,
    /// The open multipart uploads.
    Uploads,
}

/// Which parameters of a listing the caller has named. As on AWS, the others have no value in conditions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ListParameters {
    /// The prefix, even an empty one, and the limit.
    #[default]
    All,
    /// Those that an S3 request contains.
    Sent {
        /// Whether it has a prefix, which may be empty.
        has_prefix: bool,
        /// Whether it has a delimiter, which may be empty.
        has_delimiter: bool,
        /// Its limit, which may be higher than that of a page.
        max_keys: Option<u64>,
    },
}

impl ListParameters {
    /// Describes a listing that is carried out with this prefix, delimiter and limit.
    pub(crate) fn listing<'a>(
        self,
        of: Listed,
        prefix: &'a str,
        delimiter: Option<&'a str>,
        limit: u32,
    ) -> Listing<'a> {
        let (has_prefix, has_delimiter, max_keys) = match self {
            Self::All => (true, false, Some(u64::from(limit))),
            Self::Sent {
                has_prefix,
                has_delimiter,
                max_keys,
            } => (has_prefix, has_delimiter, max_keys),
        };
        Listing {
            prefix: (has_prefix || !prefix.is_empty()).then_some(prefix),
            delimiter: delimiter.or(has_delimiter.then_some("")),
            max_keys,
            of,
        }
    }
}

/// What is read of a version.
#[derive(Clone, Copy, Debug)]
pub enum Facet<'a> {
    /// The bytes and the headers.
    Content,
    /// What `GetObjectAttributes` returns.
    Attributes,
    /// The access control list.
    Acl,
    /// The tags.
    Tags,
    /// The retention.
    Retention,
    /// The legal hold.
    LegalHold,
    /// The text of annotations.
    Annotation,
    /// The names of annotations.
    Annotations {
        /// The prefix of the names, if the caller names one.
        prefix: Option<&'a str>,
        /// The maximum number of names, if the caller names one.
        max_results: Option<u64>,
    },
    /// A part that is selected by the ID of its upload.
    Part {
        /// Whether the upload is not completed yet.
        is_open: bool,
    },
}

/// What is changed about a version.
#[derive(Clone, Copy, Debug)]
pub enum Change<'a> {
    /// The access control list is replaced. It is `None` until the document of the request has been read.
    Acl(Option<&'a RequestedAcl>),
    /// The tags are replaced.
    Tags(&'a ObjectTags),
    /// The tags are deleted.
    DeleteTags,
    /// The retention is replaced or removed.
    Retention(Option<Retention>),
    /// A legal hold is set or removed.
    LegalHold {
        /// Whether it is set.
        is_on: bool,
    },
    /// A retention in governance mode is ignored, to set this one or to delete the version.
    BypassGovernance(Option<Retention>),
    /// An annotation is written, if the object has one of these ETags.
    Annotation(Option<&'a EtagMatch>),
    /// An annotation is deleted, if the object has one of these ETags.
    DeleteAnnotation(Option<&'a EtagMatch>),
    /// The version gets another KMS key.
    Encryption(&'a KmsRequest),
    /// `RestoreObject` is called.
    Restore,
}

/// What is done with a multipart upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UploadAction {
    /// It is aborted.
    Abort,
    /// Its parts are listed.
    ListParts,
}

/// What is known about the version that a caller has selected.
#[derive(Clone, Copy, Debug)]
pub enum Existing<'a> {
    /// Its row cannot be read yet. Conditions see no tags, and no access control list of an object applies.
    Unknown,
    /// There is no such version.
    Missing,
    /// Its row.
    Found(&'a wire::Object),
    /// Its row, in an operation that shows the caller no bytes and keeps the owner. Conditions see the tags, but the
    /// version need not be shared with the owner of the bucket.
    InPlace(&'a wire::Object),
}

impl<'a> Existing<'a> {
    /// Returns what a query for the version found.
    #[must_use]
    pub fn of(object: Option<&'a wire::Object>) -> Self {
        object.map_or(Self::Missing, Self::Found)
    }
}

/// An intent about a version whose row has yet to be read.
#[derive(Clone, Copy, Debug)]
pub(crate) enum About<'a> {
    Read(Facet<'a>),
    Change(Change<'a>),
}

impl<'a> About<'a> {
    pub(crate) fn intent(
        self,
        key: &'a ObjectKey,
        version: Version,
        object: Existing<'a>,
    ) -> Intent<'a> {
        match self {
            Self::Read(facet) => Intent::read(key, version, facet, object),
            Self::Change(change) => Intent::Change {
                key,
                version,
                change,
                object,
            },
        }
    }
}

impl<'a> Intent<'a> {
    /// Describes a read of a version.
    #[must_use]
    pub fn read(
        key: &'a ObjectKey,
        version: Version,
        facet: Facet<'a>,
        object: Existing<'a>,
    ) -> Self {
        Self::Read {
            key,
            version,
            facet,
            object,
        }
    }

    /// Returns the key, unless the intent is about the bucket.
    pub(super) fn key(&self) -> Option<&'a ObjectKey> {
        match *self {
            Self::Bucket(_) | Self::List(_) => None,
            Self::Read { key, .. }
            | Self::Change { key, .. }
            | Self::Delete { key, .. }
            | Self::Upload { key, .. }
            | Self::Write(Writing { key, .. }) => Some(key),
            Self::Named(named) => named.key,
        }
    }

    /// Returns what is known about the version.
    pub(super) fn object(&self) -> Existing<'a> {
        match *self {
            Self::Read { object, .. } | Self::Change { object, .. } => object,
            Self::Bucket(_)
            | Self::List(_)
            | Self::Write(_)
            | Self::Delete { .. }
            | Self::Upload { .. }
            | Self::Named(_) => Existing::Unknown,
        }
    }
}
