use super::*;
use crate::error::Code;
use crate::testing::head;

const DAY: &str = "Fri, 24 May 2013 00:00:00 GMT";
const BEFORE: &str = "Thu, 23 May 2013 23:59:59 GMT";
const AFTER: &str = "Fri, 24 May 2013 00:00:01 GMT";
const NOW: &str = "Fri, 24 May 2013 00:01:00 GMT";
const FUTURE: &str = "Fri, 24 May 2013 00:01:01 GMT";

/// Evaluates the conditions for an object with the ETag `e`, written a fraction of a second after
/// [`DAY`].
fn judge(headers: &[(&str, &str)]) -> ReadOutcome {
    let modified = Timestamp::from_millis(Timestamp::from_http_date(DAY).unwrap().millis() + 700);
    let now = Timestamp::from_http_date(NOW).unwrap();
    ReadConditions::from_head(&head("GET", "/b/k", headers))
        .unwrap()
        .evaluate("e", modified, now)
}

#[test]
fn each_condition_alone() {
    use ReadOutcome::{Failed, NotModified, Proceed};
    for (name, value, outcome) in [
        ("if-match", "\"e\"", Proceed),
        ("if-match", "e", Proceed),
        ("if-match", "*", Proceed),
        ("if-match", "\"x\", \"e\"", Proceed),
        ("if-match", "\"x\"", Failed("If-Match")),
        ("if-none-match", "\"x\"", Proceed),
        ("if-none-match", "\"e\"", NotModified("If-None-Match")),
        ("if-none-match", "W/\"e\"", NotModified("If-None-Match")),
        ("if-none-match", "*", NotModified("If-None-Match")),
        ("if-modified-since", BEFORE, Proceed),
        ("if-modified-since", DAY, NotModified("If-Modified-Since")),
        ("if-modified-since", AFTER, NotModified("If-Modified-Since")),
        ("if-modified-since", NOW, NotModified("If-Modified-Since")),
        ("if-modified-since", FUTURE, Proceed),
        ("if-unmodified-since", BEFORE, Failed("If-Unmodified-Since")),
        ("if-unmodified-since", DAY, Proceed),
        ("if-unmodified-since", AFTER, Proceed),
        ("if-unmodified-since", FUTURE, Proceed),
    ] {
        assert_eq!(judge(&[(name, value)]), outcome, "{name}: {value}");
    }
    assert_eq!(judge(&[]), Proceed);
}

#[test]
fn a_passed_if_match_silences_if_unmodified_since() {
    let both = [("if-match", "\"e\""), ("if-unmodified-since", BEFORE)];
    assert_eq!(judge(&both), ReadOutcome::Proceed);
    let both = [("if-match", "\"x\""), ("if-unmodified-since", AFTER)];
    assert_eq!(judge(&both), ReadOutcome::Failed("If-Match"));
}

#[test]
fn if_none_match_silences_if_modified_since() {
    let both = [("if-none-match", "\"e\""), ("if-modified-since", BEFORE)];
    assert_eq!(judge(&both), ReadOutcome::NotModified("If-None-Match"));
    let both = [("if-none-match", "\"x\""), ("if-modified-since", AFTER)];
    assert_eq!(judge(&both), ReadOutcome::Proceed);
}

#[test]
fn a_failed_precondition_goes_before_not_modified() {
    let both = [("if-match", "\"x\""), ("if-none-match", "\"e\"")];
    assert_eq!(judge(&both), ReadOutcome::Failed("If-Match"));
}

#[test]
fn a_date_that_is_none_and_an_empty_tag_are_no_conditions() {
    for (name, value) in [
        ("if-modified-since", "yesterday"),
        ("if-match", ""),
        ("if-match", "\"\""),
    ] {
        assert_eq!(
            judge(&[(name, value)]),
            ReadOutcome::Proceed,
            "{name}: {value}"
        );
    }
}

#[test]
fn a_condition_given_twice_is_refused() {
    let head = head("GET", "/b/k", &[("if-match", "a"), ("if-match", "b")]);
    assert_eq!(
        ReadConditions::from_head(&head).unwrap_err().code(),
        Code::InvalidArgument
    );
}

#[test]
fn copy_sources_have_their_own_headers() {
    let head = head(
        "PUT",
        "/b/k",
        &[
            ("x-amz-copy-source-if-match", "\"x\""),
            ("if-match", "\"e\""),
        ],
    );
    let conditions = of_copy_source(&head).unwrap();
    assert_eq!(
        conditions.evaluate("e", Timestamp::from_millis(0), Timestamp::from_millis(0)),
        ReadOutcome::Failed("If-Match")
    );
}

#[test]
fn a_write_is_bound_to_any_or_to_named_objects() {
    let read = |name: &str, value: &str| {
        let head = head("PUT", "/b/k", &[(name, value)]);
        WriteConditions::from_head(&head).unwrap()
    };
    let one = |tag: &str| EtagMatch::OneOf(vec![tag.to_owned()]);
    for (value, tags) in [
        ("*", EtagMatch::Any),
        ("\"e\"", one("e")),
        ("badetag", one("badetag")),
    ] {
        let if_match = WriteConditions {
            if_match: Some(tags.clone()),
            if_none_match: None,
        };
        let if_none_match = WriteConditions {
            if_match: None,
            if_none_match: Some(tags),
        };
        assert!(!if_match.is_empty() && !if_none_match.is_empty());
        assert_eq!(read("if-match", value), if_match);
        assert_eq!(read("if-none-match", value), if_none_match);
    }
    assert!(WriteConditions::default().is_empty());
}

#[test]
fn deletions_are_bound_to_time_and_size_too() {
    let read =
        |headers: &[(&str, &str)]| DeleteConditions::from_head(&head("DELETE", "/b/k", headers));
    assert!(read(&[]).unwrap().is_empty());
    let conditions = read(&[
        ("if-match", "\"e\""),
        (
            "x-amz-if-match-last-modified-time",
            "Thu, 01 Jan 1970 00:00:05 GMT",
        ),
        ("x-amz-if-match-size", "0"),
    ])
    .unwrap();
    assert_eq!(
        conditions.etags.if_match,
        Some(EtagMatch::OneOf(vec!["e".into()]))
    );
    assert_eq!(conditions.modified, Some(Timestamp::from_millis(5_000)));
    assert_eq!(conditions.size, Some(0));
    assert!(!conditions.is_empty());
    for (name, value) in [
        ("x-amz-if-match-last-modified-time", "yesterday"),
        ("x-amz-if-match-last-modified-time", ""),
        ("x-amz-if-match-size", "-1"),
        ("x-amz-if-match-size", "+1"),
        ("x-amz-if-match-size", ""),
    ] {
        let refused = read(&[(name, value)]).unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument, "{name}: {value}");
        assert_eq!(refused.field("ArgumentName"), Some(name));
    }
}

#[test]
fn a_range_goes_with_other_bytes_of_the_same_object_only() {
    for (value, holds) in [
        ("\"e\"", true),
        ("e", true),
        ("\"x\"", false),
        ("W/\"e\"", false),
        ("*", false),
        (DAY, false),
    ] {
        let head = head("GET", "/b/k", &[("if-range", value)]);
        let known = Option::<IfRange>::from_head(&head).unwrap().unwrap();
        assert_eq!(known.holds("e"), holds, "{value}");
    }
}
