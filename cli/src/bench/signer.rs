//! Signs the requests of the load. To keep the load cheap, it derives the signing key once a day and signs only
//! the required headers.

use aws_credential_types::Credentials;
use aws_sigv4::sign::v4::{calculate_signature, generate_signing_key};
use cairn_digest::Sha256;
use cairn_objects::Timestamp;
use std::ops::Range;
use std::time::{Duration, SystemTime};

/// The value of the digest header if the body is not signed.
pub(super) const UNSIGNED: &str = "UNSIGNED-PAYLOAD";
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
    /// The hash of the body in hexadecimal, or [`UNSIGNED`].
    pub(super) digest: &'a str,
    /// Length of the body.
    pub(super) len: u64,
    /// The bytes that a GET asks for, if not all.
    pub(super) range: Option<&'a Range<u64>>,
}

/// Signs requests for one host with one signing key, which is valid for one day.
pub(super) struct Signer {
    host: String,
    access_key: String,
    secret_key: String,
    /// The header line with the session token of temporary keys, without its line end.
    token: Option<String>,
    region: String,
    day: String,
    key: Vec<u8>,
}

impl std::fmt::Debug for Signer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Signer({}, ..)", self.access_key)
    }
}

impl Signer {
    pub(super) fn new(host: &str, region: &str, keys: &Credentials) -> Self {
        Self {
            host: host.to_owned(),
            access_key: keys.access_key_id().to_owned(),
            secret_key: keys.secret_access_key().to_owned(),
            token: keys
                .session_token()
                .map(|token| format!("x-amz-security-token:{token}")),
            region: region.to_owned(),
            day: String::new(),
            key: Vec::new(),
        }
    }

    /// The head of a request, including the empty line at its end.
    pub(super) fn head(&mut self, asked: &Asked<'_>, now: Timestamp) -> Vec<u8> {
        let time = now.to_basic();
        let day = time.get(..8).unwrap_or_default();
        if self.day != day {
            let at = SystemTime::UNIX_EPOCH + Duration::from_secs(now.seconds());
            let key = generate_signing_key(&self.secret_key, at, &self.region, "s3");
            self.key = key.as_ref().to_vec();
            day.clone_into(&mut self.day);
        }
        let Asked {
            method,
            path,
            query,
            digest,
            len,
            range,
        } = asked;
        let Self {
            host,
            access_key,
            region,
            ..
        } = self;
        let (signed, token, token_end, token_line_end) = match &self.token {
            Some(token) => (
                "host;x-amz-content-sha256;x-amz-date;x-amz-security-token",
                token.as_str(),
                "\n",
                "\r\n",
            ),
            None => ("host;x-amz-content-sha256;x-amz-date", "", "", ""),
        };
        let canonical = format!(
            "{method}\n{path}\n{query}\nhost:{host}\nx-amz-content-sha256:{digest}\nx-amz-date:{time}\n{token}{token_end}\n{signed}\n{digest}"
        );
        let scope = format!("{day}/{region}/s3/aws4_request");
        let hash = hex::encode(Sha256::of(canonical.as_bytes()));
        let message = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{hash}");
        let signature = calculate_signature(&self.key, message.as_bytes());
        let mark = if query.is_empty() { "" } else { "?" };
        let length = match *method {
            "PUT" | "POST" => format!("content-length: {len}\r\n"),
            _ => String::new(),
        };
        let range = range.map_or_else(String::new, |range| {
            format!("range: bytes={}-{}\r\n", range.start, range.end - 1)
        });
        format!(
            "{method} {path}{mark}{query} HTTP/1.1\r\nhost: {host}\r\nx-amz-content-sha256: {digest}\r\nx-amz-date: {time}\r\n{token}{token_line_end}{length}{range}\
             authorization: AWS4-HMAC-SHA256 Credential={access_key}/{scope}, SignedHeaders={signed}, Signature={signature}\r\n\r\n"
        )
        .into_bytes()
    }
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
            let head = String::from_utf8(signer.head(&asked, at)).unwrap();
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
