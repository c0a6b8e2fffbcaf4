//! The XML reader.
//!
//! serde and quick-xml do not check the name of the root element and have no limits. A first pass
//! over the events therefore checks that the document
//!
//! - is UTF-8 without NUL, which no response could repeat in a form that a parser reads,
//! - has no document type, so that a client cannot define entities,
//! - is not nested too deeply, and
//! - has a single root element with the right name.
//!
//! Then serde parses the document. Unknown fields are refused, and serde would take a namespace
//! declaration for a field, so the first pass replaces the declarations with spaces. An error names
//! the position in the document and what was expected there.

mod fault;

use std::borrow::Cow;

use cairn_model::limits::XML_DEPTH_MAX;
use quick_xml::de::Deserializer;
use quick_xml::events::{BytesStart, Event};
use quick_xml::reader::Reader;
use serde::de::DeserializeOwned;

use self::fault::Fault;
use crate::error::S3Error;

pub(crate) use self::fault::malformed;

/// Parses a document with the root element `root`.
///
/// # Errors
/// `MalformedXML`.
pub fn document<T: DeserializeOwned>(bytes: &[u8], root: &str) -> Result<T, S3Error> {
    let text = match std::str::from_utf8(bytes) {
        Ok(text) => text.strip_prefix('\u{feff}').unwrap_or(text),
        Err(error) => {
            let good = bytes.get(..error.valid_up_to()).unwrap_or_default();
            let good = std::str::from_utf8(good).unwrap_or_default();
            return Err(Fault::new(good.len(), "the document is not UTF-8").refuse(good));
        }
    };
    let plain = check(text, root).map_err(|fault| fault.refuse(text))?;
    let mut reader = Deserializer::from_str(&plain);
    T::deserialize(&mut reader).map_err(|error| {
        let read = reader.get_ref().get_ref().buffer_position();
        Fault::of_schema(text, &error, offset(read)).refuse(text)
    })
}

fn offset(position: u64) -> usize {
    usize::try_from(position).unwrap_or(usize::MAX)
}

/// Returns the document without its namespace declarations. All offsets stay the same.
fn check<'t>(text: &'t str, root: &str) -> Result<Cow<'t, str>, Fault> {
    if let Some(at) = memchr::memchr(0, text.as_bytes()) {
        return Err(Fault::new(at, "the character NUL, which is not allowed"));
    }
    let mut reader = Reader::from_str(text);
    let mut plain = Cow::Borrowed(text);
    let (mut depth, mut roots) = (0_usize, 0_usize);
    loop {
        let at = offset(reader.buffer_position());
        let refuse = |why: String| Err(Fault::new(at, why));
        let event = reader.read_event().map_err(|error| {
            // For a syntax error, the error position of quick-xml is more precise than `at`.
            Fault::new(offset(reader.error_position()), error.to_string())
        })?;
        if let Event::Start(tag) | Event::Empty(tag) = &event {
            blank_declarations(tag, at, &mut plain);
        }
        match event {
            Event::Start(start) | Event::Empty(start)
                if depth == 0 && (roots > 0 || start.local_name().as_ref() != root) =>
            {
                let found = start.local_name();
                return refuse(format!("<{}>, expected one <{root}>", found.as_ref()));
            }
            Event::Start(_) if depth == XML_DEPTH_MAX => {
                return refuse(format!(
                    "elements are nested more than {XML_DEPTH_MAX} levels deep"
                ));
            }
            Event::Start(_) => {
                roots += usize::from(depth == 0);
                depth += 1;
            }
            Event::Empty(_) => roots += usize::from(depth == 0),
            Event::End(_) => match depth.checked_sub(1) {
                Some(outer) => depth = outer,
                None => return refuse(format!("an end tag, expected <{root}>")),
            },
            Event::DocType(_) => return refuse("a document type, which is not allowed".into()),
            Event::Text(text) if depth == 0 && !text.trim().is_empty() => {
                return refuse(format!("text, expected <{root}>"));
            }
            Event::CData(_) | Event::GeneralRef(_) if depth == 0 => {
                return refuse(format!("text, expected <{root}>"));
            }
            Event::Eof if depth == 0 && roots == 1 => return Ok(plain),
            Event::Eof if roots == 0 => return refuse(format!("no element, expected <{root}>")),
            Event::Eof => return refuse("the document ends within an element".into()),
            _ => {}
        }
    }
}

/// Replaces the namespace declarations of the tag at the offset `at` with spaces. serde reports invalid attributes.
fn blank_declarations(tag: &BytesStart<'_>, at: usize, document: &mut Cow<'_, str>) {
    // Names and values are slices of the tag, which begins after its `<`.
    let position = |part: &str| at + 1 + (part.as_ptr().addr() - tag.as_ptr().addr());
    for attribute in tag.attributes().with_checks(false).map_while(Result::ok) {
        if attribute.key.as_namespace_binding().is_some() {
            let closing_quote = position(&attribute.value) + attribute.value.len();
            let declaration = position(attribute.key.0)..closing_quote + 1;
            let spaces = " ".repeat(declaration.len());
            document.to_mut().replace_range(declaration, &spaces);
        }
    }
}

#[cfg(test)]
mod tests;
