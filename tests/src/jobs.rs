//! Checks what jobs have done to a bucket.
//!
//! ```text
//!   change log ──> each change: may its cause make it at this moment? ──> objects that are left: had one of them to go?
//! ```
//!
//! The metadata stamps changes, submissions and ends with the same clock, so nothing depends on when a client hears of
//! them.

use std::collections::BTreeMap;

use cairn_explorer::versions::Event;
use cairn_explorer::versions::mirror::Record;

/// What the change log calls the job that carries out lifecycle rules.
pub const LIFECYCLE: &str = "lifecycle";

/// What a batch job does with its objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deed {
    /// It deletes those that are not newer than itself.
    Delete,
    /// It tags them. Clients may not replace them.
    Tag,
}

/// A batch job that is done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// The name.
    pub name: String,
    /// What it does.
    pub deed: Deed,
    /// The prefix of its objects.
    pub prefix: &'static str,
    /// When it was submitted.
    pub submitted_ms: u64,
    /// When it was done.
    pub ended_ms: u64,
    /// The objects that it has processed, according to its row.
    pub objects: u64,
    /// The objects for which there was nothing to do.
    pub skipped: u64,
    /// The objects for which it has failed.
    pub failures: u64,
}

/// The lifecycle rule of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The prefix of the objects that expire.
    pub prefix: &'static str,
    /// The age at which they expire.
    pub age_ms: u64,
}

/// Everything that may change the objects of a bucket, besides the writes of clients.
#[derive(Clone, Debug)]
pub struct Story {
    /// The lifecycle rule.
    pub rule: Rule,
    /// The batch jobs.
    pub jobs: Vec<Job>,
}

/// An object in the order of the change log.
#[derive(Debug)]
struct Object<'s> {
    written_ms: u64,
    /// The jobs that have tagged it, in order.
    tagged_by: Vec<&'s str>,
}

/// What the changes have led to so far.
#[derive(Debug, Default)]
struct Bucket<'s> {
    objects: BTreeMap<&'s str, Object<'s>>,
    /// How many objects each job has deleted.
    deletions: BTreeMap<&'s str, u64>,
}

impl Story {
    /// Checks all changes of a bucket without versioning. Returns the keys of the objects that are left, each with the job
    /// whose tags it has.
    ///
    /// # Errors
    /// Describes a change that was not allowed, or an object that a job has left out.
    pub fn check(&self, records: &[Record]) -> Result<BTreeMap<String, Option<String>>, String> {
        let mut bucket = Bucket::default();
        for record in records {
            let taken = self.take(&mut bucket, record);
            taken.map_err(|why| format!("{why}: {record:?}"))?;
        }
        for job in &self.jobs {
            complete(job, &bucket).map_err(|why| format!("{why}: {job:?}"))?;
        }
        let left = bucket.objects.into_iter().map(|(key, object)| {
            let job = object.tagged_by.last().map(|job| (*job).to_owned());
            (key.to_owned(), job)
        });
        Ok(left.collect())
    }

    fn take<'s>(&'s self, bucket: &mut Bucket<'s>, record: &'s Record) -> Result<(), &'static str> {
        const MISSING: &str = "the object does not exist";
        let objects = &mut bucket.objects;
        let key = record.key.as_str();
        let job = self.jobs.iter().find(|job| job.name == record.request);
        match (record.event, job) {
            (Event::BucketCreated | Event::BucketChanged, None) => {}
            (Event::Put, None) if record.request != LIFECYCLE => {
                let object = Object {
                    written_ms: record.time_ms,
                    tagged_by: Vec::new(),
                };
                objects.insert(key, object);
            }
            (Event::Deleted, None) if record.request == LIFECYCLE => {
                let object = objects.remove(key).ok_or(MISSING)?;
                let due_ms = object.written_ms + self.rule.age_ms;
                if !key.starts_with(self.rule.prefix) || record.time_ms < due_ms {
                    return Err("the object was not due");
                }
            }
            (Event::Deleted, Some(job)) if job.deed == Deed::Delete => {
                job.must_be_at_work(record)?;
                let object = objects.remove(key).ok_or(MISSING)?;
                if object.written_ms > job.submitted_ms {
                    return Err("the object is newer than the job");
                }
                *bucket.deletions.entry(&job.name).or_default() += 1;
            }
            (Event::TagsChanged, Some(job)) if job.deed == Deed::Tag => {
                job.must_be_at_work(record)?;
                let object = objects.get_mut(key).ok_or(MISSING)?;
                object.tagged_by.push(&job.name);
            }
            _ => return Err("nobody has asked for this change"),
        }
        Ok(())
    }
}

impl Job {
    fn must_be_at_work(&self, record: &Record) -> Result<(), &'static str> {
        if !record.key.starts_with(self.prefix) {
            return Err("the object is none of the job");
        }
        if (self.submitted_ms..=self.ended_ms).contains(&record.time_ms) {
            Ok(())
        } else {
            Err("the job was not at work")
        }
    }
}

/// Checks that a job has treated all of its objects, and has counted them once.
fn complete(job: &Job, bucket: &Bucket<'_>) -> Result<(), String> {
    if job.failures != 0 {
        return Err("the job has failed for some objects".to_owned());
    }
    let mut all = bucket
        .objects
        .iter()
        .filter(|(key, _)| key.starts_with(job.prefix));
    let left_out = match job.deed {
        Deed::Delete => {
            // If an answer was lost, the repeated step does not find the object any more.
            let most = bucket.deletions.get(job.name.as_str()).copied();
            let most = most.unwrap_or_default();
            if job.objects > most {
                return Err(format!("the job has deleted only {most} objects"));
            }
            all.find(|(_, object)| object.written_ms < job.submitted_ms)
        }
        Deed::Tag => {
            let count = u64::try_from(all.clone().count()).unwrap_or(u64::MAX);
            if (job.objects, job.skipped) != (count, 0) {
                return Err(format!("the job had to count {count} objects"));
            }
            all.find(|(_, object)| !object.tagged_by.contains(&job.name.as_str()))
        }
    };
    match left_out {
        Some((key, _)) => Err(format!("the job has left out {key}")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SUBMITTED: u64 = 1_000;
    const ENDED: u64 = 2_000;

    fn job(deed: Deed, objects: u64) -> Job {
        Job {
            name: "job".into(),
            deed,
            prefix: "a/",
            submitted_ms: SUBMITTED,
            ended_ms: ENDED,
            objects,
            skipped: 0,
            failures: 0,
        }
    }

    fn record(time_ms: u64, event: Event, key: &str, request: &str) -> Record {
        Record {
            position: time_ms.into(),
            event,
            bucket: 1,
            key: key.into(),
            version: time_ms.into(),
            is_null: true,
            etag: String::new(),
            length: 1,
            time_ms,
            request: request.into(),
        }
    }

    fn check(jobs: &[Job], records: &[Record]) -> Result<Vec<String>, String> {
        let rule = Rule {
            prefix: "old/",
            age_ms: 500,
        };
        let jobs = jobs.to_vec();
        let left = Story { rule, jobs }.check(records)?;
        Ok(left.into_keys().collect())
    }

    #[test]
    fn a_rule_deletes_what_is_due() {
        let put = |key| record(100, Event::Put, key, "client");
        let expire = |time_ms, key| record(time_ms, Event::Deleted, key, LIFECYCLE);
        let left = check(&[], &[put("old/1"), put("b"), expire(600, "old/1")]);
        assert_eq!(left.unwrap(), ["b"]);
        for wrong in [
            [put("old/1"), expire(599, "old/1")],
            [put("b"), expire(900, "b")],
            [put("old/1"), expire(900, "old/2")],
            [put("old/1"), record(900, Event::Deleted, "old/1", "client")],
        ] {
            assert!(check(&[], &wrong).is_err(), "{wrong:?}");
        }
        let again = [
            put("old/1"),
            record(300, Event::Put, "old/1", "client"),
            expire(700, "old/1"),
        ];
        assert!(check(&[], &again).is_err(), "it was replaced");
    }

    #[test]
    fn a_job_deletes_the_objects_that_are_not_newer() {
        let jobs = [job(Deed::Delete, 1)];
        let old = record(100, Event::Put, "a/1", "client");
        let new = record(1_100, Event::Put, "a/2", "client");
        let delete = |time_ms, key| record(time_ms, Event::Deleted, key, "job");
        let left = check(&jobs, &[old.clone(), new.clone(), delete(1_200, "a/1")]);
        assert_eq!(left.unwrap(), ["a/2"]);
        let twice = [job(Deed::Delete, 2)];
        let counted = check(&twice, &[old.clone(), delete(1_200, "a/1")]);
        assert!(counted.is_err(), "counts");
        for wrong in [
            vec![old.clone()],
            vec![old.clone(), delete(ENDED + 1, "a/1")],
            vec![new, delete(1_200, "a/2")],
            vec![old, record(1_200, Event::TagsChanged, "a/1", "job")],
        ] {
            assert!(check(&jobs, &wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn a_job_tags_each_object_and_counts_it_once() {
        let records = [
            record(100, Event::Put, "a/1", "client"),
            record(100, Event::Put, "a/2", "client"),
            record(1_100, Event::TagsChanged, "a/1", "job"),
            record(1_200, Event::TagsChanged, "a/2", "job"),
            record(1_300, Event::TagsChanged, "a/1", "job"),
        ];
        assert!(check(&[job(Deed::Tag, 2)], &records).is_ok());
        assert!(check(&[job(Deed::Tag, 1)], &records).is_err(), "counts");
        assert!(check(&[job(Deed::Tag, 2)], &records[..3]).is_err());
        let failed = Job {
            failures: 1,
            ..job(Deed::Tag, 2)
        };
        assert!(check(&[failed], &records).is_err());
        let mut late = records.to_vec();
        late.push(record(ENDED + 1, Event::TagsChanged, "a/1", "job"));
        assert!(check(&[job(Deed::Tag, 2)], &late).is_err());
    }

    #[test]
    fn an_object_keeps_the_tags_of_the_last_job() {
        let later = Job {
            name: "later".into(),
            submitted_ms: 3_000,
            ended_ms: 4_000,
            ..job(Deed::Tag, 1)
        };
        let story = Story {
            rule: Rule {
                prefix: "old/",
                age_ms: 500,
            },
            jobs: vec![job(Deed::Tag, 1), later],
        };
        let left = story.check(&[
            record(100, Event::Put, "a/1", "client"),
            record(100, Event::Put, "b", "client"),
            record(1_100, Event::TagsChanged, "a/1", "job"),
            record(3_100, Event::TagsChanged, "a/1", "later"),
        ]);
        let expected = [("a/1", Some("later")), ("b", None)];
        let expected = expected.map(|(key, job)| (key.to_owned(), job.map(str::to_owned)));
        assert_eq!(left.unwrap(), BTreeMap::from(expected));
    }
}
