//! The parts of a `multipart/form-data` body (RFC 7578).
//!
//! ```text
//!   --boundary                                                    the delimiter, with the line end before it
//!   Content-Disposition: form-data; name="file"; filename="a.txt"
//!
//!   content
//!   --boundary--
//! ```

use http::HeaderMap;
use http::header::CONTENT_TYPE;
use memchr::memmem::find;

use crate::error::{Code, S3Error};

const MEDIA_TYPE: &str = "multipart/form-data";
/// The longest boundary that RFC 2046 allows.
const BOUNDARY_LEN_MAX: usize = 70;
/// The values of `Content-Transfer-Encoding` that leave the content as it is.
const PLAIN_ENCODINGS: [&str; 3] = ["7bit", "8bit", "binary"];

/// What follows the first delimiter.
#[derive(Debug)]
pub(super) enum Next {
    /// It has not been received completely.
    Incomplete,
    /// Nothing, because it is the last delimiter.
    End,
    Part(Part),
}

/// The head of a part.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) name: String,
    /// The name of the file, which may be a path.
    pub(super) file_name: Option<String>,
    /// The position at which the content begins.
    pub(super) content: usize,
}

impl Part {
    pub(super) fn is_file(&self) -> bool {
        self.name.eq_ignore_ascii_case("file")
    }
}

/// Returns whether the headers announce a form.
pub(super) fn is_announced(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE).map(|value| value.as_bytes());
    let start = content_type.and_then(|value| value.get(..MEDIA_TYPE.len()));
    start.is_some_and(|start| start.eq_ignore_ascii_case(MEDIA_TYPE.as_bytes()))
}

/// Returns the delimiter that a `Content-Type` announces.
///
/// # Errors
/// `PreconditionFailed` for another type, and `MalformedPOSTRequest` for an invalid boundary.
pub(super) fn delimiter(content_type: &str) -> Result<Vec<u8>, S3Error> {
    let (kind, parameters) = content_type.split_once(';').unwrap_or((content_type, ""));
    if !kind.trim().eq_ignore_ascii_case(MEDIA_TYPE) {
        let condition = "Bucket POST must be of the enclosure-type multipart/form-data";
        return Err(S3Error::new(Code::PreconditionFailed).with("Condition", condition));
    }
    let boundary = parameter(parameters, "boundary").unwrap_or_default();
    if boundary.is_empty() || boundary.len() > BOUNDARY_LEN_MAX {
        let why = "The Content-Type must have a boundary of 1 to 70 characters.";
        return Err(malformed(why));
    }
    Ok([b"\r\n--", boundary.as_bytes()].concat())
}

/// Reads what follows the first delimiter in `bytes`.
///
/// # Errors
/// `MalformedPOSTRequest`.
pub(super) fn next(bytes: &[u8], delimiter: &[u8]) -> Result<Next, S3Error> {
    let Some(at) = find(bytes, delimiter) else {
        return Ok(Next::Incomplete);
    };
    let line = at + delimiter.len();
    let after = bytes.get(line..).unwrap_or_default();
    if after.starts_with(b"--") {
        return Ok(Next::End);
    }
    let Some(padding) = find(after, b"\r\n") else {
        return Ok(Next::Incomplete);
    };
    let (_, lines) = after.split_at(padding);
    check_line(bytes.get(at..).unwrap_or_default(), delimiter)?;
    let Some(end) = find(lines, b"\r\n\r\n") else {
        return Ok(Next::Incomplete);
    };
    let (head, _) = lines.split_at(end);
    let content = line + padding + end + b"\r\n\r\n".len();
    Ok(Next::Part(part(text(head)?, content)?))
}

/// Checks that only `--` or blanks follow the delimiter at the beginning of `bytes` in its line. Other text means that the
/// content of a part contains the delimiter.
///
/// # Errors
/// `MalformedPOSTRequest`.
pub(super) fn check_line(bytes: &[u8], delimiter: &[u8]) -> Result<(), S3Error> {
    let after = bytes.get(delimiter.len()..).unwrap_or_default();
    let (line, _) = after.split_at(find(after, b"\r\n").unwrap_or(after.len()));
    let is_blank = line.iter().all(|byte| matches!(byte, b' ' | b'\t'));
    if is_blank || line.starts_with(b"--") {
        Ok(())
    } else {
        Err(malformed("Other text follows a boundary."))
    }
}

/// Returns a name or value as text.
///
/// # Errors
/// `MalformedPOSTRequest`.
pub(super) fn text(bytes: &[u8]) -> Result<&str, S3Error> {
    std::str::from_utf8(bytes).map_err(|_| malformed("The names and values must be UTF-8."))
}

/// Creates the error for an invalid body, with the reason.
pub(super) fn malformed(why: &str) -> S3Error {
    let code = Code::MalformedPOSTRequest;
    S3Error::because(code, format!("{} {why}", code.message()))
}

fn part(head: &str, content: usize) -> Result<Part, S3Error> {
    let mut disposition = "";
    for line in head.split("\r\n").filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once(':').unwrap_or((line, ""));
        let (name, value) = (name.trim(), value.trim());
        if name.eq_ignore_ascii_case("content-disposition") {
            disposition = value;
        }
        let mut plain = PLAIN_ENCODINGS.iter();
        if name.eq_ignore_ascii_case("content-transfer-encoding")
            && !plain.any(|encoding| encoding.eq_ignore_ascii_case(value))
        {
            return Err(malformed(
                "A part must not have a Content-Transfer-Encoding.",
            ));
        }
    }
    let (kind, parameters) = disposition.split_once(';').unwrap_or((disposition, ""));
    let name = parameter(parameters, "name");
    match name.filter(|_| kind.trim().eq_ignore_ascii_case("form-data")) {
        Some(name) => Ok(Part {
            name,
            file_name: parameter(parameters, "filename"),
            content,
        }),
        None => Err(malformed(
            "Each part needs a header Content-Disposition: form-data with a name.",
        )),
    }
}

/// Returns the value of a parameter in `name=value; other="quoted value"`.
fn parameter(text: &str, wanted: &str) -> Option<String> {
    let mut rest = text;
    loop {
        let (name, after) = rest.split_once('=')?;
        let (value, after) = match after.strip_prefix('"') {
            Some(quoted) => unquoted(quoted)?,
            None => {
                let (value, after) = after.split_once(';').unwrap_or((after, ""));
                (value.trim().to_owned(), after)
            }
        };
        let name = name.trim_matches([' ', '\t', ';']);
        if name.eq_ignore_ascii_case(wanted) {
            return Some(value);
        }
        rest = after;
    }
}

/// Returns the text up to the closing quote, and what follows it. A backslash only escapes a quote or a backslash,
/// because old browsers send paths such as `C:\photos\cat.jpg`.
fn unquoted(text: &str) -> Option<(String, &str)> {
    let (mut value, mut chars) = (String::new(), text.chars());
    while let Some(c) = chars.next() {
        match c {
            '"' => return Some((value, chars.as_str())),
            '\\' if chars.as_str().starts_with(['"', '\\']) => value.extend(chars.next()),
            other => value.push(other),
        }
    }
    None
}
