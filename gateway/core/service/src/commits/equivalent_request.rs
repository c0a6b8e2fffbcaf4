//! The values of condition keys that an operation would have as a request of its own.
//!
//! They describe the object that is really written. The headers of the request that carries the operation have no effect
//! on that, so policies must not see them.

use std::borrow::Cow;
use std::sync::Arc;

use cairn_identity::Conditions;
use cairn_objects::conditions::{EtagMatch, ReadConditions};
use cairn_policy::{Acl, CannedAcl, Context, Grantee, Key, Permission, Plain, Tagged};
use cairn_wire::metadata as wire;
use cairn_wire::metadata::EncryptionMode;

use crate::{BucketAccess, Service, acls, attributes};

#[derive(Debug)]
pub(super) struct EquivalentRequest {
    carrier: Arc<dyn Conditions>,
    /// A key can have several values.
    values: Vec<(Plain, String)>,
    tags: Vec<wire::Tag>,
}

impl EquivalentRequest {
    /// Describes a request with these conditions and no other headers.
    pub(super) fn new(access: &BucketAccess, conditions: &ReadConditions) -> Self {
        let mut request = Self {
            carrier: Arc::clone(&access.origin().conditions),
            values: Vec::new(),
            tags: Vec::new(),
        };
        let text = |etags: &EtagMatch| match etags {
            EtagMatch::Any => "*".to_owned(),
            EtagMatch::OneOf(etags) => etags.join(", "),
        };
        request.add(Plain::S3IfMatch, conditions.if_match.as_ref().map(text));
        request.add(
            Plain::S3IfNoneMatch,
            conditions.if_none_match.as_ref().map(text),
        );
        request
    }

    fn add<T: Into<String>>(&mut self, key: Plain, values: impl IntoIterator<Item = T>) {
        self.values
            .extend(values.into_iter().map(|value| (key, value.into())));
    }

    /// Adds the headers that would give an object these attributes.
    pub(super) fn writing(
        mut self,
        service: &Service,
        access: &BucketAccess,
        row: &wire::Attributes,
    ) -> Self {
        let headers = attributes::to_headers(row);
        self.add(Plain::S3ObjectCreationOperation, ["true"]);
        self.add(Plain::S3StorageClass, headers.storage_class);
        self.add(Plain::S3WebsiteRedirectLocation, headers.redirect);
        self.add(
            Plain::S3RequestObjectTagKeys,
            row.tags.iter().map(|tag| &tag.key),
        );
        self.tags.clone_from(&row.tags);
        let Some(encryption) = &row.encryption else {
            return self;
        };
        match encryption.mode() {
            EncryptionMode::S3 => self.add(Plain::S3ServerSideEncryption, ["AES256"]),
            EncryptionMode::Kms => {
                // Policies name a key by its ARN or by its ID.
                let arn = service.kms_arn(access, &encryption.key);
                self.add(Plain::S3ServerSideEncryption, ["aws:kms"]);
                self.add(Plain::S3KmsKeyId, [&arn, &encryption.key]);
            }
            EncryptionMode::Customer => self.add(Plain::S3CustomerAlgorithm, ["AES256"]),
            EncryptionMode::None => {}
        }
        self
    }

    /// Adds the source of a copy. Policies are written for both forms.
    pub(super) fn copying(mut self, access: &BucketAccess, key: &str) -> Self {
        let bucket = &access.bucket().name;
        self.add(
            Plain::S3CopySource,
            [format!("{bucket}/{key}"), format!("/{bucket}/{key}")],
        );
        self
    }

    /// Adds the headers that would give an object a list that shares it.
    pub(super) fn sharing(mut self, access: &BucketAccess, acl: Option<&Acl>) -> Self {
        let Some(acl) = acl.filter(|acl| acls::is_shared(acl)) else {
            return self;
        };
        self.add(
            Plain::S3Acl,
            CannedAcl::name_of(acl, &access.bucket().owner),
        );
        for grant in &acl.grants {
            let grantee = match &grant.grantee {
                Grantee::Account(id) if *id == acl.owner => None,
                Grantee::Account(id) => Some(format!("id={id}")),
                group => group.uri().map(|uri| format!("uri={uri}")),
            };
            let key = match grant.permission {
                Permission::FullControl => Plain::S3GrantFullControl,
                Permission::Read => Plain::S3GrantRead,
                Permission::Write => Plain::S3GrantWrite,
                Permission::ReadAcp => Plain::S3GrantReadAcp,
                Permission::WriteAcp => Plain::S3GrantWriteAcp,
            };
            self.add(key, grantee);
        }
        self
    }

    /// Returns the access whose decisions see this request.
    pub(super) fn into_access(self, access: &BucketAccess) -> BucketAccess {
        access.under(Arc::new(self))
    }
}

/// Returns whether a condition key is about the operation, and not about the caller and its connection.
fn is_of_operation(key: Plain) -> bool {
    match key {
        Plain::S3IfMatch
        | Plain::S3IfNoneMatch
        | Plain::S3ObjectCreationOperation
        | Plain::S3RequestObjectTagKeys => true,
        Plain::S3ContentSha256 => false,
        other => other.name().starts_with("s3:x-amz-"),
    }
}

impl Context for EquivalentRequest {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        match key {
            Key::Plain(key) if is_of_operation(*key) => {
                let mut values = self.values.iter().filter(|(known, _)| known == key);
                values.nth(index).map(|(_, value)| value.into())
            }
            Key::Tag(Tagged::RequestObject, name) => {
                let mut tags = self.tags.iter().filter(|tag| *tag.key == **name);
                tags.nth(index).map(|tag| tag.value.as_str().into())
            }
            _ => self.carrier.value(key, index),
        }
    }
}
