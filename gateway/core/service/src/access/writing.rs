//! The object that a write will create, as policies see it.
//!
//! Conditions are about the headers of an S3 request, but most writes have no such request: a part does not repeat the
//! headers of its upload, and a restore has none at all. Such a write is allowed if an S3 request with the same result
//! would be. There can be several, because a request may name a default of the bucket or leave it out.

use cairn_model::kms_key::DEFAULT_KEY;
use cairn_objects::conditions::{EtagMatch, WriteConditions};
use cairn_objects::encryption::RequestedEncryption;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::settings::Tag;
use cairn_objects::{ObjectKey, ObjectLock, Timestamp};
use cairn_policy::{Acl, CannedAcl, RequestedAcl};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::EncryptionMode;

use crate::{acls, attributes, storage_classes};

static ANY_ETAG: EtagMatch = EtagMatch::Any;
/// The lists that a request can name although its upload stores none.
static UNSTORED_ACLS: [RequestedAcl; 2] = [
    RequestedAcl::Canned(CannedAcl::BucketOwnerFullControl),
    RequestedAcl::Canned(CannedAcl::Private),
];

/// A write, and the object that it will create.
#[derive(Clone, Copy, Debug)]
pub struct Writing<'a> {
    /// The key.
    pub key: &'a ObjectKey,
    /// Which step this is.
    pub stage: Stage,
    /// Where the attributes below come from.
    pub form: Form,
    /// The ETags that the replaced object must have.
    pub if_match: Option<&'a EtagMatch>,
    /// The ETags that the replaced object must not have.
    pub if_none_match: Option<&'a EtagMatch>,
    /// The bucket and the key that are copied or renamed.
    pub source: Option<(&'a str, &'a str)>,
    /// The directives that a copy names.
    pub directives: Directives,
    /// The encryption.
    pub encryption: Encrypted<'a>,
    /// The storage class.
    pub storage_class: Option<&'a str>,
    /// The redirection of a website.
    pub redirect: Option<&'a str>,
    /// The tags.
    pub tags: NewTags<'a>,
    /// The retention and the legal hold.
    pub lock: ObjectLock,
    /// When the upload began, from which the days of its retention count. `None` means now.
    pub begun: Option<Timestamp>,
    /// The access control list.
    pub acl: NewAcl<'a>,
    /// Whether the object gets the annotations of its source.
    pub has_annotations: bool,
}

/// The steps in which objects are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The object is created at once.
    Whole,
    /// A multipart upload is created.
    Beginning,
    /// A part is added to an upload.
    Part,
    /// An upload becomes the object.
    Completion,
    /// Chunks are sent for an object. A later request creates it, and names its preconditions.
    Chunks,
}

/// Where the attributes of a write come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// The caller names them. The bucket supplies those that are missing.
    Asked,
    /// A row has them, so it is unknown which of them a caller has named.
    Stored,
}

/// The directives that a copy names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Directives {
    /// Whether the metadata is replaced, if the request has `x-amz-metadata-directive`.
    pub replaces_metadata: Option<bool>,
    /// Whether the annotations are copied, if the request has `x-amz-object-annotation-directive`.
    pub copies_annotations: Option<bool>,
}

/// The encryption of a new object, without its secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encrypted<'a> {
    /// None, or none that the caller names.
    None,
    /// SSE-S3.
    S3,
    /// SSE-KMS, with the ID of the key if one is named.
    Kms(Option<&'a str>),
    /// SSE-C.
    Customer,
}

impl<'a> Encrypted<'a> {
    /// Describes what a caller or a bucket asks for.
    #[must_use]
    pub fn asked(requested: Option<&'a RequestedEncryption>) -> Self {
        match requested {
            None => Self::None,
            Some(RequestedEncryption::S3) => Self::S3,
            Some(RequestedEncryption::Kms(kms)) => Self::Kms(kms.key.as_deref()),
            Some(RequestedEncryption::Customer(_)) => Self::Customer,
        }
    }

    pub(crate) fn stored(row: Option<&'a wire::Encryption>) -> Self {
        row.map_or(Self::None, |row| match row.mode() {
            EncryptionMode::None => Self::None,
            EncryptionMode::S3 => Self::S3,
            EncryptionMode::Kms => Self::Kms(Some(&row.key)),
            EncryptionMode::Customer => Self::Customer,
        })
    }

    /// Names the KMS key also if it is the default one.
    fn with_key(self) -> Self {
        match self {
            Self::Kms(None) => Self::Kms(Some(DEFAULT_KEY)),
            named => named,
        }
    }
}

/// The tags of a new object.
#[derive(Clone, Copy, Debug)]
pub enum NewTags<'a> {
    /// Those that the caller names.
    Asked(&'a [Tag]),
    /// Those of a row.
    Kept(&'a [wire::Tag]),
    /// Those of the source of an S3 copy. They need the permission for tags, but as on AWS conditions do not see them.
    Unnamed,
}

impl<'a> NewTags<'a> {
    /// Returns the key and the value of a tag.
    pub(super) fn get(self, index: usize) -> Option<(&'a str, &'a str)> {
        match self {
            Self::Asked(tags) => tags.get(index).map(|tag| (&*tag.key, &*tag.value)),
            Self::Kept(tags) => tags.get(index).map(|tag| (&*tag.key, &*tag.value)),
            Self::Unnamed => None,
        }
    }

    pub(super) fn is_empty(self) -> bool {
        !matches!(self, Self::Unnamed) && self.get(0).is_none()
    }
}

/// The access control list of a new object.
#[derive(Clone, Copy, Debug)]
pub enum NewAcl<'a> {
    /// Only the owner has access.
    None,
    /// The list that the caller names.
    Asked(&'a RequestedAcl),
    /// The list of a row.
    Kept {
        /// The account that owns the row.
        owner: &'a str,
        /// The list.
        list: &'a wire::Acl,
    },
}

impl<'a> NewAcl<'a> {
    /// Describes what a caller asks for.
    #[must_use]
    pub fn asked(requested: Option<&'a RequestedAcl>) -> Self {
        requested.map_or(Self::None, Self::Asked)
    }

    /// Describes the list in the attributes of a row.
    pub(crate) fn kept(owner: &'a str, row: &'a wire::Attributes) -> Self {
        let list = row.acl.as_ref();
        list.map_or(Self::None, |list| Self::Kept { owner, list })
    }

    /// Returns the list of a row, if it gives access to anyone but the owner.
    pub(super) fn kept_shared(self) -> Option<Acl> {
        match self {
            Self::Kept { owner, list } => {
                let acl = acls::of_stored(owner, Some(list));
                acls::is_shared(&acl).then_some(acl)
            }
            Self::None | Self::Asked(_) => None,
        }
    }
}

/// What a bucket gives to an object whose writer names nothing.
#[derive(Clone, Copy, Debug)]
pub(super) struct BucketDefaults<'a> {
    pub(super) encryption: Encrypted<'a>,
    pub(super) storage_class: &'a str,
}

impl<'a> Writing<'a> {
    /// Describes a write of a whole object that names nothing.
    #[must_use]
    pub fn new(key: &'a ObjectKey) -> Self {
        Self {
            key,
            stage: Stage::Whole,
            form: Form::Asked,
            if_match: None,
            if_none_match: None,
            source: None,
            directives: Directives::default(),
            encryption: Encrypted::None,
            storage_class: None,
            redirect: None,
            tags: NewTags::Asked(&[]),
            lock: ObjectLock::default(),
            begun: None,
            acl: NewAcl::None,
            has_annotations: false,
        }
    }

    /// Describes a write of a whole object with what the caller names.
    #[must_use]
    pub fn asked(
        key: &'a ObjectKey,
        headers: &'a ObjectHeaders,
        acl: Option<&'a RequestedAcl>,
        encryption: Option<&'a RequestedEncryption>,
    ) -> Self {
        Self {
            encryption: Encrypted::asked(encryption),
            storage_class: headers.storage_class.as_deref(),
            redirect: headers.redirect.as_deref(),
            tags: NewTags::Asked(&headers.tags),
            lock: headers.lock,
            acl: NewAcl::asked(acl),
            ..Self::new(key)
        }
    }

    /// Adds the preconditions.
    #[must_use]
    pub fn only_if(self, conditions: &'a WriteConditions) -> Self {
        Self {
            if_match: conditions.if_match.as_ref(),
            if_none_match: conditions.if_none_match.as_ref(),
            ..self
        }
    }

    /// Gives the object the attributes of a row, except for the lock and the access control list.
    pub(crate) fn keeping(self, row: &'a wire::Attributes) -> Self {
        Self {
            form: Form::Stored,
            encryption: Encrypted::stored(row.encryption.as_ref()),
            storage_class: Some(storage_classes::shown(&row.storage_class)),
            redirect: attributes::redirect(row),
            tags: NewTags::Kept(&row.tags),
            ..self
        }
    }

    /// Gives the object the attributes with which its upload was created.
    pub(crate) fn continuing(self, upload: &'a wire::Upload) -> Self {
        let Some(row) = &upload.attributes else {
            return self;
        };
        Self {
            lock: attributes::lock(row),
            begun: Some(Timestamp::from_millis(upload.initiated_ms)),
            acl: NewAcl::kept(&upload.owner, row),
            ..self.keeping(row)
        }
    }

    /// Returns whether the write is a later request of a multipart upload.
    pub(super) fn is_continuation(&self) -> bool {
        match self.stage {
            Stage::Part | Stage::Completion => true,
            Stage::Whole | Stage::Beginning | Stage::Chunks => false,
        }
    }

    /// Returns the other S3 requests that would create the same object.
    pub(super) fn equivalents(self, defaults: BucketDefaults<'a>) -> Vec<Self> {
        let mut all = vec![self];
        for encryption in self.other_encryptions(defaults.encryption.with_key()) {
            all.push(Self { encryption, ..self });
        }
        let default_class = Some(defaults.storage_class);
        match self.form {
            Form::Asked if self.storage_class.is_none() => {
                vary(&mut all, &[default_class], |one, to| one.storage_class = to);
            }
            Form::Stored if self.storage_class == default_class => {
                vary(&mut all, &[None], |one, to| one.storage_class = to);
            }
            Form::Asked | Form::Stored => {}
        }
        if self.is_continuation() && matches!(self.acl, NewAcl::None) {
            let lists = UNSTORED_ACLS.each_ref().map(NewAcl::Asked);
            vary(&mut all, &lists, |one, to| one.acl = to);
        }
        if self.stage == Stage::Chunks {
            let any = Some(&ANY_ETAG);
            vary(&mut all, &[(None, any), (any, None)], |one, to| {
                (one.if_match, one.if_none_match) = to;
            });
        }
        all.remove(0);
        all
    }

    fn other_encryptions(self, default: Encrypted<'a>) -> Vec<Encrypted<'a>> {
        let default_key = Encrypted::Kms(Some(DEFAULT_KEY));
        let mut others = Vec::new();
        match self.form {
            // The upload does not exist. Whoever could have created it may learn that.
            Form::Asked if self.is_continuation() => {
                others.extend([default, Encrypted::S3, default_key]);
            }
            Form::Asked if self.encryption == Encrypted::None => others.push(default),
            Form::Asked => {}
            Form::Stored => {
                if self.encryption == default {
                    others.push(Encrypted::None);
                }
                if self.encryption == default_key {
                    others.push(Encrypted::Kms(None));
                }
            }
        }
        others.retain(|other| *other != self.encryption);
        others
    }
}

/// Adds a copy of each request for each other value of an attribute.
fn vary<'a, T: Copy>(all: &mut Vec<Writing<'a>>, others: &[T], set: impl Fn(&mut Writing<'a>, T)) {
    let known = all.clone();
    for other in others {
        for mut varied in known.iter().copied() {
            set(&mut varied, *other);
            all.push(varied);
        }
    }
}
