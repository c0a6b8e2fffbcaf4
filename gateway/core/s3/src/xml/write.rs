//! The XML writer. Closures write the content of elements, so that every element is closed, and all
//! text is escaped.

use bytes::Bytes;

use super::NAMESPACE;
use crate::dates::Timestamp;

/// The XML declaration at the beginning of every document.
pub const DECLARATION: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n";

/// Creates a document with the namespace of S3.
#[must_use]
pub fn document(root: &str, content: impl FnOnce(&mut Writer)) -> Bytes {
    render(root, Some(NAMESPACE), content)
}

/// Creates a document with another namespace.
#[must_use]
pub fn document_in(namespace: &str, root: &str, content: impl FnOnce(&mut Writer)) -> Bytes {
    render(root, Some(namespace), content)
}

/// Creates a document without a namespace, such as `Error`.
#[must_use]
pub fn plain_document(root: &str, content: impl FnOnce(&mut Writer)) -> Bytes {
    render(root, None, content)
}

fn render(root: &str, namespace: Option<&str>, content: impl FnOnce(&mut Writer)) -> Bytes {
    let mut xml = Writer {
        out: String::with_capacity(512),
    };
    xml.out.push_str(DECLARATION);
    xml.out.push('<');
    xml.out.push_str(root);
    if let Some(namespace) = namespace {
        xml.out.push_str(" xmlns=\"");
        xml.out.push_str(namespace);
        xml.out.push('"');
    }
    xml.out.push('>');
    let begin = xml.out.len();
    content(&mut xml);
    if xml.out.len() == begin {
        // As AWS writes a document without content.
        xml.out.pop();
        xml.out.push_str("/>");
    } else {
        xml.close(root);
    }
    Bytes::from(xml.out)
}

/// Writes the content of an element. Element names are constants of this crate, while text may come
/// from clients.
#[derive(Debug)]
pub struct Writer {
    out: String,
}

impl Writer {
    /// Reserves memory for about this number of bytes, so that a long document is not copied each
    /// time the buffer grows.
    pub fn reserve(&mut self, bytes: usize) {
        self.out.reserve(bytes);
    }

    /// Writes `<name>text</name>` with escaped text.
    pub fn text(&mut self, name: &str, text: &str) {
        self.open(name);
        escape_into(&mut self.out, text);
        self.close(name);
    }

    /// Writes text that contains nothing to escape, such as a date or a constant.
    pub fn plain(&mut self, name: &str, text: &str) {
        debug_assert!(!text.bytes().any(may_need_escape), "{text}");
        self.open(name);
        self.out.push_str(text);
        self.close(name);
    }

    /// Writes a time such as `2009-10-12T17:50:30.000Z`. It is rounded down to whole seconds,
    /// because clients compare it with `Last-Modified`, which has no fractions.
    pub fn date(&mut self, name: &str, at: Timestamp) {
        self.open(name);
        at.whole_second().write_iso8601(&mut self.out);
        self.close(name);
    }

    /// Writes `<name>&quot;text&quot;</name>` with escaped text. An `ETag` has this format.
    pub fn quoted(&mut self, name: &str, text: &str) {
        self.open(name);
        self.out.push_str("&quot;");
        escape_into(&mut self.out, text);
        self.out.push_str("&quot;");
        self.close(name);
    }

    /// Like [`Writer::text`], but writes nothing for `None`.
    pub fn optional(&mut self, name: &str, text: Option<&str>) {
        if let Some(text) = text {
            self.text(name, text);
        }
    }

    /// Writes a decimal number.
    pub fn number(&mut self, name: &str, number: u64) {
        self.open(name);
        self.out.push_str(itoa::Buffer::new().format(number));
        self.close(name);
    }

    /// Writes `true` or `false`.
    pub fn flag(&mut self, name: &str, flag: bool) {
        self.open(name);
        self.out.push_str(if flag { "true" } else { "false" });
        self.close(name);
    }

    /// Writes an element that contains other elements.
    pub fn nest(&mut self, name: &str, content: impl FnOnce(&mut Self)) {
        self.open(name);
        content(self);
        self.close(name);
    }

    /// Like [`Writer::nest`], with attributes that are copied into the tag unchanged.
    pub fn nest_with(
        &mut self,
        name: &str,
        attributes: &'static str,
        content: impl FnOnce(&mut Self),
    ) {
        self.out.push('<');
        self.out.push_str(name);
        self.out.push(' ');
        self.out.push_str(attributes);
        self.out.push('>');
        content(self);
        self.close(name);
    }

    /// Writes text directly into the current element.
    pub fn bare(&mut self, text: &str) {
        escape_into(&mut self.out, text);
    }

    fn open(&mut self, name: &str) {
        self.out.push('<');
        self.out.push_str(name);
        self.out.push('>');
    }

    fn close(&mut self, name: &str) {
        self.out.push_str("</");
        self.out.push_str(name);
        self.out.push('>');
    }
}

/// Returns whether XML 1.0 can represent a character, directly or as a character reference.
#[must_use]
pub fn is_representable(c: char) -> bool {
    !matches!(c, '\0'..='\u{8}' | '\u{b}' | '\u{c}' | '\u{e}'..='\u{1f}' | '\u{fffe}' | '\u{ffff}')
}

/// Escapes text. Characters that a parser would change or refuse become character references: `\r`,
/// which a parser replaces by `\n`, control characters, U+FFFE and U+FFFF.
///
/// XML 1.0 does not allow most control characters even as references. AWS writes them nevertheless,
/// and clients can avoid the problem with `encoding-type=url`.
fn escape_into(out: &mut String, text: &str) {
    let mut rest = text;
    while let Some(at) = rest.bytes().position(is_marked) {
        let (plain, marked) = rest.split_at(at);
        out.push_str(plain);
        let mut chars = marked.chars();
        if let Some(c) = chars.next() {
            escape_char_into(out, c);
        }
        rest = chars.as_str();
    }
    out.push_str(rest);
}

/// Returns whether a byte is, or begins, a character that [`escape_char_into`] may escape. Most
/// texts have none and are copied as a whole. 0xc2 begins U+0080 to U+00BF, and 0xef begins U+F000
/// to U+FFFF.
const fn may_need_escape(byte: u8) -> bool {
    matches!(
        byte,
        0..=0x1f | b'<' | b'>' | b'&' | b'"' | 0x7f | 0xc2 | 0xef
    )
}

/// The result of [`may_need_escape`] for every byte. A lookup takes half the time of the
/// comparison.
#[expect(
    clippy::indexing_slicing,
    reason = "every byte has a place among 256, and this runs in the compiler"
)]
static MARKED: [bool; 256] = {
    let mut marked = [false; 256];
    let mut byte = u8::MAX;
    loop {
        marked[byte as usize] = may_need_escape(byte);
        if byte == 0 {
            break marked;
        }
        byte -= 1;
    }
};

fn is_marked(byte: u8) -> bool {
    MARKED.get(usize::from(byte)).is_none_or(|marked| *marked)
}

fn escape_char_into(out: &mut String, c: char) {
    match c {
        '<' => out.push_str("&lt;"),
        '>' => out.push_str("&gt;"),
        '&' => out.push_str("&amp;"),
        '"' => out.push_str("&quot;"),
        '\t' | '\n' => out.push(c),
        '\0'..='\u{1f}' | '\u{7f}'..='\u{9f}' | '\u{fffe}' | '\u{ffff}' => {
            out.push_str(&format!("&#x{:X};", u32::from(c)));
        }
        _ => out.push(c),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Copying whole runs of text gives the same result as escaping each character.
        #[test]
        fn a_text_is_escaped_as_its_characters_are(text in "[a-z<>&\"\t\n\r\u{0}-\u{1f}\u{7f}-\u{a5}é\u{efff}-\u{ffff}😀]{0,30}", plain in "[a-z/]{0,40}") {
            let text = plain + &text;
            let mut by_character = String::new();
            text.chars().for_each(|c| escape_char_into(&mut by_character, c));
            let mut whole = String::new();
            escape_into(&mut whole, &text);
            prop_assert_eq!(whole, by_character);
        }
    }

    #[test]
    fn special_characters_are_escaped() {
        let mut out = String::new();
        escape_into(&mut out, "a<b>&\"\r\u{85}\u{ffff}é\u{fffd}");
        assert_eq!(out, "a&lt;b&gt;&amp;&quot;&#xD;&#x85;&#xFFFF;é\u{fffd}");
    }
}
