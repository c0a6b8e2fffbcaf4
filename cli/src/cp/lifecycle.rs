//! `cairn lifecycle`: adds rules that expire objects, and shows and removes rules.

use cairn_declarations::buckets::read_rules;
use cairn_objects::settings::{Kind, Lifecycle, Setting};
use cairn_transfer::BucketVersioning;
use serde_json::{Map, Value, json};

use super::objects::with_store;
use crate::Fatal;
use crate::args::bucket_settings::{ExpireArgs, LifecycleCommand};
use crate::bucket_settings::RemoteBucket;
use crate::console::{self, printable};

pub(super) fn run(command: &LifecycleCommand) -> Result<(), Fatal> {
    let (name, format, access) = match command {
        LifecycleCommand::Show(target) | LifecycleCommand::Remove { target, .. } => {
            (&target.bucket, &target.format, &target.access)
        }
        LifecycleCommand::Expire(args) => (&args.folder.bucket, &args.format, &args.access),
    };
    let rules = with_store(format, access, |store, _| {
        let bucket = RemoteBucket { store, name };
        match command {
            LifecycleCommand::Show(_) => {}
            LifecycleCommand::Expire(args) => expire(bucket, args)?,
            LifecycleCommand::Remove { id, .. } => edit(bucket, |rules| {
                let position = position(rules, id).ok_or_else(|| {
                    Fatal::new(
                        printable(id),
                        "the bucket has no lifecycle rule with this ID",
                    )
                })?;
                rules.remove(position);
                Ok(())
            })?,
        }
        rules_of(&stored(bucket)?)
    })?;
    console::report(&json!({ "bucket": name, "rules": rules }), |_| {
        print(&rules)
    });
    Ok(())
}

fn expire(bucket: RemoteBucket<'_>, args: &ExpireArgs) -> Result<(), Fatal> {
    let prefix = args.folder.as_folder().key;
    if prefix.contains('*') {
        let why = "a lifecycle rule selects a folder, and knows no wildcards";
        return Err(Fatal::new(printable(&args.folder.to_string()), why));
    }
    if !args.folder.is_folder() && !bucket.store.lacks(&args.folder) {
        let why = "this may be an object, but a lifecycle rule selects a folder. Add a slash if you mean the folder";
        return Err(Fatal::new(printable(&args.folder.to_string()), why));
    }
    let id = format!("expire/{prefix}");
    let mut keeps_versions = false;
    edit(bucket, |rules| {
        let earlier = position(rules, &id).map(|position| rules.remove(position));
        // S3 refuses a mix of rules with a filter and rules of the older form.
        let has_old_form = rules.iter().any(|rule| rule.get("Prefix").is_some());
        let action = |name, field: &str, days: Option<u64>| {
            let given = days.map(|days| json!({ field: days }));
            (name, given.or_else(|| earlier.as_ref()?.get(name).cloned()))
        };
        let fields = [
            ("ID", Some(json!(id))),
            ("Status", Some(json!("Enabled"))),
            ("Prefix", has_old_form.then(|| json!(prefix))),
            (
                "Filter",
                (!has_old_form).then(|| json!({ "Prefix": prefix })),
            ),
            action("Expiration", "Days", args.days),
            action(
                "NoncurrentVersionExpiration",
                "NoncurrentDays",
                args.noncurrent_days,
            ),
        ];
        let fields = fields
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?)));
        let rule: Map<String, Value> = fields.collect();
        keeps_versions = !rule.contains_key("NoncurrentVersionExpiration");
        rules.push(rule.into());
        Ok(())
    })?;
    let versioning = bucket.store.versioning(bucket.name);
    if keeps_versions && versioning.is_ok_and(|state| state != BucketVersioning::Disabled) {
        console::notice(
            "The bucket has versioning, so this rule keeps expired objects as old versions. Add --noncurrent-days to free their space.",
        );
    }
    Ok(())
}

fn position(rules: &[Value], id: &str) -> Option<usize> {
    rules
        .iter()
        .position(|rule| rule.get("ID").is_some_and(|own| own == id))
}

fn stored(bucket: RemoteBucket<'_>) -> Result<Lifecycle, Fatal> {
    Ok(match bucket.setting(Kind::Lifecycle)? {
        Some(Setting::Lifecycle(lifecycle)) => lifecycle,
        _ => Lifecycle::default(),
    })
}

fn rules_of(lifecycle: &Lifecycle) -> Result<Vec<Value>, Fatal> {
    serde_json::to_value(lifecycle.document())
        .and_then(|document| {
            serde_json::from_value(document.get("Rule").cloned().unwrap_or_default())
        })
        .map_err(|why| Fatal::new("lifecycle", why))
}

fn edit(
    bucket: RemoteBucket<'_>,
    change: impl FnOnce(&mut Vec<Value>) -> Result<(), Fatal>,
) -> Result<(), Fatal> {
    let before = stored(bucket)?;
    let mut rules = rules_of(&before)?;
    change(&mut rules)?;
    let invalid = |why: &str| Fatal::new("invalid lifecycle rule", printable(why));
    let mut setting = read_rules(Kind::Lifecycle, &rules).map_err(|why| invalid(&why))?;
    if let Some(Setting::Lifecycle(after)) = &mut setting {
        after
            .set_minimum(Some(before.minimum()))
            .map_err(|why| invalid(why.message()))?;
    }
    bucket.set(Kind::Lifecycle, setting.as_ref())
}

fn print(rules: &[Value]) {
    console::table(
        &["id", "status", "objects", "actions"],
        "The bucket has no lifecycle rules.",
    );
    for rule in rules {
        let mut actions = rule.as_object().cloned().unwrap_or_default();
        let [id, status, filter, prefix] =
            ["ID", "Status", "Filter", "Prefix"].map(|name| actions.remove(name));
        let filter = filter.unwrap_or_else(|| json!({ "Prefix": prefix }));
        let is_everything = filter == json!({}) || filter == json!({ "Prefix": "" });
        let filter = if is_everything {
            "all".to_owned()
        } else {
            words(&filter)
        };
        let columns = [
            words(&json!(id)),
            words(&json!(status)),
            filter,
            fields(&actions),
        ];
        console::line(columns.map(|text| printable(&text)).join("\t"));
    }
}

/// Shows a part of a rule with the names of its elements.
fn words(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => Vec::from_iter(items.iter().map(words)).join("; "),
        Value::Object(object) => fields(object),
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

fn fields(object: &Map<String, Value>) -> String {
    let field = |(name, value): (&String, &Value)| match value {
        Value::String(text) => format!("{name}={text}"),
        nested => format!("{name}({})", words(nested)),
    };
    Vec::from_iter(object.iter().map(field)).join(", ")
}
