use proptest::prelude::*;

use super::*;
use crate::testing::head;

/// 2026-12-22T16:25:03Z
const TIME: Timestamp = Timestamp::from_millis(1_797_956_703_000);

fn ask(op: Op, method: &str, target: &str, value: &str) -> Result<Option<Timestamp>, S3Error> {
    let headers: &[(&str, &str)] = match value {
        "" => &[],
        value => &[(AS_OF, value)],
    };
    requested(&head(method, target, headers), op, TIME)
}

fn refusal(op: Op, method: &str, target: &str, value: &str) -> Code {
    ask(op, method, target, value).unwrap_err().code()
}

#[test]
fn all_formats_mean_the_same_time() {
    for text in [
        "2026-12-22T16:25:03Z",
        " 2026-12-22T17:25:03+01:00 ",
        "Tue, 22 Dec 2026 16:25:03 GMT",
        "1797956703",
        "1797956703.999",
        "1797956703999",
    ] {
        let time = parse(text).unwrap();
        assert_eq!(time.millis(), TIME.millis() + 999, "{text}");
    }
    for text in [
        "2026-12-22T16:25:03.000Z",
        "1797956703.000",
        "1797956703000",
    ] {
        assert_eq!(parse(text).unwrap(), TIME, "{text}");
    }
    assert_eq!(parse("0").unwrap().millis(), 999);
    assert_eq!(parse("1.5").unwrap().millis(), 1_500);
    assert_eq!(parse("1.123456789").unwrap().millis(), 1_123);
    assert_eq!(parse("100000000000").unwrap().millis(), 100_000_000_000);
}

#[test]
fn invalid_times_are_refused() {
    for text in [
        "",
        "yesterday",
        "-1",
        "+1",
        "1.",
        ".5",
        "1.5.5",
        "100000000000.5",
        "99999999999999999999",
        "2026-12-22",
        "2026-12-22T16:25:03",
    ] {
        let refused = parse(text).unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument, "{text}");
        assert_eq!(refused.field("ArgumentName"), Some(AS_OF));
    }
}

#[test]
fn the_time_is_in_a_header_or_in_the_query() {
    let time = "2026-12-22T16:25:03Z";
    // The read waits for the end of the present second.
    let end = Timestamp::from_millis(TIME.millis() + 999);
    assert_eq!(ask(Op::GetObject, "GET", "/b/k", "").unwrap(), None);
    assert_eq!(ask(Op::GetObject, "GET", "/b/k", time).unwrap(), Some(end));
    for target in [
        "/b/k?x-cairn-as-of=2026-12-22T16:25:03Z",
        "/b/k?X-Cairn-As-Of=2026-12-22T17:25:03%2B01:00",
        "/b/k?x-cairn-as-of=2026-12-22T17:25:03+01:00",
    ] {
        let got = ask(Op::HeadObject, "HEAD", target, "").unwrap();
        assert_eq!(got, Some(end), "{target}");
    }
    let both = "/b?x-cairn-as-of=2026-12-22T16:25:03Z";
    assert_eq!(ask(Op::ListObjects, "GET", both, time).unwrap(), Some(end));
    assert_eq!(
        refusal(Op::ListObjects, "GET", both, "1"),
        Code::InvalidArgument
    );
    let twice = "/b?x-cairn-as-of=1&X-Cairn-As-Of=2";
    assert_eq!(
        refusal(Op::ListObjects, "GET", twice, ""),
        Code::InvalidArgument
    );
}

#[test]
fn the_future_is_refused_with_the_time_of_the_server() {
    let later = ask(Op::GetObject, "GET", "/b/k", "2026-12-22T16:25:05.001Z");
    let refused = later.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert_eq!(
        refused.field("ServerTime"),
        Some("2026-12-22T16:25:03.000Z")
    );
}

#[test]
fn only_reads_of_objects_and_their_listings_accept_a_time() {
    for op in Op::all() {
        let accepts = [
            Op::GetObject,
            Op::HeadObject,
            Op::GetObjectAttributes,
            Op::ListObjects,
            Op::ListObjectsV2,
        ];
        let asked = ask(op, op.method(), "/b/k", "1");
        if accepts.contains(&op) {
            assert!(asked.is_ok(), "{op:?}")
        } else {
            assert_eq!(asked.unwrap_err().code(), Code::InvalidRequest, "{op:?}")
        }
    }
    assert_eq!(
        refusal(Op::GetObject, "GET", "/b/k?versionId=v", "1"),
        Code::InvalidRequest
    );
}

#[test]
fn a_misspelt_name_is_refused() {
    let misspelt = head("GET", "/b/k", &[("x-cairn-asof", "1")]);
    let refused = requested(&misspelt, Op::GetObject, TIME).unwrap_err();
    assert_eq!(refused.code(), Code::NotImplemented);
    assert_eq!(refused.field("Header"), Some("x-cairn-asof"));
    assert_eq!(
        refusal(Op::PutObject, "PUT", "/b/k?x-cairn-as_of=1", ""),
        Code::NotImplemented
    );
}

proptest! {
    #[test]
    fn parsing_never_panics(text: String) {
        let _ = parse(&text);
    }

    #[test]
    fn milliseconds_come_back(millis in MILLIS_FROM..=253_402_300_799_999) {
        let time = Timestamp::from_millis(millis);
        prop_assert_eq!(parse(&millis.to_string()).unwrap(), time);
        prop_assert_eq!(parse(&time.to_iso8601()).unwrap(), time);
    }
}
