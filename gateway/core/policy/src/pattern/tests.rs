use std::borrow::Cow;

use super::*;
use crate::keys::Plain;

struct Named(Option<&'static str>);

impl Context for Named {
    fn value(&self, key: &Key, index: usize) -> Option<Cow<'_, str>> {
        let is_name = index == 0 && *key == Key::Plain(Plain::UserName);
        self.0.filter(|_| is_name).map(Cow::Borrowed)
    }
}

const FULL: Syntax = Syntax {
    wildcards: true,
    variables: true,
    any_case: false,
};

fn matched(pattern: &str, text: &str, name: Option<&'static str>) -> Match {
    let pattern = Pattern::parse(pattern, FULL).unwrap();
    pattern.matches(text.as_bytes(), &Named(name))
}

#[test]
fn wildcards_match_any_text_and_single_characters() {
    for (pattern, text, expected) in [
        ("", "", true),
        ("", "a", false),
        ("*", "", true),
        ("*", "a/b", true),
        ("a*", "abc", true),
        ("a*", "ba", false),
        ("*a", "aba", true),
        ("a*a", "a", false),
        ("a*b*c", "a1b2c", true),
        ("a*b*c", "acb", false),
        ("*ab*ab*", "abab", true),
        ("*ab*ab*", "abaab", true),
        ("*ab*ab*", "aba", false),
        ("a?c", "abc", true),
        ("a?c", "aéc", true),
        ("a??c", "aéc", false),
        ("?", "", false),
        ("*?", "é", true),
        ("*?é", "éé", true),
        ("?*?", "é", false),
        ("*a?c*", "aabcab", true),
        ("*?b*", "bb", true),
        ("*?b*", "b", false),
        ("a[b]", "ab", false),
        (r"a\*", "a*", false),
    ] {
        let found = matched(pattern, text, None) == Match::Yes;
        assert_eq!(found, expected, "{pattern} {text}");
    }
}

#[test]
fn the_value_of_a_variable_is_plain_text() {
    for (pattern, text, name, expected) in [
        (
            "home/${aws:username}/*",
            "home/ann/x",
            Some("ann"),
            Match::Yes,
        ),
        (
            "home/${aws:username}/*",
            "home/bob/x",
            Some("ann"),
            Match::No,
        ),
        ("home/${aws:username}/*", "home/bob/x", Some("*"), Match::No),
        ("home/${aws:username}/*", "home/*/x", Some("*"), Match::Yes),
        ("*${aws:username}", "is ann", Some("ann"), Match::Yes),
        ("*${aws:username}*", "x ann y", Some("ann"), Match::Yes),
        ("home/${aws:username}/*", "home//x", None, Match::Unresolved),
        ("${AWS:UserName, 'a}b'}", "a}b", None, Match::Yes),
        ("${aws:username, ''}", "", None, Match::Yes),
        ("${*}${?}${$}{x}$", "*?${x}$", None, Match::Yes),
        ("${*}", "a", None, Match::No),
    ] {
        assert_eq!(matched(pattern, text, name), expected, "{pattern} {text}");
    }
}

#[test]
fn variables_and_wildcards_can_be_plain_text() {
    let syntax = |any_case| Syntax {
        wildcards: false,
        variables: false,
        any_case,
    };
    let exact = Pattern::parse("${aws:username}*", syntax(false)).unwrap();
    assert!(exact.matches_plain(b"${aws:username}*") && exact.is_fixed());
    assert!(!exact.matches_plain(b"${AWS:username}*"));
    let any_case = Pattern::parse("${aws:username}*", syntax(true)).unwrap();
    assert!(any_case.matches_plain(b"${AWS:username}*"));
}

#[test]
fn broken_variables_are_refused() {
    for (pattern, reason) in [
        ("${aws:username", "without an end"),
        ("${aws:username, 'a}", "without an end"),
        ("${aws:username, a}", "without single quotes"),
        ("${aws:nobody}", "not a known condition key"),
        ("${aws:TagKeys}", "several values"),
        ("${aws:SourceVpc}", "virtual private clouds"),
    ] {
        let fault = Pattern::parse(pattern, FULL).unwrap_err();
        assert!(fault.contains(reason), "{pattern}: {fault}");
    }
    assert!(Pattern::parse(&"${aws:userid}".repeat(8), FULL).is_ok());
    assert!(Pattern::parse(&"${aws:userid}".repeat(9), FULL).is_err());
}

/// Trying every way to match the wildcards would not end.
#[test]
fn many_wildcards_are_matched_quickly() {
    let text = "a".repeat(1024);
    for (pattern, expected) in [
        ("a*".repeat(500) + "b", Match::No),
        ("*?a".repeat(500) + "b*", Match::No),
        ("*?a".repeat(500), Match::Yes),
        (format!("*{}b*", "?a".repeat(500)), Match::No),
        (format!("*{}?*", "a?".repeat(500)), Match::Yes),
    ] {
        assert_eq!(matched(&pattern, &text, None), expected, "{pattern}");
    }
}

/// Runs of more than 64 bytes are searched with several words.
#[test]
fn long_runs_are_found_in_the_middle() {
    for length in [1, 30, 63, 64, 65, 130] {
        let run = format!("?{}é?", "b".repeat(length));
        let pattern = format!("*{run}*{run}*c");
        let found = run.replace('?', "ü");
        let text = |end: &str| format!("éb{found}bb{found}b{end}");
        assert_eq!(matched(&pattern, &text("c"), None), Match::Yes, "{length}");
        assert_eq!(matched(&pattern, &text("d"), None), Match::No, "{length}");
        let once = format!("éb{found}bbc");
        assert_eq!(matched(&pattern, &once, None), Match::No, "{length}");
    }
}

#[test]
fn a_pattern_reaches_the_bucket_or_its_objects() {
    for (pattern, expected) in [
        ("photos", true),
        ("photos/*", true),
        ("photos/a", true),
        ("*", true),
        ("*/*", true),
        ("pho*", true),
        ("ph?tos/x", true),
        ("p*s/x", true),
        ("p*/x/y", true),
        ("${aws:username}/x", true),
        ("photo", false),
        ("photos2", false),
        ("photos2/*", false),
        ("?photos", false),
        ("x*", false),
        ("", false),
    ] {
        let parsed = Pattern::parse(pattern, FULL).unwrap();
        assert_eq!(parsed.reaches("photos"), expected, "{pattern}");
    }
}
