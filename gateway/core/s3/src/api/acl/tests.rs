use cairn_policy::{Permission, RequestedGrant, RequestedGrantee};
use proptest::prelude::*;

use super::*;
use crate::testing;

const ALL: &str = "http://acs.amazonaws.com/groups/global/AllUsers";

fn headers(headers: &[(&str, &str)]) -> Result<Option<RequestedAcl>, Code> {
    let read = from_headers(&testing::head("PUT", "/bkt/k", headers));
    read.map_err(|error| error.code())
}

fn document(text: &str) -> Result<RequestedAcl, S3Error> {
    from_request(&testing::head("PUT", "/bkt?acl", &[]), text.as_bytes())
}

/// A document with one permission.
fn with(grantee: &str, permission: &str) -> String {
    format!(
        "\u{feff}<AccessControlPolicy xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">\r\n\
         <Owner><ID> alice </ID><DisplayName>A</DisplayName></Owner><AccessControlList>\
         <Grant>{grantee}<Permission> {permission}\r\n</Permission></Grant>\
         </AccessControlList></AccessControlPolicy>"
    )
}

fn account(id: &str) -> RequestedGrantee {
    RequestedGrantee::Named(Grantee::Account(id.to_owned()))
}

fn grants(acl: RequestedAcl) -> Vec<(RequestedGrantee, &'static str)> {
    let RequestedAcl::Explicit { grants, .. } = acl else {
        panic!("{acl:?}");
    };
    let pair = |grant: RequestedGrant| (grant.grantee, grant.permission.name());
    grants.into_iter().map(pair).collect()
}

#[test]
fn a_canned_list_is_found_in_any_letter_case() {
    assert_eq!(headers(&[("content-type", "a")]), Ok(None));
    for (name, canned) in [
        ("private", CannedAcl::Private),
        ("Public-Read", CannedAcl::PublicRead),
        (" log-delivery-write ", CannedAcl::LogDeliveryWrite),
    ] {
        let read = headers(&[("x-amz-acl", name)]);
        assert_eq!(read, Ok(Some(RequestedAcl::Canned(canned))), "{name}");
    }
    for (name, code) in [
        ("public-ready", Code::InvalidArgument),
        ("aws-exec-read", Code::NotImplemented),
    ] {
        assert_eq!(headers(&[("x-amz-acl", name)]), Err(code), "{name}");
    }
}

#[test]
fn headers_list_grantees_by_id_group_and_address() {
    let read = format!(" id=\"a,b\",uri=\"{ALL}\" , emailAddress=c@example.org,");
    let all = headers(&[
        ("x-amz-grant-full-control", "ID = d"),
        ("x-amz-grant-read", &read),
        ("x-amz-grant-write", ""),
    ]);
    let all = grants(all.unwrap().unwrap());
    let everyone = RequestedGrantee::Named(Grantee::AllUsers);
    let by_address = RequestedGrantee::Email("c@example.org".to_owned());
    assert_eq!(
        all,
        [
            (account("a,b"), "READ"),
            (everyone, "READ"),
            (by_address, "READ"),
            (account("d"), "FULL_CONTROL"),
        ]
    );
    assert_eq!(headers(&[("x-amz-grant-read", " ")]), Ok(None));
    for wrong in ["alice", "name=alice", "uri=http://example.org"] {
        let refused = headers(&[("x-amz-grant-read", wrong)]);
        assert_eq!(refused, Err(Code::InvalidArgument), "{wrong}");
    }
    let both = [("x-amz-acl", "private"), ("x-amz-grant-read", "id=a")];
    assert_eq!(headers(&both), Err(Code::InvalidRequest));
}

#[test]
fn a_document_names_the_owner_and_the_grantees() {
    let xsi = "xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\"";
    let group = format!("<Grantee {xsi} xsi:type=\"Group\"><URI>{ALL}</URI></Grantee>");
    let by_address = format!(
        "<Grantee {xsi} xsi:type=\"AmazonCustomerByEmail\"><EmailAddress>a@b</EmailAddress></Grantee>"
    );
    let by_id = "<Grantee><ID>bob</ID><DisplayName>B</DisplayName></Grantee>".to_owned();
    for (grantee, expected) in [
        (group, RequestedGrantee::Named(Grantee::AllUsers)),
        (by_address, RequestedGrantee::Email("a@b".to_owned())),
        (by_id, account("bob")),
    ] {
        let read = document(&with(&grantee, "READ_ACP")).unwrap();
        let RequestedAcl::Explicit { owner, .. } = &read else {
            panic!("{read:?}");
        };
        assert_eq!(owner.as_deref(), Some("alice"));
        assert_eq!(grants(read), [(expected, "READ_ACP")]);
    }
    let nothing =
        "<AccessControlPolicy><Owner><ID>a</ID></Owner><AccessControlList/></AccessControlPolicy>";
    assert_eq!(grants(document(nothing).unwrap()), []);
}

#[test]
fn an_invalid_document_is_refused_with_the_code_of_s3() {
    let id = "<Grantee><ID>bob</ID></Grantee>";
    for (text, code) in [
        ("<AccessControlPolicy".to_owned(), Code::MalformedACLError),
        ("<AccessControlPolicy/>".to_owned(), Code::MalformedACLError),
        (with(id, "EVERYTHING"), Code::MalformedACLError),
        (with("<Grantee/>", "READ"), Code::MalformedACLError),
        (
            with(id, "READ").replace("<ID> alice </ID>", ""),
            Code::MalformedACLError,
        ),
        (
            with("<Grantee xsi:type=\"Group\"><ID>bob</ID></Grantee>", "READ"),
            Code::MalformedACLError,
        ),
        (
            with("<Grantee><URI>http://example.org</URI></Grantee>", "READ"),
            Code::InvalidArgument,
        ),
    ] {
        assert_eq!(document(&text).unwrap_err().code(), code, "{text}");
    }
}

#[test]
fn a_request_has_one_list() {
    let request = |headers: &[(&str, &str)], document: &str| {
        let head = testing::head("PUT", "/bkt?acl", headers);
        from_request(&head, document.as_bytes()).map_err(|error| error.code())
    };
    assert_eq!(request(&[], ""), Err(Code::MissingSecurityHeader));
    let private = [("x-amz-acl", "private")];
    assert!(request(&private, "").is_ok());
    assert_eq!(request(&private, "<a/>"), Err(Code::UnexpectedContent));
}

#[test]
fn a_rendered_list_is_read_as_the_same() {
    let name = |id: &str| Owner {
        id: id.to_owned(),
        display_name: format!("{id} & Co."),
    };
    let grant = |grantee, permission| Grant {
        grantee,
        permission,
    };
    let acl = Acl {
        owner: "alice".to_owned(),
        grants: vec![
            grant(
                Grantee::Account("alice".to_owned()),
                Permission::FullControl,
            ),
            grant(Grantee::AllUsers, Permission::Read),
        ],
    };
    let response = render(&acl, name);
    let text = std::str::from_utf8(response.body()).unwrap();
    let xsi = "xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\"";
    let expected = format!(
        "<Owner><ID>alice</ID><DisplayName>alice &amp; Co.</DisplayName></Owner><AccessControlList>\
         <Grant><Grantee {xsi} xsi:type=\"Group\"><URI>{ALL}</URI></Grantee>\
         <Permission>READ</Permission></Grant>\
         <Grant><Grantee {xsi} xsi:type=\"CanonicalUser\"><ID>alice</ID>\
         <DisplayName>alice &amp; Co.</DisplayName></Grantee><Permission>FULL_CONTROL</Permission></Grant>\
         </AccessControlList></AccessControlPolicy>"
    );
    assert!(text.ends_with(&expected), "{text}");
    let read = grants(document(text).unwrap());
    let everyone = RequestedGrantee::Named(Grantee::AllUsers);
    assert_eq!(
        read,
        [(everyone, "READ"), (account("alice"), "FULL_CONTROL")]
    );
    let unnamed = |id: &str| Owner {
        display_name: String::new(),
        ..name(id)
    };
    let response = render(&acl, unnamed);
    let text = std::str::from_utf8(response.body()).unwrap();
    let order = [text.find("FULL_CONTROL"), text.find("READ")];
    assert!(order.is_sorted(), "as it was set: {text}");
}

proptest! {
    #[test]
    fn headers_and_documents_never_panic(value in "[ -~]{0,40}", text in "(</?(Owner|ID|AccessControlList|Grant|Grantee|URI)/?>|[a-z]){0,8}") {
        let _ = headers(&[("x-amz-grant-read", &value)]);
        let _ = document(&format!("<AccessControlPolicy>{text}</AccessControlPolicy>"));
    }
}
