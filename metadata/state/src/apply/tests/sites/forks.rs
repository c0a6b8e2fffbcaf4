//! Forks at the sites that do not run their job.

use cairn_model::limits::SITE_ROUND_ROWS_PER_ENTRY;
use cairn_wire::metadata::change_rounds::Step;
use cairn_wire::metadata::{ChangeRounds, JobState, ReceiveDelta, SteerJob, SubmitJob, site_delta};

use super::*;
use crate::keyspace::bucket::BucketKey;
use crate::keyspace::object::ObjectKey;
use crate::keyspace::round::{InboxKey, QueueKey};

const FORK: &str = "trial";
const JOB: &str = "fork-1";

fn run(site: &mut Site, command: Command) -> Reply {
    let reply = site.run(command);
    assert_eq!(reply.refusal(), Refusal::None, "{reply:?}");
    reply
}

fn creation(fork_job: &str) -> Command {
    Command::CreateBucket(CreateBucket {
        name: FORK.into(),
        owner: "alice".into(),
        fork_job: fork_job.into(),
        ..CreateBucket::default()
    })
}

fn submit(site: &mut Site) {
    let command = SubmitJob {
        name: JOB.into(),
        kind: "copy".into(),
        target_bucket: FORK.into(),
        ..SubmitJob::default()
    };
    run(site, Command::SubmitJob(command));
}

fn begin_fork(site: &mut Site) {
    run(site, creation(JOB));
    submit(site);
}

fn end_job(site: &mut Site) {
    let command = SteerJob {
        name: JOB.into(),
        state: JobState::Cancelled.into(),
        ..SteerJob::default()
    };
    run(site, Command::SteerJob(command));
}

/// The number of objects that clients see in the fork, or `None` if they are refused.
fn served(site: &Site) -> Option<usize> {
    let bucket = site.state.row(&BucketKey(site.id(FORK)))?;
    let objects = site.state.rows_of::<ObjectKey>();
    let count = objects.iter().filter(|(key, _)| key.bucket == bucket.id);
    bucket.fork_job.is_empty().then(|| count.count())
}

/// Merges the changes of another site in rounds, and returns what clients saw after each entry.
fn pull_in_rounds(site: &mut Site, sender: &Site) -> Vec<Option<usize>> {
    let mut sights = Vec::new();
    let mut step = |site: &mut Site, step| {
        let reply = run(
            site,
            Command::ChangeRounds(ChangeRounds { step: Some(step) }),
        );
        sights.push(served(site));
        reply.number
    };
    // Only merges advance the vector of a site, so a copy of the site asks for the following deltas.
    let mut asking = site.clone();
    loop {
        let mut delta = asking.ask(sender, 50).delta.unwrap();
        let is_last = delta.extent == Some(site_delta::Extent::Whole(true));
        asking.merge(delta.clone());
        delta.head.as_mut().unwrap().basis.clear();
        let inbox = site.state.row(&InboxKey(sender.progress().member));
        let command = ReceiveDelta {
            delta: Some(delta),
            revision: inbox.unwrap_or_default().revision,
            ..ReceiveDelta::default()
        };
        step(site, Step::Receive(Box::new(command)));
        if is_last {
            break;
        }
    }
    for (_, queue) in site.state.rows_of::<QueueKey>() {
        let name = queue.name.unwrap();
        let mut remains = match queue.round {
            Some(_) => 1,
            None => step(site, Step::Seal(name.clone())),
        };
        while remains == 1 {
            remains = step(site, Step::Advance(name.clone()));
        }
    }
    sights
}

#[test]
fn no_site_serves_a_part_of_a_fork() {
    for objects in [0, 3, SITE_ROUND_ROWS_PER_ENTRY + 1] {
        // The other sites get the fork while its job runs, or only afterwards. The third site gets it through the second.
        for early in [None, Some(0), Some(objects / 2), Some(objects)] {
            let [mut east, mut west, mut north] = joined();
            let mut sights = Vec::new();
            begin_fork(&mut east);
            for written in 0..=objects {
                if early == Some(written) {
                    sights.extend(pull_in_rounds(&mut west, &east));
                    sights.extend(pull_in_rounds(&mut north, &west));
                    assert!(sights.iter().all(Option::is_none), "{sights:?}");
                }
                if written < objects {
                    east.put(FORK, &format!("{written}"), &[]);
                }
            }
            end_job(&mut east);
            sights.extend(pull_in_rounds(&mut west, &east));
            sights.extend(pull_in_rounds(&mut north, &west));
            let is_whole = |count: &usize| *count == objects;
            assert!(sights.iter().flatten().all(is_whole), "{sights:?}");
            assert_eq!([&east, &west, &north].map(served), [Some(objects); 3]);
        }
    }
}

#[test]
fn a_finished_fork_is_served_during_a_later_long_round() {
    let [mut east, mut west] = joined();
    begin_fork(&mut east);
    end_job(&mut east);
    pull_in_rounds(&mut west, &east);
    for key in 0..=SITE_ROUND_ROWS_PER_ENTRY {
        east.put(FORK, &format!("{key}"), &[]);
    }
    let sights = pull_in_rounds(&mut west, &east);
    assert!(sights.iter().all(Option::is_some), "{sights:?}");
}

#[test]
fn a_job_with_the_same_name_completes_the_fork_of_a_lost_site() {
    let [mut east, mut west, north] = joined();
    begin_fork(&mut east);
    pull_in_rounds(&mut west, &east);
    submit(&mut west);
    west.put(FORK, "a", &[]);
    assert_eq!(served(&west), None);
    end_job(&mut west);
    let mut survivors = [west, north];
    converge(&mut survivors);
    assert_eq!(survivors.each_ref().map(served), [Some(1); 2]);
}

#[test]
fn a_new_bucket_with_the_name_of_an_unfinished_fork_is_served() {
    let [mut east, mut west] = joined();
    begin_fork(&mut east);
    pull_in_rounds(&mut west, &east);
    let command = DeleteBucket {
        name: FORK.into(),
        bucket: east.id(FORK),
        origin: None,
    };
    run(&mut east, Command::DeleteBucket(command));
    run(&mut east, creation(""));
    assert_eq!(served(&west), None);
    pull_in_rounds(&mut west, &east);
    assert_eq!(served(&west), Some(0));
}

#[test]
fn a_fork_is_refused_until_all_sites_are_upgraded() {
    let mut all = joined_at([FEATURE_LEVEL, 27]);
    let refused = all[0].run(creation(JOB));
    assert_eq!(refused.refusal(), Refusal::TooSoon);
    assert_eq!(refused.detail, "site-2");
    all[1].upgrade();
    converge(&mut all);
    begin_fork(&mut all[0]);
    all[0].put(FORK, "a", &[]);
    converge(&mut all);
    assert_eq!(all.each_ref().map(served), [None; 2]);
    end_job(&mut all[0]);
    converge(&mut all);
    assert_eq!(all.each_ref().map(served), [Some(1); 2]);
    assert_equal(&all);
}

#[test]
fn a_local_fork_is_shared_only_after_its_job_has_ended() {
    for level_of_peer in [FEATURE_LEVEL, 27] {
        let mut all = joined_at([FEATURE_LEVEL, level_of_peer]);
        let command = CreateBucket {
            name: FORK.into(),
            owner: "alice".into(),
            fork_job: JOB.into(),
            is_local: true,
            ..CreateBucket::default()
        };
        run(&mut all[0], Command::CreateBucket(command));
        submit(&mut all[0]);
        all[0].put(FORK, "a", &[]);
        let sharing = sites(Change::Share(all[0].id(FORK)));
        let refused = all[0].run(sharing.clone());
        assert_eq!(refused.refusal(), Refusal::TooSoon);
        assert_eq!(refused.detail, JOB);
        end_job(&mut all[0]);
        run(&mut all[0], sharing);
        converge(&mut all);
        assert_eq!(all.each_ref().map(served), [Some(1); 2]);
    }
}
