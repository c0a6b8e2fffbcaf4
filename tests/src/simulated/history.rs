//! The operations of all clients in a run.
//!
//! ```text
//! registers   objects, buckets, uploads and parts: all writes, deletions and reads with their times
//!    ▲ ▲ ▲
//!    │ │ └── listings   pages of keys, uploads and buckets
//!    │ └──── uploads    completions and aborts
//!    └────── copies     the content of their sources
//! forms       every body that may have been stored, by ETag: the expected result of a read
//! chunks      chunks that were sent, leased and found with /cas
//! faults      responses that are wrong in any case
//! ```

mod chunks;
mod event;
mod forms;
mod listings;
mod registers;
mod uploads;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, MutexGuard};

pub use chunks::When;
pub use event::{Ended, Event, Like, Made, Register, Sight, Thing, Time, What};
pub use forms::{Form, Forms};
pub use listings::{Asked, Page, Row};

use crate::linear::Value;
use cairn_world::lock;
use chunks::Chunks;
use listings::{Listings, LostCreations};
use registers::Registers;
use uploads::Uploads;

/// Numbers of requests of one kind by result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Count {
    /// Successful responses.
    pub acknowledged: u64,
    /// Requests without an effect: the response was an error, or the gateway was down.
    pub refused: u64,
    /// Requests with an unknown result.
    pub unknown: u64,
}

/// Result of a request, for the counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Received {
    /// Successful.
    Acknowledged,
    /// Refused without an effect.
    Refused,
    /// Unknown.
    Unknown,
}

/// One request, for the trace and for messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Called {
    /// Client and times.
    pub when: When,
    /// Kind of request.
    pub kind: &'static str,
    /// Method, path and query.
    pub target: String,
    /// Number of the gateway.
    pub gateway: usize,
    /// Status of the response, or 0 without a response.
    pub status: u16,
}

impl fmt::Display for Called {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let When {
            time,
            called_secs,
            answered_secs,
        } = self.when;
        write!(
            out,
            "{called_secs}..{answered_secs} s, client {} [{}..{}] {} {} at gateway {}: {}",
            time.client,
            time.called,
            time.answered,
            self.kind,
            self.target,
            self.gateway,
            self.status
        )
    }
}

/// The complete history. All clients of a run share it.
#[derive(Debug, Default)]
pub struct History(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    ticks: u64,
    values: u64,
    registers: Registers,
    listings: Listings,
    uploads: Uploads,
    lost_creations: LostCreations,
    chunks: Chunks,
    forms: Forms,
    labels: BTreeMap<u64, String>,
    counts: BTreeMap<&'static str, Count>,
    calls: Vec<Called>,
    faults: Vec<String>,
    /// Whether the simulation injects no faults at the moment. Every request must then succeed.
    calm: bool,
}

impl History {
    /// Creates an empty history.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        lock(&self.0)
    }

    /// Sets whether the simulation injects faults. Without faults, every request must get the expected
    /// response.
    pub fn set_calm(&self, calm: bool) {
        self.inner().calm = calm;
    }

    /// Whether the simulation injects no faults at the moment.
    #[must_use]
    pub fn is_calm(&self) -> bool {
        self.inner().calm
    }

    /// Returns the next tick of the counter that orders all events.
    pub fn tick(&self) -> u64 {
        let mut inner = self.inner();
        inner.ticks += 1;
        inner.ticks
    }

    /// Returns the number of the next write.
    pub fn value(&self) -> Value {
        let mut inner = self.inner();
        inner.values += 1;
        inner.values
    }

    /// Records an event of a register.
    pub fn keep(&self, register: Register, time: Time, what: What) {
        let mut inner = self.inner();
        let events = inner.registers.entry(register).or_default();
        events.push(Event { time, what });
    }

    /// Records a response that is wrong in any case.
    pub fn fault(&self, what: String) {
        self.inner().faults.push(what);
    }

    /// Records a completed request.
    pub fn called(&self, called: Called, received: Received) {
        let mut inner = self.inner();
        let count = inner.counts.entry(called.kind).or_default();
        match received {
            Received::Acknowledged => count.acknowledged += 1,
            Received::Refused => count.refused += 1,
            Received::Unknown => count.unknown += 1,
        }
        inner.calls.push(called);
    }

    /// Gives access to the known bodies.
    pub fn forms<T>(&self, ask: impl FnOnce(&mut Forms) -> T) -> T {
        ask(&mut self.inner().forms)
    }

    /// Records that an object with this label had this ETag. Each label belongs to one write and must always
    /// have the same ETag.
    ///
    /// # Errors
    /// Describes the different ETags.
    pub fn label(&self, label: u64, etag: &str) -> Result<(), String> {
        let mut inner = self.inner();
        let known = inner.labels.entry(label);
        let known = known.or_insert_with(|| etag.to_owned());
        if known == etag {
            return Ok(());
        }
        Err(format!(
            "value {label} has the ETag {etag}, but it had {known} before"
        ))
    }

    /// Records a page of a listing of objects.
    pub fn page(&self, time: Time, page: Page) {
        let faults = page.faults();
        let mut inner = self.inner();
        inner.faults.extend(faults);
        inner.listings.pages.push((time, page));
    }

    /// Records all uploads with a prefix, as pairs of key and upload id.
    pub fn uploads(&self, time: Time, asked: Asked, rows: Vec<(String, String)>) {
        let mut inner = self.inner();
        let count = rows.len();
        let rows: std::collections::BTreeSet<_> = rows.into_iter().collect();
        if rows.len() < count || rows.iter().any(|(key, _)| !key.starts_with(&asked.prefix)) {
            let fault =
                format!("some uploads are listed twice or have another prefix: {asked:?} {rows:?}");
            inner.faults.push(fault);
        }
        inner.listings.uploads.push((time, asked, rows));
    }

    /// Records a list of all buckets.
    pub fn buckets(&self, time: Time, names: impl IntoIterator<Item = String>) {
        let names = names.into_iter().collect();
        self.inner().listings.buckets.push((time, names));
    }

    /// Records a created upload.
    pub fn created(&self, id: &str, bucket: &str, key: &str) {
        let mut inner = self.inner();
        let upload = inner.uploads.entry(id.to_owned()).or_default();
        upload.bucket = bucket.to_owned();
        upload.key = key.to_owned();
    }

    /// Records that the creation of an upload had no response.
    pub fn creation_lost(&self, called: u64, bucket: &str, key: &str) {
        let place = (bucket.to_owned(), key.to_owned());
        let mut inner = self.inner();
        inner.lost_creations.entry(place).or_default().push(called);
    }

    /// Records that a part will be sent.
    pub fn part_started(&self, id: &str, number: u32) {
        if let Some(upload) = self.inner().uploads.get_mut(id) {
            upload.started.insert(number);
        }
    }

    /// Records a completion of an upload and the listed parts.
    pub fn completed(&self, id: &str, time: Time, parts: Vec<u32>, ended: Ended) {
        if let Some(upload) = self.inner().uploads.get_mut(id) {
            upload.completions.push((time, parts, ended));
        }
    }

    /// Records an abort of an upload.
    pub fn aborted(&self, id: &str, time: Time, ended: Ended) {
        if let Some(upload) = self.inner().uploads.get_mut(id) {
            upload.aborts.push((time, ended));
        }
    }

    /// Records that a request with these chunks will be sent.
    pub fn chunks_sent(&self, called: u64, chunks: impl IntoIterator<Item = String>) {
        self.inner().chunks.sent(called, chunks);
    }

    /// Records that a chunk was acknowledged or reported as present.
    pub fn chunk_leased(&self, when: When, chunk: &str) {
        self.inner().chunks.leased(when, chunk);
    }

    /// Records whether a chunk was found.
    pub fn chunk_looked(&self, when: When, chunk: &str, found: bool) {
        self.inner().chunks.looked(when, chunk, found);
    }

    /// Records that an operator accepted a jump of the cluster's clock.
    pub fn clock_leapt(&self, now_secs: u64) {
        self.inner().chunks.leapt(now_secs);
    }

    /// Returns the chunks whose lease lasts for at least one more hour.
    #[must_use]
    pub fn chunks_held(&self, now_secs: u64) -> Vec<String> {
        self.inner().chunks.held(now_secs)
    }

    /// Returns all registers of the run.
    #[must_use]
    pub fn registers(&self) -> Vec<Register> {
        self.inner().registers.keys().cloned().collect()
    }

    /// Describes all errors: responses that are wrong in any case, registers whose history is not
    /// linearizable, and chunks that were lost or never sent.
    #[must_use]
    pub fn violations(&self) -> Vec<String> {
        let inner = self.inner();
        let mut found = inner.faults.clone();
        let mut registers = inner.registers.clone();
        found.extend(uploads::settle(&inner.uploads, &mut registers));
        let lost = &inner.lost_creations;
        found.extend(listings::settle(&inner.listings, lost, &mut registers));
        found.extend(registers::violations(&registers));
        found.extend(inner.chunks.violations());
        found
    }

    /// Numbers of requests by kind and result.
    #[must_use]
    pub fn counts(&self) -> BTreeMap<&'static str, Count> {
        self.inner().counts.clone()
    }

    /// Passes all requests and events to `fold`, in an order that is the same in every run with the same
    /// seed.
    pub fn fold_into(&self, fold: &mut dyn FnMut(&[u8])) {
        let inner = self.inner();
        for call in &inner.calls {
            fold(call.to_string().as_bytes());
        }
        for (register, events) in &inner.registers {
            fold(register.to_string().as_bytes());
            for event in events {
                fold(event.to_string().as_bytes());
            }
        }
        for (time, page) in &inner.listings.pages {
            fold(format!("{time:?} {page:?}").as_bytes());
        }
        for (time, asked, rows) in &inner.listings.uploads {
            fold(format!("{time:?} {asked:?} {rows:?}").as_bytes());
        }
        for (time, names) in &inner.listings.buckets {
            fold(format!("{time:?} {names:?}").as_bytes());
        }
        fold(format!("{:?} {:?}", inner.uploads, inner.chunks).as_bytes());
        inner.faults.iter().for_each(|fault| fold(fault.as_bytes()));
    }
}

#[cfg(test)]
mod tests;
