//! Requires a comment on each public item. The lint `missing_docs` would also demand one on every field and variant,
//! although most of them explain themselves.

use super::violation::Violation;
use crate::repository::SourceFile;

const RULE: &str = "comments";
const KEYWORDS: [&str; 8] = [
    "async", "const", "enum", "fn", "static", "struct", "trait", "type",
];

/// Returns the public items of a file that have no documentation comment.
pub(crate) fn violations(file: &SourceFile) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut is_documented = false;
    for (index, line) in file.text.lines().map(str::trim).enumerate() {
        if line.starts_with("///") || line.starts_with("#[doc") {
            is_documented = true;
        } else if is_public_item(line) && !is_documented {
            found.push(Violation {
                path: file.path.clone(),
                line: index + 1,
                rule: RULE,
                found: "this public item has no comment".to_owned(),
                mend: "say what it is for, in a comment that begins with ///".to_owned(),
            });
        } else if line.starts_with("pub") || line.ends_with(['{', '}', ';']) {
            // Only attributes may separate a comment from its item.
            is_documented = false;
        }
    }
    found
}

/// An item in the definition of a macro does not count, because its comment comes from the macro's caller.
fn is_public_item(line: &str) -> bool {
    let words = line.strip_prefix("pub ");
    let keyword = words.and_then(|words| words.split(' ').next());
    keyword.is_some_and(|keyword| KEYWORDS.contains(&keyword)) && !line.contains('$')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(text: &[&str]) -> Vec<usize> {
        let found = violations(&SourceFile::new("gateway/src/lib.rs", &text.join("\n")));
        found.iter().map(|violation| violation.line).collect()
    }

    #[test]
    fn fields_and_private_items_need_no_comment() {
        let text = [
            "/// A limit.",
            "#[derive(",
            "    Clone,",
            ")]",
            "pub struct Quota {",
            "    pub bytes: u64,",
            "}",
            "pub(crate) fn check() {}",
        ];
        assert!(lines(&text).is_empty());
    }

    #[test]
    fn a_comment_counts_for_one_item() {
        let text = [
            "/// The limit.",
            "pub const LIMIT: u64 = 1;",
            "pub async fn check() {}",
            "/// A helper.",
            "fn helper() {}",
            "pub enum Verdict {}",
        ];
        assert_eq!(lines(&text), [3, 6]);
    }
}
