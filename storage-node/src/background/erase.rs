//! Gives the erasure of deleted data a deadline. Large records are punched at once, and compaction removes many others.
//! A pass takes care of the rest:
//!
//! ```text
//!  dead records   the index lists them; they are queued for reclaiming, some thousands at a time
//!  torn records   nothing lists them; the segments that may have some are sealed and scanned
//! ```
//!
//! A pass begins [`ERASE_DELAY`] after the first deletion, so that many deletions share its holes and syncs. All of its
//! work follows from the index, so it needs no durable state of its own.

mod torn;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cairn_rpc::ShardError;
use cairn_store::access::is_damage;
use cairn_world::{Clock, buggify, lock};

use super::{BackgroundStep, Progress};
use crate::tuning::{ERASE_DELAY, ERASE_DELAY_AT_START, ERASE_ROWS};
use crate::volume::{Entry, Phase, Volume};
use torn::{ScanStep, TornScan};

/// Requests for an immediate pass, and their results. Using it does not wait for a step.
#[derive(Clone, Debug, Default)]
pub(crate) struct EraseWatch(Arc<Mutex<Requests>>);

#[derive(Debug, Default)]
struct Requests {
    /// The number of the last request.
    last: u64,
    /// The last request that was made before a pass that has ended.
    served: u64,
    /// The number of segments that this pass could not erase.
    skipped: usize,
}

impl EraseWatch {
    /// Requests a pass, and returns the number of the request.
    pub(crate) fn request(&self) -> u64 {
        let mut requests = lock(&self.0);
        requests.last += 1;
        requests.last
    }

    /// The number of segments that could not be erased, once the request has been served.
    pub(crate) fn outcome(&self, request: u64) -> Option<usize> {
        let requests = lock(&self.0);
        (requests.served >= request).then_some(requests.skipped)
    }
}

/// A pass in progress.
#[derive(Debug)]
struct Pass {
    began: Duration,
    /// The last request that was made before it began.
    request: u64,
    /// The last dead record that was listed.
    position: Option<Entry>,
    is_listed: bool,
    /// The segments that have yet to be scanned for torn records.
    to_scan: BTreeSet<u64>,
    /// The segments that are damaged or inaccessible.
    skipped: BTreeSet<u64>,
}

/// The erasure of one disk.
#[derive(Debug)]
pub(crate) struct Erase {
    volume: Arc<Volume>,
    clock: Arc<dyn Clock>,
    pub(crate) watch: EraseWatch,
    /// When the next pass begins.
    due: Option<Duration>,
    pass: Option<Pass>,
    /// It continues if a new pass takes the place of the present one.
    scan: Option<TornScan>,
}

impl Erase {
    pub(crate) fn new(volume: Arc<Volume>, clock: Arc<dyn Clock>) -> Self {
        Self {
            // The last run may have left work.
            due: Some(clock.monotonic() + ERASE_DELAY_AT_START),
            volume,
            clock,
            watch: EraseWatch::default(),
            pass: None,
            scan: None,
        }
    }

    /// Whether an operator waits for the pass, or its dead records are about to miss their deadline.
    pub(crate) fn is_urgent(&self) -> bool {
        self.pass.as_ref().is_some_and(|pass| {
            let is_late = !pass.is_listed && self.clock.monotonic() > pass.began + ERASE_DELAY;
            is_late || self.watch.outcome(pass.request).is_none()
        })
    }

    /// Begins a pass if one is due. It replaces a pass that only has scans left, because after an upgrade those can take
    /// longer than the deadline.
    fn begin_if_due(&mut self) {
        let (volume, now) = (&self.volume, self.clock.monotonic());
        if self.due.is_none() && volume.erasure.take_request() {
            let is_early = buggify("erase-now");
            self.due = Some(if is_early { now } else { now + ERASE_DELAY });
        }
        let (request, begun) = {
            let requests = lock(&self.watch.0);
            let of_pass = self.pass.as_ref().map(|pass| pass.request);
            (requests.last, of_pass.unwrap_or(requests.served))
        };
        let is_due = self.due.is_some_and(|due| due <= now);
        let is_listing = self.pass.as_ref().is_some_and(|pass| !pass.is_listed);
        if is_listing || !(is_due || request > begun) {
            return;
        }
        // If each request tried the skipped segments again, a caller who keeps asking might never get a result.
        let continued = self.pass.take().filter(|_| !is_due);
        if continued.is_none() {
            self.due = None;
            volume.erasure.take_request();
        }
        let mut skipped = continued.map(|pass| pass.skipped).unwrap_or_default();
        volume.erasure.is_running.store(true, Ordering::SeqCst);
        let mut ledger = volume.ledger();
        skipped.extend(&ledger.unreadable);
        self.pass = Some(Pass {
            began: now,
            request,
            position: None,
            is_listed: false,
            to_scan: &ledger.drain_torn() - &skipped,
            skipped,
        });
    }

    /// Does one step of a pass.
    fn advance(&mut self, pass: &mut Pass) -> Result<Progress, ShardError> {
        let volume = &self.volume;
        if !pass.is_listed {
            if volume.punches().len() >= ERASE_ROWS {
                return Ok(Progress::Idle);
            }
            return pass.list(volume).map(|()| Progress::Worked(0));
        }
        let scan = self.scan.take().or_else(|| pass.next_scan(volume));
        let Some(mut scan) = scan else {
            return Ok(Progress::Idle);
        };
        match scan.step(volume)? {
            ScanStep::Read(bytes) => {
                self.scan = Some(scan);
                return Ok(Progress::Worked(bytes));
            }
            ScanStep::Done => {}
            ScanStep::Skipped => drop(pass.skipped.insert(scan.number)),
        }
        pass.to_scan.remove(&scan.number);
        Ok(Progress::Worked(0))
    }
}

impl Pass {
    /// Queues the next dead records for reclaiming.
    fn list(&mut self, volume: &Volume) -> Result<(), ShardError> {
        let dead = volume.index.dead_after(self.position.as_ref(), ERASE_ROWS);
        let mut dead = dead.map_err(|error| volume.index_unread(&error))?;
        let (last, is_listed) = (dead.last().copied(), dead.len() < ERASE_ROWS);
        // Each file is then opened only once.
        dead.sort_by_key(|entry| entry.place);
        for entry in dead {
            // A rebuild makes its record live before it gives up the place, so the order of these tests matters.
            let is_rebuilt = volume.erasure.rebuilds().contains(&entry.place);
            let number = entry.place.segment;
            let is_unusable = volume.ledger().unreadable.contains(&number);
            if is_rebuilt || is_unusable || volume.is_live(&entry)? {
                continue;
            }
            // Such records would fill the queue and stop the pass.
            let file = volume.files.get(number);
            if file.is_err_and(|error| !is_damage(&error)) {
                self.skipped.insert(number);
                volume.erasure.request_pass();
            } else {
                volume.queue_punch(entry);
            }
        }
        (self.position, self.is_listed) = (last, is_listed);
        Ok(())
    }

    /// Picks the newest sealed segment, so that those of older releases do not delay it.
    fn next_scan(&mut self, volume: &Volume) -> Option<TornScan> {
        if self.to_scan.is_empty() {
            return None;
        }
        // Only a commit seals segments, and an idle disk has none.
        if !volume.ledger().drained().is_empty() {
            volume.step();
        }
        let ledger = volume.ledger();
        let segment = |number: &u64| ledger.segments.get(number);
        self.to_scan.retain(|number| segment(number).is_some());
        let is_sealed = |number: &&u64| segment(number).is_some_and(|s| s.phase == Phase::Sealed);
        let newest = self.to_scan.iter().rfind(is_sealed);
        newest.copied().map(TornScan::new)
    }
}

impl BackgroundStep for Erase {
    fn step(&mut self) -> Progress {
        if self.volume.check().is_err() {
            return Progress::Stopped;
        }
        self.begin_if_due();
        let Some(mut pass) = self.pass.take() else {
            return Progress::Idle;
        };
        let progress = self.advance(&mut pass).unwrap_or(Progress::Stopped);
        if pass.is_listed && pass.to_scan.is_empty() && self.volume.punches().is_empty() {
            (self.volume.erasure.is_running).store(false, Ordering::SeqCst);
            let mut requests = lock(&self.watch.0);
            (requests.served, requests.skipped) = (pass.request, pass.skipped.len());
        } else {
            self.pass = Some(pass);
        }
        progress
    }
}
