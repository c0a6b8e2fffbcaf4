//! A client that writes new objects during a directed test, and reads those that were acknowledged.

use std::sync::Arc;

use cairn_compat_suite::Call;
use cairn_tests::simulated::transport::{Received, Transport};
use cairn_world::sim::SeededRng;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};

use crate::clients::{must, new_bytes};

/// Whether an object was acknowledged.
type PutOutcome = Shared<BoxFuture<'static, bool>>;

struct SentObject {
    path: String,
    body: Vec<u8>,
    outcome: PutOutcome,
}

/// The objects that were sent to a bucket.
pub(crate) struct SentObjects {
    transport: Arc<dyn Transport>,
    bucket: &'static str,
    objects: Vec<SentObject>,
}

impl SentObjects {
    /// Creates the bucket.
    pub(crate) async fn begin(
        transport: &Arc<dyn Transport>,
        bucket: &'static str,
    ) -> Result<Self, String> {
        must(transport.as_ref(), Call::new("PUT", bucket)).await?;
        Ok(Self {
            transport: Arc::clone(transport),
            bucket,
            objects: Vec::new(),
        })
    }

    /// Begins to send an object, which is stored as copies or as shards.
    pub(crate) fn put(&mut self, random: &mut SeededRng) {
        let length = 8_192 << random.below(6);
        drop(self.send(new_bytes(random, length)));
    }

    /// Begins to send an object. The request goes on whether its outcome is awaited or not.
    pub(crate) fn send(&mut self, body: Vec<u8>) -> PutOutcome {
        let number = self.objects.len();
        let path = format!("{}/{number}", self.bucket);
        let call = Call::new("PUT", &path).body(body.clone());
        let transport = Arc::clone(&self.transport);
        let request = tokio::spawn(async move {
            let received = transport.send(number % 2, call).await;
            matches!(received, Received::Answer(answer) if answer.status == 200)
        });
        let outcome = request.map(Result::unwrap).boxed().shared();
        self.objects.push(SentObject {
            path,
            body,
            outcome: outcome.clone(),
        });
        outcome
    }

    /// Reads every object that was acknowledged. Returns the errors.
    pub(crate) async fn read(&self) -> Vec<String> {
        let mut wrong = Vec::new();
        for object in &self.objects {
            if object.outcome.clone().await {
                let received = self.transport.send(0, Call::new("GET", &object.path)).await;
                if !matches!(received, Received::Answer(answer) if answer.body == object.body) {
                    wrong.push(format!("{} cannot be read", object.path));
                }
            }
        }
        wrong
    }

    /// Stops reading the objects that were sent so far. The next objects overwrite them.
    pub(crate) fn forget(&mut self) {
        self.objects.clear();
    }

    /// Reads the objects, and deletes the bucket.
    pub(crate) async fn read_and_delete(self) -> Result<Vec<String>, String> {
        let wrong = self.read().await;
        let paths = self.objects.iter().map(|object| object.path.as_str());
        for path in paths.chain([self.bucket]) {
            must(self.transport.as_ref(), Call::new("DELETE", path)).await?;
        }
        Ok(wrong)
    }
}
