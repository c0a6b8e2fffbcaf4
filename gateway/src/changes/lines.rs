//! Changes as lines of JSON.

use cairn_service::changes::{ChangePage, Position, line};

/// The event of a line that only says where the reader continues.
const POSITION: &str = "Position";
/// The event of a line that says that changes before its position are missing.
const GAP: &str = "Gap";

/// Returns the lines of a page with their positions. `end` is where the reader continues after the page. The
/// last line always has this position.
pub(super) fn of_page(page: &ChangePage, end: &Position) -> Vec<(String, String)> {
    let changes = page.changes.iter();
    let mut lines: Vec<_> = changes
        .map(|change| (hex::encode(&change.position), line::of_change(change)))
        .collect();
    let end = end.to_string();
    if page.is_gap {
        lines.push(of_position(end, GAP));
    } else if lines.last().is_none_or(|(last, _)| *last != end) {
        lines.push(of_position(end, POSITION));
    }
    lines
}

/// Returns the line that only says where the reader continues.
pub(super) fn position(position: &Position) -> String {
    of_position(position.to_string(), POSITION).1
}

fn of_position(position: String, event: &str) -> (String, String) {
    let line = format!(r#"{{"position":"{position}","event":"{event}"}}"#);
    (position, line)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cairn_wire::metadata::{ChangeEvent, ChangeRecord};

    use super::*;

    fn position(last: u8) -> Vec<u8> {
        let mut bytes = vec![0; 12];
        bytes[11] = last;
        bytes
    }

    fn end(last: u8) -> Position {
        Position::parse(&hex::encode(position(last))).unwrap()
    }

    fn lines(changes: Vec<ChangeRecord>, is_gap: bool, last: u8) -> Vec<String> {
        let page = ChangePage {
            changes: changes.into_iter().map(Arc::new).collect(),
            is_gap,
        };
        let lines = of_page(&page, &end(last)).into_iter();
        lines.map(|(_, line)| line).collect()
    }

    #[test]
    fn the_last_line_says_where_to_continue() {
        let change = || ChangeRecord {
            position: position(3).into(),
            event: ChangeEvent::BucketCreated.into(),
            bucket_name: "photos".to_owned(),
            time_ms: 1_000,
            ..ChangeRecord::default()
        };
        let created = r#"{"position":"000000000000000000000003","event":"BucketCreated","time":"1970-01-01T00:00:01.000Z","bucket":"photos"}"#;
        assert_eq!(lines(vec![change()], false, 3), [created]);
        let position = r#"{"position":"000000000000000000000004","event":"Position"}"#;
        assert_eq!(lines(vec![change()], false, 4), [created, position]);
        assert_eq!(lines(vec![], false, 4), [position]);
        let gap = r#"{"position":"000000000000000000000004","event":"Gap"}"#;
        assert_eq!(lines(vec![], true, 4), [gap]);
    }

    #[test]
    fn a_line_has_what_the_change_has() {
        let put = ChangeRecord {
            position: position(1).into(),
            event: ChangeEvent::ObjectPut.into(),
            bucket_name: "photos".to_owned(),
            key: "a\n\"b".into(),
            version: position(1).into(),
            versioned: true,
            etag: "etag".to_owned(),
            principal: "arn:aws:iam::000000000001:root".to_owned(),
            request: "0A".to_owned(),
            ..ChangeRecord::default()
        };
        let leaving = ChangeRecord {
            position: position(2).into(),
            event: ChangeEvent::DiskLeaving.into(),
            node: 0x2a,
            disk: vec![7; 16].into(),
            ..ChangeRecord::default()
        };
        let lines = lines(vec![put, leaving], false, 2);
        let [put, leaving] = lines.as_slice() else {
            panic!("{lines:?}");
        };
        assert!(
            put.contains(
                r#""key":"a\n\"b","version":"000000000000000000000001","size":0,"etag":"etag""#
            ),
            "{put}"
        );
        assert!(put.ends_with(r#""principal":"arn:aws:iam::000000000001:root","request":"0A"}"#));
        let disk = "07".repeat(16);
        let members = format!(r#""node":"000000000000002a","disk":"{disk}"}}"#);
        assert!(leaving.ends_with(&members), "{leaving}");
    }
}
