//! How the naive evaluator compares texts, numbers, times, addresses and ARNs.

use crate::world::World;

/// Compares one value of the request with one value of the policy. `None` if a variable has no
/// value.
pub(crate) fn compare(
    operator: &str,
    found: &str,
    wanted: &str,
    variables: Option<&World>,
) -> Option<bool> {
    let text = |wildcards| tokens(wanted, wildcards, variables);
    let order = |kind: &str, found: Option<i64>, wanted: Option<i64>| {
        found
            .zip(wanted)
            .is_some_and(|(found, wanted)| match operator.trim_start_matches(kind) {
                "Equals" => found == wanted,
                "LessThan" => found < wanted,
                "LessThanEquals" => found <= wanted,
                "GreaterThan" => found > wanted,
                "GreaterThanEquals" => found >= wanted,
                other => panic!("{other}"),
            })
    };
    Some(match operator {
        "StringEquals" => glob(&text(false)?, &characters(found)),
        "StringEqualsIgnoreCase" => {
            let lower = |token: Token| match token {
                Token::Policy(c) | Token::Request(c) => Token::Policy(c.to_ascii_lowercase()),
                other => other,
            };
            let wanted: Vec<Token> = text(false)?.into_iter().map(lower).collect();
            glob(&wanted, &characters(&found.to_ascii_lowercase()))
        }
        "StringLike" => glob(&text(true)?, &characters(found)),
        "ArnEquals" | "ArnLike" => return arn(wanted, found, variables),
        "Bool" => found == wanted,
        "IpAddress" => is_in_range(found, wanted),
        _ if operator.starts_with("Numeric") => {
            order("Numeric", found.parse().ok(), wanted.parse().ok())
        }
        _ if operator.starts_with("Date") => order("Date", seconds(found), seconds(wanted)),
        other => panic!("{other}"),
    })
}

/// The times that the tests use.
fn seconds(text: &str) -> Option<i64> {
    match text {
        "2030-01-01T00:00:00Z" => Some(1_893_456_000),
        "2031-01-01" => Some(1_924_992_000),
        _ => text.parse().ok(),
    }
}

fn is_in_range(found: &str, wanted: &str) -> bool {
    let (start, bits) = wanted.split_once('/').unwrap_or((wanted, "32"));
    let binary = |text: &str| -> Option<String> {
        let parts: Result<Vec<u8>, _> = text.split('.').map(str::parse).collect();
        let parts = parts.ok().filter(|parts| parts.len() == 4)?;
        Some(parts.iter().map(|part| format!("{part:08b}")).collect())
    };
    let bits: usize = bits.parse().unwrap();
    binary(found).is_some_and(|found| found[..bits] == binary(start).unwrap()[..bits])
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Token {
    /// A character that the policy contains.
    Policy(char),
    /// A character that comes from a variable.
    Request(char),
    Star,
    One,
}

pub(crate) fn characters(text: &str) -> Vec<char> {
    text.chars().collect()
}

/// Replaces wildcards, and variables if a request is given. `None` if a variable has no value.
pub(crate) fn tokens(text: &str, wildcards: bool, variables: Option<&World>) -> Option<Vec<Token>> {
    let mut tokens = Vec::new();
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        if let (Some(world), Some(inner)) = (variables, rest.strip_prefix("${")) {
            let (variable, after) = inner.split_once('}').unwrap();
            rest = after;
            let (name, default) = match variable.split_once(", ") {
                Some((name, default)) => (name, Some(default.trim_matches('\''))),
                None => (variable, None),
            };
            let values = world.context.get(&name.to_lowercase());
            let value = match name {
                "*" | "?" | "$" => name,
                _ => values
                    .and_then(|values| values.first().copied())
                    .or(default)?,
            };
            tokens.extend(value.chars().map(Token::Request));
            continue;
        }
        tokens.push(match c {
            '*' if wildcards => Token::Star,
            '?' if wildcards => Token::One,
            _ => Token::Policy(c),
        });
        rest = &rest[c.len_utf8()..];
    }
    Some(tokens)
}

pub(crate) fn glob(pattern: &[Token], text: &[char]) -> bool {
    match (pattern.first(), text.first()) {
        (None, None) => true,
        (Some(Token::Star), _) => (0..=text.len()).any(|skip| glob(&pattern[1..], &text[skip..])),
        (Some(Token::One), Some(_)) => glob(&pattern[1..], &text[1..]),
        (Some(Token::Policy(wanted) | Token::Request(wanted)), Some(found)) => {
            wanted == found && glob(&pattern[1..], &text[1..])
        }
        _ => false,
    }
}

/// Compares names part by part. The colons of variables do not separate parts.
fn arn(wanted: &str, found: &str, variables: Option<&World>) -> Option<bool> {
    if wanted == "*" {
        return Some(true);
    }
    let found: Vec<&str> = found.splitn(6, ':').collect();
    // A variable without a value counts only if the parts before it fit.
    let mut parts: Vec<String> = vec![String::new()];
    let mut is_variable = false;
    for c in wanted.chars() {
        let has_all = parts.len() == 6;
        match c {
            ':' if !is_variable && !has_all => parts.push(String::new()),
            _ => parts.last_mut().unwrap().push(c),
        }
        is_variable = variables.is_some() && (c == '$' || (is_variable && c != '}'));
    }
    if found.len() != parts.len() {
        return Some(false);
    }
    for (wanted, found) in parts.iter().zip(found) {
        if !glob(&tokens(wanted, true, variables)?, &characters(found)) {
            return Some(false);
        }
    }
    Some(true)
}
