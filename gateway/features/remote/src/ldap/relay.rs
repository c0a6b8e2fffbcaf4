//! Checks the responses of a directory before `ldap3` reads them.
//!
//! `ldap3` panics on a response that it does not expect, for example on a diagnostic message in Latin-1, and a panic ends
//! the process. It also buffers messages of any length and depth. So the library talks to a socket pair, and this relay
//! passes on only bounded messages of the right form that answer the present request.

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use zeroize::Zeroizing;

const INTEGER: u8 = 0x02;
const OCTETS: u8 = 0x04;
const ENUMERATED: u8 = 0x0a;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
const BIND: u8 = 0x60;
const BIND_RESULT: u8 = 0x61;
const SEARCH: u8 = 0x63;
const SEARCH_ENTRY: u8 = 0x64;
const SEARCH_RESULT: u8 = 0x65;
const SEARCH_REFERENCE: u8 = 0x73;
const EXTENDED: u8 = 0x77;
const EXTENDED_RESULT: u8 = 0x78;
/// The first element of an extended request.
const REQUEST_NAME: u8 = 0x80;
const START_TLS: &[u8] = b"1.3.6.1.4.1.1466.20037";

/// The maximum length of all responses to one request.
const RESPONSES_LEN_MAX: usize = 1 << 20;
/// The maximum length of a diagnostic message that is passed on.
const DIAGNOSTIC_LEN_MAX: usize = 256;

const MALFORMED: &str =
    "its response is not valid LDAP. Check the scheme and the port in --ldap-url";

/// A value in BER. LDAP has only tags of one byte, and only definite lengths.
#[derive(Clone, Copy, Debug)]
struct Element<'a> {
    tag: u8,
    content: &'a [u8],
}

impl Element<'_> {
    fn is_text(self) -> bool {
        self.tag == OCTETS && std::str::from_utf8(self.content).is_ok()
    }
}

/// Returns how many further bytes a length has, given its first byte.
fn further_length_bytes(first: u8) -> Option<usize> {
    match first {
        0..=0x7f => Some(0),
        0x81..=0x84 => Some(usize::from(first - 0x80)),
        _ => None,
    }
}

fn length(first: u8, further: &[u8]) -> usize {
    if further.is_empty() {
        return usize::from(first);
    }
    let add = |sum: usize, byte: &u8| (sum << 8) | usize::from(*byte);
    further.iter().fold(0, add)
}

/// Divides the content of a constructed value.
fn elements(mut bytes: &[u8]) -> Option<Vec<Element<'_>>> {
    let mut all = Vec::new();
    while !bytes.is_empty() {
        let (&[tag, first], rest) = bytes.split_first_chunk::<2>()?;
        let (further, rest) = rest.split_at_checked(further_length_bytes(first)?)?;
        let (content, rest) = rest.split_at_checked(length(first, further))?;
        all.push(Element { tag, content });
        bytes = rest;
    }
    Some(all)
}

fn encode(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).unwrap_or(u32::MAX);
    match u8::try_from(length) {
        Ok(short @ 0..=0x7f) => [&[tag, short][..], content].concat(),
        _ => [&[tag, 0x84][..], &length.to_be_bytes(), content].concat(),
    }
}

fn encode_message(id: &[u8], operation: u8, content: &[u8]) -> Vec<u8> {
    let both = [encode(INTEGER, id), encode(operation, content)];
    encode(SEQUENCE, &both.concat())
}

/// Returns the ID and the operation in the content of a message. Controls are dropped.
fn open(message: &[u8]) -> Option<(&[u8], Element<'_>)> {
    let all = elements(message)?;
    let [id, operation, ..] = all.as_slice() else {
        return None;
    };
    let is_id = id.tag == INTEGER && (1..=4).contains(&id.content.len());
    is_id.then_some((id.content, *operation))
}

/// Returns the code and a printable diagnostic message of a result.
fn result(content: &[u8]) -> Option<(&[u8], String)> {
    let all = elements(content)?;
    let [code, _, diagnostic, ..] = all.as_slice() else {
        return None;
    };
    // An empty code would be read as 0, which means success.
    let is_code = code.tag == ENUMERATED && (1..=4).contains(&code.content.len());
    let diagnostic = String::from_utf8_lossy(diagnostic.content);
    let printable = diagnostic.chars().filter(|c| !c.is_control());
    is_code.then(|| (code.content, printable.take(DIAGNOSTIC_LEN_MAX).collect()))
}

fn is_entry(content: &[u8]) -> bool {
    let is_named_list = |content: &[u8], list_tag: u8, is_item: &dyn Fn(&Element<'_>) -> bool| {
        let all = elements(content).unwrap_or_default();
        let [name, list] = all.as_slice() else {
            return false;
        };
        let has_items = elements(list.content).is_some_and(|items| items.iter().all(is_item));
        name.is_text() && list.tag == list_tag && has_items
    };
    is_named_list(content, SEQUENCE, &|attribute| {
        attribute.tag == SEQUENCE
            && is_named_list(attribute.content, SET, &|value| value.tag == OCTETS)
    })
}

/// What becomes of a response.
#[derive(Debug, PartialEq, Eq)]
enum Checked {
    /// It is passed on, and further responses follow.
    Entry(Vec<u8>),
    /// It names another server. Cairn sends passwords only to the configured directory.
    Referral,
    /// It is passed on, and ends the operation.
    Result(Vec<u8>),
}

fn check(id: &[u8], request: u8, response: &[u8]) -> Result<Checked, String> {
    let (answered, operation) = open(response).ok_or(MALFORMED)?;
    if operation.tag == EXTENDED_RESULT {
        let (_, why) = result(operation.content).ok_or(MALFORMED)?;
        return Err(format!("it has ended the connection: {why}"));
    }
    if length(0, answered) != length(0, id) {
        return Err(MALFORMED.to_owned());
    }
    match (request, operation.tag) {
        (SEARCH, SEARCH_REFERENCE) => Ok(Checked::Referral),
        (SEARCH, SEARCH_ENTRY) if is_entry(operation.content) => {
            let entry = encode_message(id, SEARCH_ENTRY, operation.content);
            Ok(Checked::Entry(entry))
        }
        (SEARCH, SEARCH_RESULT) | (BIND, BIND_RESULT) => {
            let (code, diagnostic) = result(operation.content).ok_or(MALFORMED)?;
            let parts = [
                encode(ENUMERATED, code),
                encode(OCTETS, b""),
                encode(OCTETS, diagnostic.as_bytes()),
            ];
            let done = encode_message(id, operation.tag, &parts.concat());
            Ok(Checked::Result(done))
        }
        _ => Err(MALFORMED.to_owned()),
    }
}

fn broken(error: std::io::Error) -> String {
    match error.kind() {
        std::io::ErrorKind::UnexpectedEof => {
            "it has closed the connection. Check the scheme and the port in --ldap-url".to_owned()
        }
        _ => format!("the connection has failed: {error}"),
    }
}

/// Reads the content of one message and no further byte, and subtracts its length from `budget`.
async fn read<S: AsyncRead + Unpin>(stream: &mut S, budget: &mut usize) -> Result<Vec<u8>, String> {
    let mut head = [0; 2];
    stream.read_exact(&mut head).await.map_err(broken)?;
    let [SEQUENCE, first] = head else {
        return Err(MALFORMED.to_owned());
    };
    let mut further = vec![0; further_length_bytes(first).ok_or(MALFORMED)?];
    stream.read_exact(&mut further).await.map_err(broken)?;
    let length = length(first, &further);
    let left = budget.checked_sub(length);
    *budget = left.ok_or("its response is longer than 1 MiB")?;
    let mut content = vec![0; length];
    stream.read_exact(&mut content).await.map_err(broken)?;
    Ok(content)
}

async fn write<S: AsyncWrite + Unpin>(stream: &mut S, message: &[u8]) -> Result<(), String> {
    stream.write_all(message).await.map_err(broken)?;
    stream.flush().await.map_err(broken)
}

/// Asks a directory to begin TLS. Returns whether it agrees.
pub(super) async fn start_tls(directory: &mut tokio::net::TcpStream) -> Result<bool, String> {
    let request = encode_message(&[1], EXTENDED, &encode(REQUEST_NAME, START_TLS));
    write(directory, &request).await?;
    let mut budget = RESPONSES_LEN_MAX;
    let response = read(directory, &mut budget).await?;
    let (_, operation) = open(&response).ok_or(MALFORMED)?;
    let (code, _) = result(operation.content).ok_or(MALFORMED)?;
    Ok(operation.tag == EXTENDED_RESULT && code == [0])
}

/// Passes one request of the library to the directory, and the responses back.
///
/// # Errors
/// Why the connection cannot be used any more.
pub(super) async fn exchange<L, D>(library: &mut L, directory: &mut D) -> Result<(), String>
where
    L: AsyncRead + AsyncWrite + Unpin,
    D: AsyncRead + AsyncWrite + Unpin,
{
    let mut budget = RESPONSES_LEN_MAX;
    let request = Zeroizing::new(read(library, &mut budget).await?);
    let (id, operation) = open(&request).ok_or(MALFORMED)?;
    write(directory, &Zeroizing::new(encode(SEQUENCE, &request))).await?;
    loop {
        let response = read(directory, &mut budget).await?;
        match check(id, operation.tag, &response)? {
            Checked::Entry(entry) => write(library, &entry).await?,
            Checked::Referral => {}
            Checked::Result(done) => return write(library, &done).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use ldap3::asn1::{Tag, parse_tag};
    use ldap3::{LdapResult, ResultEntry, SearchEntry};

    use super::*;

    fn response(operation: u8, parts: &[Vec<u8>]) -> Vec<u8> {
        [encode(INTEGER, &[7]), encode(operation, &parts.concat())].concat()
    }

    fn done(operation: u8, code: &[u8], diagnostic: &[u8]) -> Vec<u8> {
        let parts = [
            encode(ENUMERATED, code),
            encode(OCTETS, b"\xff"),
            encode(OCTETS, diagnostic),
        ];
        response(operation, &parts)
    }

    fn entry() -> Vec<u8> {
        let values = encode(SET, &encode(OCTETS, &[b'a'; 200]));
        let attribute = encode(SEQUENCE, &[encode(OCTETS, b"uid"), values].concat());
        let parts = [encode(OCTETS, b"uid=a"), encode(SEQUENCE, &attribute)];
        response(SEARCH_ENTRY, &parts)
    }

    /// Gives a checked response to the functions of the library that panic.
    fn parse(checked: &Checked) -> Option<LdapResult> {
        let operation = |message: &[u8]| {
            let (_, message) = parse_tag(message).unwrap();
            message.expect_constructed().unwrap().pop().unwrap()
        };
        match checked {
            Checked::Entry(entry) => {
                SearchEntry::construct(ResultEntry::new(operation(entry)));
                None
            }
            Checked::Referral => None,
            Checked::Result(done) => Some(Tag::StructureTag(operation(done)).into()),
        }
    }

    #[test]
    fn a_diagnostic_in_another_encoding_is_passed_on_as_text() {
        let refused = done(BIND_RESULT, &[49], b"ung\xfcltig\x1b\0");
        let result = parse(&check(&[7], BIND, &refused).unwrap()).unwrap();
        assert_eq!((result.rc, result.text.as_str()), (49, "ung\u{fffd}ltig"));
    }

    #[test]
    fn a_response_must_answer_the_request() {
        assert!(check(&[7], SEARCH, &entry()).is_ok());
        assert!(check(&[8], SEARCH, &entry()).is_err());
        assert!(check(&[7], BIND, &entry()).is_err());
        assert!(check(&[7], SEARCH, &done(BIND_RESULT, &[0], b"")).is_err());
        assert!(check(&[7], BIND, &done(BIND_RESULT, &[], b"")).is_err());
        let referral = response(SEARCH_REFERENCE, &[encode(OCTETS, b"ldap://other")]);
        assert_eq!(check(&[7], SEARCH, &referral), Ok(Checked::Referral));
    }

    #[test]
    fn no_damaged_response_makes_the_library_panic() {
        let mut passed = 0;
        for valid in [entry(), done(SEARCH_RESULT, &[0], b"text")] {
            for at in 0..valid.len().min(48) {
                assert!(check(&[7], SEARCH, &valid[..at]).is_err());
                for byte in 0..=u8::MAX {
                    let mut damaged = valid.clone();
                    damaged[at] = byte;
                    if let Ok(checked) = check(&[7], SEARCH, &damaged) {
                        parse(&checked);
                        passed += 1;
                    }
                }
            }
        }
        assert!(passed > 1_000, "{passed}");
    }

    #[tokio::test]
    async fn a_long_message_is_refused_before_it_is_read() {
        let mut stream: &[u8] = &[SEQUENCE, 0x84, 0x7f, 0, 0, 0];
        let mut budget = RESPONSES_LEN_MAX;
        let refused = read(&mut stream, &mut budget).await.unwrap_err();
        assert!(refused.contains("1 MiB"), "{refused}");
    }
}
