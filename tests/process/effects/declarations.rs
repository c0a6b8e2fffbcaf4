//! `cairn admin apply` drops and widens no value, and repairs a policy that locks it out.

use cairn_compat_suite::Call;
use cairn_tests::s3::make_bucket;
use cairn_tests::server::Site;
use cairn_tests::skip::long_run;
use cairn_tests::tools::{must_fail, must_run};
use serde_json::{Value, json};

use super::{Store, outcome};

fn valid(bucket: &str) -> Value {
    let tag = json!({"Key": "temporary", "Value": "yes"});
    let policy = json!({"Version": "2012-10-17", "Statement": [{
        "Effect": "Allow", "Principal": "*", "Action": ["s3:GetObject"], "Resource": format!("arn:aws:s3:::{bucket}/*"),
        "Condition": {"StringLike": {"aws:Referer": "https://app.example/*"}},
    }]});
    json!({
        "buckets": [{
            "name": bucket, "policy": policy,
            "cors": [{"AllowedOrigins": ["https://app.example"], "AllowedMethods": ["GET"], "ExposeHeaders": ["ETag"]}],
            "lifecycle": [
                {"Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 1}},
                {"Status": "Enabled", "Filter": {"Tag": tag}, "Expiration": {"Days": 90},
                 "Transitions": [{"Days": 30, "StorageClass": "STANDARD_IA"}]},
                {"Status": "Enabled", "Filter": {"And": {"Prefix": "a/", "ObjectSizeLessThan": 9, "Tags": [tag]}}, "Expiration": {"Days": 1}},
            ],
        }, {
            "name": format!("{bucket}-locked"), "anonymous": "read", "versioning": true, "object_lock": true,
            "retention": {"mode": "GOVERNANCE", "days": 1},
        }],
        "users": [{"name": bucket, "secret_key_file": "key", "policies": ["readonly"]}],
    })
}

/// The JSON pointers of a value and of all values in it.
fn pointers(value: &Value, own: &str) -> Vec<String> {
    let children: Vec<(String, &Value)> = match value {
        Value::Array(items) => (0..)
            .map(|index: usize| index.to_string())
            .zip(items)
            .collect(),
        Value::Object(fields) => fields
            .iter()
            .map(|(name, field)| (name.clone(), field))
            .collect(),
        _ => Vec::new(),
    };
    let below = children
        .iter()
        .flat_map(|(name, child)| pointers(child, &format!("{own}/{name}")));
    below.chain([own.to_owned()]).collect()
}

/// Writes a value of `aws s3api` as its request would have it. Returns `None` for a value that has no such form.
fn as_xml(parent: &str, name: &str, value: &Value) -> Option<String> {
    const LISTS: [&str; 6] = [
        "CORSRules",
        "Rules",
        "AllowedOrigins",
        "AllowedMethods",
        "ExposeHeaders",
        "Transitions",
    ];
    let content = match value {
        Value::Array(items) if LISTS.contains(&name) || (parent, name) == ("And", "Tags") => {
            return items
                .iter()
                .map(|item| as_xml(parent, name.trim_end_matches('s'), item))
                .collect();
        }
        Value::Array(_) | Value::Null => return None,
        Value::Object(fields) => fields
            .iter()
            .map(|(field, value)| as_xml(name, field, value))
            .collect::<Option<_>>()?,
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    };
    Some(format!("<{name}>{content}</{name}>"))
}

/// Whether an accepted declaration has had the effect that its changed value stands for.
fn has_its_meaning(store: &Store<'_>, bucket: &str, declared: &Value, pointer: &str) -> bool {
    let at = |pointer: &str| declared.pointer(pointer).expect("the value exists");
    let value = at(pointer);
    let path: Vec<&str> = pointer.split('/').skip(1).collect();
    match path[..] {
        ["buckets", "0", name @ ("cors" | "lifecycle" | "policy")]
            if [json!(null), json!([]), json!("")].contains(value) =>
        {
            let removes = if name == "policy" {
                json!("")
            } else {
                json!([])
            };
            (value.is_null() || *value == removes) && store.setting(bucket, name).is_none()
        }
        ["buckets", "0", "policy", ..] => {
            store.setting(bucket, "policy") == Some(at("/buckets/0/policy").to_string())
        }
        ["buckets", "0", name @ ("cors" | "lifecycle"), ..] => {
            let (root, list) = if name == "cors" {
                ("CORSConfiguration", "CORSRules")
            } else {
                ("LifecycleConfiguration", "Rules")
            };
            let document = as_xml("", root, &json!({list: at(&format!("/buckets/0/{name}"))}));
            document.is_some_and(|document| store.try_to_set("twin", name, &document))
                && store.setting(bucket, name) == store.setting("twin", name)
        }
        // null is the same as an omitted field.
        ["buckets", "1", "anonymous" | "versioning" | "retention"] => value.is_null(),
        ["buckets" | "users"] | ["users", "0", "policies"] => *value == json!([]),
        _ => false,
    }
}

#[test]
fn an_empty_or_wrongly_typed_value_is_refused_or_has_its_meaning() {
    let site = Site::new(1);
    let store = Store::start(&site);
    std::fs::write(site.home().join("key"), "a-secret-key").expect("a file");
    make_bucket(&store.server.client, "twin");
    must_run(&mut store.apply(&valid("valid")));
    let replacements = [
        json!(null),
        json!(""),
        json!([]),
        json!({}),
        json!(1.5),
        json!([[]]),
    ];
    let (mut violations, mut number) = (Vec::new(), 0);
    // The short run gives each value two of the replacements, and its neighbours the others.
    let step = if long_run() { 1 } else { 3 };
    for (index, pointer) in pointers(&valid("valid"), "").into_iter().enumerate() {
        for replacement in replacements.iter().skip(index % step).step_by(step) {
            number += 1;
            let bucket = format!("bucket-{number}");
            let mut declared = valid(&bucket);
            // The other parts would only take time.
            if pointer.starts_with("/buckets/") {
                declared["users"] = json!([]);
            }
            if pointer.starts_with("/buckets/0") {
                declared["buckets"].as_array_mut().expect("a list").pop();
            }
            *declared.pointer_mut(&pointer).expect("the value exists") = replacement.clone();
            let is_accepted = outcome(&mut store.apply(&declared)).is_ok();
            if is_accepted
                && declared != json!({})
                && !has_its_meaning(&store, &bucket, &declared, &pointer)
            {
                violations.push(format!("{pointer} = {replacement}"));
            }
        }
    }
    assert!(
        violations.is_empty(),
        "accepted:\n{}",
        violations.join("\n")
    );
    let optional = json!({"buckets": [{"name": "valid", "policy": "", "cors": [], "lifecycle": [{
        "Status": "Enabled", "Filter": {"And": {"Prefix": "a/", "ObjectSizeLessThan": 9, "Tags": []}},
        "Expiration": {"Days": 1}, "Transitions": [],
    }]}]});
    must_run(&mut store.apply(&optional));
    assert_eq!(
        ["policy", "cors"].map(|name| store.setting("valid", name)),
        [None, None]
    );
    let unset_switch = json!({"buckets": [{"name": "valid", "versioning": ""}]});
    assert!(must_fail(&mut store.apply(&unset_switch)).contains("true or false"));
}

#[test]
fn a_policy_that_denies_the_command_can_be_kept_and_replaced() {
    let site = Site::new(1);
    let store = Store::start(&site);
    let policy = json!({"Version": "2012-10-17", "Statement": [{
        "Effect": "Deny", "Principal": "*", "Action": "s3:*", "Resource": ["arn:aws:s3:::media", "arn:aws:s3:::media/*"],
        "Condition": {"Bool": {"aws:SecureTransport": "false"}},
    }]});
    let declare = |policy: &Value, origin: &str| {
        let cors = json!([{"AllowedOrigins": [origin], "AllowedMethods": ["GET"]}]);
        let bucket = json!({"name": "media", "versioning": true, "anonymous": "none", "cors": cors, "policy": policy});
        store.apply(&json!({"buckets": [bucket]}))
    };
    for (origin, said) in [
        ("https://a.example", "created"),
        ("https://a.example", "unchanged"),
        ("https://b.example", "updated"),
    ] {
        assert_eq!(
            must_run(&mut declare(&policy, origin)),
            format!("{said} bucket media\n")
        );
        assert_eq!(store.setting("media", "policy"), Some(policy.to_string()));
        assert_eq!(
            store
                .send(&Call::new("PUT", "media/file").body("text"))
                .status,
            403
        );
    }
    must_run(&mut store.apply(&json!({"buckets": [{"name": "media"}]})));
    assert!(must_fail(&mut declare(&Value::Null, "https://c.example")).contains("in `policy`"));
    must_run(
        &mut store
            .apply(&json!({"buckets": [{"name": "media", "versioning": true, "policy": ""}]})),
    );
    assert_eq!(store.setting("media", "policy"), None);
    assert!(
        store
            .setting("media", "cors")
            .is_some_and(|cors| cors.contains("b.example"))
    );
}
