//! The account that receives the records. A command reaches the account over HTTP, and a server within its process.

use cairn_api::imports::{IamDifferences, ImportedIam, RemovedIam};
use cairn_host::Fatal;
use cairn_keys::{DOCUMENT_RANDOM_LEN, seal_document};
use cairn_world::Entropy as _;
use cairn_world::real::OsEntropy;
use serde_json::Value;

use super::Event;

/// With this user agent, a path of MinIO's admin API cannot name an object in a bucket called `minio`.
pub const MC_AGENT: &str = "cairn (like madmin-go)";

/// An account. The text of each refusal begins with the error code.
pub trait IamTarget {
    /// Returns the ID of the account.
    fn id(&self) -> &str;

    /// Sends a request that is signed with these keys, because the store never reveals a secret key.
    ///
    /// # Errors
    /// The refusal.
    fn try_keys(&self, access_key: &str, secret_key: &str) -> Result<(), Fatal>;

    /// Returns the records that were removed since their import.
    ///
    /// # Errors
    /// Those of the request.
    fn removed(&self) -> Result<RemovedIam, Fatal>;

    /// Marks records as imported, and returns the other records of the account.
    ///
    /// # Errors
    /// Those of the request.
    fn record(&self, imported: &ImportedIam) -> Result<IamDifferences, Fatal>;

    /// Carries out an operation of IAM.
    ///
    /// # Errors
    /// Those of the operation.
    fn call(&self, operation: &str, parameters: &Value) -> Result<Value, Fatal>;

    /// Sends a [sealed](seal) document to MinIO's admin API.
    ///
    /// # Errors
    /// See [`mc_refusal`].
    fn call_mc(&self, method: &str, path: &str, document: &Value) -> Result<(), Fatal>;

    /// Tells the operator what became of a record.
    fn report(&self, event: Event<'_>);

    /// Carries out an operation whose result has a list with this name, page by page.
    ///
    /// # Errors
    /// Those of the operation.
    fn list(&self, operation: &str, parameters: &Value, name: &str) -> Result<Vec<Value>, Fatal> {
        let (mut all, mut parameters) = (Vec::new(), parameters.clone());
        loop {
            let mut page = self.call(operation, &parameters)?;
            if let Some(Value::Array(items)) = page.get_mut(name).map(Value::take) {
                all.extend(items);
            }
            let (Some(marker), Some(next)) = (page.get_mut("Marker"), parameters.as_object_mut())
            else {
                return Ok(all);
            };
            next.insert("Marker".to_owned(), marker.take());
        }
    }
}

/// Encrypts a document with the secret key that signs its request, as `mc` does.
///
/// # Errors
/// A document that cannot be encrypted.
pub fn seal(secret_key: &str, document: &Value) -> Result<Vec<u8>, Fatal> {
    let mut random = [0; DOCUMENT_RANDOM_LEN];
    OsEntropy.fill(&mut random);
    let sealed = seal_document(
        secret_key.as_bytes(),
        &random,
        document.to_string().as_bytes(),
    );
    sealed.ok_or_else(|| Fatal::new("the request", "it cannot be encrypted"))
}

/// Reads an error of MinIO's admin API.
#[must_use]
pub fn mc_refusal(body: &[u8]) -> Option<Fatal> {
    let refusal: Value = serde_json::from_slice(body).ok()?;
    let code = match refusal.get("Code")?.as_str()? {
        "XMinioAdminPolicyChangeAlreadyApplied" => super::EXISTS,
        code => code,
    };
    Some(Fatal::refused(code, refusal.get("Message")?.as_str()?))
}
