//! The protocol of websites without I/O: which hosts belong to websites, the URLs of redirections, and the error
//! pages.
//!
//! Browsers read these responses, so errors are HTML documents. All text in them is escaped.

use bytes::Bytes;
use cairn_objects::settings::Destination;
use http::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, LOCATION};
use http::{Method, Response, StatusCode};

use crate::error::{self, Context, S3Error};
use crate::target::{self, BucketName};
use crate::uri;

/// The domains of websites. `bucket.domain` is the website of a bucket, and `domain` itself that of the bucket with
/// this name.
#[derive(Clone, Debug, Default)]
pub struct Sites {
    /// The domains in lower case.
    domains: Vec<String>,
    /// The base domains of S3 in lower case. One of them can be below the domain of websites.
    services: Vec<String>,
}

impl Sites {
    /// Creates the list from the domains of websites and the base domains of S3, in any letter case.
    #[must_use]
    pub fn new(domains: &[String], services: &[String]) -> Self {
        let lower = |names: &[String]| {
            let names = names
                .iter()
                .map(|name| name.trim_matches('.').to_ascii_lowercase());
            names.filter(|name| !name.is_empty()).collect()
        };
        Self {
            domains: lower(domains),
            services: lower(services),
        }
    }

    /// Returns whether there are no domains of websites.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.domains.is_empty()
    }

    /// Returns the bucket with the website at this host, which may have a port. Returns `None` for a host of S3.
    ///
    /// Of the domains of S3 and those of websites, the longest one that matches applies. A domain with a single
    /// label, such as `localhost`, is not a website itself, so that S3 stays reachable there.
    #[must_use]
    pub fn bucket_of(&self, host: &str) -> Option<Result<BucketName, S3Error>> {
        let host = target::without_port(host).unwrap_or(host);
        let host = host.to_ascii_lowercase();
        let domain = closest(&self.domains, &host)?;
        let service = closest(&self.services, &host);
        if service.is_some_and(|service| service.len() >= domain.len()) {
            return None;
        }
        let bucket = match host.strip_suffix(domain)?.strip_suffix('.') {
            Some(label) => label,
            None if domain.contains('.') => domain,
            None => return None,
        };
        Some(BucketName::parse(bucket))
    }
}

/// Returns the longest domain that a host has, or is below.
fn closest<'d>(domains: &'d [String], host: &str) -> Option<&'d str> {
    let has = |domain: &&String| {
        let before = host.strip_suffix(domain.as_str());
        before.is_some_and(|before| before.is_empty() || before.ends_with('.'))
    };
    let found = domains
        .iter()
        .filter(has)
        .max_by_key(|domain| domain.len())?;
    Some(found)
}

/// Returns the key that a path names. It is empty for `/`.
///
/// # Errors
/// `InvalidURI` for a path that cannot be decoded.
pub fn key_of(path: &str) -> Result<String, S3Error> {
    uri::decode(path.strip_prefix('/').unwrap_or(path), false)
}

/// Returns the URL of a redirection. `host` and `query` are those of the request.
///
/// The URL always has a host. Otherwise a key that begins with a slash would lead to the host of its choice. It has
/// no protocol unless the configuration names one, so that browsers stay with theirs, also behind a proxy that ends
/// TLS.
#[must_use]
pub fn location(to: &Destination<'_>, host: &str, query: Option<&str>) -> String {
    let protocol = match to.protocol {
        Some(protocol) => format!("{protocol}:"),
        None => String::new(),
    };
    let host = to.host.unwrap_or(host);
    let written = uri::encode_url(to.written);
    let kept = uri::encode_path(to.kept);
    let mut url = format!("{protocol}//{host}/{written}{kept}");
    if let Some(query) = query.filter(|query| !query.is_empty()) {
        url.push(if url.contains('?') { '&' } else { '?' });
        url.push_str(query);
    }
    url
}

/// Returns the URL of the redirection to a folder of the same website. It is the path alone, as on AWS, unless the path
/// could be taken for a host.
#[must_use]
pub fn location_of_folder(folder: &str, host: &str, query: Option<&str>) -> String {
    let to = Destination {
        status: 302,
        protocol: None,
        host: None,
        written: "",
        kept: folder,
    };
    let url = location(&to, host, query);
    let path = url
        .strip_prefix("//")
        .and_then(|rest| rest.strip_prefix(host));
    match path.filter(|path| !path.starts_with("//")) {
        Some(path) => path.to_owned(),
        None => url,
    }
}

/// Renders a redirection.
#[must_use]
pub fn redirect(status: u16, url: &str) -> Response<Bytes> {
    let mut response = Response::new(Bytes::new());
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::MOVED_PERMANENTLY);
    if let Ok(url) = HeaderValue::from_bytes(url.as_bytes()) {
        response.headers_mut().insert(LOCATION, url);
    }
    response
}

/// Renders the page of an error. `document` is the error of the error document, if that could not be read either.
#[must_use]
pub fn page(
    error: &S3Error,
    document: Option<&S3Error>,
    method: &Method,
    context: &Context<'_>,
) -> Response<Bytes> {
    let status = error::status(error);
    let is_bodyless = method == Method::HEAD || status == StatusCode::NOT_MODIFIED;
    let mut response = Response::new(if is_bodyless {
        Bytes::new()
    } else {
        Bytes::from(html(status, error, document, context))
    });
    *response.status_mut() = status;
    let headers = response.headers_mut();
    if !is_bodyless {
        let html = HeaderValue::from_static("text/html; charset=utf-8");
        headers.insert(CONTENT_TYPE, html);
    }
    for (name, value) in error.headers() {
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            headers.append(HeaderName::from_static(name), value);
        }
    }
    name_error(error, headers);
    response
}

/// Adds the headers that name an error. An error document does not contain its code.
pub fn name_error(error: &S3Error, headers: &mut HeaderMap) {
    for (name, text) in [
        ("x-amz-error-code", error.code().as_str()),
        ("x-amz-error-message", error.message()),
    ] {
        if let Ok(value) = HeaderValue::from_bytes(text.as_bytes()) {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
}

fn html(
    status: StatusCode,
    error: &S3Error,
    document: Option<&S3Error>,
    context: &Context<'_>,
) -> String {
    let mut page =
        format!("<html>\n<head><title>{status}</title></head>\n<body>\n<h1>{status}</h1>\n<ul>\n");
    describe(&mut page, error);
    item(&mut page, "RequestId", context.request_id);
    if let Some(host) = context.host_id {
        item(&mut page, "HostId", host);
    }
    page.push_str("</ul>\n");
    if let Some(error) = document {
        page.push_str(
            "<h3>An Error Occurred While Attempting to Retrieve a Custom Error Document</h3>\n<ul>\n",
        );
        describe(&mut page, error);
        page.push_str("</ul>\n");
    }
    page.push_str("<hr/>\n</body>\n</html>\n");
    page
}

fn describe(page: &mut String, error: &S3Error) {
    item(page, "Code", error.code().as_str());
    item(page, "Message", error.message());
    for (name, text) in error.fields() {
        item(page, name, text);
    }
}

fn item(page: &mut String, name: &str, text: &str) {
    page.push_str("<li>");
    page.push_str(name);
    page.push_str(": ");
    for c in text.chars() {
        match c {
            '&' => page.push_str("&amp;"),
            '<' => page.push_str("&lt;"),
            '>' => page.push_str("&gt;"),
            '"' => page.push_str("&quot;"),
            '\'' => page.push_str("&#39;"),
            _ => page.push(c),
        }
    }
    page.push_str("</li>\n");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn the_host_names_the_bucket() {
        let sites = Sites::new(
            &names(&["Web.Test", "www.shop.example", "localhost"]),
            &names(&["s3.test", "s3.web.test", "example"]),
        );
        let of = |host: &str| {
            let bucket = sites.bucket_of(host)?;
            Some(bucket.map_or_else(
                |error| error.code().as_str().to_owned(),
                |name| name.as_str().to_owned(),
            ))
        };
        for (host, bucket) in [
            ("photos.web.test", Some("photos")),
            ("PHOTOS.web.test:9000", Some("photos")),
            ("a.b.web.test", Some("a.b")),
            ("web.test", Some("web.test")),
            ("www.shop.example:80", Some("www.shop.example")),
            ("photos.localhost", Some("photos")),
            ("no_bucket.web.test", Some("InvalidBucketName")),
            // These belong to S3.
            ("localhost:9000", None),
            ("photos.s3.test", None),
            ("s3.web.test", None),
            ("photos.s3.web.test", None),
            ("shop.example", None),
            ("otherweb.test", None),
            ("127.0.0.1:9000", None),
            ("", None),
        ] {
            assert_eq!(of(host).as_deref(), bucket, "{host}");
        }
        assert!(Sites::default().bucket_of("web.test").is_none());
    }

    fn to<'a>(protocol: Option<&'a str>, written: &'a str, kept: &'a str) -> Destination<'a> {
        Destination {
            status: 301,
            protocol,
            host: None,
            written,
            kept,
        }
    }

    #[test]
    fn a_redirection_keeps_what_it_does_not_replace() {
        let url = |to: Destination<'_>, query| location(&to, "b.web.test:80", query);
        assert_eq!(
            url(to(None, "", "a b/é"), Some("x=1")),
            "//b.web.test:80/a%20b/%C3%A9?x=1"
        );
        assert_eq!(
            url(to(Some("https"), "#!/", "a?b"), None),
            "https://b.web.test:80/#!/a%3Fb"
        );
        assert_eq!(
            url(to(None, "p?a=1", ""), Some("b=2")),
            "//b.web.test:80/p?a=1&b=2"
        );
        assert_eq!(
            url(to(None, "a\r\nb: c", ""), None),
            "//b.web.test:80/a%0D%0Ab:%20c"
        );
    }

    #[test]
    fn a_key_cannot_choose_the_host_of_a_redirection() {
        let url = location(&to(None, "", "/evil.example/"), "b.web.test", None);
        assert_eq!(url, "//b.web.test//evil.example/");
        let folder = |key: &str| location_of_folder(key, "b.web.test", Some("a=b"));
        assert_eq!(folder("docs/"), "/docs/?a=b");
        assert_eq!(folder("/evil.example/"), "//b.web.test//evil.example/?a=b");
    }

    #[test]
    fn an_error_page_escapes_the_text_of_the_request() {
        let context = Context {
            request_id: "id",
            host_id: None,
        };
        let error = S3Error::new(Code::NoSuchKey).with("Key", "<script>alert('1')</script>&\"");
        let missing = S3Error::new(Code::NoSuchKey).with("Key", "<b>");
        let response = page(&error, Some(&missing), &Method::GET, &context);
        assert_eq!(response.status(), 404);
        assert_eq!(response.headers()["x-amz-error-code"], "NoSuchKey");
        let text = std::str::from_utf8(response.body()).unwrap();
        assert!(text.contains("<h1>404 Not Found</h1>"), "{text}");
        let key = "<li>Key: &lt;script&gt;alert(&#39;1&#39;)&lt;/script&gt;&amp;&quot;</li>";
        assert!(text.contains(key), "{text}");
        assert!(text.contains("Custom Error Document"), "{text}");
        assert!(!text.contains("<b>"), "{text}");
        let head = page(&error, None, &Method::HEAD, &context);
        assert_eq!((head.status().as_u16(), head.body().len()), (404, 0));
    }
}
