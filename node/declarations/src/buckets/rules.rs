//! Reads CORS rules and lifecycle rules in the JSON of `aws s3api`, with the checks of the S3 API.

use cairn_objects::settings::{Document, Kind, Setting, fault_of_document};
use cairn_objects::{Code, S3Error};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

/// The elements that can repeat, with their parents. A list anywhere else is refused, because serde would read it as the
/// fields of a structure: `"Filter": []` would select the whole bucket.
const LISTS: [(&str, &str); 9] = [
    ("", "CORSRule"),
    ("CORSRule", "AllowedHeader"),
    ("CORSRule", "AllowedMethod"),
    ("CORSRule", "AllowedOrigin"),
    ("CORSRule", "ExposeHeader"),
    ("", "Rule"),
    ("Rule", "NoncurrentVersionTransition"),
    ("Rule", "Transition"),
    ("And", "Tag"),
];

/// Reads the rules of [`Kind::Cors`] or [`Kind::Lifecycle`]. Without rules, there is no setting.
///
/// # Errors
/// The first invalid value.
pub fn read_rules(kind: Kind, rules: &[Value]) -> Result<Option<Setting>, String> {
    if rules.is_empty() {
        return Ok(None);
    }
    let element = if kind == Kind::Cors {
        "CORSRule"
    } else {
        "Rule"
    };
    let read = kind.read(&AwsCliJson(json!({ element: rules })));
    read.map(Some)
        .map_err(|error| fault_of_document(&error).to_owned())
}

struct AwsCliJson(Value);

impl Document for AwsCliJson {
    fn read<T: DeserializeOwned>(&self, _root: &str) -> Result<T, S3Error> {
        as_element("", &self.0)
            .and_then(|json| serde_json::from_value(json).map_err(|why| why.to_string()))
            .map_err(|why| S3Error::because(Code::InvalidArgument, why))
    }
}

/// Converts to the form of XML, where all values are text and a list has the singular name of its items.
fn as_element(name: &str, json: &Value) -> Result<Value, String> {
    match json {
        // A prefix that a template has left out would make a rule expire the whole bucket.
        Value::Null => Err(format!("{name} is null")),
        Value::Array(_) => Err(format!("{name} cannot be a list")),
        // The prefix 1.10 would become 1.1, which selects more keys.
        Value::Number(number) if number.is_f64() => {
            Err(format!("{name} must be a whole number or a string"))
        }
        Value::String(_) => Ok(json.clone()),
        Value::Bool(_) | Value::Number(_) => Ok(json.to_string().into()),
        Value::Object(fields) => {
            let mut elements = Map::new();
            for (field, value) in fields {
                let singular = field.strip_suffix('s').unwrap_or(field);
                let (element, converted) = match value.as_array() {
                    Some(items) if LISTS.contains(&(name, singular)) => {
                        // In XML, an empty list is a missing element, which the checks refuse if it is required.
                        if items.is_empty() {
                            continue;
                        }
                        let items = items.iter().map(|item| as_element(singular, item));
                        (singular, items.collect::<Result<_, _>>()?)
                    }
                    Some(_) | None => (field.as_str(), as_element(field, value)?),
                };
                if elements.insert(element.to_owned(), converted).is_some() {
                    return Err(format!("{field} occurs twice"));
                }
            }
            Ok(elements.into())
        }
    }
}
