use proptest::prelude::*;

use super::*;
use crate::error::Code;
use crate::testing;

const XMLNS: &str = "xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\"";

fn body(response: &Response) -> String {
    let text = String::from_utf8(response.body().to_vec()).unwrap();
    let (declaration, rest) = text.split_once('\n').unwrap();
    assert_eq!(declaration, "<?xml version=\"1.0\" encoding=\"UTF-8\"?>");
    rest.to_owned()
}

fn unchanged(op: Op, document: &str) -> Result<(), Code> {
    check_unchanged(op, document.as_bytes()).map_err(|error| error.code())
}

#[test]
fn documents_of_an_unconfigured_bucket() {
    for (response, expected) in [
        (
            empty("VersioningConfiguration"),
            format!("<VersioningConfiguration {XMLNS}/>"),
        ),
        (
            empty_list("ListMetricsConfigurationsResult"),
            format!(
                "<ListMetricsConfigurationsResult {XMLNS}><IsTruncated>false</IsTruncated>\
                 </ListMetricsConfigurationsResult>"
            ),
        ),
        (
            request_payment(),
            format!(
                "<RequestPaymentConfiguration {XMLNS}><Payer>BucketOwner</Payer>\
                 </RequestPaymentConfiguration>"
            ),
        ),
        (
            policy_status(false),
            format!("<PolicyStatus {XMLNS}><IsPublic>false</IsPublic></PolicyStatus>"),
        ),
    ] {
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers()["content-type"], "application/xml");
        assert_eq!(body(&response), expected);
    }
    assert_eq!(removed().status(), 204);
    let nothing = stored();
    assert_eq!((nothing.status().as_u16(), nothing.body().len()), (200, 0));
}

#[test]
fn the_existing_state_may_be_put() {
    let document = "<RequestPaymentConfiguration xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">\
                    <Payer>BucketOwner</Payer></RequestPaymentConfiguration>";
    assert_eq!(unchanged(Op::PutBucketRequestPayment, document), Ok(()));
}

#[test]
fn settings_with_an_effect_are_not_implemented() {
    for (op, document) in [
        (
            Op::PutBucketRequestPayment,
            "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>",
        ),
        (Op::PutBucketAccelerateConfiguration, ""),
    ] {
        let refused = unchanged(op, document);
        assert_eq!(refused, Err(Code::NotImplemented), "{}", op.name());
    }
}

#[test]
fn invalid_documents_are_refused() {
    for (op, document) in [
        (
            Op::PutBucketRequestPayment,
            "<RequestPaymentConfiguration><Payer>Nobody</Payer></RequestPaymentConfiguration>",
        ),
        (Op::PutBucketRequestPayment, ""),
        (Op::PutBucketRequestPayment, "<Payment></Payment>"),
    ] {
        let refused = unchanged(op, document);
        assert_eq!(refused, Err(Code::MalformedXML), "{} {document}", op.name());
    }
}

#[test]
fn a_version_must_have_a_name() {
    let asked = |target: &str| version_id(&testing::head("GET", target, &[]));
    assert_eq!(asked("/bkt/k?acl").unwrap(), None);
    assert_eq!(
        asked("/bkt/k?acl&versionId=v").unwrap(),
        Some("v".to_owned())
    );
    let refused = asked("/bkt/k?acl&versionId=").unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
}

proptest! {
    #[test]
    fn documents_never_panic(text in "(</?(Payer|RequestPaymentConfiguration)/?>|[a-z]){0,8}") {
        let _ = unchanged(Op::PutBucketRequestPayment, &text);
    }
}
