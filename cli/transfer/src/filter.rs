//! `--exclude` and `--include`, with the patterns of aws-cli.

use std::ops::RangeInclusive;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Token {
    /// Any text, also with slashes.
    Star,
    /// One character.
    One {
        ranges: Vec<RangeInclusive<char>>,
        is_negated: bool,
    },
}

impl Token {
    fn takes(&self, letter: char) -> bool {
        match self {
            Self::Star => true,
            Self::One { ranges, is_negated } => {
                ranges.iter().any(|range| range.contains(&letter)) != *is_negated
            }
        }
    }

    /// Reads what follows a `[`. Returns the token and the text after its `]`.
    fn class(text: &[char]) -> Option<(Self, &[char])> {
        let is_negated = text.first() == Some(&'!');
        let mut rest = text.get(usize::from(is_negated)..)?;
        let mut ranges = Vec::new();
        loop {
            rest = match rest {
                [] => return None,
                [']', after @ ..] if !ranges.is_empty() => {
                    return Some((Self::One { ranges, is_negated }, after));
                }
                [first, '-', last, after @ ..] if *last != ']' => {
                    ranges.push(*first..=*last);
                    after
                }
                [only, after @ ..] => {
                    ranges.push(*only..=*only);
                    after
                }
            };
        }
    }
}

/// One pattern, and what it means for the names that it matches.
#[derive(Clone, Debug)]
pub struct NameRule {
    tokens: Vec<Token>,
    /// Whether the pattern ends with a name without wildcards, which can be that of a folder.
    can_name_folder: bool,
    includes: bool,
}

impl NameRule {
    /// Reads a pattern. One that ends with a slash, or with the plain name of a folder, stands for everything in that folder.
    ///
    /// # Errors
    /// A pattern that no relative name can match.
    pub fn new(pattern: &str, includes: bool) -> Result<Self, &'static str> {
        if pattern.is_empty() || pattern.starts_with('/') || pattern.starts_with("s3://") {
            return Err("a pattern is relative to the folder, such as 'logs/*' or '*.tmp'");
        }
        let letters: Vec<char> = pattern.trim_start_matches("./").chars().collect();
        let mut rest = letters.as_slice();
        let mut tokens = Vec::new();
        while let Some((&letter, after)) = rest.split_first() {
            rest = after;
            tokens.push(if letter == '*' {
                Token::Star
            } else if letter == '?' {
                Token::One {
                    ranges: Vec::new(),
                    is_negated: true,
                }
            } else if letter == '['
                && let Some((class, after)) = Token::class(rest)
            {
                rest = after;
                class
            } else {
                Token::One {
                    ranges: std::iter::once(letter..=letter).collect(),
                    is_negated: false,
                }
            });
        }
        tokens.extend(pattern.ends_with('/').then_some(Token::Star));
        let last = pattern.rsplit('/').next().unwrap_or_default();
        Ok(Self {
            can_name_folder: !last.is_empty() && !last.contains(['*', '?', '[']),
            tokens,
            includes,
        })
    }

    fn matches(&self, name: &[char]) -> bool {
        self.matches_whole(name) || self.matches_folder_of(name)
    }

    fn matches_folder_of(&self, name: &[char]) -> bool {
        let mut folders = (0..name.len())
            .filter(|at| name.get(*at) == Some(&'/'))
            .filter_map(|at| name.get(..at));
        self.can_name_folder && folders.any(|folder| self.matches_whole(folder))
    }

    fn matches_whole(&self, name: &[char]) -> bool {
        let mut token = 0;
        let mut at = 0;
        // After a mismatch, the last star takes one more character.
        let mut last_star = None;
        let mut star_end = 0;
        while let Some(letter) = name.get(at) {
            match self.tokens.get(token) {
                Some(Token::Star) => {
                    last_star = Some(token);
                    star_end = at;
                }
                Some(one) if one.takes(*letter) => at += 1,
                _ => {
                    let Some(star) = last_star else { return false };
                    token = star;
                    star_end += 1;
                    at = star_end;
                }
            }
            token += 1;
        }
        self.tokens
            .iter()
            .skip(token)
            .all(|token| *token == Token::Star)
    }

    fn can_begin_with(&self, prefix: &[char]) -> bool {
        let fixed = self
            .tokens
            .iter()
            .take_while(|token| **token != Token::Star);
        fixed
            .zip(prefix)
            .all(|(token, letter)| token.takes(*letter))
    }
}

/// Rules in their order. The last one that matches decides, and a name without one is included.
#[derive(Clone, Debug, Default)]
pub struct NameFilter(pub Vec<NameRule>);

impl NameFilter {
    /// Whether there is no rule.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether there are rules, and none of them leaves anything out.
    #[must_use]
    pub fn only_includes(&self) -> bool {
        !self.is_empty() && self.0.iter().all(|rule| rule.includes)
    }

    pub(crate) fn includes(&self, name: &str) -> bool {
        let name: Vec<char> = name.chars().collect();
        self.0
            .iter()
            .rfind(|rule| rule.matches(&name))
            .is_none_or(|rule| rule.includes)
    }

    /// Whether anything in a folder can be included. Other folders are not opened.
    pub(crate) fn enters(&self, folder: &str) -> bool {
        let prefix: Vec<char> = folder.chars().chain(['/']).collect();
        let decides = |rule: &&NameRule| {
            if rule.includes {
                rule.can_begin_with(&prefix)
            } else {
                rule.matches_folder_of(&prefix)
                    || (rule.tokens.last() == Some(&Token::Star) && rule.matches_whole(&prefix))
            }
        };
        self.0
            .iter()
            .rfind(decides)
            .is_none_or(|rule| rule.includes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(rules: &str) -> NameFilter {
        let rule = |text: &str| NameRule::new(&text[1..], text.starts_with('+')).unwrap();
        NameFilter(rules.split(' ').map(rule).collect())
    }

    #[test]
    fn the_last_pattern_that_matches_the_whole_name_decides() {
        for (rules, included, excluded) in [
            ("-*.tmp", "a.tmp.x", "a/b.tmp.tmp"),
            ("-* +*.jpg", "a/b.jpg", "a/b.JPG"),
            ("+a* -ab", "ac", "ab"),
            ("-a?c", "ac", "aéc"),
            ("-[a-c]", "-", "b"),
            ("-[!]a-]", "-", "b"),
            ("-a[b", "ab", "a[b"),
            ("-./logs/", "a/logs/b", "logs/a/b"),
            ("-.git", ".github/a", ".git/config"),
            ("-*/.git", "app/.github/a", "src/app/.git/config"),
            ("-*.tmp", "a.tmp/b", "a/b.tmp"),
            ("-* +a/b", "a/b/c", "a/bc"),
        ] {
            assert!(filter(rules).includes(included), "{rules}");
            assert!(!filter(rules).includes(excluded), "{rules}");
        }
    }

    #[test]
    fn a_folder_is_left_out_only_if_nothing_in_it_can_be_included() {
        for rules in ["-a", "-a/*", "-*", "-* +b/*", "+*.jpg -a/"] {
            assert!(!filter(rules).enters("a"), "{rules}");
        }
        for rules in ["-b", "-a?", "-a/*.tmp", "-* +*.jpg", "-a/* +a/b/c"] {
            assert!(filter(rules).enters("a"), "{rules}");
        }
    }
}
