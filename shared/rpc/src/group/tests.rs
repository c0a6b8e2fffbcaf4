use std::sync::atomic::{AtomicU64, Ordering};

use cairn_wire::metadata::{GetSessions, query::Query as QueryKind};
use cairn_world::sim::SimClock;

use super::*;

mod routing;

/// A replica of the group with scripted answers.
#[derive(Debug)]
struct Script {
    answers: Mutex<VecDeque<Result<(), MetadataError>>>,
    calls: AtomicU64,
}

impl Script {
    fn take(&self) -> Result<(), MetadataError> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        self.answers.lock().unwrap().pop_front().unwrap_or(Ok(()))
    }
}

#[boxed]
impl MetadataService for Script {
    async fn propose(&self, _: u64, _: u64, _: Command) -> Result<Reply, MetadataError> {
        self.take().map(|()| Reply::default())
    }

    async fn query(&self, _: Query) -> Result<Answer, MetadataError> {
        self.take().map(|()| Answer::default())
    }

    async fn keep_alive(&self, _: &[u64], _: u32) -> Result<(), MetadataError> {
        self.take()
    }
}

fn script(answers: Vec<Result<(), MetadataError>>) -> Arc<Script> {
    Arc::new(Script {
        answers: Mutex::new(answers.into()),
        calls: AtomicU64::new(0),
    })
}

fn replicas(scripts: &[Arc<Script>], reachable: &[bool]) -> Vec<Replica> {
    let replica = |((node, script), is_reachable): ((u64, &Arc<Script>), &bool)| Replica {
        node,
        service: Arc::clone(script) as _,
        is_reachable: *is_reachable,
    };
    let numbered = (1..).zip(scripts);
    numbered.zip(reachable).map(replica).collect()
}

struct Scene {
    group: MetadataGroup,
    scripts: Vec<Arc<Script>>,
}

impl Scene {
    fn new(answers: Vec<Vec<Result<(), MetadataError>>>) -> Self {
        let scripts: Vec<Arc<Script>> = answers.into_iter().map(script).collect();
        let all_reachable = vec![true; scripts.len()];
        let replicas = replicas(&scripts, &all_reachable);
        let group = MetadataGroup::new(Arc::new(replicas), Arc::new(SimClock::new()));
        Self { group, scripts }
    }

    async fn propose(&self) -> Result<(), MetadataError> {
        let command = Command::AcceptClock(cairn_wire::metadata::AcceptClock::default());
        self.group.propose(1, 1, command).await.map(|_| ())
    }

    fn calls(&self) -> Vec<u64> {
        let count = |script: &Arc<Script>| script.calls.load(Ordering::SeqCst);
        self.scripts.iter().map(count).collect()
    }
}

fn not_leader(leader: Option<u64>) -> Result<(), MetadataError> {
    Err(MetadataError::NotLeader { leader })
}

fn unavailable() -> Result<(), MetadataError> {
    Err(MetadataError::Unavailable("gone".to_owned()))
}

#[tokio::test]
async fn the_named_leader_is_asked_next_and_remembered() {
    let scene = Scene::new(vec![vec![not_leader(Some(3))], vec![], vec![]]);
    assert_eq!(scene.propose().await, Ok(()));
    assert_eq!(scene.calls(), [1, 0, 1]);
    assert_eq!(scene.propose().await, Ok(()));
    assert_eq!(scene.calls(), [1, 0, 2]);
    assert_eq!(scene.group.leader(), Some(3));
}

#[tokio::test]
async fn a_command_with_an_unknown_outcome_is_not_sent_to_another_replica() {
    let scene = Scene::new(vec![vec![Err(MetadataError::Unknown)], vec![], vec![]]);
    assert_eq!(scene.propose().await, Err(MetadataError::Unknown));
    assert_eq!(scene.calls(), [1, 0, 0]);
}

#[tokio::test]
async fn an_unavailable_leader_is_skipped_and_forgotten() {
    let scene = Scene::new(vec![
        vec![Ok(()), unavailable()],
        vec![not_leader(Some(1))],
        vec![],
    ]);
    assert_eq!(scene.propose().await, Ok(()));
    assert_eq!(scene.group.leader(), Some(1));
    // Replica 1 is unavailable for one call, but replica 2 still names it as the leader. The second
    // attempt succeeds.
    assert_eq!(scene.propose().await, Ok(()));
    assert_eq!(scene.calls(), [3, 1, 0]);
}

#[tokio::test]
async fn replicas_that_name_each_other_do_not_cause_an_endless_call() {
    let blames = |other: u64| {
        (0..100)
            .map(|_| not_leader(Some(other)))
            .collect::<Vec<_>>()
    };
    let scene = Scene::new(vec![blames(2), blames(1), blames(1)]);
    assert!(matches!(
        scene.propose().await,
        Err(MetadataError::Unavailable(_))
    ));
    assert!(scene.calls().iter().sum::<u64>() <= 3 + u64::from(HINTS_MAX));
}

#[tokio::test]
async fn without_replicas_the_group_is_unavailable() {
    let scene = Scene::new(vec![]);
    assert!(matches!(
        scene.propose().await,
        Err(MetadataError::Unavailable(_))
    ));
}

#[tokio::test]
async fn a_query_may_be_answered_by_any_and_says_nothing_of_the_leader() {
    let scene = Scene::new(vec![vec![unavailable()], vec![], vec![]]);
    let query = Query {
        query: Some(QueryKind::GetSessions(GetSessions {})),
    };
    assert!(scene.group.query(query).await.is_ok());
    assert_eq!(scene.group.leader(), None);
    assert_eq!(scene.calls(), [1, 1, 0]);
}

/// Two followers of replica 3, which only they can reach. They forward calls to it.
#[derive(Debug)]
struct Followers {
    replicas: Vec<Replica>,
    passes_on: Arc<Script>,
}

impl Replicas for Followers {
    fn replicas(&self) -> Vec<Replica> {
        self.replicas.clone()
    }

    fn relay(&self, _node: u64) -> Option<Arc<dyn MetadataService>> {
        Some(Arc::clone(&self.passes_on) as _)
    }
}

#[tokio::test]
async fn an_unreachable_leader_is_called_through_a_follower() {
    for (passed, calls, relayed) in [
        (vec![], [2, 0], 2),
        // If the first follower cannot reach the leader either, the second one is tried.
        (vec![unavailable()], [1, 2], 3),
        // A replica of an older version does not forward calls.
        (vec![not_leader(Some(3))], [1, 2], 3),
    ] {
        let answers = || vec![not_leader(Some(3)), not_leader(Some(3))];
        let scene = Scene::new(vec![answers(), answers(), vec![]]);
        let passes_on = script(passed);
        let followers = Followers {
            replicas: replicas(&scene.scripts, &[true, true, false]),
            passes_on: Arc::clone(&passes_on),
        };
        let scene = Scene {
            group: MetadataGroup::new(Arc::new(followers), Arc::new(SimClock::new())),
            ..scene
        };
        assert_eq!(scene.propose().await, Ok(()));
        assert_eq!(scene.propose().await, Ok(()));
        assert_eq!(scene.calls(), [calls[0], calls[1], 0]);
        assert_eq!(passes_on.calls.load(Ordering::SeqCst), relayed);
    }
}

#[test]
fn reachable_replicas_are_tried_first_beginning_with_the_leader() {
    let silent = script(Vec::new());
    let replica = |(node, is_reachable)| Replica {
        node,
        service: silent.clone(),
        is_reachable,
    };
    let order = |replicas: [(u64, bool); 4], leader| {
        let mut attempts = Attempts::new(replicas.map(replica).to_vec(), Some(leader));
        let nodes = std::iter::from_fn(|| attempts.next()).map(|replica| replica.node);
        nodes.collect::<Vec<u64>>()
    };
    let some = [(1, false), (2, true), (3, true), (4, false)];
    assert_eq!(order(some, 3), [3, 2]);
    assert_eq!(order(some, 4), [2, 3], "a silent leader is not waited for");
    let none = [(1, false), (2, false), (3, false), (4, false)];
    assert_eq!(order(none, 3), [3, 1, 2, 4]);
}
