//! Evaluates policies for a request that was not sent, to test the policies.

use crate::actions::{ACTION_MAX, ActionPattern};
use crate::bytes::Joined;
use crate::document::Policy;
use crate::place::Place;
use crate::request::Request;
use crate::statements::Matched;

/// A position in a policy document. Lines and columns begin at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The line.
    pub line: usize,
    /// The column.
    pub column: usize,
}

impl Policy {
    /// Returns the statements that apply to a request.
    #[must_use]
    pub fn matched(&self, request: &Request<'_>) -> Matched {
        let action = Joined::<ACTION_MAX>::lower(request.action);
        let case = request.case(action.as_bytes());
        self.statements.matched(&case)
    }
}

/// Checks an action that is named without wildcards.
///
/// # Errors
/// The end of a sentence that begins with the name of the parameter. Actions of services that Cairn does not have are
/// refused, because conditions of statements about them are not read.
pub fn check_action(name: &str) -> Result<(), String> {
    let pattern = ActionPattern::parse(name, Place::Identity)?;
    if name.contains(['*', '?']) {
        return Err(format!("must name one action, not {name:?}"));
    }
    if pattern.is_foreign {
        return Err(format!(
            "names a service that Cairn does not have: {name:?}"
        ));
    }
    pattern.check_known(name)
}

/// Returns where each statement of a valid policy begins and ends: the positions behind its first and its last brace.
#[must_use]
pub fn statement_ranges(document: &str) -> Vec<[Position; 2]> {
    let mut at = Position { line: 1, column: 1 };
    let mut open = Vec::new();
    let mut ranges: Vec<[Position; 2]> = Vec::new();
    let (mut is_text, mut is_escaped) = (false, false);
    for character in document.trim_start_matches('\u{feff}').chars() {
        at = match character {
            '\n' => Position {
                line: at.line + 1,
                column: 1,
            },
            _ => Position {
                column: at.column + 1,
                ..at
            },
        };
        match character {
            '"' if !is_escaped => is_text = !is_text,
            '{' | '[' if !is_text => {
                open.push(character);
                if is_statement(&open) {
                    ranges.push([at, at]);
                }
            }
            '}' | ']' if !is_text => {
                if is_statement(&open)
                    && let Some([_, end]) = ranges.last_mut()
                {
                    *end = at;
                }
                open.pop();
            }
            _ => {}
        }
        is_escaped = is_text && character == '\\' && !is_escaped;
    }
    ranges
}

/// Whether the innermost of these open elements is a statement. Only the element `Statement` of a policy has objects.
fn is_statement(open: &[char]) -> bool {
    matches!(open, ['{', '{'] | ['{', '[', '{'])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranges(document: &str) -> Vec<[(usize, usize); 2]> {
        let pair = |at: Position| (at.line, at.column);
        let found = statement_ranges(document).into_iter();
        found.map(|range| range.map(pair)).collect()
    }

    #[test]
    fn statements_are_found_by_their_braces() {
        let one = r#"{"Statement": {"Sid": "\"}{", "Condition": {"Bool": {}}}}"#;
        assert_eq!(ranges(one), [[(1, 16), (1, 57)]]);
        let two = "{\"Statement\":[\n{\"Action\":[\"*\"]},\n  {}\n]}";
        assert_eq!(ranges(two), [[(2, 2), (2, 17)], [(3, 4), (3, 5)]]);
    }

    #[test]
    fn a_simulated_action_exists() {
        assert_eq!(check_action("s3:GetObject"), Ok(()));
        assert_eq!(check_action("iam:CreateUser"), Ok(()));
        for wrong in [
            "s3:Get*",
            "GetObject",
            "s3:GetObjects",
            "lambda:Invoke",
            "*",
        ] {
            assert!(check_action(wrong).is_err(), "{wrong}");
        }
    }
}
