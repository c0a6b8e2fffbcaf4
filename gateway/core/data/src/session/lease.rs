//! The session that holds a job. Everything that the job does belongs to it.
//!
//! The metadata gives a job to another gateway only after the session of the last one has ended, and refuses all
//! commands of an ended session. Work under a [`Lease`] enters this session and no other, so nothing that it sends can
//! arrive after another gateway has taken over.
//!
//! A job can also end while its session stays open. [`Lease::settled`] therefore waits for the commands that are still
//! under way.

use std::sync::{Arc, Mutex};

use cairn_boxed::boxed;
use cairn_model::planted::{Bug, planted};
use cairn_world::lock;
use tokio::sync::watch;

use super::Entered;

tokio::task_local! {
    static LEASE: Arc<Lease>;
}

/// The session that holds a job, which changes from time to time.
#[derive(Debug)]
pub struct Lease {
    session: Mutex<Entered>,
    /// The number of commands without a known outcome, and of spawned tasks.
    under_way: Arc<watch::Sender<usize>>,
}

/// A command of a job, until its outcome is known.
#[derive(Debug)]
pub(super) struct UnderWay(Arc<watch::Sender<usize>>);

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.0.send_modify(|commands| *commands -= 1);
    }
}

impl Lease {
    /// Creates the lease of a job that this session holds.
    #[must_use]
    pub fn new(session: Entered) -> Arc<Self> {
        Arc::new(Self {
            session: Mutex::new(session),
            under_way: Arc::default(),
        })
    }

    /// Returns a guard of the session. It is no clone, because the lease would keep the marker of a degraded upload.
    pub fn session(&self) -> Entered {
        let held = lock(&self.session);
        Entered::new(&held.session, &held.sessions)
    }

    /// Notes that a newer session holds the job. Work that goes on leaves the old one as long reads and uploads do.
    pub fn moved_to(&self, session: Entered) {
        let mut held = lock(&self.session);
        let left = std::mem::replace(&mut *held, session);
        if planted(Bug::JobKeepsSession) {
            std::mem::forget(left);
        }
    }

    /// Does work of the job. Of the tasks that it spawns, only those of a [window](crate::window) are a part of it.
    pub fn follow<F: Future>(
        self: &Arc<Self>,
        work: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        LEASE.scope(Arc::clone(self), work)
    }

    /// Keeps the lease of the current task for work in another task. [`Lease::settled`] waits until that work is dropped,
    /// because a cancelled task that is running on another thread can still send a command.
    pub(crate) fn keep<F: Future>(work: F) -> impl Future<Output = F::Output> + use<F> {
        let lease = LEASE.try_with(Arc::clone).ok();
        let under_way = Self::count_command();
        async move {
            let _under_way = under_way;
            match lease {
                Some(lease) => lease.follow(work).await,
                None => work.await,
            }
        }
    }

    /// Waits until the gateway sends none of the commands any more. A command whose answer was lost is repeated in the
    /// background, and could otherwise take effect after the end of the job.
    #[boxed]
    pub async fn settled(&self) {
        if planted(Bug::JobLeavesCommands) {
            return;
        }
        let mut under_way = self.under_way.subscribe();
        // The sender exists as long as the lease.
        under_way.wait_for(|commands| *commands == 0).await.ok();
    }

    /// Returns a guard of the session of the job to which the current task belongs, if it does.
    pub(crate) fn current() -> Option<Entered> {
        LEASE.try_with(|lease| lease.session()).ok()
    }

    /// Counts a command that the current task sends, if it belongs to a job.
    pub(super) fn count_command() -> Option<UnderWay> {
        let counted = LEASE.try_with(|lease| {
            lease.under_way.send_modify(|commands| *commands += 1);
            UnderWay(Arc::clone(&lease.under_way))
        });
        counted.ok()
    }
}

impl Entered {
    /// Returns the number of the session, which the metadata knows as the holder of a job.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.session.id
    }
}
