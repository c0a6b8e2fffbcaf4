//! The patterns of the catalog: `*` stands for any text, `?` for one character, and `\` makes the next one plain.
//!
//! Metadata nodes match the patterns of all users, so no pattern may be slow. All places that the text can have reached
//! in the pattern are the bits of one number, and each character of the text is one step.

use std::collections::BTreeMap;

use crate::limits::{CATALOG_PATTERN_MAX, KEY_LEN_MAX};

const _: () = assert!(CATALOG_PATTERN_MAX < u128::BITS);

/// A pattern for a whole name.
#[derive(Clone, Debug)]
pub struct NamePattern {
    ignores_case: bool,
    /// The characters before the first wildcard, which can be a long path.
    head: Vec<char>,
    /// For each character, the places after the head that have it.
    ascii: Vec<u128>,
    others: BTreeMap<char, u128>,
    /// The places with `?`.
    any: u128,
    /// The places that follow a `*`.
    stars: u128,
    /// The place after the last character.
    end: u128,
}

impl NamePattern {
    /// Parses a pattern.
    ///
    /// # Errors
    /// Why the text is no pattern.
    pub fn parse(text: &str, ignores_case: bool) -> Result<Self, String> {
        if text.len() > 2 * KEY_LEN_MAX {
            return Err(format!("a pattern has at most {} bytes", 2 * KEY_LEN_MAX));
        }
        let mut pattern = Self {
            ignores_case,
            head: Vec::new(),
            ascii: vec![0; 128],
            others: BTreeMap::new(),
            any: 0,
            stars: 0,
            end: 1,
        };
        let mut letters = text.chars();
        while let Some(letter) = letters.next() {
            match letter {
                '*' => pattern.stars |= pattern.end,
                '?' => pattern.any |= pattern.next_place()?,
                '\\' => pattern.push(
                    letters
                        .next()
                        .ok_or(r"a pattern cannot end with a single \")?,
                )?,
                plain => pattern.push(plain)?,
            }
        }
        Ok(pattern)
    }

    fn next_place(&mut self) -> Result<u128, String> {
        let place = self.end;
        if place.trailing_zeros() == CATALOG_PATTERN_MAX {
            return Err(format!(
                "a pattern has at most {CATALOG_PATTERN_MAX} characters after its first wildcard"
            ));
        }
        self.end <<= 1;
        Ok(place)
    }

    fn push(&mut self, letter: char) -> Result<(), String> {
        let letter = self.folded(letter);
        if self.stars == 0 && self.any == 0 {
            self.head.push(letter);
            return Ok(());
        }
        let place = self.next_place()?;
        match self.ascii.get_mut(letter as usize) {
            Some(places) => *places |= place,
            None => *self.others.entry(letter).or_default() |= place,
        }
        Ok(())
    }

    fn folded(&self, letter: char) -> char {
        match letter {
            _ if !self.ignores_case => letter,
            _ if letter.is_ascii() => letter.to_ascii_lowercase(),
            // Greek has a second small sigma for the end of a word.
            'ς' => 'σ',
            _ => letter.to_lowercase().next().unwrap_or(letter),
        }
    }

    /// Returns whether the pattern stands for the whole name.
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        let mut letters = name.chars().map(|letter| self.folded(letter));
        if !self
            .head
            .iter()
            .all(|wanted| letters.next() == Some(*wanted))
        {
            return false;
        }
        let mut reached = 1_u128;
        for letter in letters {
            let places = self
                .ascii
                .get(letter as usize)
                .or_else(|| self.others.get(&letter));
            let passed = reached & (places.copied().unwrap_or(0) | self.any);
            reached = passed << 1 | reached & self.stars;
        }
        reached & self.end != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_stands_for_the_whole_name() {
        for (pattern, name, exactly, in_any_case) in [
            ("*.jpg", "a/b.jpg", true, true),
            ("*.jpg", "a.jpg.txt", false, false),
            ("a", "ab", false, false),
            ("a?c", "aßc", true, true),
            ("a?c", "ac", false, false),
            ("**aab*", "aaab", true, true),
            ("Ä*Σ", "äς", false, true),
            (r"\**\?\\", r"*a?\", true, true),
            (r"\*", "a", false, false),
        ] {
            let matches = |ignores| NamePattern::parse(pattern, ignores).unwrap().matches(name);
            assert_eq!(
                (matches(false), matches(true)),
                (exactly, in_any_case),
                "{pattern}"
            );
        }
    }

    #[test]
    fn only_the_characters_after_a_wildcard_have_a_low_limit() {
        let longest = format!("{}*{}", "a".repeat(800), "b".repeat(127));
        assert!(
            NamePattern::parse(&longest, false)
                .unwrap()
                .matches(&longest)
        );
        assert!(
            NamePattern::parse(&(longest + "?"), false)
                .unwrap_err()
                .contains("127")
        );
        assert!(NamePattern::parse(r"a\", false).is_err());
    }
}
