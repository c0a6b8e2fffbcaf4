//! A boxed function behaves like the async function that it replaces.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use cairn_boxed::boxed;

fn poll_once<T>(future: impl Future<Output = T>) -> Poll<T> {
    pin!(future).poll(&mut Context::from_waker(Waker::noop()))
}

struct Words<'w>(Vec<&'w str>);

impl Words<'_> {
    #[boxed]
    async fn add_lengths(
        &self,
        total: &mut usize,
        Words(others): Words<'_>,
        length: &(dyn Fn(&str) -> usize + Sync),
    ) -> Result<(), Box<dyn std::error::Error>> {
        for word in self.0.iter().chain(&others) {
            *total += usize::from(u8::try_from(length(word))?);
        }
        Ok(())
    }
}

#[boxed]
async fn hold(_guard: Arc<()>) {
    std::future::pending::<()>().await;
}

#[test]
fn the_body_runs_when_polled_and_borrows_its_arguments() {
    let words = Words(vec!["ab"]);
    let mut total = 0;
    drop(words.add_lengths(&mut total, Words(vec![]), &str::len));
    assert_eq!(total, 0);

    let added = poll_once(words.add_lengths(&mut total, Words(vec!["cde"]), &str::len));
    assert!(matches!(added, Poll::Ready(Ok(()))));
    assert_eq!(total, 5);

    let too_long = poll_once(words.add_lengths(&mut total, Words(vec![]), &|_| 256));
    assert!(matches!(too_long, Poll::Ready(Err(_))));
}

#[test]
fn an_unused_argument_lives_as_long_as_the_future() {
    let guard = Arc::new(());
    let mut future = hold(Arc::clone(&guard));
    assert!(poll_once(&mut future).is_pending());
    assert_eq!(Arc::strong_count(&guard), 2);
    drop(future);
    assert_eq!(Arc::strong_count(&guard), 1);
}

#[boxed]
trait Source: Sync {
    async fn word(&self, index: usize) -> &'static str;

    async fn append(&self, words: &mut Words<'_>, index: Option<&usize>) {
        words.0.push(self.word(*index.unwrap_or(&0)).await);
    }
}

#[boxed]
impl Source for [&'static str; 2] {
    async fn word(&self, index: usize) -> &'static str {
        self.get(index).unwrap_or(&"")
    }
}

#[test]
fn a_trait_object_borrows_an_invariant_argument_only_for_the_call() {
    let source: &dyn Source = &["a", "b"];
    let mut words = Words(vec![]);
    assert!(poll_once(source.append(&mut words, Some(&1))).is_ready());
    assert!(poll_once(source.append(&mut words, None)).is_ready());
    assert_eq!(words.0, ["b", "a"]);
}
