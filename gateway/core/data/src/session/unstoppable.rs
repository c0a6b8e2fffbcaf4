//! A future that runs to its end, even if its caller stops waiting.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::runtime::Handle;

/// Runs in the task that polls it, and becomes a task of its own if it is dropped before its end. Most callers wait, and
/// save the cost of a task and of waking one more thread.
pub(super) struct Unstoppable<F: Future<Output = ()> + Send + 'static>(Option<Pin<Box<F>>>);

impl<F: Future<Output = ()> + Send + 'static> Unstoppable<F> {
    pub(super) fn new(work: F) -> Self {
        Self(Some(Box::pin(work)))
    }
}

impl<F: Future<Output = ()> + Send + 'static> Future for Unstoppable<F> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        // It is taken out, so that work that panics is not continued.
        if let Some(mut work) = self.0.take()
            && work.as_mut().poll(context).is_pending()
        {
            self.0 = Some(work);
            return Poll::Pending;
        }
        Poll::Ready(())
    }
}

impl<F: Future<Output = ()> + Send + 'static> Drop for Unstoppable<F> {
    fn drop(&mut self) {
        // Without a runtime the process is ending.
        if let Some(work) = self.0.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(work);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn work_that_is_dropped_in_the_middle_comes_to_its_end() {
        let ((go, permitted), (end, ended)) = (oneshot::channel(), oneshot::channel());
        let work = Unstoppable::new(async move { end.send(permitted.await).unwrap() });
        assert_eq!(work.now_or_never(), None);
        go.send(7).unwrap();
        assert_eq!(ended.await, Ok(Ok(7)));
    }

    #[test]
    fn work_that_is_awaited_needs_no_task() {
        assert_eq!(Unstoppable::new(async {}).now_or_never(), Some(()));
    }
}
