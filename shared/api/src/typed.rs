//! Settings in JSON and TOML documents, which can also be written as options and variables are: `"10GB"` for a number of
//! bytes, `"7d"` for a number of days, `"yes"` for a switch.
//!
//! The functions are for `#[serde(deserialize_with)]`.

use cairn_model::typed;
use serde::de::{Deserialize, Deserializer, Error, IntoDeserializer as _};
use utoipa::openapi::schema::{Object, SchemaType, Type};

/// A value as it was typed.
#[derive(serde::Deserialize)]
#[serde(untagged, expecting = "a number from 0, a text, true or false")]
enum Written {
    Number(u64),
    Switch(bool),
    Text(String),
}

/// Reads a value or none. `read` reads a text.
fn either<'de, D: Deserializer<'de>, T>(
    from: D,
    keep: impl FnOnce(&Written) -> Option<T>,
    read: impl FnOnce(&str) -> Result<T, String>,
) -> Result<Option<T>, D::Error> {
    let Some(written) = Option::<Written>::deserialize(from)? else {
        return Ok(None);
    };
    if let Some(kept) = keep(&written) {
        return Ok(Some(kept));
    }
    let read = match &written {
        Written::Text(text) => read(text),
        Written::Number(number) => read(&number.to_string()),
        Written::Switch(switch) => read(&switch.to_string()),
    };
    read.map(Some).map_err(Error::custom)
}

fn number(written: &Written) -> Option<u64> {
    match written {
        Written::Number(number) => Some(*number),
        _ => None,
    }
}

/// Reads a number of bytes.
///
/// # Errors
/// A value that is no size.
pub fn size<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    either(from, number, typed::size)
}

/// Describes what [`size`] reads, for `#[schema(schema_with)]`.
#[must_use]
pub fn size_schema() -> Object {
    let types = SchemaType::from_iter([Type::Integer, Type::String, Type::Null]);
    let description = "A number of bytes, or a size such as `10GB`.";
    Object::builder()
        .schema_type(types)
        .description(Some(description))
        .build()
}

/// Reads a value as a text, for a setting that takes amounts and words.
///
/// # Errors
/// A value that is no number, text or switch.
pub fn text<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    either(from, |_| None, |text| Ok(text.to_owned()))
}

/// Reads a number of things.
///
/// # Errors
/// A value that is no whole number.
pub fn count<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    let read = |text: &str| {
        let number = typed::trim(text).parse();
        number.map_err(|_| "a whole number from 0 is expected".to_owned())
    };
    either(from, number, read)
}

/// Reads a number of seconds.
///
/// # Errors
/// A value that is not a duration.
pub fn seconds<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    either(from, number, |text| typed::seconds(text, 1))
}

/// Reads a number of days.
///
/// # Errors
/// A value that is no duration of whole days.
pub fn days<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u64>, D::Error> {
    const DAY: u64 = 86_400;
    let read = |text: &str| match typed::seconds(text, DAY)? {
        seconds if seconds % DAY == 0 => Ok(seconds / DAY),
        _ => Err("a duration of whole days is expected, such as 7d".to_owned()),
    };
    either(from, number, read)
}

/// Reads a whole percentage.
///
/// # Errors
/// A value that is no whole number from 0 to 100.
pub fn percent<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u32>, D::Error> {
    let keep = |written: &Written| number(written).and_then(|number| u32::try_from(number).ok());
    let read = |text: &str| {
        let text = typed::trim(text);
        let number = typed::trim(text.strip_suffix('%').unwrap_or(text)).parse();
        let number = number.ok().filter(|number| *number <= 100);
        number.ok_or_else(|| "a whole percentage from 0 to 100 is expected".to_owned())
    };
    either(from, keep, read)
}

/// Reads a switch.
///
/// # Errors
/// A value that means neither yes nor no.
pub fn switch<'de, D: Deserializer<'de>>(from: D) -> Result<Option<bool>, D::Error> {
    let keep = |written: &Written| match written {
        Written::Switch(switch) => Some(*switch),
        _ => None,
    };
    either(from, keep, typed::switch)
}

/// Reads a word in any letter case, as a variant of an enum whose names are in lower case.
///
/// # Errors
/// An unknown word.
pub fn word<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
) -> Result<Option<T>, D::Error> {
    let read = |word: String| T::deserialize(word.to_ascii_lowercase().into_deserializer());
    Option::<String>::deserialize(from)?.map(read).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Default, PartialEq, serde::Deserialize)]
    #[serde(default)]
    struct Settings {
        #[serde(deserialize_with = "size")]
        size: Option<u64>,
        #[serde(deserialize_with = "count")]
        count: Option<u64>,
        #[serde(deserialize_with = "days")]
        days: Option<u64>,
        #[serde(deserialize_with = "percent")]
        percent: Option<u32>,
        #[serde(deserialize_with = "switch")]
        switch: Option<bool>,
    }

    fn read(text: &str) -> Result<Settings, String> {
        serde_json::from_str(text).map_err(|error| error.to_string())
    }

    #[test]
    fn settings_are_read_as_numbers_and_as_people_write_them() {
        let plain = r#"{"size":10000000000,"count":7,"days":7,"percent":20,"switch":true}"#;
        let written = r#"{"size":"10 GB","count":"7","days":"1w","percent":"20 %","switch":"Yes"}"#;
        let expected = Settings {
            size: Some(10_000_000_000),
            count: Some(7),
            days: Some(7),
            percent: Some(20),
            switch: Some(true),
        };
        assert_eq!(read(plain).unwrap(), expected);
        assert_eq!(read(written).unwrap(), expected);
        let nothing = r#"{"size":null,"switch":null}"#;
        assert_eq!(read(nothing).unwrap(), Settings::default());
    }

    #[test]
    fn a_wrong_setting_is_refused_with_an_example() {
        for (text, why) in [
            (r#"{"size":"much"}"#, "500MB"),
            (r#"{"size":-1}"#, "a number from 0"),
            (r#"{"count":"1.5"}"#, "whole number"),
            (r#"{"days":"36h"}"#, "7d"),
            (r#"{"percent":"120%"}"#, "0 to 100"),
            (r#"{"switch":"nein"}"#, "true or false"),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.contains(why), "{error}");
        }
    }
}
