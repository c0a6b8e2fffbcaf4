//! Documents that are refused, and how files may be written.

use cairn_policy::{Place, Policy};

const BUCKET: Place<'_> = Place::Bucket("photos");

/// A policy for the place with one element of its statement replaced or added.
fn with(place: Place<'_>, element: &str) -> String {
    let mut elements = vec![r#""Effect":"Allow""#];
    match place {
        Place::Trust => elements.extend([r#""Principal":"*""#, r#""Action":"sts:AssumeRole""#]),
        Place::Bucket(_) => elements.extend([
            r#""Principal":"*""#,
            r#""Action":"s3:*""#,
            r#""Resource":"arn:aws:s3:::photos/*""#,
        ]),
        Place::Identity | Place::Session => {
            elements.extend([r#""Action":"s3:*""#, r#""Resource":"*""#]);
        }
    }
    let name = element.split(':').next().unwrap();
    elements.retain(|other| !other.starts_with(name));
    elements.push(element);
    let statement = elements.join(",");
    format!(r#"{{"Version":"2012-10-17","Statement":[{{{statement}}}]}}"#)
}

fn fault(text: &str, place: Place<'_>) -> (&'static str, String) {
    match Policy::parse(text, place) {
        Ok(_) => panic!("accepted: {text}"),
        Err(fault) => (fault.code(), fault.to_string()),
    }
}

#[test]
fn broken_json_is_refused_with_line_and_column() {
    for (text, message) in [
        ("", "The policy is empty."),
        (" \r\n", "The policy is empty."),
        (
            "{",
            "The policy is not valid JSON: EOF while parsing an object at line 1 column 1.",
        ),
        (
            "{\n  \"Version\": \"2012-10-17\"\n  \"Statement\": []\n}",
            "The policy is not valid JSON: expected `,` or `}` at line 3 column 3.",
        ),
        (
            "{\"Statement\": [],\n \"Statement\": []}",
            "The policy is not valid JSON: \"Statement\" occurs twice at line 2 column 12.",
        ),
        ("[]", "The policy must be an object, not a list."),
        ("{}", "The policy lacks the element Statement."),
        (r#"{"Statement":[]}"#, "Statement is an empty list."),
        (
            r#"{"Statement":"x"}"#,
            "Statement must be an object, not \"x\".",
        ),
        (
            r#"{"Version":"2012-10-18"}"#,
            "Version must be \"2012-10-17\" or \"2008-10-17\", not \"2012-10-18\".",
        ),
        (r#"{"Version":2012}"#, "Version must be text, not 2012."),
        (
            r#"{"statement":[]}"#,
            "The policy has the unknown element \"statement\", which is written \"Statement\".",
        ),
    ] {
        assert_eq!(
            fault(text, BUCKET),
            ("MalformedPolicy", message.to_owned()),
            "{text}"
        );
        assert_eq!(fault(text, Place::Identity).0, "MalformedPolicyDocument");
    }
}

#[test]
fn elements_are_refused_with_their_path() {
    for (place, element, message) in [
        (
            BUCKET,
            r#""Efect":"Deny""#,
            "Statement[0] has the unknown element \"Efect\".",
        ),
        (
            BUCKET,
            r#""Effect":"allow""#,
            "Statement[0].Effect must be \"Allow\" or \"Deny\", not \"allow\".",
        ),
        (
            BUCKET,
            r#""Sid":1"#,
            "Statement[0].Sid must be text, not 1.",
        ),
        (
            Place::Identity,
            r#""Sid":"a b""#,
            "Statement[0].Sid may have only letters and digits, not \"a b\".",
        ),
    ] {
        assert_eq!(fault(&with(place, element), place).1, message);
    }
}

#[test]
fn actions_are_refused_with_their_path() {
    for (place, element, message) in [
        (
            BUCKET,
            r#""NotAction":"s3:*""#,
            "Statement[0] has both Action and NotAction.",
        ),
        (
            BUCKET,
            r#""Action":[]"#,
            "Statement[0].Action is an empty list.",
        ),
        (
            BUCKET,
            r#""Action":["s3:*","GetObject"]"#,
            "Statement[0].Action[1] must be * or an action like s3:GetObject, not \"GetObject\".",
        ),
        (
            Place::Identity,
            r#""Action":"s4:GetObject""#,
            "Statement[0].Action names the service \"s4\"; known are s3, iam, sts, kms and cairn.",
        ),
        (
            BUCKET,
            r#""Action":"ec2:RunInstances""#,
            "Statement[0].Action names the service \"ec2\"; known are s3, iam, sts, kms and cairn.",
        ),
        (
            BUCKET,
            r#""Action":"iam:GetUser""#,
            "Statement[0].Action must be an action of s3, not \"iam:GetUser\".",
        ),
        (
            Place::Trust,
            r#""Action":"s3:GetObject""#,
            "Statement[0].Action must be an action of sts, not \"s3:GetObject\".",
        ),
        (
            Place::Trust,
            r#""Resource":"*""#,
            "Statement[0] names a resource, which a trust policy cannot do.",
        ),
    ] {
        assert_eq!(fault(&with(place, element), place).1, message);
    }
}

#[test]
fn principals_are_refused_with_their_path() {
    for (place, element, message) in [
        (
            Place::Identity,
            r#""Principal":"*""#,
            "Statement[0] names a principal, which only policies of buckets and roles can do.",
        ),
        (
            BUCKET,
            r#""Principal":{}"#,
            "Statement[0].Principal names nobody.",
        ),
        (
            BUCKET,
            r#""Principal":"111122223333""#,
            "Statement[0].Principal must be an object, not \"111122223333\".",
        ),
        (
            BUCKET,
            r#""Principal":{"AWS":"1234"}"#,
            "Statement[0].Principal.AWS must be *, an account number with 12 digits or the ARN of \
             an identity, not \"1234\".",
        ),
    ] {
        assert_eq!(fault(&with(place, element), place).1, message);
    }
}

#[test]
fn resources_are_refused_with_their_path() {
    for (place, resource, message) in [
        (
            BUCKET,
            "arn:aws:s3:::other/*",
            "must be in the bucket photos, which \"arn:aws:s3:::other/*\" is not",
        ),
        (
            BUCKET,
            "photos/*",
            "must be * or an ARN like arn:aws:s3:::bucket/*, not \"photos/*\"",
        ),
        (
            Place::Identity,
            "arn:aws:s3:us-east-1:111122223333:accesspoint/a",
            "must have no region and no account, like arn:aws:s3:::bucket",
        ),
        (
            Place::Identity,
            "arn:aws:iam::1:user/a",
            "must have an account number with 12 digits, not \"1\"",
        ),
        (
            Place::Session,
            "arn:aws:s3:::photos/${aws:username",
            "has a variable without an end: \"${aws:username\"",
        ),
        (
            Place::Session,
            "arn:aws:s3:::photos/${aws:SourceVpc}",
            "uses the variable \"aws:SourceVpc\", which belongs to virtual private clouds, which \
             Cairn does not have",
        ),
    ] {
        let element = format!(r#""Resource":"{resource}""#);
        let message = format!("Statement[0].Resource {message}.");
        assert_eq!(fault(&with(place, &element), place).1, message);
    }
}

#[test]
fn conditions_are_refused_with_their_path() {
    for (condition, message) in [
        (
            r#"{"StringIs":{}}"#,
            " has the unknown operator \"StringIs\"",
        ),
        (
            r#"{"NullIfExists":{}}"#,
            " has the unknown operator \"NullIfExists\"",
        ),
        (
            r#"{"ForSomeValues:Bool":{}}"#,
            " has the unknown operator \"ForSomeValues:Bool\"",
        ),
        (
            r#"{"Bool":{"aws:Secure":"true"}}"#,
            ".Bool uses the key \"aws:Secure\", which is not a known condition key",
        ),
        (
            r#"{"StringEquals":{"aws:PrincipalOrgID":"o-1"}}"#,
            ".StringEquals uses the key \"aws:PrincipalOrgID\", which belongs to organizations, \
             which Cairn does not have",
        ),
        (
            r#"{"Bool":{"aws:SecureTransport":[]}}"#,
            ".Bool.aws:SecureTransport is an empty list",
        ),
        (
            r#"{"Bool":{"aws:SecureTransport":["true","yes"]}}"#,
            ".Bool.aws:SecureTransport[1] must be true or false, not \"yes\"",
        ),
        (
            r#"{"NumericEquals":{"s3:max-keys":"1e3"}}"#,
            ".NumericEquals.s3:max-keys must be a number, not \"1e3\"",
        ),
        (
            r#"{"DateLessThan":{"aws:CurrentTime":"tomorrow"}}"#,
            ".DateLessThan.aws:CurrentTime must be a time like 2030-01-31T12:00:00Z or seconds \
             since 1970, not \"tomorrow\"",
        ),
        (
            r#"{"IpAddress":{"aws:SourceIp":"10.0.0.0/40"}}"#,
            ".IpAddress.aws:SourceIp must be an address or a range like 203.0.113.0/24, not \
             \"10.0.0.0/40\"",
        ),
        (
            r#"{"BinaryEquals":{"aws:userid":"?"}}"#,
            ".BinaryEquals.aws:userid must be Base64, not \"?\"",
        ),
        (
            r#"{"ArnLike":{"aws:SourceArn":"photos"}}"#,
            ".ArnLike.aws:SourceArn must be an ARN with six parts, like arn:aws:s3:::bucket, not \
             \"photos\"",
        ),
        (
            r#"{"StringEquals":{"s3:prefix":{}}}"#,
            ".StringEquals.s3:prefix must be text, a number or a boolean, not an object",
        ),
    ] {
        let element = format!(r#""Condition":{condition}"#);
        let message = format!("Statement[0].Condition{message}.");
        assert_eq!(fault(&with(BUCKET, &element), BUCKET).1, message);
    }
}

#[test]
fn statements_that_would_do_something_else_are_refused() {
    let not_principal = |effect: &str, names: &str| {
        format!(
            r#"{{"Statement":{{"Effect":"{effect}","NotPrincipal":{names},"Action":"s3:*","Resource":"*"}}}}"#
        )
    };
    let everyone = not_principal("Allow", r#"{"AWS":"111122223333"}"#);
    assert_eq!(
        fault(&everyone, BUCKET).1,
        "Statement allows something to everyone except for NotPrincipal; use Principal."
    );
    assert_eq!(
        fault(&not_principal("Deny", r#""*""#), BUCKET).1,
        "Statement.NotPrincipal names everyone, so the statement would have no effect."
    );
    let statement = r#"{"Sid":"A","Effect":"Allow","Action":"*","Resource":"*"}"#;
    let twins = format!(r#"{{"Statement":[{statement},{statement}]}}"#);
    let message = "Statement[1] has the same Sid as another statement.";
    assert_eq!(fault(&twins, Place::Identity).1, message);
}

#[test]
fn each_place_has_its_limit() {
    for (place, max, code, message) in [
        (
            BUCKET,
            20_480,
            "MalformedPolicy",
            "The policy has 20481 bytes, and 20480 are allowed.",
        ),
        (
            Place::Identity,
            10_240,
            "LimitExceeded",
            "The policy has 10241 characters without blanks, and 10240 are allowed.",
        ),
        (
            Place::Session,
            2_048,
            "PackedPolicyTooLarge",
            "The policy has 2049 characters without blanks, and 2048 are allowed.",
        ),
        (
            Place::Trust,
            2_048,
            "LimitExceeded",
            "The policy has 2049 characters without blanks, and 2048 are allowed.",
        ),
    ] {
        let plain = with(place, r#""Sid":"""#);
        let padded = |size: usize| {
            let sid = "a".repeat(size - plain.len());
            with(place, &format!(r#""Sid":"{sid}""#))
        };
        assert!(Policy::parse(&padded(max), place).is_ok());
        assert_eq!(fault(&padded(max + 1), place), (code, message.to_owned()));
        let blanks = " ".repeat(100);
        let is_accepted = Policy::parse(&(padded(max) + &blanks), place).is_ok();
        assert_eq!(is_accepted, place != BUCKET);
    }
}

#[test]
fn a_mark_line_ends_and_blanks_of_editors_are_accepted() {
    let text = with(BUCKET, r#""Id":"x""#).replace(r#","Id":"x""#, "");
    for text in [
        format!("\u{feff}{text}"),
        text.replace(',', ",\r\n\t "),
        format!("\r\n {text} \n\n"),
    ] {
        assert!(Policy::parse(&text, BUCKET).is_ok(), "{text}");
    }
}
