//! The lines about reads and listings. They come from the decisions of the object service, which every API needs to reach
//! an object.

use cairn_service::accesses::{Access, Accesses, Outcome, Usage};

use super::event::Event;
use super::{Answered, Audit, Kind};
use crate::tuning;

fn allowed_reads(accesses: &Accesses) -> impl Iterator<Item = &Access> {
    accesses.all.iter().filter(|access| {
        matches!(
            (&access.outcome, access.usage),
            (Outcome::Allowed, Usage::Read | Usage::List)
        )
    })
}

/// Adds the object to the description of a request or job. The key is not cut, because logs are searched for it.
fn naming(event: Event, access: &Access) -> Event {
    Event {
        bucket: Some(access.bucket.name.clone()),
        key: (!access.key.is_empty()).then(|| access.key.clone()),
        version: access.found_version.map(|id| id.to_string()),
        ..event
    }
}

impl Audit {
    /// Records what a request was allowed to read. That includes a failed request, which can still reveal something.
    pub(crate) fn record_reads(&self, request: &Answered<'_>) {
        for access in allowed_reads(&request.accesses) {
            self.add_read(naming(request.describe(Kind::Read), access));
        }
        // A request that changes nothing has targets only from `Logs::note_read`.
        if !request.trail.is_change {
            for targets in request.trail.targets.chunks(tuning::AUDIT_TARGETS) {
                let targets = targets.to_vec();
                self.add_read(Event {
                    targets,
                    ..request.describe(Kind::Read)
                });
            }
        }
        if request.accesses.omitted > 0 {
            self.waiting().dropped += request.accesses.omitted;
            self.dropped.add(request.accesses.omitted);
        }
    }

    /// Records what a job was allowed to read.
    pub(crate) fn record_job_reads(&self, job: &str, accesses: &Accesses) {
        for access in allowed_reads(accesses) {
            self.add_read(naming(Event::by_job(Kind::Read, job, &access.user), access));
        }
    }

    fn add_read(&self, event: Event) {
        let line = Event {
            time: self.time(),
            ..event
        }
        .to_line();
        let mut waiting = self.waiting();
        if waiting.reads.len() >= tuning::AUDIT_READS_LEN {
            waiting.dropped += 1;
            self.dropped.increment();
            return;
        }
        waiting.reads.push_str(&line);
        drop(waiting);
        self.added.notify_one();
    }
}
