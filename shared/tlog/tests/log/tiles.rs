//! The files of a growing log, searches in them, and their audit.

use cairn_tlog::audit::{Audit, audit};
use cairn_tlog::{Invalid, LogCopy, Wanted, tree};

use crate::memory::{Memory, change, now, position};

fn audited(log: &Memory) -> Result<Audit, Invalid> {
    now(audit(log, log.signed().head()))
}

#[test]
#[ignore = "full check: slow"]
fn a_log_grows_across_the_borders_of_three_levels() {
    let mut log = Memory::default();
    for size in [1, 255, 256, 257, 600, 65_535, 65_536, 65_537, 66_000] {
        let old = (log.size(), tree::root(&log.leaves));
        log = log.grown(size - old.0, "a");
        let proof = now(log.copy().consistency(old.0)).unwrap();
        assert!(
            tree::is_consistent(old, (size, tree::root(&log.leaves)), &proof),
            "{size}"
        );
    }
    for index in [0, 255, 256, 40_000, 65_535, 65_536, 65_999] {
        assert_eq!(
            log.receipt(index).unwrap().entry().unwrap(),
            change(index, "a")
        );
    }
    assert_eq!(audited(&log), Ok(Audit::default()));
    let partial: Vec<_> = log
        .files
        .keys()
        .filter(|path| path.contains(".p/"))
        .collect();
    assert_eq!(
        partial,
        [
            "tile/0/257.p/208",
            "tile/1/001.p/1",
            "tile/2/000.p/1",
            "tile/entries/257.p/208"
        ]
    );
}

#[test]
fn an_old_checkpoint_is_served_from_the_full_tiles() {
    let old = Memory::of(100);
    let new = old.grown(500, "a");
    let wanted = Wanted::Position(position(99));
    let found = now(LogCopy::new(&new, 100).find(&wanted, &old.signed())).unwrap();
    assert_eq!(found, old.receipt(99));
}

#[test]
fn a_search_finds_exactly_the_entries_that_are_left() {
    let mut log = Memory::of(2_100);
    let is_gone = |index| index < 300 || (768..1_536).contains(&index) || index % 256 == 0;
    log.erase(is_gone);
    log.files.remove("tile/entries/000");
    for index in (0..2_110).filter(|index| index % 256 < 2 || index % 51 == 0) {
        let expected = (index < 2_100 && !is_gone(index)).then_some(index);
        assert_eq!(log.receipt(index).map(|one| one.index()), expected);
    }
    assert_eq!(log.find(&Wanted::Position(format!("{:024x}", 1_001))), None);
    let removed = (0..2_100).filter(|index| is_gone(*index)).count() as u64;
    assert_eq!(audited(&log), Ok(Audit { removed, gaps: 0 }));
}

#[test]
fn a_version_of_another_site_is_found_after_its_id() {
    let log = Memory::of(300).grown(2, "b").grown(300, "a");
    let wanted = |key: &str| Wanted::Version {
        key: key.to_owned(),
        from: position(10),
        version: position(300),
    };
    assert_eq!(log.find(&wanted("b")).unwrap().index(), 300);
    assert_eq!(log.find(&wanted("a")), None);
    assert_eq!(
        log.find(&Wanted::Newest("b".to_owned())).unwrap().index(),
        301
    );
}

#[test]
fn a_later_change_of_a_version_is_not_taken_for_its_creation() {
    let deletion = String::from_utf8(change(1, "a"))
        .unwrap()
        .replace("Created:Put", "Removed:Delete");
    let (key, from, version) = ("a".to_owned(), position(0), position(1));
    let log = Memory::of(1).with([deletion.into_bytes()]);
    assert_eq!(log.find(&Wanted::Version { key, from, version }), None);
}

#[test]
fn a_changed_file_fails_the_audit_and_stops_the_log_if_it_is_at_the_edge() {
    let log = Memory::of(600);
    for path in log.files.keys() {
        let mut changed = log.clone();
        changed.files.get_mut(path).unwrap()[40] ^= 1;
        assert!(audited(&changed).is_err(), "{path}");
        let goes_on = now(changed.copy().grow(&tree::root(&log.leaves))).is_ok();
        assert_eq!(goes_on, !path.contains(".p/"), "{path}");
    }
}

#[test]
fn the_audit_finds_skipped_and_swapped_changes_unless_the_log_admits_a_gap() {
    let with = |indexes: [u64; 2]| Memory::of(3).with(indexes.map(|index| change(index, "a")));
    let why = |log: Memory| audited(&log).unwrap_err().0;
    assert_eq!(
        why(with([3, 5])),
        "a change of the bucket is missing before entry 4"
    );
    assert_eq!(
        why(with([3, 3])),
        "entry 4 is not later than the change before it"
    );
    assert!(audited(&with([4, 3])).is_err());
    let gap = format!(r#"{{"after":"{}","event":"Gap"}}"#, position(2));
    let admitted = Memory::of(3).with([gap.into_bytes(), change(9, "a")]);
    assert_eq!(
        audited(&admitted),
        Ok(Audit {
            removed: 0,
            gaps: 1
        })
    );
}
