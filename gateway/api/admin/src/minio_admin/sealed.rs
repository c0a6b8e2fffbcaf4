//! Encrypts and decrypts the documents of MinIO's admin API. `cairn_keys` has their format.

use cairn_keys::{DOCUMENT_RANDOM_LEN, open_document, seal_document};
use cairn_s3::sigv4::SecretKey;
use cairn_world::Entropy;
use tokio::sync::Semaphore;
use zeroize::Zeroizing;

/// The keys that are derived at the same time. Each derivation needs 64 MiB of memory and
/// a processor for about 50 milliseconds.
const KEYS_AT_ONCE: usize = 2;
/// Limits the memory and the processors that derivations need.
static DERIVATIONS: Semaphore = Semaphore::const_new(KEYS_AT_ONCE);

/// Runs a derivation when there is room for it. The room is taken until its end, also if the request ends before.
async fn run<T: Send + 'static>(derive: impl FnOnce() -> Option<T> + Send + 'static) -> Option<T> {
    let room = DERIVATIONS.acquire().await.ok()?;
    let running = tokio::task::spawn_blocking(move || {
        let _room = room;
        derive()
    });
    running.await.ok().flatten()
}

/// Decrypts a document. Returns `None` if it was not encrypted with this secret key. Derivations take long, so operations check
/// permissions before.
pub(super) async fn open(secret: &SecretKey, document: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let (secret, document) = (secret.clone(), document.to_vec());
    run(move || open_document(secret.as_bytes(), &document)).await
}

/// Encrypts a document for the owner of a secret key.
pub(super) async fn seal(
    secret: &SecretKey,
    entropy: &dyn Entropy,
    plain: Vec<u8>,
) -> Option<Vec<u8>> {
    let mut random = [0; DOCUMENT_RANDOM_LEN];
    entropy.fill(&mut random);
    let secret = secret.clone();
    run(move || seal_document(secret.as_bytes(), &random, &plain)).await
}
