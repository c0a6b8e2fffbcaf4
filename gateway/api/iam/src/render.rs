//! Writes results as XML.

use bytes::Bytes;
use cairn_s3::uri;
use cairn_s3::xml::write::{Writer, document_in};
use serde_json::Value;

/// Elements with a policy document, which IAM returns in URL encoding.
const ENCODED: [&str; 3] = ["AssumeRolePolicyDocument", "Document", "PolicyDocument"];
/// The element with a map, whose entries are elements of their own.
const MAP: &str = "SummaryMap";

/// Writes the response of an operation. `output` is its result, or `Null` for an operation without one.
#[must_use]
pub fn document(namespace: &str, operation: &str, request_id: &str, output: &Value) -> Bytes {
    document_in(namespace, &format!("{operation}Response"), |xml| {
        write(xml, &format!("{operation}Result"), output);
        xml.nest("ResponseMetadata", |xml| xml.text("RequestId", request_id));
    })
}

/// Writes an element. Objects contain their members, and lists contain elements named `member`.
fn write(xml: &mut Writer, name: &str, value: &Value) {
    match value {
        Value::Null => {}
        Value::Object(members) if name == MAP => xml.nest(name, |xml| {
            for (key, value) in members {
                xml.nest("entry", |xml| {
                    xml.text("key", key);
                    write(xml, "value", value);
                });
            }
        }),
        Value::Object(members) => xml.nest(name, |xml| {
            for (name, value) in members {
                write(xml, name, value);
            }
        }),
        Value::Array(items) => xml.nest(name, |xml| {
            for item in items {
                write(xml, "member", item);
            }
        }),
        Value::String(text) if ENCODED.contains(&name) => {
            xml.text(name, &uri::encode(text));
        }
        Value::String(text) => xml.text(name, text),
        Value::Bool(_) | Value::Number(_) => xml.text(name, &value.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const IAM: &str = "https://iam.amazonaws.com/doc/2010-05-08/";

    #[test]
    fn values_become_elements() {
        let output = json!({
            "IsTruncated": false,
            "PolicyDocument": "{ }",
            "SummaryMap": { "Users": 1 },
            "Users": [{ "UserName": "a&b" }],
        });
        let text = document(IAM, "Test", "id", &output);
        let text = std::str::from_utf8(&text).unwrap();
        let expected = "<TestResponse xmlns=\"https://iam.amazonaws.com/doc/2010-05-08/\"><TestResult>\
            <IsTruncated>false</IsTruncated><PolicyDocument>%7B%20%7D</PolicyDocument>\
            <SummaryMap><entry><key>Users</key><value>1</value></entry></SummaryMap>\
            <Users><member><UserName>a&amp;b</UserName></member></Users></TestResult>\
            <ResponseMetadata><RequestId>id</RequestId></ResponseMetadata></TestResponse>";
        assert!(text.ends_with(expected), "{text}");
        let silent = document(IAM, "Test", "id", &Value::Null);
        assert!(!std::str::from_utf8(&silent).unwrap().contains("TestResult"));
    }
}
