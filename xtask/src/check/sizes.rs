//! Limits source files to 1,000 lines. Clippy limits functions (`too-many-lines-threshold` in `clippy.toml`).

use super::violation::Violation;
use crate::repository::SourceFile;

const RULE: &str = "sizes";
const FILE_LINES_MAX: usize = 1_000;

/// The violation of a file that is too long.
pub(crate) fn violation(file: &SourceFile) -> Option<Violation> {
    let lines = file.text.lines().count();
    (lines > FILE_LINES_MAX).then(|| Violation {
        path: file.path.clone(),
        line: 0,
        rule: RULE,
        found: format!("{lines} lines, at most {FILE_LINES_MAX} are allowed"),
        mend: "split it by subject".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_a_file_of_1001_lines() {
        let file = |lines| SourceFile::new("a.rs", &"x\n".repeat(lines));
        assert_eq!(violation(&file(1_000)), None);
        assert!(violation(&file(1_001)).is_some());
    }
}
