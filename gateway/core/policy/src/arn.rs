//! Amazon Resource Names: six parts with colons in between, of which the last one may contain more.

use crate::keys::Context;
use crate::pattern::{Match, Pattern, Syntax, variable_end};

const PARTS: usize = 6;

/// Splits a name into its parts. Colons inside of variables do not count if `variables` is set.
pub(crate) fn split(name: &str, variables: bool) -> Option<[&str; PARTS]> {
    let mut parts = [""; PARTS];
    let (last, leading) = parts.split_last_mut()?;
    let mut rest = name;
    for part in leading {
        let end = colon(rest, variables)?;
        *part = rest.get(..end)?;
        rest = rest.get(end + 1..)?;
    }
    *last = rest;
    Some(parts)
}

fn colon(text: &str, variables: bool) -> Option<usize> {
    let mut start = 0;
    loop {
        let rest = text.get(start..)?;
        let next = rest.find([':', '$'])?;
        if rest.get(next..)?.starts_with(':') {
            return Some(start + next);
        }
        let inner = rest.get(next..)?.strip_prefix("${").filter(|_| variables);
        start += next + 1 + inner.and_then(variable_end).map_or(0, |end| end + 2);
    }
}

/// The pattern of an ARN. A wildcard matches inside of one part only.
#[derive(Debug)]
pub(crate) enum ArnPattern {
    Any,
    Parts(Box<[Pattern; PARTS]>),
}

impl ArnPattern {
    /// Parses a pattern.
    ///
    /// # Errors
    /// The end of a sentence that begins with the position of the text.
    pub(crate) fn parse(text: &str, variables: bool) -> Result<Self, String> {
        if text == "*" {
            return Ok(Self::Any);
        }
        let parts = split(text, variables).filter(|[arn, ..]| *arn == "arn");
        let parts = parts.ok_or_else(|| {
            let text = crate::fault::quoted(text);
            format!("must be an ARN with six parts, like arn:aws:s3:::bucket, not {text}")
        })?;
        let syntax = Syntax {
            wildcards: true,
            variables,
            any_case: false,
        };
        let [a, b, c, d, e, f] = parts.map(|part| Pattern::parse(part, syntax));
        Ok(Self::Parts(Box::new([a?, b?, c?, d?, e?, f?])))
    }

    pub(crate) fn matches(&self, name: &str, context: &dyn Context) -> Match {
        let Self::Parts(patterns) = self else {
            return Match::Yes;
        };
        let Some(parts) = split(name, false) else {
            return Match::No;
        };
        let results = patterns.iter().zip(parts);
        let mut results = results.map(|(pattern, part)| pattern.matches(part.as_bytes(), context));
        results
            .find(|result| *result != Match::Yes)
            .unwrap_or(Match::Yes)
    }

    pub(crate) fn parts(&self) -> &[Pattern] {
        match self {
            Self::Any => &[],
            Self::Parts(patterns) => patterns.as_slice(),
        }
    }

    pub(crate) fn is_fixed(&self) -> bool {
        match self {
            Self::Any => false,
            Self::Parts(patterns) => patterns.iter().all(Pattern::is_fixed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_six_parts() {
        let parts = ["arn", "aws", "s3", "", "", "a:b/${x:y}"];
        assert_eq!(split("arn:aws:s3:::a:b/${x:y}", true), Some(parts));
        let parts = ["arn", "aws", "iam", "", "${aws:PrincipalAccount}", "role/a"];
        assert_eq!(
            split("arn:aws:iam::${aws:PrincipalAccount}:role/a", true),
            Some(parts)
        );
        let parts = ["a$", "${b", "c}", "", "", ""];
        assert_eq!(split("a$:${b:c}:::", false), Some(parts));
        for short in [
            "",
            "arn",
            "arn:aws:s3",
            "arn:aws:s3::",
            "a:b:c:d:${e:f}",
            "$",
        ] {
            assert_eq!(split(short, true), None, "{short}");
        }
    }
}
