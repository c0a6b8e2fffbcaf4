//! Authorizes an operation, and converts it for the command.

use bytes::Bytes;
use cairn_data::session::Entered;
use cairn_model::kms_key::DEFAULT_KEY;
use cairn_objects::S3Error;
use cairn_objects::encryption::RequestedEncryption;
use cairn_objects::object_headers::ObjectHeaders;
use cairn_objects::parts::CompletedPart;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::EncryptionMode;
use cairn_wire::metadata::commit_operation::Operation;

use super::equivalent_request::EquivalentRequest;
use super::{CommitAction, CommitOperation};
use crate::access::ObjectState;
use crate::objects::to_bytes;
use crate::uploads::CompleteUpload;
use crate::{BucketAccess, Service, acls, attributes, crypto};

impl Service {
    pub(super) async fn prepare_operation(
        &self,
        access: &BucketAccess,
        session: &Entered,
        operation: &CommitOperation,
    ) -> Result<wire::CommitOperation, S3Error> {
        let key = &operation.key;
        let asking = || EquivalentRequest::new(access, &operation.conditions).into_access(access);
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
                self.check_deletion(&asking(), key, None).await?;
                Operation::Delete(item())
            }
            CommitAction::Check => {
                let access = asking();
                let row = self.newest_row(&access, key).await?;
                self.check(
                    &access,
                    &["s3:GetObject"],
                    Some(key),
                    ObjectState::of(row.as_ref()),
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
        let planned = wire::Attributes {
            storage_class: self
                .class_of_new(access, headers.storage_class.as_deref())
                .await?,
            encryption: self
                .chosen_encryption(access.settings(), None)?
                .map(without_data_key),
            ..attributes::from_headers(headers.clone())
        };
        let request = EquivalentRequest::new(access, &operation.conditions);
        let access = &request.writing(self, access, &planned).into_access(access);
        self.check(access, &["s3:PutObject"], Some(key), ObjectState::NotRead)
            .await?;
        self.check_additions(access, key, !headers.tags.is_empty(), headers.lock)
            .await?;
        let owner = self.new_object(access, key, None).await?.owner;
        let encryption = self.new_encryption(access, None).await?;
        let body = self.memory_body(bytes.clone());
        let stored = self.store(
            access,
            session.clone(),
            &planned.storage_class,
            encryption.as_deref(),
            body,
        );
        let (session, written, verified) = stored.await?;
        let attributes = wire::Attributes {
            etag: crypto::etag(encryption.as_deref(), &written.body, verified.etag()),
            checksums: attributes::of_one_piece(verified.checksum(), written.crc64nvme),
            encryption: encryption.map(|known| known.row),
            ..planned
        };
        Ok(Operation::Put(Box::new(wire::PutObject {
            key: to_bytes(key),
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
        let key = &operation.key;
        let upload = self.upload(access, key, upload_id).await?;
        let row = upload.as_ref().map(|upload| &upload.row);
        let planned = row
            .and_then(|row| row.attributes.clone())
            .unwrap_or_default();
        let acl = row.map(|row| acls::of_stored(&row.owner, planned.acl.as_ref()));
        let access = &EquivalentRequest::new(access, &operation.conditions)
            .writing(self, access, &planned)
            .sharing(access, acl.as_ref())
            .into_access(access);
        self.check(access, &["s3:PutObject"], Some(key), ObjectState::NotRead)
            .await?;
        let complete = CompleteUpload {
            key,
            upload_id,
            parts,
            conditions: &operation.etags(),
            checksum: None,
            checksum_type: None,
            size: None,
            customer_key: None,
        };
        let command = self.completion(access, &complete, upload).await?;
        Ok(Operation::Complete(Box::new(command)))
    }
}

/// Describes an encryption for policies. Its keys are created only after they have allowed the write.
fn without_data_key(chosen: RequestedEncryption) -> wire::Encryption {
    let mut row = wire::Encryption::default();
    match chosen {
        RequestedEncryption::S3 => row.set_mode(EncryptionMode::S3),
        RequestedEncryption::Customer(_) => row.set_mode(EncryptionMode::Customer),
        RequestedEncryption::Kms(kms) => {
            row.set_mode(EncryptionMode::Kms);
            row.key = kms.key.unwrap_or_else(|| DEFAULT_KEY.to_owned());
        }
    }
    row
}
