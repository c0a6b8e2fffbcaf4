//! Authorizes an operation, and converts it for the command.

use bytes::Bytes;
use cairn_data::session::Entered;
use cairn_digest::Md5;
use cairn_objects::S3Error;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::parts::CompletedPart;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::commit_operation::Operation;

use super::{CommitAction, CommitOperation};
use crate::access::{Existing, Facet, Intent, Writing};
use crate::objects::{Version, inherited_md5, to_bytes};
use crate::uploads::CompleteUpload;
use crate::{BucketAccess, Service, attributes, crypto};

impl Service {
    pub(super) async fn prepare_operation(
        &self,
        access: &BucketAccess,
        session: &Entered,
        operation: &CommitOperation,
    ) -> Result<wire::CommitOperation, S3Error> {
        let key = &operation.key;
        let item = || wire::DeleteItem {
            key: to_bytes(key),
            conditions: attributes::conditions(&operation.etags()),
        };
        // The futures are boxed, because each operation would reserve the memory for the largest one.
        let prepared = match &operation.action {
            CommitAction::Put { bytes, headers } => {
                Box::pin(self.prepare_put(access, session, operation, bytes, headers)).await?
            }
            CommitAction::Complete { upload_id, parts } => {
                Box::pin(self.prepare_completion(access, operation, upload_id, parts)).await?
            }
            CommitAction::Copy(source) => {
                Box::pin(self.prepare_copy(access, operation, source)).await?
            }
            CommitAction::Rename(source) => {
                Box::pin(self.prepare_rename(access, operation, source)).await?
            }
            CommitAction::Fork { snapshot, source } => {
                Box::pin(self.prepare_fork(access, operation, snapshot, source)).await?
            }
            CommitAction::Delete => {
                let delete = Intent::Delete {
                    key,
                    version_id: None,
                    if_match: operation.conditions.if_match.as_ref(),
                };
                self.record(access, delete).await?;
                Operation::Delete(item())
            }
            CommitAction::Check => {
                let row = self.newest_row(access, key).await?;
                let object = Existing::of(row.as_ref());
                self.record(
                    access,
                    Intent::read(key, Version::Newest, Facet::Content, object),
                )
                .await?;
                Operation::Check(item())
            }
        };
        let is_conditional = operation.conditions != Default::default();
        self.fetch_replaced(access, key, is_conditional).await?;
        Ok(wire::CommitOperation {
            operation: Some(prepared),
        })
    }

    async fn prepare_put(
        &self,
        access: &BucketAccess,
        session: &Entered,
        operation: &CommitOperation,
        bytes: &Bytes,
        headers: &ObjectHeaders,
    ) -> Result<Operation, S3Error> {
        let key = &operation.key;
        let writing = operation.writing(Writing::asked(key, headers, None, None));
        let permit = self.permit_write(access, key, writing).await?;
        self.check_new_lock(access, headers.lock).await?;
        let planned = wire::Attributes {
            storage_class: self
                .class_of_new(access, headers.storage_class.as_deref())
                .await?,
            ..attributes::from_headers(headers.clone())
        };
        let owner = self.new_object(&permit, None).await?.owner;
        let encryption = self.new_encryption(access, key, None).await?;
        let body = self.memory_body(bytes.clone());
        let stored = self.store(
            access,
            session.clone(),
            &planned.storage_class,
            encryption.as_deref(),
            body,
        );
        let (session, written, verified) = stored.await?;
        let mut attributes = wire::Attributes {
            etag: crypto::etag(encryption.as_deref(), &written.body, verified.etag()),
            checksums: attributes::of_one_piece(verified.checksum(), written.crc64nvme),
            encryption: encryption.map(|known| known.row),
            ..planned
        };
        if inherited_md5::claimed(&attributes).is_some() {
            inherited_md5::verify(&mut attributes, &Md5::of(bytes));
        }
        Ok(Operation::Put(Box::new(wire::PutObject {
            key: to_bytes(permit.key()),
            attributes: Some(attributes),
            digest: written.digest.clone(),
            content: Some(self.content(access, &session, written).await?),
            conditions: attributes::conditions(&operation.etags()),
            owner,
            ..Default::default()
        })))
    }

    async fn prepare_completion(
        &self,
        access: &BucketAccess,
        operation: &CommitOperation,
        upload_id: &str,
        parts: &[CompletedPart],
    ) -> Result<Operation, S3Error> {
        let complete = CompleteUpload {
            key: &operation.key,
            upload_id,
            parts,
            conditions: &operation.etags(),
            checksum: None,
            checksum_type: None,
            size: None,
            customer_key: None,
        };
        let command = self.completion(access, &complete).await?;
        Ok(Operation::Complete(Box::new(command)))
    }
}
