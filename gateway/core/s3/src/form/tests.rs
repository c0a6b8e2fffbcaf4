//! Tests of the reader and the fields. The modules below test the policy and the signature.

mod policy;
mod signature;

use bytes::Bytes;
use cairn_model::limits::{CELL_LEN, PUT_LEN_MAX};
use proptest::prelude::*;

use super::testing::{body, form};
use super::*;
use crate::digest::Verified;
use crate::error::Code;
use crate::testing::head;
use crate::upload::Upload;

const BOUNDARY: &str = "----WebKitFormBoundaryAbC";

/// The result of a form: its fields, and the file or the error.
type Read = Result<(Form, Vec<u8>, Verified), S3Error>;

fn request(length: usize) -> Head {
    let content_type = format!("multipart/form-data; boundary={BOUNDARY}");
    let length = length.to_string();
    let headers = [
        ("content-type", content_type.as_str()),
        ("content-length", length.as_str()),
    ];
    head("POST", "/bkt", &headers)
}

/// Reads a form as the gateway does. `cuts` are the lengths of the frames, which are repeated.
fn read(sent: &[u8], cuts: &[usize], lengths: LengthRange) -> Read {
    let head = request(sent.len());
    let mut reader = FormReader::new(&head)?;
    let mut rest = sent;
    let mut cuts = cuts.iter().cycle();
    let mut frames = std::iter::from_fn(move || {
        let (frame, after) = rest.split_at((*cuts.next()?).min(rest.len()));
        rest = after;
        (!frame.is_empty()).then(|| Bytes::copy_from_slice(frame))
    });
    let (form, file) = loop {
        let frame = frames.next().ok_or_else(|| reader.ended())?;
        if let Some(read) = reader.push(&frame)? {
            break read;
        }
    };
    let mut upload = Upload::for_form(&form.to_head(&head)?, file.limited(lengths)?)?;
    let (mut stored, mut frame) = (Vec::new(), Bytes::new());
    let certain = upload.decoded_len();
    while (stored.len() as u64) < certain {
        match upload.next(&mut frame)? {
            Some(run) => {
                stored.extend_from_slice(&run);
                upload.digest(&run);
            }
            None => frame = frames.next().unwrap(),
        }
    }
    while upload.find_end(&mut frame)?.is_none() {
        frame = frames.next().unwrap();
    }
    while let Some(run) = upload.next(&mut frame)? {
        stored.extend_from_slice(&run);
        upload.digest(&run);
    }
    assert_eq!(upload.decoded_len(), stored.len() as u64);
    Ok((form, stored, upload.finish()?))
}

fn read_whole(sent: &[u8]) -> Read {
    read(sent, &[usize::MAX], LengthRange::default())
}

fn refusal(sent: &[u8]) -> Code {
    read_whole(sent).unwrap_err().code()
}

/// Returns `length` bytes that contain many beginnings of a delimiter.
fn tricky(length: usize) -> Vec<u8> {
    let delimiter = format!("\r\n--{BOUNDARY}");
    let pieces = (1..delimiter.len()).map(|end| &delimiter[..end]);
    let all: String = pieces.collect();
    all.bytes().cycle().take(length).collect()
}

#[test]
fn the_file_is_what_the_browser_sent() {
    let fields = [
        ("key", "photos/${filename}"),
        ("acl", "private"),
        ("empty", ""),
    ];
    for length in [0, 1, 4_096, 40_000, 65_536, 200_000, 1_000_000] {
        let file = tricky(length);
        let sent = body(BOUNDARY, &fields, "C:\\tmp\\a b.jpg", &file);
        let (form, stored, verified) = read_whole(&sent).unwrap();
        assert!(stored == file, "{length}");
        assert_eq!(verified.length(), length as u64);
        assert_eq!(form.get("KEY"), Some("photos/a b.jpg"));
        assert_eq!(form.get("empty"), Some(""));
        assert_eq!(form.get("file"), None);
    }
}

#[test]
fn the_placeholder_stays_if_the_file_has_no_name() {
    let named = body(BOUNDARY, &[("key", "a/${filename}")], "b", b"c");
    let text = String::from_utf8(named).unwrap();
    let (form, ..) = read_whole(text.replace("; filename=\"b\"", "").as_bytes()).unwrap();
    assert_eq!(form.get("key"), Some("a/${filename}"));
}

#[test]
fn fields_after_the_file_are_ignored() {
    for length in [10, 300_000] {
        let file = tricky(length);
        let mut sent = body(BOUNDARY, &[("key", "k")], "a", &file);
        sent.truncate(sent.len() - "--\r\n".len());
        let more = format!(
            "\r\nContent-Disposition: form-data; name=\"submit\"\r\n\r\nUpload\r\n--{BOUNDARY}--"
        );
        sent.extend_from_slice(more.as_bytes());
        let (form, stored, _) = read_whole(&sent).unwrap();
        assert!(stored == file);
        assert_eq!(form.get("submit"), None);
    }
}

#[test]
fn a_form_has_exactly_one_file() {
    let one = |length| body(BOUNDARY, &[("key", "k")], "a", &tricky(length));
    for (first, second) in [(10, 10), (100_000, 10), (10, 100_000), (100_000, 100_000)] {
        let mut sent = one(first);
        sent.truncate(sent.len() - format!("--{BOUNDARY}--\r\n").len());
        sent.extend_from_slice(&one(second));
        let error = read_whole(&sent).unwrap_err();
        assert_eq!(error.code(), Code::InvalidArgument, "{first} {second}");
        assert!(
            error
                .message()
                .starts_with("POST requires exactly one file")
        );
    }
    let none = format!(
        "--{BOUNDARY}\r\nContent-Disposition: form-data; name=key\r\n\r\nk\r\n--{BOUNDARY}--\r\n"
    );
    let error = read_whole(none.as_bytes()).unwrap_err();
    assert_eq!(error.field("ArgumentValue"), Some("0"));
}

#[test]
fn malformed_bodies_are_refused_with_the_reason() {
    let part =
        |head: &str| format!("--{BOUNDARY}\r\n{head}\r\n\r\nx\r\n--{BOUNDARY}--").into_bytes();
    for (sent, why) in [
        (Vec::new(), "ends before the field named file"),
        (b"key=k&file=x".to_vec(), "ends before"),
        (
            part("Content-Type: text/plain"),
            "needs a header Content-Disposition",
        ),
        (
            part("Content-Disposition: file; name=\"file\""),
            "needs a header",
        ),
        (
            part("Content-Disposition: form-data; name=\"file"),
            "needs a header",
        ),
        (
            part("Content-Disposition: form-data; name=file\r\nContent-Transfer-Encoding: base64"),
            "Content-Transfer-Encoding",
        ),
        (
            format!("--{BOUNDARY}x\r\n\r\n\r\n").into_bytes(),
            "follows a boundary",
        ),
        (
            format!("--{BOUNDARY}\r\nContent-Disposition: form-data; name=file\r\n\r\nx\r\n")
                .into_bytes(),
            "No boundary follows",
        ),
    ] {
        let error = read_whole(&sent).unwrap_err();
        assert_eq!(error.code(), Code::MalformedPOSTRequest, "{why}");
        assert!(error.message().contains(why), "{error}");
    }
}

#[test]
fn a_file_that_contains_the_delimiter_is_refused_and_not_cut() {
    for length in [10, 60_000, 200_000] {
        let mut file = tricky(length);
        file.extend_from_slice(format!("\r\n--{BOUNDARY}more").as_bytes());
        file.extend_from_slice(&tricky(100));
        let sent = body(BOUNDARY, &[("key", "k")], "a", &file);
        assert_eq!(refusal(&sent), Code::MalformedPOSTRequest, "{length}");
    }
}

#[test]
fn the_fields_are_bounded() {
    let long = "x".repeat(FORM_LEN_MAX);
    let sent = body(BOUNDARY, &[("key", "k"), ("x-ignore-a", &long)], "a", b"x");
    assert_eq!(refusal(&sent), Code::MaxPostPreDataLengthExceeded);
    let fits = "x".repeat(FORM_LEN_MAX - 300);
    let sent = body(BOUNDARY, &[("x-ignore-a", &fits)], "a", b"x");
    assert!(read_whole(&sent).is_ok());
    let names: Vec<String> = (0..=FORM_FIELDS_MAX).map(|n| n.to_string()).collect();
    let many: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "")).collect();
    assert_eq!(
        refusal(&body(BOUNDARY, &many, "a", b"x")),
        Code::MaxPostPreDataLengthExceeded
    );
    let repeated = FILE_NAME.repeat(1_000);
    let sent = body(BOUNDARY, &[("key", &repeated)], &"n".repeat(1_000), b"x");
    assert_eq!(refusal(&sent), Code::MaxPostPreDataLengthExceeded);
}

#[test]
fn a_wrong_length_is_refused_as_soon_as_it_is_certain() {
    let range = |min, max| {
        let conditions = format!("[\"content-length-range\", {min}, {max}]");
        policy::allowed(&conditions)
    };
    for length in [5, 60_000, 100_000, 500_000] {
        let sent = body(BOUNDARY, &[("key", "k")], "a", &tricky(length));
        let read = |min: usize, max: usize| read(&sent, &[10_000], range(min, max)).map(|_| ());
        assert_eq!(read(length, length), Ok(()));
        let (large, small) = (
            read(0, length - 1).unwrap_err(),
            read(length + 1, usize::MAX).unwrap_err(),
        );
        assert_eq!(
            (large.code(), small.code()),
            (Code::EntityTooLarge, Code::EntityTooSmall)
        );
        for error in [large, small] {
            assert_eq!(
                error.field("ProposedSize"),
                Some(length.to_string().as_str())
            );
        }
    }
    // 6 GiB are refused before a byte of them has been received.
    let sent = body(BOUNDARY, &[("key", "k")], "a", b"");
    let mut reader = FormReader::new(&request(6 << 30)).unwrap();
    let (_, file) = reader.push(&sent[..sent.len() - 30]).unwrap().unwrap();
    let error = file.limited(LengthRange::default()).unwrap_err();
    assert_eq!(
        error.field("MaxSizeAllowed"),
        Some(PUT_LEN_MAX.to_string().as_str())
    );
}

#[test]
fn only_a_form_with_a_length_is_read() {
    let new =
        |headers: &[(&str, &str)]| FormReader::new(&head("POST", "/bkt", headers)).map(|_| ());
    let length = ("content-length", "10");
    let code = |headers: &[(&str, &str)]| new(headers).unwrap_err().code();
    let other = ("content-type", "application/x-www-form-urlencoded");
    assert_eq!(code(&[length, other]), Code::PreconditionFailed);
    assert_eq!(code(&[length]), Code::PreconditionFailed);
    let no_boundary = ("content-type", "multipart/form-data");
    assert_eq!(code(&[length, no_boundary]), Code::MalformedPOSTRequest);
    let quoted = (
        "content-type",
        "Multipart/Form-Data; charset=utf-8; Boundary=\"a b\"",
    );
    assert_eq!(new(&[length, quoted]), Ok(()));
    assert_eq!(code(&[quoted]), Code::MissingContentLength);
}

#[test]
fn fields_have_the_effect_of_headers() {
    let sent = form(&[
        ("ACL", "private"),
        ("Content-Type", "image/jpeg"),
        ("X-Amz-Meta-Name", "Grüße"),
        ("x-amz-credential", "a/b"),
        ("Filename", "x"),
        ("policy", "x"),
    ]);
    let request = head(
        "POST",
        "/bkt",
        &[("if-none-match", "*"), ("x-amz-meta-more", "x")],
    );
    let put = sent.to_head(&request).unwrap();
    let mut names: Vec<&str> = put.headers().keys().map(HeaderName::as_str).collect();
    names.sort_unstable();
    assert_eq!(
        names,
        [
            "content-type",
            "if-none-match",
            "x-amz-acl",
            "x-amz-meta-name"
        ]
    );
    assert_eq!(
        put.headers()["x-amz-meta-name"].as_bytes(),
        "Grüße".as_bytes()
    );
    for (name, value, code) in [
        ("x-amz-meta-a", "two\r\nlines", Code::InvalidArgument),
        ("x-amz-meta-a b", "x", Code::InvalidArgument),
        ("Tagging", "<Tags/>", Code::MalformedXML),
    ] {
        let error = form(&[(name, value)]).to_head(&request).unwrap_err();
        assert_eq!(error.code(), code, "{name}");
    }
    let both = form(&[("acl", "public-read"), ("X-Amz-Acl", "private")]);
    assert!(both.to_head(&request).is_err());
}

#[test]
fn tags_are_a_document_in_a_form_and_a_query_in_a_header() {
    let request = head("POST", "/bkt", &[]);
    let tag = "<Tag><Key>a b</Key><Value>c/d</Value></Tag>";
    let document = format!("\r\n<Tagging><TagSet>{tag}</TagSet></Tagging>");
    for (value, expected) in [(document.as_str(), "a%20b=c%2Fd"), (" \r\n", "")] {
        let put = form(&[("tagging", value)]).to_head(&request).unwrap();
        assert_eq!(put.headers()["x-amz-tagging"], expected);
    }
}

#[test]
fn the_key_is_needed() {
    assert_eq!(form(&[("Key", "a/b")]).key().unwrap().as_str(), "a/b");
    for fields in [&[][..], &[("key", "")]] {
        let error = form(fields).key().unwrap_err();
        assert_eq!(error.code(), Code::InvalidArgument);
        assert_eq!(error.field("ArgumentName"), Some("key"));
    }
    let twice = form(&[("x-amz-meta-a", "Ninja"), ("X-Amz-Meta-A", "Stallman")]);
    assert_eq!(twice.get("x-amz-meta-a"), Some("Ninja,Stallman"));
}

#[test]
fn only_a_post_to_a_bucket_is_a_form() {
    let accepts = |method: &str, target: &str, host: &str| {
        let request = Request::builder()
            .method(method)
            .uri(target)
            .header("host", host);
        is_form(&request.body(()).unwrap(), &Hosts::new(["s3.test"]))
    };
    assert!(accepts("POST", "/bkt", "s3.test"));
    assert!(accepts("POST", "/bkt/?v=1", "s3.test"));
    assert!(accepts("POST", "/", "bkt.s3.test:9000"));
    let unknown =
        Request::post("/bkt?invented").header("content-type", "Multipart/form-data; boundary=x");
    assert!(is_form(&unknown.body(()).unwrap(), &Hosts::default()));
    for (method, target) in [
        ("PUT", "/bkt"),
        ("POST", "/"),
        ("POST", "/bkt/key"),
        ("POST", "/bkt?delete"),
        ("POST", "/bkt?invented"),
    ] {
        assert!(!accepts(method, target, "s3.test"), "{method} {target}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// The network may cut a form anywhere.
    #[test]
    fn frames_of_any_length_give_the_same_file(
        cuts in proptest::collection::vec(1..70_000_usize, 1..6),
        length in prop_oneof![0..100_usize, 0..200_000_usize, 40_000..70_000_usize],
        fields in proptest::collection::btree_map("[a-z]{1,8}", "[ -~é\r\n-]{0,40}", 0..4),
    ) {
        prop_assume!(!fields.contains_key("file") && !fields.contains_key("tagging"));
        let fields: Vec<(&str, &str)> =
            fields.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let sent = body(BOUNDARY, &fields, "a", &tricky(length));
        let whole = read_whole(&sent);
        let cut = read(&sent, &cuts, LengthRange::default());
        prop_assert_eq!(&cut, &whole);
        if let Ok((form, file, _)) = whole {
            prop_assert!(file == tricky(length));
            for (name, value) in fields {
                prop_assert_eq!(form.get(name), Some(value));
            }
        }
    }

    #[test]
    fn reading_never_panics(text in "(--b|\r\n|[a-z:;=\" -]{0,12}|Content-Disposition: form-data; name=file){0,12}") {
        let content_type = ("content-type", "multipart/form-data; boundary=b");
        let length = text.len().to_string();
        let head = head("POST", "/bkt", &[content_type, ("content-length", &length)]);
        let mut reader = FormReader::new(&head).unwrap();
        if let Ok(Some((_, file))) = reader.push(text.as_bytes()) {
            let mut upload = Upload::for_form(&head, file).unwrap();
            let _ = upload.find_end(&mut Bytes::new());
        }
    }
}

const _: () = assert!(FORM_LEN_MAX < CELL_LEN as usize);
