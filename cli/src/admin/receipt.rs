//! `cairn receipt`.

use std::io::Read as _;
use std::path::Path;

use cairn_api::route::Route;
use cairn_api::routes;
use cairn_model::limits::PROOF_LEN_MAX;
use cairn_objects::VersionId;
use cairn_tlog::audit::CLUSTER;
use cairn_tlog::{Files as _, Head, LogCopy, Receipt, Wanted};
use cairn_transfer::{HeaderList, ObjectName, StoreAnswer, WantedAttributes};
use serde_json::json;

use super::Client;
use crate::args::{AdminArgs, GetReceiptArgs, ReceiptCommand, SaltArgs};
use crate::log_files::{LogFolder, read_statement};
use crate::{Fatal, console, cp};

/// The longest time for which one request waits. The client gives up a connection that is silent for longer.
const WAIT_AT_ONCE: u64 = 20;

/// Prints a receipt or a salt.
pub(crate) fn run(args: &AdminArgs<ReceiptCommand>) -> Result<(), Fatal> {
    args.format.select();
    let get = match &args.command {
        ReceiptCommand::Get(get) => get,
        ReceiptCommand::Salt(asked) => return print_salt(&Client::new(&args.store)?, asked),
    };
    let earlier = get.extends.as_deref().map(read_statement).transpose()?;
    let earlier = earlier.as_ref().map(|earlier| earlier.checkpoint().head());
    let receipt = match &get.copy {
        Some(copy) => from_copy(copy, get, earlier)?,
        None => from_store(&Client::new(&args.store)?, get, earlier)?,
    };
    let text = receipt.to_string();
    console::report(&json!({ "receipt": text }), |_| {
        console::line(text.trim_end())
    });
    Ok(())
}

fn print_salt(client: &Client, args: &SaltArgs) -> Result<(), Fatal> {
    let object = ObjectName {
        bucket: args.bucket.clone(),
        key: args.key.clone(),
    };
    let mut path = object.path();
    path.extend(
        args.version_id
            .as_deref()
            .map(|id| format!("?versionId={}", cairn_transfer::escaped(id))),
    );
    let wanted = WantedAttributes {
        customer_key: args
            .sse_c_key
            .as_deref()
            .map(cp::customer_key)
            .transpose()?,
        ..WantedAttributes::default()
    };
    let of_key = wanted.key_headers();
    let mut headers = vec![("x-cairn-salt-mode", "ENABLED")];
    headers.extend(
        of_key
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str())),
    );
    let send = |method| client.send(client.sign_with(method, &path, &headers, Vec::new())?, None);
    let mut answer = send("HEAD")?;
    if !answer.status().is_success() {
        // Only the answer to a GET names the cause.
        answer = send("GET")?;
    }
    if !answer.status().is_success() {
        let refused = StoreAnswer {
            status: answer.status().as_u16(),
            headers: HeaderList::new(),
            body: answer.body_mut().read_to_vec().unwrap_or_default(),
        };
        return Err(Fatal::new(object, refused.refusal()));
    }
    let salt = answer.headers().get("x-cairn-digest-salt");
    let none = || Fatal::new(&object, "it has no salt, because it is not encrypted");
    let salt = salt.and_then(|salt| salt.to_str().ok()).ok_or_else(none)?;
    console::report(&json!({ "salt": salt }), |_| console::line(salt));
    Ok(())
}

fn from_store(
    client: &Client,
    get: &GetReceiptArgs,
    earlier: Option<&Head>,
) -> Result<Receipt, Fatal> {
    let route = routes::Receipt::new()
        .with(get.log.bucket.as_deref(), routes::Receipt::bucket)
        .with(get.log.cluster.then_some(true), routes::Receipt::cluster)
        .with(get.position.as_deref(), routes::Receipt::position)
        .with(get.key.as_deref(), routes::Receipt::key)
        .with(get.version_id.as_deref(), routes::Receipt::version)
        .with(earlier, |route, head| {
            route.extends(head.size).log(&head.origin)
        });
    let mut left = get.wait;
    let answer = loop {
        let wait = left.min(WAIT_AT_ONCE);
        left -= wait;
        match client.download(route.clone().wait(wait)) {
            Err(error) if left != 0 && error.has_code("ReceiptPending") => {}
            answer => break answer?,
        }
    };
    let mut text = String::new();
    let read = answer
        .take(PROOF_LEN_MAX as u64 + 1)
        .read_to_string(&mut text);
    read.map_err(|error| Fatal::new("the answer", error))?;
    Receipt::parse(&text).map_err(|why| Fatal::new("the answer", why))
}

/// Returns what is looked for in a copy, which does not know which version is the current one.
fn wanted(get: &GetReceiptArgs) -> Result<Wanted, Fatal> {
    let id = |name, text: &str| match VersionId::parse(&text.to_ascii_lowercase()) {
        Ok(id @ VersionId::Id(_)) => Ok(id.to_string()),
        _ => Err(Fatal::new(name, "it needs 24 hexadecimal digits")),
    };
    Ok(match (get.key.clone(), &get.version_id) {
        (Some(key), Some(version)) => {
            let version = id("--version-id", version)?;
            Wanted::Version {
                key,
                from: version.clone(),
                version,
            }
        }
        (Some(key), None) => Wanted::Newest(key),
        (None, _) => Wanted::Position(id(
            "--position",
            get.position.as_deref().unwrap_or_default(),
        )?),
    })
}

/// Searches all logs of the bucket. If several have a receipt, that of the latest change is returned.
fn from_copy(copy: &Path, get: &GetReceiptArgs, earlier: Option<&Head>) -> Result<Receipt, Fatal> {
    let logs = copy.join(get.log.bucket.as_deref().unwrap_or(CLUSTER));
    let failed = |error| Fatal::new(logs.display(), error);
    let mut found = Vec::new();
    for log in std::fs::read_dir(&logs).map_err(failed)? {
        let folder = LogFolder(log.map_err(failed)?.path());
        let checkpoint = folder.0.is_dir().then(|| folder.run(folder.checkpoint()));
        let Some(checkpoint) = checkpoint.transpose()?.flatten() else {
            continue;
        };
        found.extend(match earlier {
            Some(earlier) if earlier.origin == checkpoint.head().origin => {
                Some(folder.extension(earlier.size, &checkpoint)?)
            }
            Some(_) => None,
            None => folder.run(
                LogCopy::new(&folder, checkpoint.head().size).find(&wanted(get)?, &checkpoint),
            )?,
        });
    }
    let position = |receipt: &Receipt| {
        cairn_tlog::Entry::parse(receipt.entry()?)
            .ok()
            .map(|entry| entry.position)
    };
    let latest = found.into_iter().max_by_key(position);
    latest.ok_or_else(|| Fatal::new(logs.display(), "no log in this folder has such an entry"))
}
