//! `PUT /bucket/key` with `x-amz-copy-source`

use cairn_s3::api::copy_object::{CopyObject, render_object};
use cairn_s3::api::{Response, acl};
use cairn_s3::{S3Error, encryption};
use cairn_service::access::{Directives, Intent, Writing};
use cairn_service::copies::{self, CopyFrom};

use crate::call::Call;

pub(super) async fn copy(call: &Call) -> Result<Response, S3Error> {
    let input = CopyObject::from_head(&call.head)?;
    let default = call.access()?.settings().encryption.as_ref();
    let encrypts = default.is_some_and(|setting| setting.by_default().is_some());
    if let Err(refused) = input.check_changes(call.bucket_name()?, call.key()?, encrypts) {
        // This error depends on a setting of the bucket, which only its writers may learn.
        let write = Intent::Write(Writing::new(call.key()?));
        call.service().check(call.access()?, write).await?;
        return Err(refused);
    }
    let names = |header: &str| call.head.headers().contains_key(header);
    let directives = Directives {
        replaces_metadata: names("x-amz-metadata-directive").then_some(input.headers.is_some()),
        copies_annotations: names("x-amz-object-annotation-directive").then_some(input.annotations),
    };
    let acl = acl::from_headers(&call.head)?;
    let requested = encryption::requested(&call.head)?;
    let source_key = encryption::source_key(&call.head)?;
    let copy = copies::CopyObject {
        from: CopyFrom {
            object: &input.source,
            conditions: &input.source_conditions,
            expected_owner: input.source_owner.as_deref(),
            customer_key: source_key.as_ref(),
        },
        key: call.key()?,
        any_length: false,
        headers: input.headers.as_ref(),
        redirect: input.redirect.as_deref(),
        tags: input.tags.as_ref(),
        annotations: input.annotations,
        lock: input.lock,
        storage_class: input.storage_class.as_deref(),
        checksum: input.checksum,
        conditions: &input.conditions,
        acl: acl.as_ref(),
        encryption: requested.as_ref(),
        directives,
    };
    let on_transfer = || call.data_moves.notify_one();
    let copied = call
        .service()
        .copy_object(call.access()?, copy, &on_transfer)
        .await?;
    Ok(render_object(&copied))
}
