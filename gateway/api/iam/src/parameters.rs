//! The parameters of an operation.

use std::collections::BTreeMap;
use std::str::FromStr;

use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::QueryError;

/// The maximum number of parameters.
const COUNT_MAX: usize = 1_000;

/// The parameters of an operation by name. Lists have names such as `Tags.member.1.Key`.
#[derive(Default)]
pub struct Parameters(BTreeMap<String, String>);

/// Shows the names only, because values can be tokens.
impl std::fmt::Debug for Parameters {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Parameters {
    /// Parses the query of the URL and the form in the body.
    ///
    /// # Errors
    /// `MalformedQueryString` for text that is not UTF-8, and for a repeated name.
    pub fn parse(query: &str, body: &[u8]) -> Result<Self, QueryError> {
        let malformed = |message| QueryError::new(400, "MalformedQueryString", message);
        let body = std::str::from_utf8(body).map_err(|_| malformed("The form is not UTF-8."))?;
        let mut all = BTreeMap::new();
        let pairs = query.split('&').chain(body.trim().split('&'));
        for pair in pairs.filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let (Some(name), Some(value)) = (decode(name), decode(value)) else {
                return Err(malformed("A parameter is not UTF-8."));
            };
            if all.insert(name, value).is_some() {
                return Err(malformed("A parameter is repeated."));
            }
            if all.len() > COUNT_MAX {
                return Err(malformed("The request has more than 1000 parameters."));
            }
        }
        Ok(Self(all))
    }

    /// Reads the members of a JSON object. An object in it, such as a policy document, is a text.
    #[must_use]
    pub fn from_json(document: &Value) -> Self {
        let text = |value: &Value| match value {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        let mut all = BTreeMap::new();
        for (name, value) in document.as_object().into_iter().flatten() {
            let Value::Array(items) = value else {
                all.insert(name.clone(), text(value));
                continue;
            };
            for (item, number) in items.iter().zip(1..) {
                let member = format!("{name}.member.{number}");
                let Value::Object(fields) = item else {
                    all.insert(member, text(item));
                    continue;
                };
                for (field, value) in fields {
                    let field = format!("{member}.{field}");
                    match value {
                        Value::Array(values) => {
                            all.extend(values.iter().zip(1..).map(|(value, number)| {
                                (format!("{field}.member.{number}"), text(value))
                            }))
                        }
                        value => drop(all.insert(field, text(value))),
                    }
                }
            }
        }
        Self(all)
    }

    /// Returns the names of all parameters.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Returns a parameter unless it is missing or empty.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.given(name).filter(|value| !value.is_empty())
    }

    /// Returns a parameter, which may be empty.
    #[must_use]
    pub fn given(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns a required parameter.
    ///
    /// # Errors
    /// `ValidationError` with the name of the parameter.
    pub fn need(&self, name: &str) -> Result<&str, QueryError> {
        let missing = || QueryError::validation(format!("The parameter {name} is required."));
        self.get(name).ok_or_else(missing)
    }

    /// Returns a number, a boolean or another value with a textual form.
    ///
    /// # Errors
    /// `ValidationError` with the name and the value of the parameter.
    pub fn parsed<T: FromStr>(&self, name: &str) -> Result<Option<T>, QueryError> {
        let Some(text) = self.get(name) else {
            return Ok(None);
        };
        let invalid = |_| {
            let text: String = text.chars().take(80).collect();
            QueryError::validation(format!(
                "The parameter {name} has the invalid value {text:?}."
            ))
        };
        text.parse().map(Some).map_err(invalid)
    }

    /// Returns a list of texts: `Name.member.1`, `Name.member.2` and so on.
    #[must_use]
    pub fn list(&self, name: &str) -> Vec<String> {
        let items = (1..).map_while(|number| self.given(&format!("{name}.member.{number}")));
        items.map(str::to_owned).collect()
    }

    /// Returns a list of structures with these fields: `Name.member.1.Field` and so on. A missing field
    /// is empty.
    #[must_use]
    pub fn structures<const N: usize>(&self, name: &str, fields: [&str; N]) -> Vec<[String; N]> {
        let structure = |number: usize| {
            let values = fields.map(|field| self.given(&format!("{name}.member.{number}.{field}")));
            let is_there = values.iter().any(Option::is_some);
            is_there.then(|| values.map(|value| value.unwrap_or_default().to_owned()))
        };
        (1..).map_while(structure).collect()
    }
}

fn decode(text: &str) -> Option<String> {
    let text = text.replace('+', " ");
    let decoded = percent_decode_str(&text).decode_utf8();
    decoded.ok().map(std::borrow::Cow::into_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_come_from_the_query_and_the_form() {
        let body = b"UserName=a%2Bb+c&Tags.member.1.Key=k&Tags.member.1.Value=v&Tags.member.2.Key=x&Keys.member.1=&Keys.member.2=b&MaxItems=7\r\n";
        let read = Parameters::parse("Action=TagUser&", body).unwrap();
        assert_eq!(read.get("Action"), Some("TagUser"));
        assert_eq!(read.need("UserName").unwrap(), "a+b c");
        let shown = format!("{read:?}");
        assert!(
            shown.contains("UserName") && !shown.contains("a+b c"),
            "{shown}"
        );
        assert_eq!(read.parsed::<usize>("MaxItems").unwrap(), Some(7));
        assert_eq!(read.list("Keys"), ["", "b"]);
        let tags = read.structures("Tags", ["Key", "Value"]);
        assert_eq!(tags, [["k", "v"], ["x", ""]]);
        assert!(read.need("Nothing").is_err() && read.parsed::<bool>("MaxItems").is_err());
    }

    #[test]
    fn json_has_the_same_parameters() {
        let document = serde_json::json!({
            "UserName": "a", "MaxItems": 7, "PolicyDocument": { "Version": "2012-10-17" },
            "Keys": ["x", "y"], "Tags": [{ "Key": "k", "Value": "v" }],
            "Entries": [{ "Values": ["a", "b"] }],
        });
        let read = Parameters::from_json(&document);
        assert_eq!(read.get("UserName"), Some("a"));
        assert_eq!(read.parsed::<usize>("MaxItems").unwrap(), Some(7));
        assert_eq!(
            read.get("PolicyDocument"),
            Some("{\"Version\":\"2012-10-17\"}")
        );
        assert_eq!(read.list("Keys"), ["x", "y"]);
        assert_eq!(read.list("Entries.member.1.Values"), ["a", "b"]);
        assert_eq!(read.structures("Tags", ["Key", "Value"]), [["k", "v"]]);
    }

    #[test]
    fn ambiguous_forms_are_refused() {
        for (query, body) in [("A=1", "A=2"), ("", "A=%ff"), ("", "A&A")] {
            assert!(Parameters::parse(query, body.as_bytes()).is_err(), "{body}");
        }
        let many: String = (0..=COUNT_MAX).map(|number| format!("{number}&")).collect();
        assert!(Parameters::parse("", many.as_bytes()).is_err());
    }
}
