//! Imports the users of a volume through the admin APIs of the server's own gateway.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use cairn_api::imports::{IamDifferences, ImportedIam, RemovedIam};
use cairn_api::route::Route;
use cairn_api::routes;
use cairn_dirs::credentials::Credentials;
use cairn_gateway::{Gateway, OwnRequest};
use cairn_host::Fatal;
use cairn_identity::users::ROOT;
use cairn_import::import_iam::{
    self, Event, Export, IamOutcome, IamTarget, MC_AGENT, RemovedRecords, SkippedRecord,
};
use cairn_minio::Volume;
use cairn_remote::s3::Answer;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::runtime::Handle;

struct RootAccount {
    gateway: Gateway,
    root: Credentials,
    runtime: Handle,
    /// The first error that a later start may not have. It fails this start, because users are imported only once.
    outage: OnceCell<String>,
}

impl RootAccount {
    fn request<R: Route<Response: DeserializeOwned>>(
        &self,
        route: R,
        body: Vec<u8>,
    ) -> Result<R::Response, Fatal> {
        read(&self.send(R::DECLARATION.method.name(), &route.target(), body)?)
    }

    fn send(&self, method: &str, path: &str, body: Vec<u8>) -> Result<Answer, Fatal> {
        self.send_as(
            (&self.root.access_key, &self.root.secret_key),
            method,
            path,
            body,
        )
    }

    fn send_as(
        &self,
        (access_key, secret_key): (&str, &str),
        method: &str,
        path: &str,
        body: Vec<u8>,
    ) -> Result<Answer, Fatal> {
        if let Some(why) = self.outage.get() {
            return Err(Fatal::new(path, why));
        }
        let answer = self.runtime.block_on(self.gateway.answer_own(OwnRequest {
            access_key,
            secret_key,
            agent: MC_AGENT,
            method,
            path,
            body: body.into(),
        }));
        let why = match answer {
            Ok(answer) if matches!(answer.status.as_u16(), 429 | 500 | 502..) => {
                String::from_utf8_lossy(&answer.body).into_owned()
            }
            Ok(answer) => return Ok(answer),
            Err(why) => why,
        };
        Err(Fatal::new(path, self.outage.get_or_init(|| why)))
    }
}

/// Reads a response of the JSON API.
fn read<T: DeserializeOwned>(answer: &Answer) -> Result<T, Fatal> {
    let unreadable = |error| Fatal::new("the response of the gateway", error);
    if answer.status.is_success() {
        return serde_json::from_slice(&answer.body).map_err(unreadable);
    }
    let refusal: Value = serde_json::from_slice(&answer.body).map_err(unreadable)?;
    let text = |pointer| {
        refusal
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or_default()
    };
    Err(Fatal::refused(text("/error/code"), text("/error/message")))
}

impl IamTarget for RootAccount {
    fn id(&self) -> &str {
        ROOT
    }

    fn try_keys(&self, access_key: &str, secret_key: &str) -> Result<(), Fatal> {
        let (keys, target) = ((access_key, secret_key), routes::Caller.target());
        read::<Value>(&self.send_as(keys, "GET", &target, Vec::new())?).map(drop)
    }

    fn removed(&self) -> Result<RemovedIam, Fatal> {
        self.request(routes::RemovedIam::new(ROOT), Vec::new())
    }

    fn record(&self, imported: &ImportedIam) -> Result<IamDifferences, Fatal> {
        let body = json!(imported).to_string().into_bytes();
        self.request(routes::RecordImportedIam::new(ROOT), body)
    }

    fn call(&self, operation: &str, parameters: &Value) -> Result<Value, Fatal> {
        let route = routes::IamOfAccount::new(ROOT, operation);
        Ok(self.request(route, parameters.to_string().into_bytes())?.0)
    }

    fn call_mc(&self, method: &str, path: &str, document: &Value) -> Result<(), Fatal> {
        let answer = self.send(
            method,
            path,
            import_iam::seal(&self.root.secret_key, document)?,
        )?;
        if answer.status.is_success() {
            return Ok(());
        }
        Err(import_iam::mc_refusal(&answer.body).unwrap_or_else(|| Fatal::new(path, answer.status)))
    }

    fn report(&self, event: Event<'_>) {
        let line = event.line();
        match event {
            Event::Added { .. }
            | Event::Kept { .. }
            | Event::Expires { .. }
            | Event::OnlyHere { .. } => {
                tracing::debug!("MinIO's users: {line:?}")
            }
            Event::Left { .. }
            | Event::LeftOut { .. }
            | Event::Differs { .. }
            | Event::Disabled { .. }
            | Event::Limited { .. } => tracing::warn!("MinIO's users: {line:?}"),
        }
    }
}

/// Imports all records, or only those that were `skipped` before. Returns the records that cannot be translated.
pub(super) async fn import(
    volume: Arc<Volume>,
    gateway: Gateway,
    root: Credentials,
    skipped: Option<BTreeSet<SkippedRecord>>,
) -> Result<IamOutcome, Fatal> {
    const WHAT: &str = "the import of MinIO's users";
    let account = RootAccount {
        gateway,
        root,
        runtime: Handle::current(),
        outage: OnceCell::new(),
    };
    let imported = tokio::task::spawn_blocking(move || {
        let export = Export::of_volume(
            volume.iam().map_err(super::unreadable)?,
            &account.root.access_key,
        )?;
        let outcome = match &skipped {
            None => import_iam::run(&account, &export, RemovedRecords::Leave)?,
            Some(skipped) => import_iam::retry(&account, &export, skipped)?,
        };
        // A retry records its failures again, and must not keep a store that has clients from starting.
        if let Some(why) = account.outage.get()
            && skipped.is_none()
        {
            return Err(Fatal::new(WHAT, why));
        }
        tracing::info!(
            omissions = outcome.omissions.len(),
            "imported MinIO's users, groups and policies"
        );
        Ok(outcome)
    });
    imported.await.map_err(|error| Fatal::new(WHAT, error))?
}
