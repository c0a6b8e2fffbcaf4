//! Matches text with the wildcards and variables of a policy.
//!
//! A pattern begins with plain text, and most texts that do not match differ from it there. The rest is cut at each
//! `*` into runs. The first run must follow the plain text, the last one must end the text, and the others follow each
//! other in between, each at the first place that fits. No run is matched again because a later one does not fit.

mod search;

use std::borrow::Cow;

use memchr::memmem;

use crate::fault::quoted;
use crate::keys::{Context, Key};
use search::Part;

/// What is special in the text of a pattern.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Syntax {
    /// `*` and `?` are wildcards.
    pub(crate) wildcards: bool,
    /// `${key}` is a variable.
    pub(crate) variables: bool,
    /// ASCII letters match in any case. Not for patterns with wildcards.
    pub(crate) any_case: bool,
}

/// A prepared pattern.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Pattern {
    /// The text before the first wildcard or variable.
    start: Box<str>,
    runs: Box<[Run]>,
    variables: Box<[Variable]>,
    any_case: bool,
}

/// The pieces between two `*`.
type Run = Box<[Piece]>;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Text(Box<str>),
    /// `?`, any single character.
    One,
    /// The variable with this index.
    Variable(usize),
}

#[derive(Debug, PartialEq, Eq)]
struct Variable {
    key: Key,
    default: Option<Box<str>>,
}

/// The result of matching a pattern that may contain variables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Match {
    Yes,
    No,
    /// The request has no value for a variable.
    Unresolved,
}

impl From<bool> for Match {
    fn from(is_match: bool) -> Self {
        if is_match { Self::Yes } else { Self::No }
    }
}

/// Most patterns have at most one variable. The limit allows their values to be kept on the stack.
const VARIABLES_MAX: usize = 8;

impl Pattern {
    /// Parses a pattern.
    ///
    /// # Errors
    /// The end of a sentence that begins with the position of the text.
    pub(crate) fn parse(text: &str, syntax: Syntax) -> Result<Self, String> {
        let mut parser = Parser::default();
        let mut rest = text;
        while let Some(next) = rest.chars().next() {
            rest = match next {
                '$' if syntax.variables && rest.starts_with("${") => parser.variable(rest)?,
                '*' if syntax.wildcards => {
                    parser.end_run();
                    rest.get(1..).unwrap_or_default()
                }
                '?' if syntax.wildcards => {
                    parser.push(Piece::One);
                    rest.get(1..).unwrap_or_default()
                }
                _ => {
                    let (plain, rest) = rest.split_at(next.len_utf8());
                    parser.text.push_str(plain);
                    rest
                }
            };
        }
        parser.end_run();
        Ok(Self {
            start: parser.start,
            runs: parser.runs.into(),
            variables: parser.variables.into(),
            any_case: syntax.any_case,
        })
    }

    /// Whether only one text matches, whatever the request is.
    pub(crate) fn is_fixed(&self) -> bool {
        matches!(&*self.runs, [run] if run.is_empty())
    }

    /// Whether a text that matches still does with any suffix.
    pub(crate) fn ends_with_star(&self) -> bool {
        matches!(&*self.runs, [_, .., last] if last.is_empty())
    }

    /// Whether the pattern has this text, without a wildcard or a variable in it.
    pub(crate) fn spells(&self, text: &str) -> bool {
        let mut pieces = self.runs.iter().flatten();
        self.start.contains(text)
            || pieces.any(|piece| matches!(piece, Piece::Text(own) if own.contains(text)))
    }

    /// The keys of the variables.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.variables.iter().map(|variable| &variable.key)
    }

    /// Returns a text that matches for a request, or `None` if the request has no value for a variable.
    pub(crate) fn example(&self, context: &dyn Context) -> Option<String> {
        let mut text = self.start.to_string();
        for (index, run) in self.runs.iter().enumerate() {
            text.extend((index > 0).then_some('_'));
            for piece in run {
                match piece {
                    Piece::Text(own) => text.push_str(own),
                    Piece::One => text.push('_'),
                    Piece::Variable(index) => {
                        let Variable { key, default } = self.variables.get(*index)?;
                        let value = context.value(key, 0);
                        text.push_str(value.as_deref().or(default.as_deref())?);
                    }
                }
            }
        }
        Some(text)
    }

    /// Matches a text for a request.
    pub(crate) fn matches(&self, text: &[u8], context: &dyn Context) -> Match {
        // Most patterns have no variable, and setting up the values would cost more than the match.
        if self.variables.is_empty() {
            return self.fits(text, &[]).into();
        }
        let mut values = [const { Cow::Borrowed("") }; VARIABLES_MAX];
        for (variable, value) in self.variables.iter().zip(&mut values) {
            *value = match (context.value(&variable.key, 0), &variable.default) {
                (Some(found), _) => found,
                (None, Some(default)) => Cow::Borrowed(default),
                (None, None) => return Match::Unresolved,
            };
        }
        self.fits(text, &values).into()
    }

    /// Matches a text with a pattern that has no variables.
    pub(crate) fn matches_plain(&self, text: &[u8]) -> bool {
        self.variables.is_empty() && self.fits(text, &[])
    }

    fn fits(&self, text: &[u8], values: &[Cow<'_, str>]) -> bool {
        let matcher = Matcher {
            values,
            any_case: self.any_case,
        };
        let Some((start, text)) = text.split_at_checked(self.start.len()) else {
            return false;
        };
        if !matcher.is_equal(start, self.start.as_bytes()) {
            return false;
        }
        let Some((last, others)) = self.runs.split_last() else {
            return false;
        };
        let Some((first, between)) = others.split_first() else {
            return matcher.begin(last, text) == Some(b"");
        };
        let Some(mut rest) = matcher.begin(first, text) else {
            return false;
        };
        for run in between {
            match matcher.find(run, rest) {
                Some(after) => rest = after,
                None => return false,
            }
        }
        matcher.end(last, rest)
    }

    /// Whether a text that begins with `name`, and continues with a slash or not at all, can match.
    /// Variables count as `*`.
    pub(crate) fn reaches(&self, name: &str) -> bool {
        if self
            .start
            .bytes()
            .zip(name.bytes())
            .any(|(wanted, read)| wanted != read && wanted != b'?')
        {
            return false;
        }
        let mut tokens: Vec<Option<char>> = self.start.chars().map(Some).collect();
        for (index, run) in self.runs.iter().enumerate() {
            tokens.extend((index > 0).then_some(None));
            for piece in run {
                match piece {
                    Piece::Text(text) => tokens.extend(text.chars().map(Some)),
                    Piece::One => tokens.push(Some('?')),
                    Piece::Variable(_) => tokens.push(None),
                }
            }
        }
        // reached[i]: the tokens before i can match what has been read so far.
        let mut reached = vec![false; tokens.len() + 1];
        if let Some(start) = reached.first_mut() {
            *start = true;
        }
        skip_stars(&tokens, &mut reached);
        for read in name.chars() {
            reached = after(&tokens, &reached, read);
        }
        reached.last() == Some(&true) || after(&tokens, &reached, '/').contains(&true)
    }
}

/// The states after one more character. `?` stands for itself too, which names do not contain.
fn after(tokens: &[Option<char>], reached: &[bool], read: char) -> Vec<bool> {
    let mut next = vec![false; reached.len()];
    for (index, token) in tokens.iter().enumerate() {
        let target = match token {
            None => index,
            Some(wanted) if *wanted == read || *wanted == '?' => index + 1,
            Some(_) => continue,
        };
        if reached.get(index) == Some(&true)
            && let Some(state) = next.get_mut(target)
        {
            *state = true;
        }
    }
    skip_stars(tokens, &mut next);
    next
}

/// A star may also match nothing.
fn skip_stars(tokens: &[Option<char>], reached: &mut [bool]) {
    for (index, token) in tokens.iter().enumerate() {
        if token.is_none()
            && reached.get(index) == Some(&true)
            && let Some(next) = reached.get_mut(index + 1)
        {
            *next = true;
        }
    }
}

#[derive(Default)]
struct Parser {
    start: Box<str>,
    runs: Vec<Run>,
    run: Vec<Piece>,
    text: String,
    variables: Vec<Variable>,
}

impl Parser {
    fn end_text(&mut self) {
        let text = std::mem::take(&mut self.text).into_boxed_str();
        if self.runs.is_empty() && self.run.is_empty() {
            self.start = text;
        } else if !text.is_empty() {
            self.run.push(Piece::Text(text));
        }
    }

    fn push(&mut self, piece: Piece) {
        self.end_text();
        self.run.push(piece);
    }

    fn end_run(&mut self) {
        self.end_text();
        self.runs.push(std::mem::take(&mut self.run).into());
    }

    /// Reads the variable at the start of a text and returns the text after it.
    fn variable<'t>(&mut self, text: &'t str) -> Result<&'t str, String> {
        let inner = text.strip_prefix("${").unwrap_or(text);
        let end = variable_end(inner);
        let Some((name, rest)) = end.and_then(|end| inner.split_at_checked(end)) else {
            return Err(format!("has a variable without an end: {}", quoted(text)));
        };
        let rest = rest.strip_prefix('}').unwrap_or(rest);
        if let "*" | "?" | "$" = name {
            self.text.push_str(name);
            return Ok(rest);
        }
        let (name, default) = match name.split_once(',') {
            None => (name, None),
            Some((name, default)) => {
                let default = default.trim_matches(' ');
                let inner = default
                    .strip_prefix('\'')
                    .and_then(|d| d.strip_suffix('\''));
                let inner = inner.ok_or_else(|| {
                    format!(
                        "has a default value without single quotes: {}",
                        quoted(default)
                    )
                })?;
                (name, Some(inner.into()))
            }
        };
        let name = name.trim_matches(' ');
        let key = Key::parse(name)
            .map_err(|reason| format!("uses the variable {}, which {reason}", quoted(name)))?;
        if key.is_list() {
            return Err(format!(
                "uses the variable {name}, which can have several values"
            ));
        }
        if self.variables.len() == VARIABLES_MAX {
            return Err(format!("has more than {VARIABLES_MAX} variables"));
        }
        self.push(Piece::Variable(self.variables.len()));
        self.variables.push(Variable { key, default });
        Ok(rest)
    }
}

/// The index of the brace that ends a variable. The default value may contain braces.
pub(crate) fn variable_end(inner: &str) -> Option<usize> {
    let mut is_quoted = false;
    for (index, c) in inner.char_indices() {
        match c {
            '\'' => is_quoted = !is_quoted,
            '}' if !is_quoted => return Some(index),
            _ => {}
        }
    }
    None
}

struct Matcher<'v> {
    values: &'v [Cow<'v, str>],
    any_case: bool,
}

impl Matcher<'_> {
    fn text<'p>(&'p self, piece: &'p Piece) -> Option<&'p [u8]> {
        match piece {
            Piece::Text(text) => Some(text.as_bytes()),
            Piece::Variable(index) => Some(self.values.get(*index).map_or("", |v| v).as_bytes()),
            Piece::One => None,
        }
    }

    fn is_equal(&self, one: &[u8], other: &[u8]) -> bool {
        if self.any_case {
            one.eq_ignore_ascii_case(other)
        } else {
            one == other
        }
    }

    /// Matches a run at the start of a text and returns what follows.
    fn begin<'t>(&self, run: &[Piece], mut text: &'t [u8]) -> Option<&'t [u8]> {
        for piece in run {
            let length = match self.text(piece) {
                Some(wanted) => {
                    let found = text.get(..wanted.len())?;
                    self.is_equal(found, wanted).then_some(wanted.len())?
                }
                None => first_character(text)?,
            };
            text = text.get(length..)?;
        }
        Some(text)
    }

    /// Matches a run at the end of a text.
    fn end(&self, run: &[Piece], mut text: &[u8]) -> bool {
        for piece in run.iter().rev() {
            let rest = match self.text(piece) {
                Some(wanted) => text
                    .len()
                    .checked_sub(wanted.len())
                    .and_then(|start| text.split_at_checked(start))
                    .filter(|(_, found)| self.is_equal(found, wanted))
                    .map(|(rest, _)| rest),
                None => {
                    let start = text.iter().rposition(|byte| !is_continuation(*byte));
                    start.and_then(|start| text.get(..start))
                }
            };
            match rest {
                Some(rest) => text = rest,
                None => return false,
            }
        }
        true
    }

    /// Matches a run at the first place that fits and returns what follows.
    fn find<'t>(&self, run: &[Piece], text: &'t [u8]) -> Option<&'t [u8]> {
        if let [piece] = run
            && let Some(wanted) = self.text(piece)
        {
            let start = memmem::find(text, wanted)?;
            return text.get(start + wanted.len()..);
        }
        let parts = run.iter().flat_map(|piece| {
            let bytes = self.text(piece);
            let one = bytes.is_none().then_some(Part::One);
            let bytes = bytes.unwrap_or_default().iter();
            bytes.map(|byte| Part::Byte(*byte)).chain(one)
        });
        search::after(parts, text)
    }
}

fn is_continuation(byte: u8) -> bool {
    byte & 0xC0 == 0x80
}

/// The length of the first character.
fn first_character(text: &[u8]) -> Option<usize> {
    let (_, rest) = text.split_first()?;
    let more = rest.iter().take_while(|byte| is_continuation(**byte));
    Some(1 + more.count())
}

#[cfg(test)]
mod tests;
