use cairn_store::{MemoryStore, Scan, View};

use super::*;

fn at(term: u64, index: u64) -> LogPosition {
    LogPosition {
        term,
        leader: 1,
        index,
    }
}

fn progress(position: LogPosition) -> Progress {
    Progress {
        position: Some(position),
        hash: [1; 32],
    }
}

fn proof(applied: Option<LogPosition>) -> Result<Proof, String> {
    let applied = applied.map(progress).unwrap_or_default();
    Ok(Proof {
        applied,
        ..Proof::default()
    })
}

/// A log up to entry 9. The entries before entry 3 have term 1, and the others term 2.
fn log(index: u64) -> Option<LogPosition> {
    (index <= 9).then(|| at(if index < 3 { 1 } else { 2 }, index))
}

fn journal(purged: Option<LogPosition>) -> JournalState {
    JournalState {
        purged,
        last: Some(at(2, 9)),
        ..JournalState::default()
    }
}

fn verdict(proof: &Result<Proof, String>, purged: Option<LogPosition>) -> Verdict {
    let first = purged.map_or(0, |purged| purged.index + 1);
    judge(proof, &journal(purged), |index| {
        log(index).filter(|at| at.index >= first)
    })
}

#[test]
fn a_store_that_fits_the_log_is_kept() {
    assert_eq!(verdict(&proof(None), None), Verdict::Keep);
    for index in 0..=9 {
        assert_eq!(verdict(&proof(log(index)), None), Verdict::Keep);
    }
    assert_eq!(
        verdict(&proof(Some(at(2, 5))), Some(at(2, 5))),
        Verdict::Keep
    );
    assert_eq!(
        verdict(&proof(Some(at(2, 8))), Some(at(2, 5))),
        Verdict::Keep
    );
}

#[test]
fn a_store_below_the_log_is_rebuilt() {
    assert!(matches!(
        verdict(&proof(None), Some(at(1, 0))),
        Verdict::Rebuild(_)
    ));
    assert!(matches!(
        verdict(&proof(Some(at(2, 4))), Some(at(2, 5))),
        Verdict::Rebuild(_)
    ));
}

#[test]
fn a_store_without_proof_is_rebuilt() {
    assert_eq!(
        verdict(&Err("why".to_owned()), None),
        Verdict::Rebuild("why".to_owned())
    );
}

#[test]
fn a_store_beyond_or_beside_the_log_is_refused() {
    assert!(matches!(
        verdict(&proof(Some(at(2, 10))), None),
        Verdict::Refuse(_)
    ));
    assert!(matches!(
        verdict(&proof(Some(at(1, 5))), None),
        Verdict::Refuse(_)
    ));
    assert!(matches!(
        verdict(&proof(Some(at(1, 5))), Some(at(2, 5))),
        Verdict::Refuse(_)
    ));
    let empty = judge(&proof(Some(at(1, 0))), &JournalState::default(), |_| None);
    assert!(matches!(empty, Verdict::Refuse(_)));
}

/// A crash between the installation of a snapshot and the purge of the log leaves such a store.
#[test]
fn an_installed_snapshot_may_be_ahead_of_the_log() {
    let applied = progress(at(3, 50));
    let proof = Ok(Proof {
        applied,
        installed: Some(applied),
        ..Proof::default()
    });
    assert_eq!(verdict(&proof, None), Verdict::Keep);
    // Entries that the store has applied since then must be in the log.
    let on = progress(at(3, 51));
    let proof = Ok(Proof {
        applied: on,
        installed: Some(applied),
        ..Proof::default()
    });
    assert!(matches!(verdict(&proof, None), Verdict::Refuse(_)));
}

/// An engine that returns the previous value when one of the rows is read by its key.
struct Stale {
    store: MemoryStore,
    key: &'static [u8],
    before: Option<Bytes>,
}

struct StaleView {
    view: Box<dyn View>,
    key: &'static [u8],
    before: Option<Bytes>,
}

impl View for StaleView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if key == self.key {
            Ok(self.before.clone())
        } else {
            self.view.get(key)
        }
    }

    fn scan(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        self.view.scan(from, to)
    }

    fn scan_back(&self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scan<'_> {
        self.view.scan_back(from, to)
    }
}

impl OrderedStore for Stale {
    fn view(&self) -> Box<dyn View> {
        Box::new(StaleView {
            view: self.store.view(),
            key: self.key,
            before: self.before.clone(),
        })
    }

    fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        self.store.commit(batch)
    }

    fn persist(&self) -> Result<(), StoreError> {
        self.store.persist()
    }
}

#[test]
fn a_store_that_finds_another_value_by_key_is_refused() {
    let store = MemoryStore::new();
    let mut batch = Batch::default();
    (0..100_u8).for_each(|key| batch.put([key], vec![key; 9]));
    store.commit(&batch).unwrap();
    read_through(&store).unwrap();
    for before in [Some(Bytes::from_static(b"older")), None] {
        let stale = Stale {
            store: store.clone(),
            key: &[77],
            before,
        };
        let refused = read_through(&stale).unwrap_err();
        let named =
            matches!(&refused, StoreError::Failed(why) if why.to_string().contains("row M has"));
        assert!(named, "{refused:?}");
    }
}
