use super::*;
use crate::fakes::HandClock;
use cairn_fakes::HANG_LIMIT;
use tokio::sync::oneshot;

#[test]
fn the_time_limit_depends_on_the_unsent_pieces() {
    let pace = Pace::default();
    assert_eq!(pace.deadline(), None);
    let at = Duration::from_secs(100);
    pace.gave(16 << 10, at);
    let window = limits::BODY_RATE_WINDOW_SECS;
    assert_eq!(pace.deadline(), Some(at + Duration::from_secs(window + 16)));
    pace.gave(16 << 10, at);
    assert_eq!(pace.deadline(), Some(at + Duration::from_secs(window + 32)));
    pace.asked();
    assert_eq!(pace.deadline(), None, "it waits for us");
}

#[test]
fn an_answer_ends_once_all_of_it_is_sent_and_each_piece_has_its_time() {
    let pace = Pace::default();
    let context = Context::from_waker(Waker::noop());
    let at = Duration::from_secs;
    let patience = limits::BODY_RATE_WINDOW_SECS + 2;
    pace.gave(1 << 10, at(1));
    pace.gave(1 << 10, at(2));
    pace.asked();
    assert!(pace.poll_sent(at(3), &context).is_pending());
    assert_eq!(pace.deadline(), Some(at(3 + patience)));
    assert!(pace.poll_sent(at(9), &context).is_pending());
    assert_eq!(pace.deadline(), Some(at(3 + patience)), "nothing was taken");
    pace.sent();
    assert!(pace.poll_sent(at(10), &context).is_pending());
    assert_eq!(pace.deadline(), Some(at(10 + patience)));
    pace.sent();
    assert!(pace.is_sent() && pace.poll_sent(at(11), &context).is_ready());
}

/// Sends a message when the stream ends or is dropped.
struct Alive(Option<oneshot::Sender<()>>);

impl Drop for Alive {
    fn drop(&mut self) {
        self.0.take().map(|ended| ended.send(()));
    }
}

#[tokio::test]
async fn a_stream_whose_client_does_not_read_is_dropped() {
    let clock = Arc::new(HandClock::new());
    let streams = Streams::new(clock.clone());
    let (stalled, steady) = (streams.call(), Pace::default());
    let (alive, mut ended) = oneshot::channel();
    let guard = Alive(Some(alive));
    stalled.gave(1 << 10, clock.monotonic());
    streams.execute(async move {
        let _guard = guard;
        std::future::pending::<()>().await;
    });
    tokio::time::sleep(Duration::from_millis(10)).await;
    clock.advance(Duration::from_secs(limits::BODY_RATE_WINDOW_SECS));
    tokio::time::sleep(Duration::from_millis(10)).await;
    assert!(ended.try_recv().is_err(), "it has this long and a second");
    clock.advance(Duration::from_secs(2));
    tokio::time::timeout(HANG_LIMIT, ended)
        .await
        .unwrap()
        .unwrap();
    // A stream that waits for the server has no time limit, and each stream has its own pace.
    let (alive, mut ended) = oneshot::channel();
    let guard = Alive(Some(alive));
    steady.gave(1 << 10, clock.monotonic());
    streams.execute(async move {
        let _guard = guard;
        std::future::pending::<()>().await;
    });
    tokio::time::sleep(Duration::from_millis(10)).await;
    clock.advance(Duration::from_secs(10_000));
    tokio::time::sleep(Duration::from_millis(10)).await;
    assert!(ended.try_recv().is_err());
}
