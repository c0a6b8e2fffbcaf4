//! `POST /bucket` with a browser form.
//!
//! The head of a form upload is not signed. The fields that precede the file take its place: they are read first, and
//! decide whether and where the file is stored.

use std::sync::Arc;

use axum::body::Body;
use cairn_data::writer::Source;
use cairn_identity::Origin;
use cairn_requests::body::Incoming;
use cairn_requests::{Client, HttpConditions};
use cairn_s3::api::acl;
use cairn_s3::api::post_object::PostObjectOutput;
use cairn_s3::api::put_object::PutObject;
use cairn_s3::form::{Form, FormFile, FormReader, LengthRange, Policy};
use cairn_s3::sigv4::Authenticated;
use cairn_s3::upload::Upload;
use cairn_s3::{Code, Head, Op, S3Error, Target, Timestamp, as_of, encryption, headers};
use cairn_service::access::{BucketRequest, Entry, Intent};
use cairn_service::objects;
use cairn_telemetry::RequestId;
use http::{Request, Response};
use tokio::sync::Notify;

use crate::access_lines::Lines;
use crate::call::Call;
use crate::cors;
use crate::state::AppState;

/// Answers a form upload, and adds its lines in access logs.
///
/// # Errors
/// The errors of the form, its policy and its signature, and those of a `PutObject`.
pub(crate) async fn post(
    gateway: &Arc<AppState>,
    request: Request<Body>,
    lines: &mut Lines,
) -> Result<Response<Body>, S3Error> {
    let (parts, body) = request.into_parts();
    let client = Client::of(&parts.extensions);
    let id = parts.extensions.get::<RequestId>().copied();
    let head = Head::of_s3(parts.method, &parts.uri, parts.headers)?;
    let target = Target::parse(head.host(), head.path(), &gateway.hosts)?;
    let op = Op::resolve(head.method(), &target, head.query(), head.headers())?;
    as_of::requested(&head, op, Timestamp::from_millis(gateway.clock.wall()))?;
    let mut body = Incoming::new(body, Arc::clone(&gateway.clock));
    let (form, file) = read_fields(&head, &mut body).await?;
    let (call, put, file) = admit(gateway, head, id, client, &form, file).await?;
    cors::note_bucket(&parts.extensions, call.access()?.bucket());
    lines.add(&call);
    store(&call, &put, &form, file, body).await
}

/// Reads the fields that precede the file.
async fn read_fields(head: &Head, body: &mut Incoming) -> Result<(Form, FormFile), S3Error> {
    let mut reader = FormReader::new(head)?;
    while let Some(frame) = body.frame().await? {
        if let Some(read) = reader.push(&frame)? {
            return Ok(read);
        }
    }
    Err(reader.ended())
}

/// Decides from the fields whether the file is accepted. Also returns the head of the equivalent `PutObject`.
async fn admit(
    gateway: &Arc<AppState>,
    head: Head,
    id: Option<RequestId>,
    client: Client,
    form: &Form,
    file: FormFile,
) -> Result<(Call, Arc<HttpConditions>, FormFile), S3Error> {
    form.check_extensions()?;
    let key = form.key()?;
    let (authenticated, user) = if form.is_signed() {
        gateway.authenticator.authenticate_form(form).await?
    } else {
        (
            Authenticated::anonymous(&head)?,
            Arc::clone(&gateway.authenticator.anonymous),
        )
    };
    let target = Target::parse(head.host(), head.path(), &gateway.hosts)?;
    let bucket = target.bucket();
    let bucket = bucket.ok_or_else(|| S3Error::new(Code::MethodNotAllowed))?;
    let now = Timestamp::from_millis(gateway.clock.wall());
    let lengths = if form.is_signed() {
        Policy::parse(form.need("policy")?)?.check(form, bucket, now)?
    } else {
        LengthRange::default()
    };
    // Without a signature, the conditions about it have no value, as for a PutObject.
    let op = if form.is_signed() {
        Op::PostObject
    } else {
        Op::PutObject
    };
    let conditions = |head| HttpConditions::new(&gateway.service, Arc::new(head), client, Some(op));
    let put = conditions(form.to_head(&head)?);
    let demands = headers::check(&put)?;
    let origin = Origin {
        user,
        conditions: Arc::<HttpConditions>::clone(&put),
    };
    let request = BucketRequest {
        expected_owner: demands.expected_bucket_owner.as_deref(),
        entry: Entry::S3,
        ..BucketRequest::new(&origin, bucket)
    };
    let access = gateway.service.open_for_write(&request).await?;
    let file = file.limited(lengths)?;
    let call = Call {
        gateway: Arc::clone(gateway),
        target: Target::Object(bucket.clone(), key),
        head: conditions(head),
        authenticated,
        origin,
        op: Op::PostObject,
        id,
        data_moves: Notify::new(),
        scheme: client.scheme(),
        access: Some(access),
        permit: None,
    };
    Ok((call, put, file))
}

/// Stores the file as an ordinary object.
async fn store(
    call: &Call,
    put: &Head,
    form: &Form,
    file: FormFile,
    body: Incoming,
) -> Result<Response<Body>, S3Error> {
    let input = PutObject::from_head(put)?;
    call.check_customer_key(put).await?;
    let object = objects::PutObject {
        key: call.key()?,
        headers: input.headers,
        conditions: input.conditions,
        acl: acl::from_headers(put)?,
        encryption: encryption::requested(put)?,
        is_form: true,
    };
    let mut room = call
        .service()
        .shares
        .documents
        .reserve(call.origin.user.domain);
    let kept = file.kept();
    let body = body.limited(&call.origin.user.limits);
    let mut body = call.object_body(body, Upload::for_form(put, file)?);
    if body.length() == 0 {
        let write = Intent::Write(object.writing());
        call.service().check(call.access()?, write).await?;
        // A short body is received as a whole, so that it is stored like that of a PutObject.
        room.take(usize::try_from(kept).unwrap_or(usize::MAX))?;
        body.rest().await?;
    }
    let written = call.service().put_object(call.access()?, object, body);
    let written = written.await?;
    let output = PostObjectOutput {
        bucket_url: format!("{}://{}{}", call.scheme, call.head.host(), call.head.path()),
        bucket: call.bucket_name()?.as_str().to_owned(),
        key: call.key()?.as_str().to_owned(),
        object: written,
    };
    Ok(output.into_response(form).map(Body::from))
}
