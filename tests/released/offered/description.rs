//! Shortens the OpenAPI document of a release to what programs rely on. The tests of `cairn-gateway` call its examples.

use serde_json::Value;

/// Returns the text of `openapi.json`, with one line for each path and each schema.
pub(super) fn shortened(mut document: Value) -> String {
    remove_prose(&mut document);
    let lines = |pointer: &str| {
        let members = document.pointer(pointer).and_then(Value::as_object);
        let members = members.expect("the document has paths and schemas").iter();
        let lines = members.map(|(name, value)| format!("\"{name}\":{value}"));
        lines.collect::<Vec<_>>().join(",\n")
    };
    let (paths, schemas) = (lines("/paths"), lines("/components/schemas"));
    format!("{{\"paths\":{{\n{paths}\n}},\"components\":{{\"schemas\":{{\n{schemas}\n}}}}}}\n")
}

/// Also removes the ban on further fields, because a later release may add some.
fn remove_prose(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_prose),
        Value::Object(members) => members.retain(|name, member| match name.as_str() {
            "example" => true,
            "description" | "summary" if member.is_string() => false,
            "additionalProperties" if member.is_boolean() => false,
            _ => {
                remove_prose(member);
                true
            }
        }),
        _ => {}
    }
}
