//! Signs requests that this process sends to itself or to other stores, and URLs for others.

use cairn_digest::Sha256;
use http::header::{AUTHORIZATION, HOST};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};

use super::canonical::{Canonical, string_to_sign};
use super::keys::SigningKey;
use super::{ALGORITHM, Place, Presented, Scope, SecretKey};
use crate::as_of;
use crate::dates::Timestamp;
use crate::digest::hex_digits;
use crate::error::{Code, S3Error};
use crate::head::Head;
use crate::uri;

/// The standard headers that a signature covers. AWS refuses a request whose `Content-MD5` is not signed.
const SIGNED: [&str; 4] = ["content-md5", "content-type", "host", "if-match"];

/// The hash of a body that is not signed.
const UNSIGNED: &str = "UNSIGNED-PAYLOAD";
/// The header and query parameter of temporary credentials.
const SESSION_TOKEN: &str = "x-amz-security-token";

/// The credentials that sign requests.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The access key.
    pub access_key: String,
    /// The secret key.
    pub secret: SecretKey,
    /// The session token of temporary credentials.
    pub session_token: Option<String>,
    /// The region for which requests are signed.
    pub region: String,
}

/// A request that a URL allows.
#[derive(Clone, Copy, Debug)]
pub struct Shared<'a> {
    /// The value of the header `Host`.
    pub host: &'a str,
    /// The decoded path.
    pub path: &'a str,
    /// The decoded parameters.
    pub query: &'a [(&'a str, &'a str)],
    /// The lifetime of the URL in seconds.
    pub seconds: u64,
}

impl Credentials {
    /// Signs a request to S3, whose headers contain the host. `body` has the whole body, or `None` if the signature does
    /// not protect it.
    ///
    /// # Errors
    /// As [`Head::new`].
    pub fn sign(
        &self,
        method: &Method,
        uri: &Uri,
        headers: &mut HeaderMap,
        body: Option<&[u8]>,
        now: Timestamp,
    ) -> Result<(), S3Error> {
        let hash = body.map_or_else(|| UNSIGNED.to_owned(), |body| hex_digits(&Sha256::of(body)));
        let time = now.to_basic();
        headers.insert("x-amz-content-sha256", value(&hash)?);
        headers.insert("x-amz-date", value(&time)?);
        if let Some(token) = &self.session_token {
            headers.insert(SESSION_TOKEN, value(token)?);
        }
        let head = Head::new(method.clone(), uri, headers.clone())?;
        let mut names: Vec<&str> = headers.keys().map(HeaderName::as_str).collect();
        names.retain(|name| {
            SIGNED.contains(name) || name.starts_with("x-amz-") || as_of::is_own(name)
        });
        names.sort_unstable();
        let signed = names.join(";");
        let presented = self.presented(&time, names, now, Place::Header);
        let signature = self.signature(&head, &presented, &hash)?;
        let authorization = format!(
            "{ALGORITHM} Credential={}/{}, SignedHeaders={signed}, Signature={signature}",
            self.access_key,
            presented.scope.text()
        );
        let authorization = value(&authorization)?;
        headers.insert(AUTHORIZATION, authorization);
        Ok(())
    }

    /// Returns the path and the query of a URL that allows anyone a GET for some time.
    ///
    /// # Errors
    /// As [`Head::new`].
    pub fn presign(&self, shared: &Shared<'_>, now: Timestamp) -> Result<String, S3Error> {
        let time = now.to_basic();
        let presented = self.presented(
            &time,
            vec![HOST.as_str()],
            now,
            Place::Query(shared.seconds),
        );
        let credential = format!("{}/{}", self.access_key, presented.scope.text());
        let seconds = shared.seconds.to_string();
        let mut query = shared.query.to_vec();
        query.extend([
            ("X-Amz-Algorithm", ALGORITHM),
            ("X-Amz-Credential", credential.as_str()),
            ("X-Amz-Date", time.as_str()),
            ("X-Amz-Expires", seconds.as_str()),
            ("X-Amz-SignedHeaders", HOST.as_str()),
        ]);
        if let Some(token) = &self.session_token {
            query.push(("X-Amz-Security-Token", token));
        }
        let query: Vec<String> = query
            .iter()
            .map(|(name, value)| format!("{}={}", uri::encode(name), uri::encode(value)))
            .collect();
        let target = format!("{}?{}", uri::encode_path(shared.path), query.join("&"));
        let parsed = Uri::try_from(&target).map_err(|_| S3Error::new(Code::InvalidURI))?;
        let headers = HeaderMap::from_iter([(HOST, value(shared.host)?)]);
        let head = Head::new(Method::GET, &parsed, headers)?;
        let signature = self.signature(&head, &presented, UNSIGNED)?;
        Ok(format!("{target}&X-Amz-Signature={signature}"))
    }

    fn presented<'a>(
        &'a self,
        time: &'a str,
        signed_headers: Vec<&'a str>,
        at: Timestamp,
        place: Place,
    ) -> Presented<'a> {
        Presented {
            access_key: &self.access_key,
            scope: Scope {
                date: time.get(..8).unwrap_or_default(),
                region: &self.region,
                service: "s3",
            },
            signed_headers,
            signature: "",
            at,
            place,
        }
    }

    fn signature(
        &self,
        head: &Head,
        presented: &Presented<'_>,
        payload_hash: &str,
    ) -> Result<String, S3Error> {
        let canonical = Canonical::new(head, presented, payload_hash)?;
        let text = string_to_sign(canonical.specified(), presented);
        Ok(SigningKey::derive(&self.secret, presented.scope).sign(&text))
    }
}

fn value(text: &str) -> Result<HeaderValue, S3Error> {
    HeaderValue::from_bytes(text.as_bytes())
        .map_err(|_| S3Error::because(Code::InvalidRequest, "The text cannot be in a header."))
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use aws_credential_types::Credentials as OfficialCredentials;
    use aws_sigv4::http_request::{
        PayloadChecksumKind, SignableBody, SignableRequest, SigningSettings, sign,
    };
    use aws_sigv4::sign::v4;
    use aws_smithy_runtime_api::client::identity::Identity;

    use super::*;
    use crate::sigv4::{PayloadSigning, Verifier};

    const AT: Timestamp = Timestamp::from_millis(1_369_353_600_000);
    const HEADERS: [(&str, &str); 5] = [
        ("content-md5", "HLJR7A1WjeapKbUgxK7Y0Q=="),
        ("content-type", "text/plain;  charset=utf-8"),
        ("host", "127.0.0.1:9000"),
        ("if-match", "\"etag\""),
        ("x-amz-tagging", "a=b"),
    ];

    fn credentials(session_token: Option<&str>) -> Credentials {
        Credentials {
            access_key: "AK".to_owned(),
            secret: SecretKey::new("SK"),
            session_token: session_token.map(str::to_owned),
            region: "garage".to_owned(),
        }
    }

    fn signed(uri: &str, token: Option<&str>, body: Option<&[u8]>) -> (Head, HeaderMap) {
        let uri: Uri = uri.parse().unwrap();
        let mut headers = HeaderMap::new();
        for (name, text) in HEADERS {
            headers.insert(name, HeaderValue::from_static(text));
        }
        let credentials = credentials(token);
        let done = credentials.sign(&Method::PUT, &uri, &mut headers, body, AT);
        done.unwrap();
        let head = Head::new(Method::PUT, &uri, headers.clone()).unwrap();
        (head, headers)
    }

    #[test]
    fn it_signs_as_the_official_signer_does() {
        let identity: Identity = OfficialCredentials::new("AK", "SK", None, None, "test").into();
        let mut settings = SigningSettings::default();
        settings.payload_checksum_kind = PayloadChecksumKind::XAmzSha256;
        let params = v4::SigningParams::builder()
            .identity(&identity)
            .region("garage")
            .name("s3")
            .time(SystemTime::UNIX_EPOCH + Duration::from_secs(AT.seconds()))
            .settings(settings)
            .build()
            .unwrap()
            .into();
        let uri = "http://127.0.0.1:9000/bucket/key?partNumber=1&uploadId=b%2Fc";
        let body = SignableBody::Bytes(b"text");
        let request = SignableRequest::new("PUT", uri, HEADERS.into_iter(), body).unwrap();
        let official = sign(request, &params).unwrap().into_parts().1;
        let (_, headers) = signed(
            "/bucket/key?partNumber=1&uploadId=b%2Fc",
            None,
            Some(b"text"),
        );
        let authorization = headers[AUTHORIZATION].to_str().unwrap();
        assert!(authorization.ends_with(&official), "{authorization}");
    }

    #[test]
    fn the_verifier_accepts_what_it_signs() {
        for (token, body) in [(None, None), (Some("token"), Some(b"text".as_slice()))] {
            let (head, _) = signed("/bucket/%C3%A9?tagging&versionId=a%2Bb", token, body);
            let verifier = Verifier::default();
            let claim = verifier.claim(&head, AT).unwrap();
            assert_eq!(claim.session_token(), token);
            let verified = claim.verify(Some(&SecretKey::new("SK"))).unwrap();
            let is_exact = matches!(verified.payload(), PayloadSigning::Exact(_));
            assert_eq!(is_exact, body.is_some());
            assert!(claim.verify(Some(&SecretKey::new("other"))).is_err());
        }
    }

    #[test]
    fn the_verifier_accepts_the_urls() {
        let shared = Shared {
            host: "s3.test",
            path: "/bucket/a b/é",
            query: &[
                ("versionId", "a+b"),
                ("response-content-type", "text/plain"),
            ],
            seconds: 60,
        };
        for token in [None, Some("token/+=")] {
            let url = credentials(token).presign(&shared, AT).unwrap();
            assert!(
                url.starts_with("/bucket/a%20b/%C3%A9?versionId=a%2Bb&"),
                "{url}"
            );
            let headers = HeaderMap::from_iter([(HOST, HeaderValue::from_static("s3.test"))]);
            let head = Head::new(Method::GET, &url.parse().unwrap(), headers).unwrap();
            let verifier = Verifier::default();
            let claim = verifier.claim(&head, AT).unwrap();
            assert_eq!(claim.session_token(), token);
            let verified = claim.verify(Some(&SecretKey::new("SK"))).unwrap();
            assert!(verified.is_presigned());
            let later = Timestamp::from_millis(AT.millis() + 61_000);
            assert!(verifier.claim(&head, later).is_err());
        }
    }
}
