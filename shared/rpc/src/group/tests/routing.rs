//! Which replica answers a query.

use std::time::Duration;

use cairn_wire::metadata::GetStatus;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::watch;

use super::super::queries::{HEDGE_AFTER, SPREAD_FROM};
use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Behaviour {
    Answers,
    Hangs,
    /// Refers its callers to replica 3.
    Lags,
}

#[derive(Debug)]
struct FakeReplica {
    behaviour: watch::Sender<Behaviour>,
    queries: AtomicU64,
}

#[boxed]
impl MetadataService for FakeReplica {
    async fn propose(&self, _: u64, _: u64, _: Command) -> Result<Reply, MetadataError> {
        Ok(Reply::default())
    }

    async fn query(&self, _: Query) -> Result<Answer, MetadataError> {
        self.queries.fetch_add(1, Ordering::SeqCst);
        let mut changes = self.behaviour.subscribe();
        let behaviour = *changes
            .wait_for(|now| *now != Behaviour::Hangs)
            .await
            .unwrap();
        match behaviour {
            Behaviour::Lags => Err(MetadataError::NotLeader { leader: Some(3) }),
            Behaviour::Answers | Behaviour::Hangs => Ok(Answer::default()),
        }
    }

    async fn keep_alive(&self, _: &[u64], _: u32) -> Result<(), MetadataError> {
        Ok(())
    }
}

#[derive(Debug)]
struct Voters {
    all: Vec<Replica>,
    own: Option<usize>,
}

impl Replicas for Voters {
    fn replicas(&self) -> Vec<Replica> {
        self.all.clone()
    }

    fn own(&self) -> Option<&Replica> {
        self.all.get(self.own?)
    }
}

type Pending<'a> = BoxFuture<'a, Result<Answer, MetadataError>>;

/// Three replicas, of which the last one leads.
struct Process {
    group: MetadataGroup,
    replicas: [Arc<FakeReplica>; 3],
    clock: SimClock,
}

impl Process {
    fn new(own: Option<usize>) -> Self {
        let replicas = [(); 3].map(|()| {
            Arc::new(FakeReplica {
                behaviour: watch::Sender::new(Behaviour::Answers),
                queries: AtomicU64::new(0),
            })
        });
        let replica = |(node, fake): (u64, &Arc<FakeReplica>)| Replica {
            node,
            service: Arc::clone(fake) as _,
            is_reachable: true,
        };
        let all = (1..).zip(&replicas).map(replica).collect();
        let clock = SimClock::new();
        let group = MetadataGroup::new(Arc::new(Voters { all, own }), Arc::new(clock.clone()));
        group.remember_leader(Some(3));
        Self {
            group,
            replicas,
            clock,
        }
    }

    fn set(&self, replicas: &[usize], behaviour: Behaviour) {
        for at in replicas {
            self.replicas[*at].behaviour.send_replace(behaviour);
        }
    }

    /// Sends queries, and returns those that are not answered at once.
    fn send(&self, count: usize) -> Vec<Pending<'_>> {
        let query = Some(QueryKind::GetSessions(GetSessions {}));
        let send = |_| {
            self.group.query(Query {
                query: query.clone(),
            })
        };
        let mut pending: Vec<_> = (0..count).map(send).collect();
        poll(&mut pending);
        pending
    }

    /// The queries that each replica has received since the last call.
    fn received(&self) -> [u64; 3] {
        let take = |fake: &Arc<FakeReplica>| fake.queries.swap(0, Ordering::SeqCst);
        self.replicas.each_ref().map(take)
    }
}

/// Removes the queries that are answered now.
fn poll(pending: &mut Vec<Pending<'_>>) {
    pending.retain_mut(|query| query.now_or_never().map(Result::unwrap).is_none());
}

#[test]
fn the_own_replica_answers_about_rows_and_the_leader_about_the_status() {
    let process = Process::new(Some(0));
    assert!(process.send(10).is_empty());
    assert_eq!(process.received(), [10, 0, 0]);
    let query = Some(QueryKind::GetStatus(GetStatus {}));
    let status = process.group.query(Query { query }).now_or_never();
    assert!(matches!(status, Some(Ok(_))));
    assert_eq!(process.received(), [0, 0, 1]);
}

#[test]
fn a_replica_that_lags_is_avoided_until_a_trial_succeeds() {
    let process = Process::new(Some(0));
    process.set(&[0], Behaviour::Lags);
    assert!(process.send(10).is_empty());
    assert_eq!(process.received(), [1, 0, 10]);
    process.set(&[0], Behaviour::Answers);
    process.clock.advance(Duration::from_secs(1));
    assert!(process.send(10).is_empty());
    assert_eq!(process.received(), [10, 0, 0]);
}

#[test]
fn only_the_first_queries_and_single_trials_wait_for_a_replica_that_hangs() {
    for (own, first, later) in [(0, [5, 0, 5], [1, 0, 20]), (2, [5, 0, 5], [20, 0, 1])] {
        let process = Process::new(Some(own));
        process.set(&[own], Behaviour::Hangs);
        let mut pending = process.send(5);
        assert_eq!(pending.len(), 5);
        process.clock.advance(HEDGE_AFTER);
        poll(&mut pending);
        assert!(pending.is_empty());
        assert_eq!(process.received(), first);

        assert!(process.send(10).is_empty());
        process.clock.advance(Duration::from_secs(1));
        let mut trials = process.send(10);
        assert_eq!(trials.len(), 1);
        process.clock.advance(HEDGE_AFTER);
        poll(&mut trials);
        assert!(trials.is_empty());
        assert_eq!(process.received(), later);
    }
}

#[test]
fn an_overload_of_all_replicas_repeats_one_query_and_moves_none() {
    let process = Process::new(Some(0));
    process.set(&[0, 1, 2], Behaviour::Hangs);
    let mut pending = process.send(50);
    for _ in 0..10 {
        process.clock.advance(HEDGE_AFTER);
        poll(&mut pending);
    }
    process.set(&[0, 1, 2], Behaviour::Answers);
    poll(&mut pending);
    assert!(pending.is_empty() && process.send(10).is_empty());
    assert_eq!(process.received(), [60, 0, 1]);
}

#[test]
fn a_process_without_a_replica_spreads_its_queries_under_load_only() {
    let process = Process::new(None);
    assert!(process.send(30).is_empty());
    assert_eq!(process.received(), [0, 0, 30]);
    process.set(&[0, 1, 2], Behaviour::Hangs);
    let _first = process.send(SPREAD_FROM);
    assert_eq!(process.received(), [0, 0, SPREAD_FROM as u64]);
    let _further = process.send(30);
    assert_eq!(process.received(), [10, 10, 10]);
}
