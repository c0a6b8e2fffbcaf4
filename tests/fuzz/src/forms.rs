//! Browser forms: the multipart body, its signature and its policy.
//!
//! The pieces of the input are one byte for the length of the frames, the content type, the policy as JSON, and the body. In
//! the body, `$POLICY`, `$V4` and `$V2` stand for the encoded policy and its signatures, and `$LONG` for so many bytes
//! that a file is passed on while it arrives.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use cairn_s3::api::put_object::PutObject;
use cairn_s3::form::{Form, FormReader, Policy};
use cairn_s3::sigv4::SecretKey;
use cairn_s3::upload::Upload;
use cairn_s3::{BucketName, Code, Head, S3Error};
use memchr::memmem::find;

use crate::Verdict;
use crate::input::{filled, joined, pieces};
use crate::request::{self, DATE, NOW, SCOPE, SECRET, check_refusal, sign_v2, sign_v4};

const CONTENT_TYPE: &str = "multipart/form-data; boundary=AbC";
const LONG: usize = 90 << 10;

fn body(fields: &[(&str, &str)], file: &[u8]) -> Vec<u8> {
    let disposition = "--AbC\r\nContent-Disposition: form-data; name=";
    let mut head = String::new();
    for (name, value) in fields {
        head.push_str(&format!("{disposition}\"{name}\"\r\n\r\n{value}\r\n"));
    }
    head.push_str(disposition);
    head.push_str("\"file\"; filename=\"a.jpg\"\r\nContent-Type: image/jpeg\r\n\r\n");
    [head.as_bytes(), file, b"\r\n--AbC--\r\n"].concat()
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let credential = format!("AKIDEXAMPLE/{SCOPE}");
    let version_4 = [
        ("key", "user/${filename}"),
        ("acl", "private"),
        ("X-Amz-Algorithm", "AWS4-HMAC-SHA256"),
        ("X-Amz-Credential", &credential),
        ("X-Amz-Date", DATE),
        ("X-Amz-Signature", "$V4"),
        ("Policy", "$POLICY"),
    ];
    let version_2 = [
        ("key", "user/a"),
        ("acl", "private"),
        ("AWSAccessKeyId", "AKIDEXAMPLE"),
        ("signature", "$V2"),
        ("policy", "$POLICY"),
    ];
    let tagging = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
    let anonymous = [
        ("key", "a"),
        ("Content-Type", "image/png"),
        ("x-amz-meta-any", "b"),
        ("tagging", tagging),
    ];
    let of_version_4 = format!(
        r#", {{"x-amz-algorithm": "AWS4-HMAC-SHA256"}}, ["eq", "$x-amz-date", "{DATE}"], ["starts-with", "$x-amz-credential", ""]"#
    );
    let seed = |fields: &[(&str, &str)], conditions: &str, file: &str| {
        let policy = format!(
            r#"{{"expiration": "2030-01-01T00:00:00Z", "conditions": [{{"bucket": "photos"}}, ["starts-with", "$key", "user/"], {{"acl": "private"}}, ["content-length-range", 1, 100000]{conditions}]}}"#
        );
        let body = body(fields, file.as_bytes());
        joined(&[vec![6], CONTENT_TYPE.into(), policy.into(), body])
    };
    vec![
        seed(&version_4, &of_version_4, "content"),
        seed(&version_2, "", "content"),
        seed(&version_2, "", "a\r\n--Ab$LONG\r\n--Ab"),
        seed(&anonymous, "", ""),
    ]
}

pub(crate) fn check(input: &[u8]) -> Verdict {
    let pieces: Vec<&[u8]> = pieces(input).collect();
    let [&[frame_len], content_type, policy, sent] = *pieces else {
        return Verdict::Refused;
    };
    check_round_trip(sent, usize::from(frame_len) + 1);

    let policy = STANDARD.encode(policy).into_bytes();
    let sent = filled(sent, "$V4", sign_v4(SCOPE, &policy).as_bytes());
    let sent = filled(&sent, "$V2", sign_v2(&policy).as_bytes());
    let sent = filled(
        &filled(&sent, "$POLICY", &policy),
        "$LONG",
        &vec![b'x'; LONG],
    );
    let Some(head) = head_of(content_type, &sent) else {
        return Verdict::Refused;
    };
    let whole = read(&head, &sent, usize::MAX);
    let cut = read(&head, &sent, usize::from(frame_len) + 1 + sent.len() / 512);
    assert!(
        whole.as_ref().ok() == cut.as_ref().ok(),
        "the result depends on the frames: {:?}, {:?}",
        whole.err(),
        cut.err()
    );
    let Ok((_, file)) = whole.inspect_err(check_refusal) else {
        return Verdict::Refused;
    };
    assert!(find(&sent, &[b"\r\n", &file[..], b"\r\n--"].concat()).is_some());
    Verdict::Accepted
}

/// Any file without the delimiter arrives unchanged.
fn check_round_trip(file: &[u8], frame_len: usize) {
    // In lower case, the file has only the beginning of the delimiter.
    let file = file.to_ascii_lowercase();
    let sent = body(&[("key", "${filename}")], &file);
    let head = head_of(CONTENT_TYPE.as_bytes(), &sent).expect("a valid head");
    let (form, stored) = read(&head, &sent, frame_len + sent.len() / 64).expect("a valid form");
    assert_eq!((form.get("key"), stored), (Some("a.jpg"), file));
}

fn head_of(content_type: &[u8], body: &[u8]) -> Option<Head> {
    let start = format!("POST /photos\ncontent-length:{}\ncontent-type:", body.len());
    request::head(&[start.as_bytes(), content_type].concat())
}

/// Reads a form as the gateway does, and returns its fields and its file.
fn read(head: &Head, body: &[u8], frame_len: usize) -> Result<(Form, Vec<u8>), S3Error> {
    let mut frames = body.chunks(frame_len).map(Bytes::copy_from_slice);
    let mut reader = FormReader::new(head)?;
    let (form, mut file) = loop {
        if let Some(read) = reader.push(&frames.next().ok_or_else(|| reader.ended())?)? {
            break read;
        }
    };
    if form.is_signed() {
        let verifier = request::verifier();
        let claim = verifier.claim_form(&form, NOW)?;
        claim.verify(Some(&SecretKey::new(SECRET)))?;
        assert!(claim.verify(Some(&SecretKey::new("another"))).is_err());
        let policy = Policy::parse(form.need("policy")?)?;
        file = file.limited(policy.check(&form, &BucketName::parse("photos")?, NOW)?)?;
    }
    form.check_extensions()?;
    form.key()?;
    let put = form.to_head(head)?;
    PutObject::from_head(&put)?;
    let mut upload = Upload::for_form(&put, file)?;
    let mut next = || frames.next().ok_or(Code::IncompleteBody);
    let (mut stored, mut frame) = (Vec::new(), Bytes::new());
    let certain = upload.decoded_len();
    while (stored.len() as u64) < certain {
        match upload.next(&mut frame)? {
            Some(run) => stored.extend_from_slice(&run),
            None => frame = next()?,
        }
    }
    while upload.find_end(&mut frame)?.is_none() {
        frame = next()?;
    }
    while let Some(run) = upload.next(&mut frame)? {
        stored.extend_from_slice(&run);
    }
    assert_eq!(upload.decoded_len(), stored.len() as u64);
    upload.digest(&stored);
    upload.finish()?;
    Ok((form, stored))
}
