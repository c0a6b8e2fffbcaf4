//! Signs the requests of the load. To keep the load cheap, it signs only the required headers, and prepares once a
//! second all that does not depend on the request.

use aws_credential_types::Credentials;
use aws_sigv4::sign::v4::generate_signing_key;
use cairn_digest::{BLOCK, Sha256};
use cairn_objects::Timestamp;
use std::ops::Range;
use std::time::{Duration, SystemTime};

use super::bodies::CHUNK;

/// The value of the digest header if the body is not signed.
pub(super) const UNSIGNED: &str = "UNSIGNED-PAYLOAD";
/// The value of the digest header if the body is sent in signed chunks.
pub(super) const STREAMING: &str = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD";
/// SHA-256 of an empty body.
pub(super) const EMPTY: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

/// A request as it is signed and sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asked<'a> {
    pub(super) method: &'static str,
    /// The path, percent-encoded as S3 requires.
    pub(super) path: &'a str,
    /// The query in canonical order and encoding. It may be empty.
    pub(super) query: &'a str,
    /// The hash of the body in hexadecimal, [`UNSIGNED`] or [`STREAMING`].
    pub(super) digest: &'a str,
    /// Length of the body.
    pub(super) len: u64,
    /// The bytes that a GET asks for, if not all.
    pub(super) range: Option<&'a Range<u64>>,
}

/// Signs requests for one host.
pub(super) struct Signer {
    host: String,
    region: String,
    keys: Credentials,
    prepared: Option<Prepared>,
}

/// What all requests of one second share.
struct Prepared {
    second: u64,
    time: String,
    /// The authorization header up to the names of the signed headers.
    authorization: String,
    of_request: Mac,
    of_chunk: Mac,
}

/// The two hashes of an HMAC (RFC 2104). The inner hash has the first three lines of the string to sign.
#[derive(Clone)]
struct Mac {
    inner: Sha256,
    outer: Sha256,
}

impl Mac {
    fn sign(&self, rest: &[&[u8]]) -> [u8; 64] {
        let (mut inner, mut outer) = (self.inner.clone(), self.outer.clone());
        for piece in rest {
            inner.update(piece);
        }
        outer.update(inner.finish());
        hexadecimal(outer.finish())
    }
}

/// Signs the chunks of one body. Each signature covers the previous signature.
pub(super) struct ChunkSigner {
    mac: Mac,
    previous: [u8; 64],
}

impl ChunkSigner {
    /// Appends a chunk in its framing. An empty chunk ends the body.
    pub(super) fn append(&mut self, chunk: &[u8], hash: [u8; 32], out: &mut Vec<u8>) {
        let hash = hexadecimal(hash);
        let lines: [&[u8]; 5] = [&self.previous, b"\n", EMPTY.as_bytes(), b"\n", &hash];
        self.previous = self.mac.sign(&lines);
        let size = format!("{:x}{SIGNATURE}", chunk.len());
        for piece in [size.as_bytes(), &self.previous, b"\r\n", chunk, b"\r\n"] {
            out.extend_from_slice(piece);
        }
    }
}

/// What follows the size of a chunk.
const SIGNATURE: &str = ";chunk-signature=";

/// The length of a body of `len` bytes in signed chunks.
fn chunked_len(len: u64) -> u64 {
    let framed = |len: u64| format!("{len:x}{SIGNATURE}\r\n\r\n").len() as u64 + 64 + len;
    let (whole, rest) = (len / CHUNK as u64, len % CHUNK as u64);
    whole * framed(CHUNK as u64) + if rest > 0 { framed(rest) } else { 0 } + framed(0)
}

impl std::fmt::Debug for Signer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Signer({}, ..)", self.keys.access_key_id())
    }
}

impl Signer {
    pub(super) fn new(host: &str, region: &str, keys: &Credentials) -> Self {
        Self {
            host: host.to_owned(),
            region: region.to_owned(),
            keys: keys.clone(),
            prepared: None,
        }
    }

    /// Replaces `out` by the head of a request, including the empty line at its end. Returns the signer of a body in chunks.
    pub(super) fn write_head(
        &mut self,
        asked: &Asked<'_>,
        now: Timestamp,
        out: &mut Vec<u8>,
    ) -> Option<ChunkSigner> {
        let prepared = match &mut self.prepared {
            Some(prepared) if prepared.second == now.seconds() => prepared,
            outdated => outdated.insert(Prepared::new(&self.keys, &self.region, now)),
        };
        let Asked {
            method,
            path,
            query,
            digest,
            len,
            range,
        } = *asked;
        let is_chunked = digest == STREAMING;
        let decoded_len = is_chunked.then(|| len.to_string());
        let signed = [
            ("host", Some(self.host.as_str())),
            ("x-amz-content-sha256", Some(digest)),
            ("x-amz-date", Some(prepared.time.as_str())),
            ("x-amz-decoded-content-length", decoded_len.as_deref()),
            ("x-amz-security-token", self.keys.session_token()),
        ];
        let headers = || {
            signed
                .iter()
                .filter_map(|(name, value)| Some((*name, (*value)?)))
        };
        let names = headers()
            .map(|(name, _)| name)
            .collect::<Vec<_>>()
            .join(";");
        out.clear();
        append(out, &[method, "\n", path, "\n", query, "\n"]);
        for (name, value) in headers() {
            append(out, &[name, ":", value, "\n"]);
        }
        append(out, &["\n", &names, "\n", digest]);
        let signature = prepared
            .of_request
            .sign(&[&hexadecimal(Sha256::of(out.as_slice()))]);

        out.clear();
        let mark = if query.is_empty() { "" } else { "?" };
        append(out, &[method, " ", path, mark, query, " HTTP/1.1\r\n"]);
        for (name, value) in headers() {
            append(out, &[name, ":", value, "\r\n"]);
        }
        if matches!(method, "PUT" | "POST") {
            let len = if is_chunked { chunked_len(len) } else { len };
            append(out, &["content-length: ", &len.to_string(), "\r\n"]);
        }
        if let Some(Range { start, end }) = range {
            append(out, &[&format!("range: bytes={start}-{}\r\n", end - 1)]);
        }
        append(out, &[&prepared.authorization, &names, ", Signature="]);
        out.extend_from_slice(&signature);
        append(out, &["\r\n\r\n"]);
        is_chunked.then(|| ChunkSigner {
            mac: prepared.of_chunk.clone(),
            previous: signature,
        })
    }
}

impl Prepared {
    fn new(keys: &Credentials, region: &str, now: Timestamp) -> Self {
        let time = now.to_basic();
        let day = time.get(..8).unwrap_or_default();
        let scope = format!("{day}/{region}/s3/aws4_request");
        let at = SystemTime::UNIX_EPOCH + Duration::from_secs(now.seconds());
        let key = generate_signing_key(keys.secret_access_key(), at, region, "s3");
        let keyed = |pad: u8| {
            let mut block = [pad; BLOCK];
            for (byte, key) in block.iter_mut().zip(key.as_ref()) {
                *byte ^= key;
            }
            let mut hash = Sha256::new();
            hash.update(block);
            hash
        };
        let mac = |algorithm: &str| {
            let mut inner = keyed(0x36);
            inner.update(format!("{algorithm}\n{time}\n{scope}\n"));
            let outer = keyed(0x5c);
            Mac { inner, outer }
        };
        let access_key = keys.access_key_id();
        Self {
            second: now.seconds(),
            authorization: format!(
                "authorization: AWS4-HMAC-SHA256 Credential={access_key}/{scope}, SignedHeaders="
            ),
            of_request: mac("AWS4-HMAC-SHA256"),
            of_chunk: mac("AWS4-HMAC-SHA256-PAYLOAD"),
            time,
        }
    }
}

fn append(out: &mut Vec<u8>, pieces: &[&str]) {
    for piece in pieces {
        out.extend_from_slice(piece.as_bytes());
    }
}

fn hexadecimal(hash: [u8; 32]) -> [u8; 64] {
    let mut digits = [0; 64];
    // This fails only if the lengths do not match.
    let _ = hex::encode_to_slice(hash, &mut digits);
    digits
}

#[cfg(test)]
mod tests {
    use aws_sigv4::http_request::{
        PayloadChecksumKind, SignableBody, SignableRequest, SigningSettings, sign,
    };
    use aws_sigv4::sign::v4;
    use aws_smithy_runtime_api::client::identity::Identity;

    use super::*;

    /// The signature of the official signer for the same request.
    fn official(
        keys: &Credentials,
        method: &str,
        uri: &str,
        digest: &str,
        at: Timestamp,
    ) -> String {
        let identity: Identity = keys.clone().into();
        let mut settings = SigningSettings::default();
        settings.payload_checksum_kind = PayloadChecksumKind::XAmzSha256;
        let params = v4::SigningParams::builder()
            .identity(&identity)
            .region("garage")
            .name("s3")
            .time(SystemTime::UNIX_EPOCH + Duration::from_secs(at.seconds()))
            .settings(settings)
            .build()
            .unwrap()
            .into();
        let headers = [("host", "127.0.0.1:9000")].into_iter();
        let body = SignableBody::Precomputed(digest.to_owned());
        let request = SignableRequest::new(method, uri, headers, body).unwrap();
        sign(request, &params).unwrap().into_parts().1
    }

    #[test]
    fn it_signs_as_the_official_signer_does() {
        assert_official_signatures(None);
        assert_official_signatures(Some("token"));
    }

    fn assert_official_signatures(token: Option<&str>) {
        let keys = Credentials::new("AK", "SK", token.map(str::to_owned), None, "test");
        let mut signer = Signer::new("127.0.0.1:9000", "garage", &keys);
        // The second request is a day later and needs another key.
        for (millis, method, query) in [
            (1_369_353_600_000, "PUT", ""),
            (
                1_369_440_000_000,
                "GET",
                "list-type=2&max-keys=1000&prefix=a%2Fb&start-after=a%2Fc",
            ),
        ] {
            let at = Timestamp::from_millis(millis);
            let asked = Asked {
                method,
                path: "/bucket/a/key",
                query,
                digest: UNSIGNED,
                len: 7,
                range: (method == "GET").then_some(&(2..5)),
            };
            let mut head = b"the previous request".to_vec();
            signer.write_head(&asked, at, &mut head);
            let head = String::from_utf8(head).unwrap();
            assert!(head.starts_with(method));
            let mark = if query.is_empty() { "" } else { "?" };
            let uri = format!("http://127.0.0.1:9000/bucket/a/key{mark}{query}");
            let wanted = format!(
                "Signature={}\r\n",
                official(&keys, method, &uri, UNSIGNED, at)
            );
            assert!(head.contains(&wanted), "{head} {wanted}");
            assert_eq!(
                head.contains("\r\nx-amz-security-token:token\r\n"),
                token.is_some()
            );
            assert_eq!(head.contains("content-length: 7\r\n"), method == "PUT");
            assert_eq!(head.contains("range: bytes=2-4\r\n"), method == "GET");
            assert!(head.ends_with("\r\n\r\n"));
        }
    }

    #[test]
    fn nothing_has_a_known_digest() {
        assert_eq!(hex::encode(Sha256::of(b"")), EMPTY);
    }
}
