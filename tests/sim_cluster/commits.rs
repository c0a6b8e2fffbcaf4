//! Renames and commits in each storm. No listing may show a part of one, and one that has succeeded must succeed again with
//! its token.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairn_compat_suite::Call;
use cairn_tests::bank::{self, BankState};
use cairn_tests::simulated::transport::{Answer, Received, Transport};
use cairn_world::sim::SeededRng;
use tokio::task::JoinHandle;

use crate::clients::must;

/// Longest pause between a listing and the change that is based on it. Other clients come in between.
const REST_MS: u64 = 6_000;
/// Longest wait for the answer to a request.
const ANSWER: Duration = Duration::from_secs(40);
const CLIENTS: usize = 3;

/// What lasts from storm to storm.
pub(crate) struct CommitClients {
    transport: Arc<dyn Transport>,
    random: SeededRng,
    storms: u64,
}

/// The running clients of a storm.
pub(crate) struct CommitStorm {
    scene: Arc<Scene>,
    tasks: Vec<JoinHandle<Result<(), String>>>,
}

struct Scene {
    transport: Arc<dyn Transport>,
    bucket: String,
    has_ended: AtomicBool,
}

impl CommitClients {
    pub(crate) fn new(transport: &Arc<dyn Transport>, seed: u64) -> Self {
        Self {
            transport: Arc::clone(transport),
            random: SeededRng::new(seed ^ 0xBA),
            storms: 0,
        }
    }

    /// Starts the clients. There must be no faults yet.
    pub(crate) async fn storm(&mut self) -> Result<CommitStorm, String> {
        self.storms += 1;
        let bucket = format!("simulated-commits-{}", self.storms);
        let mut calls = vec![Call::new("PUT", &bucket)];
        if self.random.chance(1, 2) {
            let enabled =
                "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
            calls.push(
                Call::new("PUT", &bucket)
                    .query("versioning", "")
                    .body(enabled),
            );
        }
        for call in calls.into_iter().chain(bank::opening(&bucket)) {
            must(self.transport.as_ref(), call).await?;
        }
        let scene = Arc::new(Scene {
            transport: Arc::clone(&self.transport),
            bucket,
            has_ended: AtomicBool::new(false),
        });
        let start =
            |_| tokio::spawn(Arc::clone(&scene).run(SeededRng::new(self.random.next_u64())));
        let tasks = (0..CLIENTS).map(start).collect();
        Ok(CommitStorm { scene, tasks })
    }
}

impl CommitStorm {
    pub(crate) fn request_end(&self) {
        self.scene.has_ended.store(true, Ordering::SeqCst);
    }

    /// Waits for the clients, and returns the first error that one has seen.
    pub(crate) async fn settle(self) -> Result<(), String> {
        for task in self.tasks {
            task.await.map_err(|error| error.to_string())??;
        }
        self.scene.look(0).await.map(drop)
    }
}

impl Scene {
    /// Returns the answer, unless the outcome is unknown.
    async fn send(&self, turn: usize, call: Call) -> Option<Answer> {
        let sent = self.transport.send(turn % self.transport.gateways(), call);
        match tokio::time::timeout(ANSWER, sent).await {
            Ok(Received::Answer(answer)) if answer.status < 500 => Some(answer),
            _ => None,
        }
    }

    async fn look(&self, turn: usize) -> Result<Option<BankState>, String> {
        let answer = self.send(turn, Call::new("GET", &self.bucket)).await;
        let answer = answer.filter(|answer| answer.status == 200);
        answer
            .map(|answer| BankState::of_listing(&self.bucket, &answer.text()))
            .transpose()
    }

    async fn run(self: Arc<Self>, mut random: SeededRng) -> Result<(), String> {
        for turn in (0..).take_while(|_| !self.has_ended.load(Ordering::SeqCst)) {
            let state = self.look(turn).await?;
            tokio::time::sleep(Duration::from_millis(random.below(REST_MS))).await;
            let Some(state) = state else { continue };
            let token = random.next_u64().to_string();
            let call = if random.chance(1, 3) {
                state.pass_baton(&token)
            } else {
                state.transfer(&token, &mut random)
            };
            // These listings overlap with the change.
            let watch = async {
                for _ in 0..3 {
                    self.look(turn + 1).await?;
                }
                Ok(())
            };
            let (changed, watched) = tokio::join!(self.change(turn, call), watch);
            changed.and(watched)?;
        }
        Ok(())
    }

    async fn change(&self, turn: usize, call: Call) -> Result<(), String> {
        let first = match self.send(turn, call.clone()).await {
            Some(answer) if answer.status == 200 => answer,
            Some(answer) if !matches!(answer.status, 404 | 412) => {
                return Err(format!("{} is refused: {}", call.path, answer.text()));
            }
            _ => return Ok(()),
        };
        let again = self.send(turn + 1, call).await;
        // After the end of the storm, an operator may accept a jump of the clock, with which tokens expire.
        match again.filter(|_| !self.has_ended.load(Ordering::SeqCst)) {
            Some(again) if again.body != first.body => {
                Err(format!("a repetition is answered with {}", again.text()))
            }
            _ => Ok(()),
        }
    }
}
