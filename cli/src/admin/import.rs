//! `cairn admin import`.

use cairn_node::text;
use serde_json::{Value, json};

use super::{Client, import_all, jobs};
use crate::args::{ImportArgs, MissingKeys};
use crate::{Fatal, console};

/// What the refusal of an import begins with if KMS keys are missing.
const MISSING_KEY: &str = "KMS.NotFoundException: ";

/// Submits a job for each bucket, and follows them one after the other. They work at the same time.
pub(super) fn run(client: &Client, args: &ImportArgs) -> Result<(), Fatal> {
    if args.to.is_some() && args.buckets.len() > 1 {
        return Err(Fatal::new("--to", "it can name only one bucket"));
    }
    let access_key = key("CAIRN_SOURCE_ACCESS_KEY")?;
    let secret_key = key("CAIRN_SOURCE_SECRET_KEY")?;
    if args.scope.all || args.scope.compare {
        return import_all::run(client, args, access_key, secret_key);
    }
    let mut names = Vec::new();
    for bucket in &args.buckets {
        let specification = json!({
            "from": args.from,
            "bucket": bucket,
            "to": args.to.as_ref().unwrap_or(bucket),
            "prefix": args.prefix,
            "live": args.live,
            "region": args.region,
            "thumbprints": args.thumbprints,
            "access_key": access_key,
            "secret_key": secret_key,
        });
        let name = submit(client, args.missing_keys, args.share, specification)?;
        console::line(format_args!("{name}\t{bucket}"));
        names.push(name);
    }
    if args.detach {
        return Ok(());
    }
    // All buckets are followed to their end, even if one of them is incomplete.
    let ends: Vec<_> = names
        .iter()
        .map(|name| jobs::follow(client, name))
        .collect();
    ends.into_iter().collect()
}

/// Submits an import. If KMS keys are missing here, and the user has not said what to do, they are offered.
pub(super) fn submit(
    client: &Client,
    chosen: Option<MissingKeys>,
    share: Option<u32>,
    mut specification: Value,
) -> Result<String, Fatal> {
    let mut submit = |missing_keys: &str| {
        if let Some(fields) = specification.as_object_mut() {
            fields.insert("missing_keys".to_owned(), missing_keys.into());
        }
        let document = json!({ "kind": "import", "share": share, "specification": specification });
        jobs::submit_document(client, &document)
    };
    if let Some(chosen) = chosen {
        return submit(chosen.name());
    }
    let refused = match submit("refuse") {
        Err(refused) => refused,
        submitted => return submitted,
    };
    let text = refused.to_string();
    let Some(missing) = text.strip_prefix(MISSING_KEY) else {
        return Err(refused);
    };
    console::notice(missing);
    match console::confirm("Create them under the same names?") {
        Some(true) => {}
        None => console::notice("They are created under the same names."),
        Some(false) => {
            let why = "create the keys with `cairn admin kms-key create`, or import without them: --missing-keys skip";
            return Err(Fatal::new("import", why));
        }
    }
    submit(MissingKeys::Create.name())
}

pub(super) fn key(variable: &str) -> Result<String, Fatal> {
    let value = text::setting(variable)?;
    value.ok_or_else(|| Fatal::new(variable, "it is not set: it is a key for the other store"))
}
