use super::*;
use crate::testing::head;

fn resolved(method: &str, target: &str) -> Result<(TagOp, String), (Code, String)> {
    let head = head(method, target, &[(ACCOUNT, "000000000002")]);
    match resolve(&head) {
        Ok((op, bucket)) => Ok((op, bucket.as_str().to_owned())),
        Err(refused) => Err((refused.code(), refused.message().to_owned())),
    }
}

#[test]
fn a_path_names_the_bucket_by_its_arn() {
    for arn in [
        "arn%3Aaws%3As3%3A%3A%3Aphotos",
        "arn:aws:s3:::photos",
        "arn:aws-cn:s3:::photos",
    ] {
        for (method, op) in [
            ("GET", TagOp::List),
            ("POST", TagOp::Tag),
            ("DELETE", TagOp::Untag),
        ] {
            let target = format!("/v20180820/tags/{arn}");
            assert_eq!(resolved(method, &target), Ok((op, "photos".to_owned())));
        }
    }
}

#[test]
fn other_operations_and_resources_are_refused_by_name() {
    for (method, path, code, named) in [
        ("GET", "jobs", Code::NotImplemented, "ListJobs"),
        ("GET", "jobs/1", Code::NotImplemented, "DescribeJob"),
        (
            "PUT",
            "accesspoint/a",
            Code::NotImplemented,
            "CreateAccessPoint",
        ),
        (
            "GET",
            "accessgrantsinstance/grant/1",
            Code::NotImplemented,
            "GetAccessGrant",
        ),
        (
            "GET",
            "mrap/instances/a/b/policy",
            Code::NotImplemented,
            "GetMultiRegionAccessPointPolicy",
        ),
        (
            "GET",
            "tags/arn:aws:s3:us-east-1:000000000002:storage-lens-group/a",
            Code::NotImplemented,
            "other than buckets",
        ),
        ("GET", "tags/photos", Code::InvalidRequest, "ARN"),
        (
            "GET",
            "tags/arn:aws:s3:::photos/a",
            Code::InvalidBucketName,
            "",
        ),
        (
            "PATCH",
            "jobs",
            Code::MethodNotAllowed,
            "PATCH /v20180820/jobs",
        ),
        ("GET", "nothing", Code::MethodNotAllowed, "nothing"),
    ] {
        let (refused, message) = resolved(method, &format!("/v20180820/{path}")).unwrap_err();
        assert_eq!(refused, code, "{method} {path}");
        assert!(message.contains(named), "{method} {path}: {message}");
    }
}

#[test]
fn every_row_of_the_table_is_found_by_its_own_path() {
    for (method, pattern, operation) in TABLE {
        let path = pattern.replace('*', "x").replace('+', "x/y");
        let found = name(method, &format!("{VERSION}{path}"));
        assert_eq!(found, Some(*operation), "{method} {pattern}");
    }
}

#[test]
fn only_requests_with_an_account_belong_to_s3_control() {
    let request = |path: &str| Request::get(path.to_owned());
    let tags = "/v20180820/tags/arn:aws:s3:::photos";
    let asked = |request: http::request::Builder| is_asked(&request.body(()).unwrap());
    assert!(asked(request(tags).header(ACCOUNT, "000000000002")));
    assert!(!asked(request(tags)), "an object of the bucket v20180820");
    assert!(!asked(request("/photos/a").header(ACCOUNT, "000000000002")));
}

#[test]
fn tags_are_read_and_written_as_aws_does() {
    let document = "<TagResourceRequest xmlns=\"http://awss3control.amazonaws.com/doc/2018-08-20/\"><Tags><Tag>\
                    <Key>team</Key><Value>a &amp; b</Value></Tag></Tags></TagResourceRequest>";
    let refused = new_tags(document.as_bytes()).unwrap_err();
    assert_eq!(refused.code(), Code::InvalidTag);
    let tags = new_tags(document.replace(" &amp; ", "-").as_bytes()).unwrap();
    let listed = listed(&tags);
    let text = std::str::from_utf8(listed.body()).unwrap();
    let expected =
        "<Tags><Tag><Key>team</Key><Value>a-b</Value></Tag></Tags></ListTagsForResourceResult>";
    assert!(text.ends_with(expected), "{text}");
    let target = "/v20180820/tags/arn:aws:s3:::photos?tagKeys=a%20b&tagKeys=c";
    assert_eq!(
        removed_keys(&head("DELETE", target, &[])).unwrap(),
        ["a b", "c"]
    );
    let nothing = head("DELETE", "/v20180820/tags/arn:aws:s3:::photos", &[]);
    assert!(
        removed_keys(&nothing)
            .unwrap_err()
            .message()
            .contains("tagKeys")
    );
}

#[test]
fn an_error_is_inside_of_another_element() {
    let context = Context {
        request_id: "id",
        host_id: None,
    };
    let response = refused(&S3Error::new(Code::NoSuchBucket), &context);
    assert_eq!(response.status(), 404);
    let text = std::str::from_utf8(response.body()).unwrap();
    assert!(text.contains("<ErrorResponse "), "{text}");
    assert!(text.contains("><Error><Code>NoSuchBucket</Code>"), "{text}");
}
