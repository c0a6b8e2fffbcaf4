//! `POST /bucket` with a browser form.
//!
//! The input is a [`Form`], whose fields have the effect of the headers of a
//! `PutObject`. The form also chooses the response:
//!
//! | field | response |
//! |---|---|
//! | `success_action_redirect`, `redirect` | 303 to this URL |
//! | `success_action_status` | this status: 200, 201 with an XML document, or 204 (default) |

use http::{StatusCode, Uri};

use super::Response;
use super::reply;
use crate::encryption;
use crate::form::Form;
use crate::results::PutOutput;
use crate::uri;
use crate::xml::write;

/// Output of `PostObject`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PostObjectOutput {
    /// The URL of the bucket.
    pub bucket_url: String,
    /// The name of the bucket.
    pub bucket: String,
    /// The key.
    pub key: String,
    pub object: PutOutput,
}

impl PostObjectOutput {
    /// Renders the response that the form asks for.
    #[must_use]
    pub fn into_response(self, form: &Form) -> Response {
        let redirect = form.get("success_action_redirect").or(form.get("redirect"));
        let redirect = redirect.and_then(|url| self.redirect(url));
        let base = self.bucket_url.trim_end_matches('/');
        let location = format!("{base}/{}", uri::encode(&self.key));
        let mut response = match (&redirect, form.get("success_action_status")) {
            (Some(_), _) => reply::empty(StatusCode::SEE_OTHER),
            (None, Some("200")) => reply::empty(StatusCode::OK),
            (None, Some("201")) => self.document(&location),
            (None, _) => reply::empty(StatusCode::NO_CONTENT),
        };
        let headers = response.headers_mut();
        let location = redirect.unwrap_or(location);
        reply::set(headers, "location", &location);
        let object = &self.object;
        reply::set_written(headers, &object.etag, &object.checksum, object.version_id);
        encryption::described(response, object.encryption.as_ref())
    }

    fn document(&self, location: &str) -> Response {
        let mut response = reply::xml(write::plain_document("PostResponse", |xml| {
            xml.text("Location", location);
            xml.text("Bucket", &self.bucket);
            xml.text("Key", &self.key);
            xml.quoted("ETag", &self.object.etag);
        }));
        *response.status_mut() = StatusCode::CREATED;
        response
    }

    /// Adds the bucket, the key and the ETag to the query of a URL. Returns `None` if the text is
    /// not an absolute URL with `http` or `https`. AWS ignores such a text too.
    fn redirect(&self, url: &str) -> Option<String> {
        let url = uri::encode_url(url.trim()).into_owned();
        let (page, fragment) = match url.split_once('#') {
            Some((page, fragment)) => (page, format!("#{fragment}")),
            None => (url.as_str(), String::new()),
        };
        let parsed: Uri = page.parse().ok()?;
        let is_web = matches!(parsed.scheme_str(), Some("http" | "https"));
        if !is_web || parsed.host().is_none_or(str::is_empty) {
            return None;
        }
        let joint = if page.contains('?') { '&' } else { '?' };
        let (bucket, key) = (uri::encode(&self.bucket), uri::encode(&self.key));
        let etag = reply::quoted(&self.object.etag);
        let etag = uri::encode(&etag);
        Some(format!(
            "{page}{joint}bucket={bucket}&key={key}&etag={etag}{fragment}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::{Algorithm, Checksum, ObjectChecksum};
    use crate::form::testing::form;

    fn output() -> PostObjectOutput {
        PostObjectOutput {
            bucket_url: "http://localhost:9000/photos/".into(),
            bucket: "photos".into(),
            key: "a b/é&.jpg".into(),
            object: PutOutput {
                etag: "0123".into(),
                checksum: ObjectChecksum::full(
                    Checksum::from_base64(Algorithm::Crc32, "NhCmhg==").unwrap(),
                ),
                version_id: None,
                expiry: None,
                encryption: None,
            },
        }
    }

    fn answer(fields: &[(&str, &str)]) -> Response {
        output().into_response(&form(fields))
    }

    #[test]
    fn the_form_chooses_the_status() {
        let url = "http://localhost:9000/photos/a%20b%2F%C3%A9%26.jpg";
        for (wanted, status) in [
            ("200", 200),
            ("201", 201),
            ("204", 204),
            ("404", 204),
            ("", 204),
        ] {
            let response = answer(&[("success_action_status", wanted)]);
            assert_eq!(response.status().as_u16(), status, "{wanted}");
            assert_eq!(response.headers()["location"], url);
            assert_eq!(response.headers()["etag"], "\"0123\"");
            assert_eq!(response.body().is_empty(), status != 201);
        }
        let response = answer(&[("success_action_status", "201")]);
        assert_eq!(
            std::str::from_utf8(response.body()).unwrap(),
            format!(
                "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<PostResponse><Location>{url}</Location>\
                 <Bucket>photos</Bucket><Key>a b/é&amp;.jpg</Key><ETag>&quot;0123&quot;</ETag></PostResponse>"
            )
        );
    }

    #[test]
    fn a_redirect_names_the_object() {
        let object = "bucket=photos&key=a%20b%2F%C3%A9%26.jpg&etag=%220123%22";
        for (field, url, location) in [
            (
                "redirect",
                "http://a.example",
                format!("http://a.example?{object}"),
            ),
            (
                "success_action_redirect",
                " HTTPS://a.example/done?x=1 2#top",
                format!("HTTPS://a.example/done?x=1%202&{object}#top"),
            ),
            (
                "success_action_redirect",
                "http://a.example/é\r\nx-header: 1",
                format!("http://a.example/%C3%A9%0D%0Ax-header:%201?{object}"),
            ),
        ] {
            let response = answer(&[(field, url), ("success_action_status", "201")]);
            assert_eq!(response.status(), 303, "{url}");
            assert_eq!(response.headers()["location"], location);
        }
    }

    #[test]
    fn a_redirect_needs_an_http_url() {
        for url in [
            "",
            "/done",
            "done",
            "//a.example/",
            "javascript:alert(1)",
            "ftp://a.example/",
            "http://",
        ] {
            let response = answer(&[("success_action_redirect", url)]);
            assert_eq!(response.status(), 204, "{url}");
        }
    }
}
