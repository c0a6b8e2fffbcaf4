//! Divides the memory for uploads among the records that are being written to one disk.
//!
//! A hard disk spends as long on a seek as on 2 MiB, so each record gets the longest runs that its share of the memory
//! allows. A run holds a permit for its buffer until it is written. Nothing waits for a permit: an upload that waited on
//! one disk would keep its buffers on the other disks. An upload without a permit writes its cells as they arrive.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cairn_model::limits::GIB;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::tuning::{
    LONG_RUN_LEN, LONGEST_RUN_LEN, RUN_LEN, RUN_SLACK, RUNS_OF_ONE, SHORT_RUN_LEN, UNIT,
    UPLOADS_OF_ONE,
};

/// The memory for the runs of one disk.
#[derive(Debug)]
pub(super) struct RunMemory {
    /// A permit stands for a unit.
    free: Arc<Semaphore>,
    units: usize,
    /// The number of records that arrive fast, and the sum of their lengths.
    fast_records: AtomicUsize,
    fast_len: AtomicUsize,
}

/// The claim of a record that arrives fast to a share of the memory. It ends when the value is dropped.
#[derive(Debug)]
pub(super) struct Claim {
    memory: Arc<RunMemory>,
    record_len: usize,
}

/// The memory for one buffer.
#[derive(Debug)]
pub(super) struct Granted {
    pub(super) len: usize,
    pub(super) permit: OwnedSemaphorePermit,
}

impl RunMemory {
    pub(super) fn new(bytes: u64) -> Arc<Self> {
        let units = usize::try_from(bytes.min(64 * GIB)).unwrap_or(usize::MAX) / UNIT;
        Arc::new(Self {
            free: Arc::new(Semaphore::new(units)),
            units,
            fast_records: AtomicUsize::new(0),
            fast_len: AtomicUsize::new(0),
        })
    }

    /// Registers a record that arrives fast.
    pub(super) fn claim(self: &Arc<Self>, record_len: usize) -> Claim {
        self.fast_records.fetch_add(1, Ordering::Relaxed);
        self.fast_len.fetch_add(record_len, Ordering::Relaxed);
        Claim {
            memory: Arc::clone(self),
            record_len,
        }
    }

    /// Whether all fast records may come from a single client. The disk then has time, and should work while they arrive.
    pub(super) fn has_one_client(&self) -> bool {
        self.fast_records.load(Ordering::Relaxed) <= UPLOADS_OF_ONE
    }

    /// Whether so much memory is free that slow records may have long buffers too. On a starved machine, all records are slow.
    pub(super) fn is_ample(&self) -> bool {
        self.free.available_permits() >= self.units - self.units / 4
    }

    /// Takes memory for the next run of a record of which `unwritten` bytes are left. The run has room for at least
    /// `least` bytes of cells. A record without a claim leaves half of the memory to the others.
    pub(super) fn take(
        &self,
        claim: Option<&Claim>,
        least: usize,
        unwritten: usize,
    ) -> Option<Granted> {
        let (wanted, kept) = match claim {
            Some(claim) => (self.run_len(claim.record_len, unwritten), 0),
            None if self.is_ample() => (LONGEST_RUN_LEN, self.units / 2),
            None => (LONG_RUN_LEN, self.units / 2),
        };
        let least = least.max(SHORT_RUN_LEN).next_power_of_two();
        let halves = std::iter::successors(Some(wanted.max(least)), |len| Some(len / 2));
        halves.take_while(|len| *len >= least).find_map(|len| {
            let len = (len + RUN_SLACK).min(unwritten);
            if self.free.available_permits() < kept + len / UNIT {
                return None;
            }
            let units = u32::try_from(len / UNIT).ok()?;
            let permit = Arc::clone(&self.free).try_acquire_many_owned(units).ok()?;
            Some(Granted { len, permit })
        })
    }

    /// Returns the length of the next run of a fast record. It is a power of two, so that buffers can be used again.
    fn run_len(&self, record_len: usize, unwritten: usize) -> usize {
        let all_records = self.fast_len.load(Ordering::Relaxed).max(1);
        let share = (self.units * UNIT).saturating_mul(record_len) / all_records;
        let (longest, buffers) = if !self.has_one_client() {
            // One run is filled while another is written, unless the whole rest fits.
            let is_last = unwritten <= share.min(LONGEST_RUN_LEN + RUN_SLACK);
            if is_last {
                return LONGEST_RUN_LEN;
            }
            (LONGEST_RUN_LEN, 2)
        } else if record_len >= 2 * LONG_RUN_LEN {
            (LONG_RUN_LEN, RUNS_OF_ONE + 1)
        } else {
            (RUN_LEN, RUNS_OF_ONE + 1)
        };
        1 << (share / buffers).clamp(SHORT_RUN_LEN, longest).ilog2()
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let memory = &self.memory;
        memory.fast_records.fetch_sub(1, Ordering::Relaxed);
        memory
            .fast_len
            .fetch_sub(self.record_len, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD: usize = LONGEST_RUN_LEN + UNIT;

    fn first_run(mebibytes: u64, records: usize) -> Option<usize> {
        let memory = RunMemory::new(mebibytes << 20);
        let claims: Vec<Claim> = (0..records).map(|_| memory.claim(RECORD)).collect();
        Some(memory.take(claims.first(), 1, RECORD)?.len)
    }

    #[test]
    fn memory_decides_the_length_of_a_run() {
        assert_eq!(first_run(1_024, 1), Some(LONG_RUN_LEN + RUN_SLACK));
        assert_eq!(first_run(1_024, 200), Some(RECORD));
        assert_eq!(first_run(40, 16), Some(LONG_RUN_LEN + RUN_SLACK));
        assert_eq!(first_run(2, 100), Some(SHORT_RUN_LEN + RUN_SLACK));
        assert_eq!(first_run(0, 1), None);
    }

    #[test]
    fn slow_records_leave_half_of_the_memory_and_no_record_exceeds_it() {
        let memory = RunMemory::new(32 << 20);
        let all = |claim: Option<&Claim>| -> Vec<Granted> {
            std::iter::from_fn(|| memory.take(claim, 1, RECORD)).collect()
        };
        let mebibytes = |runs: &[Granted]| runs.iter().map(|run| run.len).sum::<usize>() >> 20;
        let slow = all(None);
        assert!((15..=16).contains(&mebibytes(&slow)));
        let claims = [(); 4].map(|()| memory.claim(RECORD));
        let fast = all(claims.first());
        assert_eq!(fast[0].len, RECORD);
        assert!((15..=16).contains(&mebibytes(&fast)));
    }
}
