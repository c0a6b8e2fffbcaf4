//! Runs requests concurrently, and returns their results in order.

use std::collections::VecDeque;

use futures_util::future::BoxFuture;
use tokio::task::{JoinError, JoinHandle};

use crate::{ArchiveError, ErrorKind};

/// Running tasks, each with the bytes that it holds. Dropping the queue aborts them.
#[derive(Debug)]
pub(crate) struct Tasks<T>(VecDeque<(usize, JoinHandle<Result<T, ArchiveError>>)>);

impl<T: Send + 'static> Tasks<T> {
    pub(crate) fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(crate) fn push(&mut self, bytes: usize, task: BoxFuture<'static, Result<T, ArchiveError>>) {
        self.0.push_back((bytes, tokio::spawn(task)));
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// Whether another task fits into a budget. Two tasks always fit, so that long chunks overlap too.
    pub(crate) fn has_room(&self, bytes: usize, budget: usize) -> bool {
        let held: usize = self.0.iter().map(|(bytes, _)| bytes).sum();
        self.0.len() < 2 || held + bytes <= budget
    }

    /// Whether [`Tasks::next`] has a result without waiting.
    pub(crate) fn is_ready(&self) -> bool {
        self.0.front().is_some_and(|(_, task)| task.is_finished())
    }

    /// Waits for the oldest task.
    pub(crate) async fn next(&mut self) -> Result<Option<T>, ArchiveError> {
        let Some((_, task)) = self.0.front_mut() else {
            return Ok(None);
        };
        let ended = task.await;
        self.0.pop_front();
        joined(ended)?.map(Some)
    }
}

impl<T> Drop for Tasks<T> {
    fn drop(&mut self) {
        self.0.iter().for_each(|(_, task)| task.abort());
    }
}

/// Passes on the panic of a task.
pub(crate) fn joined<T>(ended: Result<T, JoinError>) -> Result<T, ArchiveError> {
    ended.map_err(|error| match error.try_into_panic() {
        Ok(panic) => std::panic::resume_unwind(panic),
        Err(_) => ArchiveError::new(ErrorKind::Unavailable, "backup", "the process is stopping"),
    })
}

/// One task for each item of a list, of which a limited number run at a time.
pub(crate) struct Each<T> {
    waiting: Box<dyn Iterator<Item = BoxFuture<'static, Result<T, ArchiveError>>> + Send>,
    running: Tasks<T>,
    limit: usize,
}

impl<T: Send + 'static> Each<T> {
    pub(crate) fn new<I, F>(
        items: Vec<I>,
        limit: usize,
        start: impl Fn(I) -> F + Send + 'static,
    ) -> Self
    where
        I: Send + 'static,
        F: Future<Output = Result<T, ArchiveError>> + Send + 'static,
    {
        let boxed = move |item| Box::pin(start(item)) as BoxFuture<'static, _>;
        Self {
            waiting: Box::new(items.into_iter().map(boxed)),
            running: Tasks::new(),
            limit,
        }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<T>, ArchiveError> {
        while self.running.count() < self.limit
            && let Some(task) = self.waiting.next()
        {
            self.running.push(0, task);
        }
        self.running.next().await
    }
}
